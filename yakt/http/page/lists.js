// Loads the lists on the page, as they are now or were at an offset in the past. Only what is shown is loaded.

import { PAST_EVENTS } from "./feed.js";
import { groupsOf } from "./groups.js";
import { ask, containing, PAGE, quoted } from "./lines.js";
import { onTravel, settle } from "./moment.js";
import { changed, state } from "./state.js";

const PROBLEMS = 100; // of each kind, from which the page tells what each broker has caused
const MOVES = 20;
export const TILES = 1000;

let shownOffset = -1; // the offset of the state that the lists show
let isWanted = true; // the page has to show something else
let isBusy = false;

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
      (reply) => fill(brokers, reply),
    ],
    [
      `TOPIC LIST counts=true limit=${PAGE} ${topics.problems ? "problems=true " : ""}${paging(topics)}${when}`,
      (reply) => fill(topics, reply),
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
  const name = quoted(open.name);
  switch (open.kind) {
    case "topic":
      return [
        [`TOPIC LIST counts=true match=${quoted(open.name.replace(/[[*?]/g, "[$&]"))} ${when}`, keep("row")],
        [`TOPIC SHOW ${name} limit=${PAGE} ${after}${when}`, keep("partitions")],
        [`CONFIG GET ${quoted(`topic/${open.name}`)} ${when}`, keep("configs")],
      ];
    case "broker":
      return [
        [`BROKER SHOW ${name} counts=true ${when}`, keep("row")],
        [`PARTITION LIST broker=${name} limit=${PAGE} ${after}${when}`, keep("partitions")],
      ];
    case "partition": {
      const [, topic, partition] = open.name.match(/^(.*):(\d+)$/s) ?? [];
      if (topic === undefined) return [];
      const before = Number(partition) ? `after=${Number(partition) - 1} ` : "";
      return [[`TOPIC SHOW ${quoted(topic)} limit=1 ${before}${when}`, keep("partitions")]];
    }
    default:
      return [];
  }
}

const paging = ({ search, after }) =>
  (search ? `match=${containing(search)} ` : "") + (after.length ? `after=${quoted(after.at(-1))} ` : "");

function fill(list, reply) {
  if (!reply.ok) return;
  list.rows = reply.rows;
  list.next = reply.pairs.next ?? null;
}

/** Load the lists again if something has changed, or if the page has to show something else. */
export async function refreshLists() {
  const isTravelling = state.pastWanted !== null && !state.pastError;
  if (state.past !== null || isTravelling || state.isLost || !state.summary || isBusy) return;
  if (!isWanted && state.summary.offset === shownOffset) return;
  isWanted = false;
  isBusy = true;
  try {
    const asked = wanted("read=local");
    const replies = await ask(asked.map(([line]) => line), AbortSignal.timeout(8000));
    if (state.past !== null) return;
    asked.forEach(([, take], place) => take(replies[place]));
    shownOffset = replies[0].pairs.offset ?? -1;
    changed();
  } catch (error) {
    shownOffset = -1; // load them again, even if nothing changes meanwhile
    throw error;
  } finally {
    isBusy = false;
    if (isWanted) void refreshLists().catch(() => {});
  }
}

/** Load the lists at once, because the page has to show something else. */
export function showLists() {
  isWanted = true;
  clearTimeout(timer);
  if (state.pastWanted !== null) timer = setTimeout(() => void look(), 200); // the slider may still be moving
  else void refreshLists().catch(() => {}); // the next call of `refreshLists` tries again
}
onTravel(showLists);

/** Show the page of a list that begins after the key `next`, or the page before if it is null. */
export function turn(list, next) {
  list.after = next === null ? list.after.slice(0, -1) : [...list.after, next];
  showLists();
}

// --- the past

let timer = 0;
let isReading = false;

/** Load what the page shows of the past. Of all that is asked for during a request, only the last counts. */
async function look() {
  if (isReading || state.pastWanted === null) return;
  const at = state.pastWanted;
  const when = `at=${quoted(at)} read=local timeout=60000`;
  const feed = at === state.past ? [] : [[`HISTORY cluster say=true limit=${PAST_EVENTS} ${when}`, (reply) => (state.pastFeed = groupsOf(reply))]];
  const asked = [...feed, [`SUMMARY ${when}`, (reply) => (state.summary = reply.pairs)], ...wanted(when)];
  isReading = true;
  isWanted = false;
  try {
    const replies = await ask(asked.map(([line]) => line), AbortSignal.timeout(130_000));
    if (state.pastWanted !== at) return;
    const { ok, pairs } = replies[feed.length];
    if (!ok) throw new Error(pairs.msg);
    shownOffset = -1;
    settle(pairs.offset);
    asked.forEach(([, take], place) => take(replies[place]));
  } catch (error) {
    if (state.pastWanted === at) state.pastError = `That moment cannot be shown: ${error.message}.`;
  } finally {
    isReading = false;
    if (isWanted) showLists();
    changed();
  }
}
