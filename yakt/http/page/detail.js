// Describes the contents of the dialog: facts about one thing, and the answer to a question about it. Pure.

import { withMinIsr } from "./causes.js";
import { changeList, changePager } from "./changes.js";
import { h } from "./dom.js";
import { lossView, restartView } from "./forecast.js";
import { groupsOf } from "./groups.js";
import { link, pagerOf, partitionTable, sign, tile, topicCondition } from "./parts.js";
import { unitNote } from "./units.js";
import { pastView } from "./views.js";
import { brokerState, brokerStatus, condition, doubtInWords, lostPast, many, moment, number, pastTime, whyMissing, zoneNote } from "./words.js";

/** What can be asked about each kind of thing. The first question is asked when the dialog opens. */
export const QUESTIONS = {
  topic: ["history"],
  broker: ["explain", "history", "loss"],
  partition: ["explain", "history"],
  rack: ["loss"],
  restart: ["loss"],
  write: ["explain"],
};
const BUTTONS = { explain: "Explain", history: "History", loss: "What if it goes down?" };
const FACTS = { topic: topicFacts, broker: brokerFacts, partition: partitionFacts, rack: rackFacts };

export function detailView(state, freshness, actions) {
  const { open, opened } = state;
  const { kind, name } = open;
  const title = { topic: `Topic ${name}`, broker: `Broker ${name}`, partition: `Partition ${name}`, rack: `Rack ${name}`, restart: `Rolling restart, ${name} by ${name}`, write: "Can metadata writes be committed?" }[kind];
  const refusal = [opened.row, opened.partitions].find((reply) => reply && !reply.ok);
  // An explanation tells ages, so a screen reader would read it again with each refresh.
  const isAnnounced = open.asked === "loss" || (open.asked === "explain" && !(open.answer && open.isRefreshed));
  const button = (question) => h("button", { type: "button", key: question, "aria-pressed": String(open.asked === question), onclick: () => actions.choose(question) }, kind === "restart" ? "Check again" : BUTTONS[question]);
  return [
    h("div", { class: "top", key: "top" }, h("h2", { id: "detail-title" }, title), h("button", { type: "button", onclick: actions.close, key: "close" }, "Close"), freshnessView(state, freshness, actions)),
    (state.pastWanted !== null || state.past !== null) && kind !== "write" && h("p", { class: "past-note", key: "past" }, pastView(state)),
    refusal && h("p", { class: "empty", key: "refusal" }, refusal.pairs.msg),
    FACTS[kind]?.(state),
    h("div", { class: "links", key: "asks" }, QUESTIONS[kind].map(button)),
    h("div", { class: `explanation ${open.asked}`, key: "explanation", role: "status", "aria-live": isAnnounced ? "polite" : "off", "aria-busy": String(!open.answer) }, answerView(state, actions)),
    ["topic", "broker"].includes(kind) && opened.partitions?.ok && partitionsView(state, opened.partitions, actions.turn),
  ];
}

/** This line is always there and stays in view, so that nothing moves when an answer becomes outdated. */
function freshnessView(state, { doubt, restS }, { askNow }) {
  const text = doubt === "behind" && restS > 1 ? `Outdated: asking again in ${restS} s.` : doubt ? doubtInWords(state, doubt) : currency(state);
  return h("p", { class: `freshness${doubt ? " doubt" : ""}`, key: "freshness" }, text, restS > 1 && [" ", h("button", { type: "button", onclick: askNow }, "Ask now")]);
}

/** Which state the dialog is about. The dialog covers the top of the page, which says so too. */
function currency(state) {
  const { status, past, summary, open } = state;
  if (!status) return null;
  if (past !== null) return open.kind !== "write" && h("strong", {}, `As of ${moment(pastTime(state))}.`);
  if (status.role === "reader") return h("strong", {}, `As of the end of the log, ${moment(summary.time)}. The cluster may have changed since.`);
  return "Follows the cluster as it changes.";
}

function answerView(state, actions) {
  const { kind, name, asked, answer } = state.open;
  if (!answer) return h("p", { class: "wait" }, whyMissing(state) ?? (asked === "loss" ? "Checking all partitions…" : "Loading…"));
  if (!answer.ok) return h("p", {}, answer.pairs.msg ?? answer.pairs.code);
  if (asked === "explain") return answer.rows.map((row) => h("p", { class: /^\s*(Type: |>)/.test(row.text) ? "type" : "" }, row.text));
  if (asked === "history") return historyView(state, actions.turnAnswer);
  return kind === "restart" ? restartView(state, actions) : lossView(state, `${kind} ${name}`, actions);
}

function historyView({ open, past }, turn) {
  const { answer, answerAfter, askedAt } = open;
  const { groups, isCut, next } = groupsOf(answer);
  const lost = lostPast(answer.pairs.note);
  if (!groups.length) return h("p", {}, `The log has no changes for this ${open.kind}${askedAt === null ? "" : " before this moment"}.${lost}`);
  return [
    h("p", { class: "note", key: "note" }, `Newest first. Select a time to see the state just after that change. ${zoneNote}${lost}`),
    h("div", { class: "changes", key: "list" }, changeList(groups, { isCut, past, namesClients: true })),
    changePager("the history", answerAfter, next, turn),
  ];
}

const partitionsView = (state, reply, turn) => [
  h("h3", { key: "h" }, state.open.kind === "topic" ? "Partitions" : "Partitions with a replica on this broker"),
  reply.rows.length ? partitionTable(withMinIsr(state, reply.rows), "partitions", `${many(reply.rows.length, "partition")} on this page`) : h("p", { class: "empty", key: "none" }, "None."),
  pagerOf(reply, state.open.after, "partitions", turn),
];

const facts = (pairs) => h("dl", { class: "facts", key: "facts" }, pairs.map(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]));

function topicFacts(state) {
  const { opened } = state;
  const row = opened.row?.rows?.[0];
  if (!row) return [];
  const configs = opened.configs?.rows ?? [];
  return [facts([["Status", topicCondition(state, row)], ["Partitions", number(row.partitions)], ["Replication factor", row.replication], ["Id", h("span", { class: "mono" }, row.id)], ["Configs", configs.length ? configs.map((one) => h("div", {}, h("span", { class: "mono" }, `${one.key} = ${one.value}`), unitNote(one.key, one.value))) : opened.configs?.ok ? "no overrides" : (opened.configs?.pairs.msg ?? "–")]])];
}

function brokerFacts({ opened }) {
  const row = opened.row?.rows?.[0];
  if (!row) return [];
  const [level] = brokerStatus(row);
  return [facts([["State", sign(level, brokerState(row))], ["Address", `${row.host}:${row.port} (${row.protocol})`], ["Rack", row.rack ? link("rack", row.rack) : "none"], ["Leader of", row.leads === undefined ? "–" : many(row.leads, "partition")], ["Replicas", row.replicas === undefined ? "–" : `${many(row.replicas, "replica")}, ${number(row.out_of_sync)} out of sync`], ["Broker epoch", number(row.epoch)], ["Incarnation id", h("span", { class: "mono" }, row.uuid)]])];
}

function partitionFacts(state) {
  const { open, opened } = state;
  if (!opened.partitions?.ok) return [];
  const [row] = withMinIsr(state, opened.partitions.rows);
  if (row?.partition !== Number(open.name.split(":").at(-1))) return h("p", { class: "empty", key: "facts" }, "The topic has no such partition.");
  const { level, text } = condition(row);
  const ids = (list) => (list.length ? list.map((id, place) => [place ? ", " : "", link("broker", id, `broker ${id}`)]) : "none");
  return [facts([["Status", sign(level, text)], ["Topic", link("topic", row.topic)], ["Leader", row.leader === -1 ? "none" : link("broker", row.leader, `broker ${row.leader}`)], ["Replicas", ids(row.replicas)], ["In-sync replicas", ids(row.isr)], ...(row.elr ? [["Eligible leader replicas", ids(row.elr)]] : []), ["Leader epoch", number(row.leader_epoch)], ["Partition epoch", number(row.partition_epoch)]])];
}

function rackFacts({ open, tiles }) {
  const rows = tiles?.filter((row) => row.rack === open.name) ?? [];
  return rows.length > 0 && h("div", { class: "rack", key: "facts" }, h("p", {}, rows.map(tile)));
}
