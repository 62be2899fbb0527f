// The feed: the last changes in the log, then the node's stream of events. All changes of one operation make one group.

import { source } from "./freshness.js";
import { EVENTS_MAX, eventOf, foldThrottles, groupsOf, withEvent } from "./groups.js";
import { askPatiently } from "./lines.js";
import { onTravel } from "./moment.js";
import { changed, state } from "./state.js";

const GROUPS_MAX = 150;
export const PAST_EVENTS = 200; // shown when the page is opened, and before a moment in the past
const RETRY_MS = [1000, 2000, 4000, 8000];
const KINDS = ["broker", "topic", "partition", "config", "feature", "producer", "pid", "quota", "scram", "acl", "token"];

let stream = null;
let newest = null; // the offset of the last event
let opening = null; // the end of the log when the page was opened
let failures = 0;
let isInterrupted = false;
let timer = 0;
let waiting = []; // events that came while the feed is paused or the page is hidden

/** Open the stream, unless it is open. It continues after the last event, or begins with the last changes in the log. */
export function openStream() {
  const { status } = state;
  opening ??= status.applied;
  newest ??= opening - 1;
  if (status.role === "reader" || (stream && stream.readyState !== EventSource.CLOSED)) return; // files do not change
  clearTimeout(timer);
  const opened = new EventSource(`${location.origin}/v1/watch?since=${newest + 1}&origin=true`);
  stream = opened;
  for (const kind of KINDS) opened.addEventListener(kind, (message) => hear(JSON.parse(message.data)));
  opened.addEventListener("open", () => {
    failures = 0;
    isInterrupted = false;
  });
  // The log no longer has the next change. The browser connects again by itself, and goes on from here.
  opened.addEventListener("lost", (message) => {
    newest = Number(message.lastEventId);
    add({ kind: "quorum", offset: newest, time: Date.now(), say: "some changes are missing here: the log no longer retains them, or this is a new cluster", about: null });
  });
  // A browser tries again by itself after a lost connection, but never after a response that is not a stream.
  opened.addEventListener("error", () => {
    isInterrupted = true;
    if (opened.readyState === EventSource.CLOSED) reopen(opened);
  });
}

source({ question: () => (opening === null ? null : "earlier changes"), version: () => "", load: readEarlier, rest: 3 });

async function readEarlier(signal) {
  const earlier = await readChanges(`at=${opening}`, signal);
  state.feed = withGroups(earlier, [...state.feed.groups, ...earlier.groups]);
  changed();
}

source({ question: () => state.older.after.at(-1) ?? null, version: () => "", load: readOlder });
onTravel(() => (state.older = { after: [], feed: null }));

async function readOlder(signal) {
  const { older } = state;
  older.feed = await readChanges(`after=${older.after.at(-1)}`, signal);
}

async function readChanges(end, signal) {
  const [reply] = await askPatiently([`HISTORY cluster say=true limit=${PAST_EVENTS} ${end} read=local timeout=60000`], signal);
  return groupsOf(reply);
}

/** The feed with the newest of these groups. The others are left to its older pages. */
function withGroups(feed, all) {
  const groups = foldThrottles(all);
  if (groups.length <= GROUPS_MAX) return { ...feed, groups };
  return { ...feed, groups: groups.slice(0, GROUPS_MAX), isCut: false, next: String(groups[GROUPS_MAX - 1].first) };
}

/** Whether changes may be missing from the feed, because the stream is interrupted. */
export const isFeedInterrupted = () => isInterrupted;

function reopen(closed) {
  closed.close();
  if (stream !== closed) return;
  stream = null;
  timer = setTimeout(openStream, RETRY_MS[Math.min(failures, RETRY_MS.length - 1)]);
  failures += 1;
}

function hear(row) {
  if (row.deleted && row.offset === newest) return; // a partition or config of a deleted topic: the topic's entry says it all
  newest = Math.max(newest, row.offset);
  const event = eventOf(row);
  if (event.isOfMove) state.movingMs = event.time;
  add(event);
}

/** Add an event of the stream, or one that the page has noticed itself, such as a change of the leader. */
export function add(event) {
  waiting.push(event);
  if (waiting.length > GROUPS_MAX * EVENTS_MAX) waiting.shift();
  if (!state.isFeedPaused) showWaiting();
}

/** Show what came while the feed was paused. */
export function showWaiting() {
  if (!waiting.length) return;
  state.feed = withGroups(state.feed, waiting.reduce(withEvent, state.feed.groups));
  waiting = [];
  changed();
}
