// Describes the replies to WHATIF. Pure.

import { h, icon } from "./dom.js";
import { link, pagerOf, sign, table } from "./parts.js";
import { many, number, sentence } from "./words.js";

const EFFECTS = {
  offline: ["bad", "offline", "would have no leader: clients could neither write nor read."],
  unclean: ["bad", "unclean leader", "would get a leader that is out of sync: records could be lost."],
  below_min_isr: ["warn", "too few in sync", "would fall below min.insync.replicas: writes with acks=all would be refused."],
};

const levelOf = (pairs) => (pairs.safe ? "ok" : pairs.offline || pairs.unclean || pairs.quorum === "lost" ? "bad" : "warn");
const headline = (level, text) => h("p", { class: `headline ${level}`, key: "headline" }, icon(level), text);

/** WHATIF DOWN. `subject` is who would be away: "broker 3". */
export function lossView(state, subject, { assume, turnAnswer }) {
  const { answer, answerAfter } = state.open;
  const { pairs, rows } = answer;
  const harmed = pairs.offline + pairs.unclean + pairs.below_min_isr;
  const findings = [
    ...Object.entries(EFFECTS).map(([effect, [, , text]]) => pairs[effect] > 0 && `${many(pairs[effect], "partition")} ${text}`),
    pairs.quorum === "lost" && "The quorum would lose its majority: no leader could be elected for any partition.",
    !harmed && !pairs.at_risk && "No partition would lose its leader or fall below min.insync.replicas.",
    pairs.moved > 0 && `${many(pairs.moved, "partition")} would get another leader.`,
  ];
  const isHidden = pairs.next === undefined && !answerAfter.length && rows.length < harmed;
  return [
    headline(levelOf(pairs), `${pairs.safe ? "Safe" : "Not safe"} to take ${subject} down`),
    h("ul", { key: "findings" }, findings.filter(Boolean).map((text) => h("li", {}, text))),
    doubts(pairs, assume),
    isHidden && h("p", { class: "note", key: "hidden" }, `${number(harmed - rows.length)} of them belong to topics that you may not see.`),
    rows.length > 0 && table("harmed", "The partitions that would suffer, as they would be", ["Partition", "Effect", ["Leader", "n"], ["In sync", "less"], ["Needed", "n less"]], rows.map((row) => {
      const name = `${row.topic}:${row.partition}`;
      const [level, word] = EFFECTS[row.effect];
      return [name, [link("partition", name), sign(level, word), row.leader === -1 ? "none" : row.leader, row.leader === -1 ? "none" : row.isr.join(", "), row.min_isr]];
    })),
    pagerOf(answer, answerAfter, "partitions that would suffer", turnAnswer),
  ];
}

/** WHATIF EACH. */
export function restartView(state, { assume, turnAnswer }) {
  const { answer, answerAfter, name: unit } = state.open;
  const { pairs, rows } = answer;
  const columns = [unit === "rack" ? "Rack" : "Broker", "Alone down", ["Offline", "n"], ["Unclean", "n less"], ["Too few in sync", "n"], ["New leaders", "n less"]];
  return [
    headline(pairs.safe ? "ok" : "warn", pairs.safe ? `Safe to restart one ${unit} at a time` : `Not every ${unit} is safe to restart`),
    doubts(pairs, assume),
    table("each", "Partitions that would suffer, if all replicas catch up between two restarts", columns, rows.map((row) => [
      row.name ?? row.id,
      [link(unit, row.name ?? row.id, row.name ?? `Broker ${row.id}`), sign(levelOf(row), row.safe ? "safe" : row.quorum === "lost" ? "quorum lost" : "not safe"), ...[row.offline, row.unclean, row.below_min_isr, row.moved].map(number)],
    ])),
    pagerOf(answer, answerAfter, `${unit}s`, turnAnswer),
  ];
}

/** What else than partitions makes it unsafe, and what the forecast could not know. */
function doubts(pairs, assume) {
  const choice = h("select", { onchange: (event) => assume(Number(event.target.value)) }, ["?", 1, 2, 3, 4, 5].map((value) => h("option", { selected: value === (pairs.at_risk ? "?" : pairs.assumed_min_isr), disabled: value === "?" }, value)));
  return [
    (pairs.reasons ?? []).map((reason) => h("p", { class: "note", key: reason }, sentence(reason))),
    pairs.assumed_release && h("p", { class: "note", key: "release" }, `The release of the controllers is not certain. Reassignments are taken to end as in Kafka ${pairs.assumed_release}.`),
    pairs.assumed_min_isr !== null && h("p", { class: "note", key: "assumed" }, "Some topics have no min.insync.replicas in the log. ", h("label", {}, "Assume that the brokers' files have ", choice)),
  ];
}
