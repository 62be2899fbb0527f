// Describes the state of `state.js` in words. Pure.

import { byWorstCondition, isLagging } from "./causes.js";

const whole = new Intl.NumberFormat("en-GB");
export const number = (value) => (value === null || value === undefined ? "–" : whole.format(value));
export const many = (count, one, more = `${one}s`) => `${number(count)} ${count === 1 ? one : more}`;

/** Milliseconds, to three digits: 0.42 ms, 12.3 ms, 1.20 s. */
export function duration(ms) {
  if (ms === null || ms === undefined || Number.isNaN(ms)) return "–";
  if (ms >= 1000) return `${(ms / 1000).toFixed(2)} s`;
  return `${ms >= 100 ? ms.toFixed(0) : ms >= 10 ? ms.toFixed(1) : ms.toFixed(2)} ms`;
}

const clockForm = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit" });
const dayForm = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", second: "2-digit" });
const dateForm = new Intl.DateTimeFormat("en-GB", { weekday: "long", day: "numeric", month: "long", year: "numeric" });
export const day = (ms) => dateForm.format(ms);
export const clock = (ms) => (ms ? clockForm.format(ms) : "");
export const moment = (ms) => (ms ? dayForm.format(ms) : "before the first record");
/** A time in the format of a datetime-local input. */
export const localTime = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);

/** What the newest state is called. Files have no "now". */
export const present = ({ status }) => (status?.role === "reader" ? "the end of the log" : "now");

/** The state as a title and a sentence with details. `level` is ok, warn, bad or wait. A title that counts partitions also comes as `lines`, each with its partitions. */
export function verdict(state) {
  const { status, summary, past } = state;
  if (state.refusal) return { level: "bad", title: "You do not have permission to view this cluster", more: `${state.refusal}.` };
  if (!summary || !status) return state.isLost
    ? { level: "bad", title: "The node is not responding", more: "Retrying…" }
    : { level: "wait", title: "Loading…", more: "" };
  if (past !== null) return verdictOf(state, `This was the state before offset ${number(past)}, in epoch ${summary.epoch}.`, "was");
  if (state.isLost)
    return { level: "bad", title: "Connection lost", more: `${status.read_only ? "YAKt" : `Node ${status.node}`} has not responded since ${clock(state.answeredAt)}. This page shows the last known state.${status.read_only ? "" : " Open the page of another node to see the current state."}` };
  if (status.read_only) return readerVerdict(state);
  if (status.leader === null) return { level: "bad", title: "No active controller", more: leaderlessness(state) };
  if (state.health && !state.health.ready)
    return { level: "bad", title: "Metadata writes cannot be committed", more: state.health.reasons.map(sentence).join(" ") };
  const leads = activeController(status);
  const found = verdictOf(state, leads, "is");
  const silent = silence(state);
  const { signs, reasons } = reasonsOf(state);
  if (!silent && signs.length && found.level === "ok") return { level: "warn", title: "A broker is degraded", more: `${signs.map(sentence).join(" ")} ${leads}` };
  if (!silent && reasons.length && found.level === "ok")
    return { level: "warn", title: "The quorum needs attention", more: `${reasons.map(sentence).join(" ")} ${leads}` };
  if (!silent) return found;
  if (found.level === "bad") return { ...found, more: `${found.more} ${silent}` };
  return { level: "warn", title: silentTitle(state), more: `${silent} ${leads}` };
}

export const activeController = ({ leader, epoch }) => `Active controller: node ${leader}, epoch ${epoch}.`;

/** The verdict for `yakt open`, which reads files, and for `yakt follow`, which reads from Kafka's controllers. */
function readerVerdict(state) {
  const { status, summary, health } = state;
  const until = `the last record was written on ${moment(summary.time)}`;
  if (status.role !== "reader" && health && !health.ready)
    return { level: "bad", title: "Kafka's controllers are not responding", more: `This page may be out of date: ${until}. You can still browse the history.` };
  const found = status.role === "reader" ? verdictOf(state, `This is the end of the log: ${until}.`, "was") : verdictOf(state, status.leader === null ? "" : activeController(status), "is");
  if (found.level === "ok" && status.skipped) return { level: "warn", title: `${many(status.skipped, "record")} could not be read`, more: `This page may be inaccurate. ${found.more}` };
  return found.level === "ok" && silence(state) ? { level: "warn", title: silentTitle(state), more: `${silence(state)} ${found.more}` } : found;
}

/** The consequence of having no active controller, and the missing voters if the node has reported them. */
function leaderlessness({ health }) {
  if (!health || health.ready) return "Metadata cannot be changed until a majority of the voters elects a leader.";
  return `Metadata cannot be changed. ${health.reasons.map(sentence).join(" ")}`;
}

export const sentence = (text) => `${text[0].toUpperCase()}${text.slice(1)}.`;

/** A reply's note on deleted history, to follow a sentence. */
export const lostPast = (note) => (note ? ` ${sentence(note)}` : "");

/** The size of a group of `byWorstCondition`: "4 partitions", or "At least 4 partitions". */
export const partitionCount = ({ count, isExact }) => `${isExact ? "" : "At least "}${many(count, "partition")}`;

/** The verdict on brokers and partitions. `is` gives the tense: "is" or "was". */
function verdictOf(state, context, is) {
  const { summary, status } = state;
  const [cannot, are, has, have] = is === "is" ? ["cannot", "are", "has", "have"] : ["could not", "were", "had", "had"];
  const { offline, underMinIsr, underReplicated } = byWorstCondition(state, summary);
  const line = (group, label) => ({ ...group, text: `${partitionCount(group)} ${label}` });
  const lines = [line(offline, "offline"), line(underMinIsr, "under min ISR")].filter((one) => one.count > 0);
  if (lines.length) {
    const effects = [offline.count > 0 && `Clients ${cannot} read from or write to offline partitions.`, underMinIsr.count > 0 && `Writes with acks=all ${are} rejected for partitions under min ISR.`];
    return { level: "bad", lines, title: lines.map((one) => one.text).join(". "), more: [...effects, context].filter(Boolean).join(" ") };
  }
  if (summary.deleted_partitions > 0)
    return { level: "warn", title: `${many(summary.deleted_partitions, "partition")} deleted`, more: `Kafka clients ${cannot} write to deleted partitions. TOPIC LIST problems=true lists the affected topics, and PARTITION CREATE repairs them. ${context}` };
  if (summary.under_replicated > 0) {
    const under = line(underReplicated, "under-replicated");
    const doubt = status.read_only ? "The metadata log does not show a min.insync.replicas that is set only in the brokers' configuration files. " : "";
    return { level: "warn", lines: [under], title: under.text, more: `Every partition ${has} a leader, but some replicas ${are} out of sync. ${doubt}${context}` };
  }
  if (summary.fenced > 0)
    return { level: "warn", title: `${many(summary.fenced, "broker")} fenced`, more: `No partition ${is} offline or under-replicated. ${context}` };
  const title = `The cluster ${is} healthy`;
  if (summary.brokers === 0) return { level: "ok", title, more: `No brokers ${have} registered yet. ${context}` };
  const moving = summary.reassigning > 0 ? `${many(summary.reassigning, "partition")} ${summary.reassigning === 1 ? is : are} being reassigned. ` : "";
  return { level: "ok", title, more: `No broker ${is} fenced, and no partition ${is} offline or under-replicated. ${moving}${context}` };
}

// --- the quorum

/** A voter that the leader has not heard from for more than three seconds. */
export const isSilent = (row) => row._ === "voter" && row.role !== "leader" && (row.last_fetch_ms === null || row.last_fetch_ms > 3000);

const silentVoters = ({ quorum }) => (quorum?.pairs.leader === null ? [] : (quorum?.rows.filter(isSilent) ?? []));

const silentTitle = (state) => {
  const silent = silentVoters(state);
  return silent.length === 1 ? `Node ${silent[0].id} is not fetching` : `Nodes ${list(silent.map((row) => row.id))} are not fetching`;
};

/** Which voters are not fetching, and how many more the quorum can lose; "" if all are fetching. */
export function silence(state) {
  const silent = silentVoters(state);
  if (!silent.length) return "";
  const voters = state.quorum.rows.filter((row) => row._ === "voter").length;
  const spare = state.quorum.pairs.tolerates ?? voters - silent.length - (Math.floor(voters / 2) + 1);
  const means = spare > 0 ? `The quorum can lose ${many(spare, "more voter")}.` : "If one more voter stops, the quorum is lost.";
  return `The active controller has not heard from ${silent.length === 1 ? "node" : "nodes"} ${list(silent.map((row) => row.id))}. ${means}`;
}

/** How to bring a silent voter back; a command follows this text. The node may be running as an observer, with a new disk. */
export const replacement = (voter, rows) =>
  rows.some((row) => row._ === "observer" && row.role !== "broker" && row.id === voter.id)
    ? "Its disk was replaced. To make it a voter again, run "
    : "Start the node. If its disk is lost, start it with an empty data directory and then run ";

const list = (items) => (items.length < 2 ? items.join("") : `${items.slice(0, -1).join(", ")} and ${items.at(-1)}`);

/** What is wrong with a partition: a level and a few words. */
export function condition(row) {
  const missing = row.replicas.filter((id) => !row.isr.includes(id) && !row.adding.includes(id));
  if (row.leader === -1) return { level: "bad", text: `offline; last in sync: ${[...row.isr, ...(row.elr ?? [])].join(", ") || "none"}` };
  if (row.isBelow) return { level: "bad", text: `under min ISR; in sync: ${row.isr.join(", ")}` };
  const isUnderReplicated = row.isr.length < row.replicas.length - row.adding.length;
  if (!isUnderReplicated && (row.adding.length || row.removing.length)) return { level: "move", text: `reassigning: + ${row.adding.join(", ") || "none"}, − ${row.removing.join(", ") || "none"}` };
  if (missing.length) return { level: "warn", text: `under-replicated; out of sync: ${missing.length === 1 ? "broker" : "brokers"} ${missing.join(", ")}` };
  return { level: "ok", text: "in sync" };
}

const STATUSES = { ALIVE: ["ok", "alive"], FENCED: ["warn", "fenced"], SHUTTING_DOWN: ["move", "shutting down"], CLOSED: ["off", "unregistered"] };
export const brokerStatus = (row) => (row.signs ? ["warn", `degraded (${row.signs.join(", ")})`] : isLagging(row) ? ["warn", "lagging"] : (STATUSES[row.status] ?? ["off", String(row.status).toLowerCase()]));

/** What is wrong with a broker that explains problems, after "is". */
export const fault = (row) => ({ CLOSED: "not registered", UNKNOWN: "out of sync" })[row.status] ?? brokerStatus(row)[1];

/** The state of a broker, with its cordon and its demotion. */
export const brokerState = (row) => [brokerStatus(row)[1], row.cordoned && "cordoned", row.demoted && (row.demoted === "auto" ? "demoted automatically" : "demoted")].filter(Boolean).join(", ");

const SIGN_CODES = ["broker_stalled", "broker_unreachable", "broker_dropped"];

/** The reasons of HEALTH: those about degraded brokers, and all others. */
export function reasonsOf({ health }) {
  const reasons = health?.reasons ?? [];
  const signs = reasons.filter((_, place) => SIGN_CODES.includes(health.codes?.[place]));
  return { signs, reasons: reasons.filter((reason) => !signs.includes(reason)) };
}
