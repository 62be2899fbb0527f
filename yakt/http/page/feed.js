// The feed: the node's stream of events. All changes of one operation make one group.

import { EVENTS_MAX, withEvent } from "./groups.js";
import { changed, state } from "./state.js";

const GROUPS_MAX = 150;
const PAST_EVENTS = 200; // shown when the page is opened
const RETRY_MS = [1000, 2000, 4000, 8000];
const KINDS = ["broker", "topic", "partition", "config", "feature", "producer", "pid", "quota", "scram", "acl", "token"];

let stream = null;
let newest = null; // the offset of the last event
let failures = 0;
let timer = 0;
let waiting = []; // events that came while the feed is paused or the page is hidden

/** Open the stream, unless it is open. It continues after the last event, or begins with the last changes in the log. */
export function openStream() {
  if (stream && stream.readyState !== EventSource.CLOSED) return;
  clearTimeout(timer);
  const { status } = state;
  const since = newest !== null ? newest + 1 : Math.max(status.log_start, status.applied - PAST_EVENTS);
  const opened = new EventSource(`${location.origin}/v1/watch?since=${since}`);
  stream = opened;
  for (const kind of KINDS) opened.addEventListener(kind, (message) => hear(JSON.parse(message.data)));
  opened.addEventListener("open", () => {
    failures = 0;
  });
  // The log no longer has the next change. The browser connects again by itself, and goes on from here.
  opened.addEventListener("lost", (message) => {
    newest = Number(message.lastEventId);
    add({ kind: "quorum", offset: newest, time: Date.now(), say: "some changes are missing here: the log no longer has them, or this is a new cluster", about: null });
  });
  // A browser tries again by itself after a lost connection, but never after a response that is not a stream.
  opened.addEventListener("error", () => {
    if (opened.readyState === EventSource.CLOSED) reopen(opened);
  });
}

function reopen(closed) {
  closed.close();
  if (stream !== closed) return;
  stream = null;
  timer = setTimeout(openStream, RETRY_MS[Math.min(failures, RETRY_MS.length - 1)]);
  failures += 1;
}

function hear(event) {
  newest = Math.max(newest ?? 0, event.offset);
  const about = subject(event);
  add({ kind: event._, name: `${event._} ${about?.name ?? event.offset}`, offset: event.offset, time: event.time, say: event.say, about, isFenced: event.fenced === true });
}

/** What the dialog shows for this event, if anything. */
function subject(event) {
  if (event._ === "broker") return { kind: "broker", name: String(event.id) };
  if (event._ === "partition") return { kind: "partition", name: `${event.topic}:${event.partition}` };
  if (event._ === "topic") return { kind: "topic", name: event.name };
  if (event._ === "config" && event.entity?.startsWith("topic/")) return { kind: "topic", name: event.entity.slice(6) };
  return null;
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
  state.feed = waiting.reduce(withEvent, state.feed).slice(0, GROUPS_MAX);
  waiting = [];
  changed();
}
