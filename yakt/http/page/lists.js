// Loads the lists on the page, as they are now or were at an offset in the past. Only what is shown is loaded.

import { PAST_EVENTS } from "./feed.js";
import { refresh, source } from "./freshness.js";
import { groupsOf } from "./groups.js";
import { askPatiently, containing, PAGE, quoted } from "./lines.js";
import { settle } from "./moment.js";
import { state } from "./state.js";
import { moment } from "./words.js";

const PROBLEMS = 100; // of each kind, from which the page tells what each broker has caused
const MOVES = 20;
export const TILES = 1000;

const PRESENT_PATIENCE_MS = 8000;

/** For each list on the page: the line that requests it, and what to do with the reply. */
function wanted(when) {
  const { brokers, topics, open } = state;
  const list = [
    [`PARTITION LIST leaderless=true limit=${PROBLEMS} ${when}`, (reply) => (state.problems.leaderless = reply)],
    [`PARTITION LIST below-min-isr=true limit=${PROBLEMS} ${when}`, (reply) => (state.problems.below = reply)],
    [`PARTITION LIST under-replicated=true limit=${PROBLEMS} ${when}`, (reply) => (state.problems.under = reply)],
    [`BROKER LIST fenced=true counts=true limit=${PROBLEMS} ${when}`, (reply) => (state.problems.fenced = reply)],
    [`PARTITION LIST reassigning=true limit=${MOVES} ${when}`, (reply) => (state.moves = reply.ok ? reply.rows : [])],
    [`BROKER LIST throttled=true limit=${TILES} ${when}`, (reply) => (state.throttled = reply.ok ? reply.rows : null)],
    [`BROKER LIST counts=true limit=${TILES} ${when}`, (reply) => (state.tiles = reply.ok ? reply.rows : state.tiles)],
    [
      `BROKER LIST counts=true limit=${PAGE} ${brokers.fenced ? "fenced=true " : ""}${paging(brokers)}${when}`,
      filling(brokers),
    ],
    [
      `TOPIC LIST counts=true limit=${PAGE} ${topics.problems ? "problems=true " : ""}${paging(topics)}${when}`,
      filling(topics),
    ],
  ];
  if (open) list.push(...wantedOf(open, when));
  return list;
}

function wantedOf(open, when) {
  const after = open.after?.length ? `after=${quoted(open.after.at(-1))} ` : "";
  const keep = (part) => (reply) => {
    if (state.open === open) state.opened[part] = reply;
  };
  const keepPage = (reply) => {
    if (!stepsBack(reply, open.after)) keep("partitions")(reply);
  };
  // The same page of the partitions that are under min ISR. The list of all such partitions may end before these.
  const below = (filter, from) => [`PARTITION LIST below-min-isr=true ${filter} limit=${PAGE} ${from}${when}`, keep("below")];
  const name = quoted(open.name);
  switch (open.kind) {
    case "topic":
      return [
        [`TOPIC LIST counts=true match=${quoted(open.name.replace(/[[*?]/g, "[$&]"))} ${when}`, keep("row")],
        [`TOPIC SHOW ${name} limit=${PAGE} ${after}${when}`, keepPage],
        below(`topic=${name}`, after && `after=${quoted(`${open.name}:${open.after.at(-1)}`)} `),
        [`CONFIG GET ${quoted(`topic/${open.name}`)} ${when}`, keep("configs")],
      ];
    case "broker":
      return [
        [`BROKER SHOW ${name} counts=true ${when}`, keep("row")],
        [`PARTITION LIST broker=${name} limit=${PAGE} ${after}${when}`, keepPage],
        below(`broker=${name}`, after),
      ];
    case "partition": {
      const [, topic, partition] = open.name.match(/^(.*):(\d+)$/s) ?? [];
      if (topic === undefined) return [];
      const before = Number(partition) ? `after=${Number(partition) - 1} ` : "";
      return [
        [`TOPIC SHOW ${quoted(topic)} limit=1 ${before}${when}`, keep("partitions")],
        below(`topic=${quoted(topic)}`, before && `after=${quoted(`${topic}:${Number(partition) - 1}`)} `),
      ];
    }
    default:
      return [];
  }
}

const paging = ({ search, after }) =>
  (search ? `match=${containing(search)} ` : "") + (after.length ? `after=${quoted(after.at(-1))} ` : "");

function filling(list) {
  const filter = { search: list.search, isChecked: list.fenced ?? list.problems };
  return (reply) => {
    if (reply.ok && !stepsBack(reply, list.after)) Object.assign(list, { rows: reply.rows, next: reply.pairs.next ?? null, filter });
  };
}

/** If a later page has lost all its rows, ask for the page before it instead. */
export function stepsBack(reply, after) {
  const isEmptied = reply.ok && !reply.rows.length && after.length > 0;
  if (isEmptied) after.pop();
  return isEmptied;
}

/** Show the page of a list that begins after the key `next`, or the page before if it is null. */
export function turn(after, next) {
  if (next === null) after.pop();
  else if (next !== after.at(-1)) after.push(next); // a second click may come before the page
  refresh();
}

/** The moment to load. If the one that was asked for cannot be shown, the page stays where it is. */
const wantedMoment = () => (state.pastError ? state.past : state.pastWanted);

const question = () => JSON.stringify([wantedMoment(), state.open?.serial, wanted("").map(([line]) => line)]);

const PROBLEM_TOTALS = ["fenced", "leaderless", "below_min_isr", "under_replicated"];
let totalsOfLists = null;

export const lists = source({
  question,
  version: () => (wantedMoment() === null ? `${state.recoveries} ${state.status?.applied}` : ""),
  load,
  everyMs: 900,
  rest: 3,
  graceMs: 4000,
  isContradicted: () => PROBLEM_TOTALS.some((key) => state.summary?.[key] > totalsOfLists?.[key]), // a green row may have a problem by now
  isPatient: () => wantedMoment() !== null, // while the slider moves, only the last of its positions counts
});

const timeOf = (at) => state.pastWantedMs ?? Date.parse(at);

/** The node answers a time in the future with the end of its log. */
const isStillToCome = (at, offset) => typeof at === "string" && offset >= state.status.applied && timeOf(at) > Math.max(Date.now(), state.latestMs);

/** The lists come in one request with the totals, so that a moment is shown either whole or not at all. */
async function load(signal) {
  const at = wantedMoment();
  const asked = question();
  const when = at === null ? "read=local" : `at=${quoted(at)} read=local timeout=60000`;
  const feed = at === null || at === state.past ? [] : [[`HISTORY cluster say=true limit=${PAST_EVENTS} ${when}`, (reply) => (state.pastFeed = groupsOf(reply))]];
  const parts = [...feed, ...wanted(when)];
  const [summary, ...replies] = await askPatiently([`SUMMARY ${when}`, ...parts.map(([line]) => line)], signal, at === null ? PRESENT_PATIENCE_MS : undefined);
  if (question() !== asked) throw new Error("the reader wants something else by now");
  if (!summary.ok && (at === null || at === state.past || summary.pairs.code === "FORBIDDEN")) throw new Error(summary.pairs.msg);
  if (!summary.ok) {
    state.pastError = `That moment cannot be shown: ${summary.pairs.msg}.`;
    return;
  }
  if (isStillToCome(at, summary.pairs.offset)) {
    state.pastError = `That moment is still to come: ${moment(timeOf(at))}.`;
    return;
  }
  totalsOfLists = summary.pairs;
  if (at !== null || state.past !== null) state.summary = summary.pairs; // in the present, `live.js` has a newer one
  if (at !== state.past) settle(at === null ? null : summary.pairs.offset);
  parts.forEach(([, take], place) => take(replies[place]));
}
