// Puts all that one operation changed into one group of events. Pure.

import { unitNote } from "./units.js";

export const EVENTS_MAX = 100; // that one group keeps; further ones are only counted
const THROTTLE = /^(leader|follower)\.replication\.throttled\.(rate|replicas)$/;
const THROTTLE_PAUSE_MS = 3_600_000; // after a longer pause, throttle changes get an entry of their own

/**
 * The groups, newest first, with one more event. A group has a `head`, the event that tells what happened, and the partitions
 * that changed with it. An operation's records follow one another in the log and have the same time; those of a broker that is
 * fenced begin with its partitions. A partition that changes twice does so by two operations.
 */
export function withEvent(groups, event) {
  const [group, ...older] = groups;
  if (!group || group.head.isThrottle || event.offset !== group.last + 1 || event.time !== group.head.time) return [groupOf(event), ...groups];
  const isAgain = [group.head, ...group.changed].some((one) => one.name === event.name);
  if (event.kind === "partition") return isAgain ? [groupOf(event), ...groups] : [grown(group, event), ...older];
  if (event.kind === "config" && group.head.kind === "topic" && event.about?.name === group.head.about.name) {
    // The configs of a new topic lie between it and its partitions, which belong to the topic.
    return [{ ...group, changed: [...group.changed, event], last: event.offset }, ...older];
  }
  if (event.kind !== "broker" || !event.isFenced) return [groupOf(event), ...groups];
  if (group.head.kind === "partition") return [{ ...group, head: event, changed: [group.head, ...group.changed], count: group.count + 1, earlier: group.count + 1, last: event.offset }, ...older];
  if (group.head.kind !== "broker") return [groupOf(event), ...groups];
  // The partitions after the previous broker belong to this one.
  const own = { ...group, changed: group.changed.slice(0, group.earlier), count: group.earlier };
  const count = group.count - group.earlier;
  return [{ ...groupOf(event), changed: group.changed.slice(group.earlier), count, earlier: count }, own, ...older];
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

const groupOf = (event) => ({ head: event, changed: [], count: 0, earlier: 0, last: event.offset });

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
  return { kind: row._, name: `${row._} ${about?.name ?? row.offset}`, offset: row.offset, time: row.time, say: row.say + unitNote(key, row.value), about, who, client: row.client && `client ${row.client}`, isFenced: row.fenced === true, isThrottle: THROTTLE.test(key) };
}

/** What the dialog shows for this change, if anything. */
function subject(row) {
  if (row._ === "broker") return { kind: "broker", name: String(row.id) };
  if (row._ === "partition") return { kind: "partition", name: `${row.topic}:${row.partition}` };
  if (row._ === "topic") return { kind: "topic", name: row.name };
  if (row._ === "config" && row.entity?.startsWith("topic/")) return { kind: "topic", name: row.entity.slice(6) };
  return null;
}

/** The groups of a reply to HISTORY that has the newest change first, whether the oldest is incomplete, and why there are none. */
export const groupsOf = ({ ok, rows, pairs }) => ({
  groups: rows.map(eventOf).reduceRight(withEvent, []),
  isCut: pairs.next !== undefined,
  note: pairs.note,
  error: ok ? null : `The changes could not be read: ${pairs.msg}.`,
});
