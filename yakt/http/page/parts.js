// Descriptions of elements that the page and its dialog both use. Pure.

import { byWorstCondition, isLagging } from "./causes.js";
import { h, icon } from "./dom.js";
import { PAGE } from "./lines.js";
import { brokerStatus, condition, number, whyMissing } from "./words.js";

/** A link to a part of this page's address that opens the dialog: `#topic/orders`. */
export const link = (kind, name, text = name) => h("a", { href: `#${kind}/${encodeURIComponent(name)}`, class: "name" }, text);

/** A link to the state before an offset, or to the present if that is null. */
export const momentLink = (offset, text, more = {}) => h("a", { href: offset === null ? "/" : `/?at=${offset}`, "data-moment": true, ...more }, text);

/** What a section shows until it is loaded. */
export const loading = (state) => h("p", { class: "empty" }, whyMissing(state) ?? "Loading…");

export const sign = (level, text) => h("span", { class: `state ${level}` }, icon(level), text);

/** `columns` are titles, or pairs of a title and a class. `rows` are pairs of a key and cells. */
export function table(key, caption, columns, rows) {
  const kinds = columns.map((column) => (Array.isArray(column) ? column : [column, null]));
  return h("div", { class: "scroll", key }, h("table", {},
    h("caption", {}, caption),
    head(kinds),
    h("tbody", {}, rows.map(([name, [first, ...others]]) => h("tr", { key: name }, h("th", { scope: "row" }, first), others.map((cell, place) => h("td", { class: kinds[place + 1][1] }, cell)))))));
}

export const partitionTable = (rows, key, caption) =>
  table(key, caption, ["Partition", ["Leader", "n"], ["Replicas", "less"], "Status"], rows.map((row) => {
    const { level, text } = condition(row);
    const name = `${row.topic}:${row.partition}`;
    return [name, [link("partition", name), row.leader === -1 ? "none" : row.leader, row.replicas.join(", "), sign(level, text)]];
  }));

/** `turn` is called with the key after which the next page begins, or with null for the page before. One page needs no pager. */
export function pager(list, what, total, turn) {
  if (list.next === null && !list.after.length) return null;
  const first = list.after.length * PAGE;
  return h("nav", { class: "pages", key: "pages", "aria-label": `Pages of ${what}` },
    h("span", {}, list.rows.length ? `${number(first + 1)} to ${number(first + list.rows.length)}${total === null ? "" : ` of ${number(total)}`}` : ""),
    pageButton("Previous", list.after.length > 0, () => turn(null)),
    pageButton("Next", list.next !== null, () => turn(list.next)));
}

/** A button that is `disabled` would lose the focus on the last page. */
export const pageButton = (text, isPossible, turn) => h("button", { type: "button", "aria-disabled": String(!isPossible), onclick: isPossible ? turn : null }, text);

/** The pager of a reply. */
export const pagerOf = ({ rows, pairs }, after, what, turn) => pager({ rows, after, next: pairs.next ?? null }, what, null, turn);

/** The status of a topic's partitions. Each partition is counted once, under its worst condition. */
export function topicCondition(state, row) {
  const { offline, underMinIsr, underReplicated } = byWorstCondition(state, row, row.name);
  const deleted = { count: row.deleted_partitions, isExact: true };
  const counts = [["bad", offline, "offline"], ["bad", underMinIsr, "under min ISR"], ["warn", underReplicated, "under-replicated"], ["warn", deleted, "deleted"]].filter(([, { count }]) => count);
  if (counts.length) return counts.map(([level, { count, isExact }, text]) => h("div", {}, sign(level, `${isExact ? "" : "at least "}${number(count)} ${text}`)));
  return row.partitions ? sign("ok", "in sync") : sign("off", "no partitions");
}

export function tile(row) {
  const [level, word] = brokerStatus(row);
  return h("a", { key: row.id, href: `#broker/${row.id}`, class: `tile ${level}${isLagging(row) ? " lagging" : ""}`, title: `Broker ${row.id}, ${word}`, "aria-label": `Broker ${row.id}, ${word}` }, level !== "ok" && icon(isLagging(row) ? "wait" : level), row.id);
}

/** The head of a table. Each column is its title and its class. */
export const head = (columns) => h("thead", {}, h("tr", {}, columns.map(([title, kind]) => h("th", { scope: "col", class: kind }, title))));
