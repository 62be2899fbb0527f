// The moment that the page shows: now, or one in the past. The page's address keeps it, as `?at=OFFSET`, and with
// `&time=` if the reader chose a time.

import { refresh } from "./freshness.js";
import { state } from "./state.js";

const listeners = [];

/** Call this function whenever another moment is asked for. */
export const onTravel = (listener) => listeners.push(listener);

/** Whether another moment is asked for than is shown. The page keeps showing a moment until it has loaded the next one. */
export const isTravelling = () => state.pastWanted !== state.past && !state.pastError;

/** Show the state at an offset or a time, as `at=` takes them, or the present if it is null. `ms` is the time that the reader chose. */
export function travel(at, { isNewEntry = true, ms = null } = {}) {
  if (at !== state.pastWanted || ms !== state.pastWantedMs) history[isNewEntry ? "pushState" : "replaceState"](null, "", addressOf(at, ms));
  show(at, ms);
}

/** What was asked for is loaded: the state before this offset, or the present if it is null. */
export function settle(offset) {
  state.past = state.pastWanted = offset;
  state.pastMs = state.pastWantedMs;
  history.replaceState(null, "", addressOf(offset, state.pastMs));
}

function addressOf(at, ms) {
  const time = ms === null ? "" : `&time=${new Date(ms).toISOString()}`;
  return `${location.pathname}${at === null ? "" : `?at=${encodeURIComponent(at)}${time}`}${location.hash}`;
}

function show(at, ms) {
  state.pastWanted = at;
  state.pastWantedMs = at === null ? null : ms;
  if (at === state.past) state.pastMs = state.pastWantedMs;
  state.pastError = "";
  for (const listener of listeners) listener();
  refresh();
}

/** The time in an address. Without a zone, the browser and the node could read it differently. */
function timeOf(search) {
  const parameters = new URLSearchParams(search);
  const text = parameters.get("time") ?? parameters.get("at");
  return (/T.*(Z|[+-]\d\d:\d\d)$/.test(text) && Date.parse(text)) || null;
}

const momentOf = (search) => {
  const at = new URLSearchParams(search).get("at")?.slice(0, 64) || null;
  return /^\d{1,15}$/.test(at) ? Number(at) : at;
};

/** Follow the page's address, and links to moments without loading the page again. */
export function followAddress() {
  const read = () => {
    const at = momentOf(location.search);
    const ms = timeOf(location.search);
    if (at !== state.pastWanted || ms !== state.pastWantedMs) show(at, ms);
  };
  addEventListener("popstate", read);
  addEventListener("click", (event) => {
    const link = event.target.closest?.("a[data-moment]");
    if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    travel(momentOf(link.search));
  });
  read();
}
