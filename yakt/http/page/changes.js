// Describes lists of changes: the feed, and the history of one thing. Pure.

import { h } from "./dom.js";
import { foldThrottles } from "./groups.js";
import { loading, momentLink, pageButton } from "./parts.js";
import { clock, day, lostPast, many, moment, number } from "./words.js";

/**
 * A line for each operation, under its day; it can be opened to show the other changes that the operation made. Its time leads
 * to the state just after it. `isCut` says that the oldest operation may have more changes, and `past` is the offset shown.
 * Without `namesClients`, the client that asked is only a tooltip: it is the same on most lines.
 */
export function changeList(groups, { isCut, past, namesClients }) {
  return h("ol", { class: "feed-list", reversed: true, key: "changes" }, groups.map(({ head, changed, count, last, since }, place) => {
    const time = h("time", { datetime: new Date(head.time).toISOString() }, clock(head.time));
    const isNewDay = day(head.time) !== day(groups[place - 1]?.head.time ?? Date.now());
    const listed = changed.filter((event) => event.kind === "partition").length;
    const least = isCut && place === groups.length - 1 ? "at least " : "";
    const isFolded = head.isThrottle && count > 0;
    const who = [head.who, namesClients && head.client].filter(Boolean).join(", ");
    return h("li", { key: isFolded ? `throttles ${since} ${head.who}` : `${head.kind} ${head.name} ${head.offset}`, class: past !== null && last >= past ? "later" : null },
      isNewDay && h("p", { class: "day" }, day(head.time)),
      head.kind === "quorum" ? h("span", { class: "when" }, time) : momentLink(last + 1, time, { class: "when", title: `Show the cluster just after this change: ${moment(head.time)}, offset ${number(last + 1)}` }),
      h("div", { class: head.kind, title: head.client }, isFolded ? "replication throttles were changed" : sentence(head),
        who && h("small", {}, ` (${who})`),
        isFolded ? throttleChanges([head, ...changed], count + 1, since) : changed.length > 0 && h("details", {}, h("summary", {}, `${least}${many(count, "partition")}${changed.length > listed ? ` and ${many(changed.length - listed, "config")}` : ""} also changed`),
          h("ul", {}, changed.map((event) => h("li", { key: `${event.name} ${event.offset}` }, sentence(event)))),
          count > listed && h("p", {}, `and ${number(count - listed)} more`))));
  }));
}

const throttleChanges = (events, count, since) => h("details", {}, h("summary", {}, `${many(count, "change")} since ${clock(since)}`),
  h("ul", {}, events.map((event) => h("li", { key: event.offset }, `${clock(event.time)} `, sentence(event)))),
  count > events.length && h("p", {}, `and ${number(count - events.length)} more`));

const sentence = ({ about, say }) => (about ? h("a", { href: `#${about.kind}${about.name === undefined ? "" : `/${encodeURIComponent(about.name)}`}` }, say) : say);

/** Buttons for the pages of a list of changes, if it has several. `after` and `turn` are as for `pager`, and `next` is null on the last page. */
export const changePager = (what, after, next, turn) =>
  (after.length > 0 || next !== null) && h("nav", { class: "pages", key: "pages", "aria-label": `Pages of ${what}` }, h("span", {}),
    pageButton("Newer", after.length > 0, () => turn(null)),
    pageButton("Older", next !== null, () => turn(next)));

/** The page of the feed that is shown. It stays until the next one is loaded. */
export const shownFeed = ({ feed, pastFeed, older, past }) => older.feed ?? (past === null ? feed : pastFeed);

export function feedView(state) {
  const shown = shownFeed(state);
  if (shown.isLoading && !shown.groups.length) return loading(state);
  if (shown.groups.length) return changeList(foldThrottles(shown.groups), { isCut: shown.isCut, past: null });
  const nothing = shown === state.older.feed ? "The log has no older changes." : state.past === null ? "The log has no changes." : "The log has no changes before this moment.";
  return h("p", { class: "empty" }, shown.error ?? nothing + lostPast(shown.note));
}
