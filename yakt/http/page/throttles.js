// Describes the replication throttles of brokers (KIP-73), from the rows of BROKER LIST throttled=true. Pure.

import { h } from "./dom.js";
import { link } from "./parts.js";
import { rate } from "./units.js";
import { number, pastTime } from "./words.js";

const RATES_MAX = 5;
const BROKERS_MAX = 12; // that are named for one rate
const PAUSE_MS = 300_000; // `yakt reassign apply` keeps its throttles while it waits for disks, replicas or elections

/**
 * Whether a throttle has outlived its reassignment. No partition is being reassigned between two batches of a plan either, so
 * the log must also have had no sign of a reassignment for a while.
 */
export function isThrottleLeftOver(state) {
  const { throttled, moves, summary, past, feed, pastFeed } = state;
  const isPresent = past === null;
  const { movingMs } = isPresent ? feed : pastFeed;
  if (!throttled?.length || moves.length || summary.reassigning || movingMs === undefined) return false;
  if (!isPresent) return pastTime(state) - movingMs >= PAUSE_MS;
  // An idle log has no new times, but the active controller reports its clock.
  const nowMs = Math.max(summary.time, state.quorum?.pairs.time ?? 0);
  return nowMs - Math.max(movingMs, state.movingMs) >= PAUSE_MS;
}

function rates({ leader_throttle: leader, follower_throttle: follower }) {
  if (leader === follower) return rate(leader);
  return [leader !== null && `${rate(leader)} as a leader`, follower !== null && `${rate(follower)} as a follower`].filter(Boolean).join(" and ");
}

/** A sentence with each rate and its brokers. */
export function throttleSentence(rows) {
  const brokers = new Map();
  for (const row of rows) brokers.set(rates(row), [...(brokers.get(rates(row)) ?? []), row.id]);
  const named = (ids) => [ids.length === 1 ? "broker " : "brokers ", ids.slice(0, BROKERS_MAX).map((id, place) => [place ? ", " : "", link("broker", id)]), ids.length > BROKERS_MAX && ` and ${number(ids.length - BROKERS_MAX)} more`];
  return ["Replication is throttled to ", [...brokers].slice(0, RATES_MAX).map(([text, ids], place) => [place ? "; to " : "", `${text} on `, named(ids)]), brokers.size > RATES_MAX && "; and to other rates on other brokers", "."];
}

/** What a throttle without a reassignment can cost, and how to remove the first one. */
export function leftoverAdvice([first], canWrite) {
  return h("p", {}, "A throttled replica that falls behind may never catch up. Resume or cancel the plan that set the throttle, unless it is still being applied.",
    canWrite && [" If there is no plan, remove the rates of each broker: ", h("code", {}, `CONFIG DELETE ${first.throttle_entity} leader.replication.throttled.rate follower.replication.throttled.rate`)]);
}
