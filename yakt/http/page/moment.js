// The moment that the page shows: now, or one in the past. The page's address keeps it, as `?at=OFFSET`.

import { changed, state } from "./state.js";

const listeners = [];

/** Call this function whenever another moment is asked for. */
export const onTravel = (listener) => listeners.push(listener);

export const isTravelling = () => state.pastWanted !== null && state.pastWanted !== state.past && !state.pastError;

/** Show the state at an offset or a time, as `at=` takes them, or the present if it is null. */
export function travel(at, { isNewEntry = true } = {}) {
  if (at !== state.pastWanted) history[isNewEntry ? "pushState" : "replaceState"](null, "", addressOf(at));
  show(at);
}

/** The time that was asked for is this offset. */
export function settle(offset) {
  state.past = state.pastWanted = offset;
  history.replaceState(null, "", addressOf(offset));
}

const addressOf = (at) => `${location.pathname}${at === null ? "" : `?at=${encodeURIComponent(at)}`}${location.hash}`;

function show(at) {
  state.pastWanted = at;
  state.pastError = "";
  if (at === null) state.past = null;
  for (const listener of listeners) listener();
  changed();
}

const momentOf = (search) => {
  const at = new URLSearchParams(search).get("at")?.slice(0, 64) || null;
  return /^\d{1,15}$/.test(at) ? Number(at) : at;
};

/** Follow the page's address, and links to moments without loading the page again. */
export function followAddress() {
  const read = () => momentOf(location.search) !== state.pastWanted && show(momentOf(location.search));
  addEventListener("popstate", read);
  addEventListener("click", (event) => {
    const link = event.target.closest?.("a[data-moment]");
    if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    travel(momentOf(link.search));
  });
  read();
}
