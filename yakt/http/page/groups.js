// Puts all that one operation changed into one group of events. Pure.

import { unitNote } from "./units.js";

export const EVENTS_MAX = 100; // that one group keeps; further ones are only counted
const THROTTLE = /^(leader|follower)\.replication\.throttled\.(rate|replicas)$/;
const THROTTLE_PAUSE_MS = 3_600_000; // after a longer pause, throttle changes get an entry of their own

/**
 * The groups, newest first, with one more event. A group has a `head`, the event that tells what happened, and the partitions
 * that changed with it. Its records have the offsets from `first` to `last`.
 */
export function withEvent(groups, event) {
  const [group, ...older] = groups;
  const joined = group && isSameOperation(group, event) && withPart(group, event);
  const all = joined ? [joined, ...older] : [groupOf(event), ...groups];
  return event.offset === event.lastOffset ? foldPartitions(all) : all;
}

/** The records of an operation follow one another in the log and have the same time. */
function isSameOperation(group, event) {
  const { head } = group;
  if (!follows(group, event)) return false;
  if (head.lastOffset !== undefined || event.lastOffset !== undefined) return head.lastOffset === event.lastOffset;
  // The log of a Kafka controller does not say where an operation ends. None goes on after a fencing, or changes a partition twice.
  return !head.isFenced && !has(group, event) && (event.kind !== "broker" || event.isFenced);
}

const follows = (group, event) => event.offset === group.last + 1 && event.time === group.head.time;
const has = (group, event) => [group.head, ...group.changed].some((one) => one.name === event.name);

/** The group with a further event of its operation, or null if that event needs a line of its own. */
function withPart(group, event) {
  const { head } = group;
  if (head.isThrottle) return null;
  if (event.kind === "partition") return grown(group, event);
  // The configs of a new topic lie between it and its partitions, which belong to the topic.
  if (event.kind === "config" && head.kind === "topic" && event.about?.name === head.about.name) return { ...group, changed: [...group.changed, event], last: event.offset };
  // A broker leaves its partitions before it is fenced or unregistered.
  if (event.kind === "broker" && head.kind === "partition") return { ...group, head: event, changed: [head, ...group.changed], count: group.count + 1, last: event.offset };
  return null;
}

/** Joins the two newest groups if they only change different partitions, for one sender. One request can be many operations. */
function foldPartitions(groups) {
  const [{ head, changed, count, last }, before, ...older] = groups;
  const isAlike = head.kind === "partition" && before?.head.kind === "partition" && before.head.who === head.who && before.head.client === head.client;
  if (!isAlike || !follows(before, head) || has(before, head)) return groups;
  return [{ ...before, changed: [...before.changed, head, ...changed].slice(0, EVENTS_MAX), count: before.count + 1 + count, last }, ...older];
}

/**
 * The groups, newest first, with one user's throttle changes folded into the newest of them. A reassignment changes its throttles
 * with every move, which would hide all other changes. A folded group has the earlier changes in `changed`, and their number in `count`.
 */
export function foldThrottles(groups) {
  const folded = [];
  let newer = null;
  for (const group of groups) {
    const since = group.since ?? group.head.time;
    if (!group.head.isThrottle) folded.push(group);
    else if (newer?.head.who === group.head.who && newer.since - group.head.time <= THROTTLE_PAUSE_MS)
      Object.assign(newer, { since, count: newer.count + 1 + group.count, changed: [...newer.changed, group.head, ...group.changed].slice(0, EVENTS_MAX) });
    else folded.push((newer = { ...group, since }));
  }
  return folded;
}

const groupOf = (event) => ({ head: event, changed: [], count: 0, first: event.offset, last: event.offset });

const grown = (group, event) => ({
  ...group,
  changed: group.changed.length < EVENTS_MAX ? [...group.changed, event] : group.changed,
  count: group.count + 1,
  last: event.offset,
});

/** The event for a message of the stream, or for a row of HISTORY. */
export function eventOf(row) {
  const about = subject(row);
  const user = row._ === "acl" ? row.by_principal : row.principal;
  const who = [row.by && `by ${row.by}`, user, row.reason && `“${row.reason}”`].filter(Boolean).join(", ");
  const key = (row._ === "config" && row.key) || "";
  const isThrottle = THROTTLE.test(key);
  return { kind: row._, name: `${row._} ${about?.name ?? row.offset}`, offset: row.offset, lastOffset: row.last_offset, time: row.time, say: row.say + unitNote(key, row.value), about, who, client: row.client && `client ${row.client}`, isFenced: row.fenced === true, isThrottle, isOfMove: isThrottle || row.reassigned === true };
}

/** What the dialog shows for this change, if anything. */
function subject(row) {
  if (row._ === "broker") return { kind: "broker", name: String(row.id) };
  if (row._ === "partition") return { kind: "partition", name: `${row.topic}:${row.partition}` };
  if (row._ === "topic") return { kind: "topic", name: row.name };
  if (row._ === "config" && row.entity?.startsWith("topic/")) return { kind: "topic", name: row.entity.slice(6) };
  return null;
}

/**
 * The `groups` of a reply to HISTORY that has the newest change first. `isCut` says that the oldest may be incomplete, and older
 * changes are below the offset `next`. `movingMs` is the last time at which a reassignment may have been under way.
 */
export function groupsOf({ ok, rows, pairs }) {
  const events = rows.map(eventOf);
  const isCut = pairs.next !== undefined;
  const lastSign = events.find((event) => event.isOfMove) ?? (isCut ? events.at(-1) : null);
  return {
    groups: events.reduceRight(withEvent, []),
    isCut,
    next: pairs.next ?? null,
    movingMs: lastSign?.time ?? 0,
    note: pairs.note,
    error: ok ? null : `The changes could not be read: ${pairs.msg}.`,
  };
}
