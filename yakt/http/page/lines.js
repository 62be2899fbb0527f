// Sends lines of the line protocol over HTTP, and returns their replies. This page sends no writes.

export const PAGE = 25; // rows of a list

const LAST_CHANGES = "yakt-last-changes"; // see yakt/queries/last_changes.py

/** A reply: `ok` false for a refusal; `pairs` of its last line, `rows` of those before it, each with its kind in `_`. */
export const ask = async (lines, signal) => repliesOf(await post(lines, signal));

/** The replies, and the offsets of the node's last changes. */
export async function askWithChanges(lines, signal) {
  const response = await post(lines, signal, { [LAST_CHANGES]: "true" });
  const replies = await repliesOf(response);
  // If a proxy drops the header, every new record counts as a change.
  const [any, ofForecasts = any] = response.headers.get(LAST_CHANGES)?.split(" ") ?? [replies.at(-1).pairs.offset];
  return { replies, lastChanges: { any, ofForecasts } };
}

async function post(lines, signal, headers) {
  // A relative URL would inherit user:password@ from the page's own, and browsers refuse to fetch that.
  const response = await fetch(`${location.origin}/v1/lines`, {
    method: "POST",
    headers: { "content-type": "text/plain; charset=utf-8", ...headers },
    body: lines.join("\n") + "\n",
    signal,
    cache: "no-store",
  });
  if (!response.ok) throw Object.assign(new Error(`the node answered ${response.status}`), { status: response.status });
  return response;
}

async function repliesOf(response) {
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

/** The replies to lines that may take long. Throws if there are none, or if the node says that one should be asked again. */
export async function askPatiently(lines, signal, patienceMs = PATIENCE_MS) {
  const replies = await ask(lines, AbortSignal.any([AbortSignal.timeout(patienceMs), signal]));
  const passing = replies.find(({ ok, pairs }) => !ok && pairs.retry);
  if (passing || replies.length < lines.length) throw new Error(passing?.pairs.msg ?? "the answer is incomplete");
  signal.throwIfAborted();
  return replies;
}

/** A value, quoted for a line. */
export const quoted = (value) => JSON.stringify(String(value));

/** A glob for all names that contain this text, in upper or lower case. */
export const containing = (text) => quoted(`*${[...text].map(anyCase).join("")}*`);

function anyCase(letter) {
  const cases = [...new Set([letter, letter.toLowerCase(), letter.toUpperCase()])].filter((one) => one.length === letter.length);
  return cases.length > 1 || "[*?".includes(letter) ? `[${cases.join("")}]` : letter;
}
