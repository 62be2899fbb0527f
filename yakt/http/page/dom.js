// Describes elements, and changes a part of the page as little as needed to match a description. Text is never HTML.

const SVG = "http://www.w3.org/2000/svg";

/** Describe an element: attributes, `on…` handlers, `key` (unique among its siblings), then children; null is left out. */
export function h(tag, attributes, ...children) {
  const { key, ...rest } = attributes ?? {};
  const kept = children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false);
  return { tag, key, attributes: rest, children: kept };
}

/** One of the symbols in index.html. There is always text with the same meaning beside it. */
export function icon(name, kind = "") {
  return h("svg", { class: `icon ${kind}`, "aria-hidden": "true", focusable: "false" }, h("use", { href: `#i-${name}` }));
}

const INVISIBLE = /[\0-\x1f\x7f-\x9f\xad\u061c\u180e\u200b\u200e\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g;
const escaped = (one) => (one < " " ? JSON.stringify(one).slice(1, -1) : `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** The text with control characters, and marks that would reverse the words around it, escaped as in JSON. */
export const visible = (text) => text.replace(INVISIBLE, escaped);

/** Give `parent` these children. Elements with the same key and tag are kept, and so are focus and selection. */
export function patch(parent, wanted) {
  const list = (Array.isArray(wanted) ? wanted : [wanted]).flat(Infinity).filter((one) => one || one === 0);
  const keyed = new Map();
  for (const node of parent.childNodes) if (node.yaktKey !== undefined) keyed.set(node.yaktKey, node);
  let at = parent.firstChild;
  for (const one of list) {
    let node = null;
    if (typeof one !== "object") {
      if (at && at.nodeType === 3) node = at;
      else parent.insertBefore((node = document.createTextNode("")), at);
      const text = visible(String(one));
      if (node.data !== text) node.data = text;
    } else {
      if (one.key !== undefined) {
        node = keyed.get(one.key) ?? null;
        keyed.delete(one.key);
      } else if (at && at.nodeType === 1 && at.yaktKey === undefined && at.localName === one.tag) node = at;
      if (node && node.localName !== one.tag) node = null;
      node ??= create(one, parent);
      // An element that is moved loses its focus and its scroll position, so those before it give way instead.
      if (node.parentNode === parent) removeUpTo(at, node);
      else parent.insertBefore(node, at);
      dress(node, one.attributes);
      patch(node, one.children);
    }
    at = node.nextSibling;
  }
  removeUpTo(at, null);
}

function removeUpTo(first, end) {
  for (let at = first; at && at !== end; ) {
    const next = at.nextSibling;
    at.remove();
    at = next;
  }
}

function create(one, parent) {
  const isDrawn = one.tag === "svg" || parent.namespaceURI === SVG;
  const node = isDrawn ? document.createElementNS(SVG, one.tag) : document.createElement(one.tag);
  node.yaktKey = one.key;
  node.yaktHad = {};
  return node;
}

function dress(node, attributes) {
  const had = node.yaktHad ?? (node.yaktHad = {});
  for (const name of Object.keys(had)) {
    if (name in attributes) continue;
    if (name.startsWith("on")) node[name] = null;
    else node.removeAttribute(name);
  }
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) node[name] = value;
    else if (name === "value" || name === "disabled" || name === "open") {
      if (node[name] !== value) node[name] = value;
    } else if (value === null || value === undefined || value === false) node.removeAttribute(name);
    else if (had[name] !== value) node.setAttribute(name, value === true ? "" : String(value));
  }
  node.yaktHad = attributes;
}
