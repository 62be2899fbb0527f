// Describes the replies to WHATIF. Pure.

import { troubled } from "./causes.js";
import { h, icon } from "./dom.js";
import { link, pagerOf, sign, table } from "./parts.js";
import { list, many, number, sentence } from "./words.js";

const EFFECTS = {
  offline: ["bad", "offline", "would be offline: clients could neither read nor write."],
  unclean: ["bad", "unclean leader", "would have an unclean leader election: records could be lost."],
  below_min_isr: ["warn", "under min ISR", "would be under min ISR: writes with acks=all would be rejected."],
};

const NAMES_MAX = 8;

const levelOf = (pairs) => (pairs.safe ? "ok" : pairs.offline || pairs.unclean || pairs.quorum === "lost" ? "bad" : "warn");
const headline = (level, text) => h("p", { class: `headline ${level}`, key: "headline" }, icon(level), text);

/** WHATIF DOWN. `subject` names what would be down: "broker 3". */
export function lossView(state, subject, { assume, turnAnswer }) {
  const { answer, answerAfter } = state.open;
  const { pairs, rows } = answer;
  const harmed = pairs.offline + pairs.unclean + pairs.below_min_isr;
  const down = pairs.already_down ?? [];
  const isAllDown = down.length === pairs.brokers.length;
  const further = pairs.already_offline || state.summary?.leaderless || state.summary?.below_min_isr ? "further " : "";
  const findings = [
    !isAllDown && alreadyDown(state, down),
    pairs.already_offline > 0 && offlineNow(state, pairs),
    ...Object.entries(EFFECTS).map(([effect, [, , text]]) => pairs[effect] > 0 && `${many(pairs[effect], "partition")} ${text}`),
    pairs.quorum === "lost" && "The quorum would be lost: no leader could be elected for any partition.",
    !harmed && !pairs.at_risk && !isAllDown && `No ${further}partition would be offline or under min ISR.`,
    isAllDown && !pairs.already_offline && `None of its partitions ${isPast(state) ? "was" : "is"} offline.`,
    pairs.moved > 0 && `${many(pairs.moved, "partition")} would get a new leader.`,
  ];
  const isHidden = pairs.next === undefined && !answerAfter.length && rows.length < harmed;
  return [
    isAllDown ? headline(pairs.already_offline ? "bad" : "warn", sentence(`${subject} ${isPast(state) ? "was" : "is"} already down`).slice(0, -1))
      : headline(pairs.safe && pairs.already_offline ? "warn" : levelOf(pairs), `${pairs.safe ? safe(state) : "Not safe"} to take ${subject} down`),
    h("ul", { key: "findings" }, findings.filter(Boolean).map((text) => h("li", {}, text))),
    doubts(pairs, assume),
    isHidden && h("p", { class: "note", key: "hidden" }, `${number(harmed - rows.length)} of them belong to topics that you do not have permission to view.`),
    rows.length > 0 && table("harmed", "Affected partitions, in their predicted state", ["Partition", "Effect", ["Leader", "n"], ["ISR", "less"], ["Min ISR", "n less"]], rows.map((row) => {
      const name = `${row.topic}:${row.partition}`;
      const [level, word] = EFFECTS[row.effect];
      return [name, [link("partition", name), sign(level, word), row.leader === -1 ? "none" : row.leader, row.leader === -1 ? "none" : row.isr.join(", "), row.min_isr]];
    })),
    pagerOf(answer, answerAfter, "affected partitions", turnAnswer),
  ];
}

const isPast = ({ open, status }) => open.askedAt !== null || status.role === "reader";

/** The log does not show whether the quorum was working, so a forecast for the past speaks only of partitions. */
const safe = (state) => (isPast(state) ? "For the partitions, it was safe" : "Safe");

function alreadyDown(state, ids) {
  const [is, are] = isPast(state) ? ["was", "were"] : ["is", "are"];
  const which = ids.length > NAMES_MAX ? many(ids.length, "broker") : `${ids.length === 1 ? "Broker" : "Brokers"} ${list(ids)}`;
  return ids.length > 0 && `${which} ${ids.length === 1 ? is : are} already down.`;
}

function offlineNow(state, { already_offline: count, brokers }) {
  const isThere = (row) => row.leader === -1 && (!brokers || row.replicas.some((id) => brokers.includes(id)));
  const named = troubled(state).filter(isThere).slice(0, Math.min(count, NAMES_MAX));
  const verb = isPast(state) ? `${count === 1 ? "was" : "were"} offline then` : `${count === 1 ? "is" : "are"} offline now`;
  return [`${many(count, "partition")}${brokers ? " with a replica there" : ""} ${verb}`, named.map((row, place) => [place ? ", " : ": ", link("partition", row.name)]), named.length > 0 && count > named.length && ` and ${number(count - named.length)} more`, "."];
}

/** WHATIF EACH. */
export function restartView(state, { assume, turnAnswer }) {
  const { answer, answerAfter, name: unit } = state.open;
  const { pairs, rows } = answer;
  const down = pairs.already_down ?? [];
  const membersOf = (row) => (unit === "rack" ? (state.tiles ?? []).filter((one) => one.rack === row.name).map((one) => one.id) : [row.id]);
  const isDown = (ids) => ids.length > 0 && ids.every((id) => down.includes(id));
  const result = (row) => (isDown(membersOf(row)) ? sign("warn", "already down") : sign(levelOf(row), row.safe ? "safe" : row.quorum === "lost" ? "quorum lost" : "not safe"));
  const findings = [alreadyDown(state, down), pairs.already_offline > 0 && offlineNow(state, pairs)].filter(Boolean);
  const columns = [unit === "rack" ? "Rack" : "Broker", "Result", ["Offline", "n"], ["Unclean", "n less"], ["Under min ISR", "n"], ["New leaders", "n less"]];
  return [
    headline(pairs.safe && !findings.length ? "ok" : "warn", pairs.safe ? `${safe(state)} to restart one ${unit} at a time` : `Not every ${unit} is safe to restart`),
    findings.length > 0 && h("ul", { key: "findings" }, findings.map((text) => h("li", {}, text))),
    doubts(pairs, assume),
    table("each", "Affected partitions for each restart, assuming that all replicas catch up between restarts", columns, rows.map((row) => [
      row.name ?? row.id,
      [link(unit, row.name ?? row.id, row.name ?? `Broker ${row.id}`), result(row), ...[row.offline, row.unclean, row.below_min_isr, row.moved].map(number)],
    ])),
    pagerOf(answer, answerAfter, `${unit}s`, turnAnswer),
  ];
}

/** Reasons other than partitions that make the outage unsafe, and what the forecast had to assume. */
function doubts(pairs, assume) {
  const choice = h("select", { onchange: (event) => assume(Number(event.target.value)) }, ["?", 1, 2, 3, 4, 5].map((value) => h("option", { selected: value === (pairs.at_risk ? "?" : pairs.assumed_min_isr), disabled: value === "?" }, value)));
  return [
    (pairs.reasons ?? []).map((reason) => h("p", { class: "note", key: reason }, sentence(reason))),
    pairs.warning && h("p", { class: "note", key: "warning" }, pairs.warning),
    pairs.assumed_release && h("p", { class: "note", key: "release" }, `The controllers' Kafka version is not known. Reassignments are assumed to complete as in Kafka ${pairs.assumed_release}.`),
    pairs.assumed_min_isr !== null && h("p", { class: "note", key: "assumed" }, "Some topics have no min.insync.replicas in the metadata log. ", h("label", {}, "Assume that the brokers' configuration files set it to ", choice)),
  ];
}
