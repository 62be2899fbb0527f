// Sends lines of the line protocol over HTTP, and returns their replies. This page sends no writes.

export const PAGE = 25; // rows of a list

/** A reply: `ok` false for a refusal; `pairs` of its last line, `rows` of those before it, each with its kind in `_`. */
export async function ask(lines, signal) {
  // A relative URL would inherit user:password@ from the page's own, and browsers refuse to fetch that.
  const response = await fetch(`${location.origin}/v1/lines`, {
    method: "POST",
    headers: { "content-type": "text/plain; charset=utf-8" },
    body: lines.join("\n") + "\n",
    signal,
    cache: "no-store",
  });
  if (!response.ok) throw new Error(`the node answered ${response.status}`);
  const replies = [];
  let rows = [];
  for (const line of (await response.text()).split("\n")) {
    if (!line) continue;
    const pairs = JSON.parse(line);
    if (pairs._ === "ok" || pairs._ === "err") {
      replies.push({ ok: pairs._ === "ok", pairs, rows });
      rows = [];
    } else rows.push(pairs);
  }
  return replies;
}

const PATIENCE_MS = 130_000; // longer than the node works on any line of this page

/** The reply to one line, or a refusal that says why there is none. */
export async function askOne(line, signal) {
  try {
    return (await ask([line], AbortSignal.any([AbortSignal.timeout(PATIENCE_MS), ...(signal ? [signal] : [])])))[0];
  } catch (error) {
    return { ok: false, pairs: { msg: error.message }, rows: [] };
  }
}

/** A value, quoted for a line. */
export const quoted = (value) => JSON.stringify(String(value));

/** A glob for all names that contain this text. */
export const containing = (text) => quoted(`*${text.replace(/[[*?]/g, "[$&]")}*`);
