// Describes the replication throttles of brokers (KIP-73), from the rows of BROKER LIST throttled=true. Pure.

import { h } from "./dom.js";
import { link } from "./parts.js";
import { rate } from "./units.js";
import { number } from "./words.js";

const RATES_MAX = 5;
const BROKERS_MAX = 12; // that are named for one rate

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
  return h("p", {}, "A throttled replica that falls behind may never catch up. Resume or cancel the plan that set the throttle.",
    canWrite && [" If there is none, remove the rates of each broker: ", h("code", {}, `CONFIG DELETE ${first.throttle_entity} leader.replication.throttled.rate follower.replication.throttled.rate`)]);
}
