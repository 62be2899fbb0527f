// Describes the state of `state.js` in words. Pure.

import { isLagging } from "./causes.js";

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
const MOMENT = { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", second: "2-digit", timeZoneName: "short" };
const dayForm = new Intl.DateTimeFormat("en-GB", MOMENT);
const yearForm = new Intl.DateTimeFormat("en-GB", { ...MOMENT, year: "numeric" });
const isThisYear = (ms) => new Date(ms).getFullYear() === new Date().getFullYear();
const dateForm = new Intl.DateTimeFormat("en-GB", { weekday: "long", day: "numeric", month: "long", year: "numeric" });
export const day = (ms) => dateForm.format(ms);
export const clock = (ms) => (ms ? clockForm.format(ms) : "");
/** The browser's time zone, for lists of times that have none of their own. */
export const zoneNote = `Times are in ${clockForm.resolvedOptions().timeZone ?? "UTC"}.`;
export const moment = (ms) => (ms ? (isThisYear(ms) ? dayForm : yearForm).format(ms) : "before the first record");
/** A time in the format of a datetime-local input. */
export const localTime = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);

/** What the newest state is called. Files have no "now". */
export const present = ({ status }) => (status?.role === "reader" ? "the end of the log" : "now");

/** The time of the past that is shown: the one that the reader chose, or else that of its last change. */
export const pastTime = ({ summary, pastMs }) => Math.max(pastMs ?? 0, summary.time ?? 0);

export const silenceOfNode = ({ status, answeredAt }) => `${status.read_only ? "YAKt" : `Node ${status.node}`} has not responded since ${moment(answeredAt)}.`;

/** Why something cannot be loaded at the moment, or null if it can. */
export const whyMissing = ({ refusal, isLost }) => (refusal ? "You do not have permission to view this." : isLost ? "Waiting for the node…" : null);

/** What the reader is told about a result of `doubtAbout`. */
export function doubtInWords(state, doubt) {
  const { status, past, refusal } = state;
  if (refusal) return `You do not have permission to view this cluster.${status ? " This is the last known state." : ""}`;
  if (!status) return "The node is not responding.";
  if (doubt === "silent") return `${past === null ? "Outdated: " : ""}${silenceOfNode(state)}`;
  if (doubt === "unconfirmed") return `May be outdated: ${status.read_only ? "Kafka's controllers are not responding" : "no active controller confirms this state"}.`;
  return "Outdated: waiting for a newer answer.";
}

export const activeController = ({ leader, epoch }) => `Active controller: node ${leader}, epoch ${epoch}.`;

export const sentence = (text) => `${text[0].toUpperCase()}${text.slice(1)}.`;

/** A reply's note on deleted history, to follow a sentence. */
export const lostPast = (note) => (note ? ` ${sentence(note)}` : "");

/** The size of a group of `byWorstCondition`: "4 partitions", or "At least 4 partitions". */
export const partitionCount = ({ count, isExact }) => `${isExact ? "" : "At least "}${many(count, "partition")}`;

// --- the quorum

/** A voter that the leader has not heard from for more than three seconds. */
export const isSilent = (row) => row._ === "voter" && row.role !== "leader" && (row.last_fetch_ms === null || row.last_fetch_ms > 3000);

export const silentVoters = ({ quorum }) => (quorum?.pairs.leader === null ? [] : (quorum?.rows.filter(isSilent) ?? []));

export const silentTitle = (state) => {
  const silent = silentVoters(state);
  return silent.length === 1 ? `Node ${silent[0].id} is not fetching` : `Nodes ${list(silent.map((row) => row.id))} are not fetching`;
};

/** Which voters are not fetching, and how many more the quorum can lose; "" if all are fetching. */
export function silence(state) {
  const silent = silentVoters(state);
  if (!silent.length) return "";
  return `The active controller has not heard from ${silent.length === 1 ? "node" : "nodes"} ${list(silent.map((row) => row.id))}. ${tolerance(state)}`;
}

/** How many more voters the quorum can lose. */
export function tolerance(state) {
  const voters = state.quorum.rows.filter((row) => row._ === "voter").length;
  const spare = state.quorum.pairs.tolerates ?? voters - silentVoters(state).length - (Math.floor(voters / 2) + 1);
  return spare > 0 ? `The quorum can lose ${many(spare, "more voter")}.` : "If one more voter stops, the quorum is lost.";
}

/** How to bring a silent voter back; a command follows this text. The node may be running as an observer, with a new disk. */
export const replacement = (voter, rows) =>
  rows.some((row) => row._ === "observer" && row.role !== "broker" && row.id === voter.id)
    ? "Its disk was replaced. To make it a voter again, run "
    : "Start the node. If its disk is lost, start it with an empty data directory and then run ";

export const list = (items) => (items.length < 2 ? items.join("") : `${items.slice(0, -1).join(", ")} and ${items.at(-1)}`);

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
const SILENCE_CODES = ["voter_silent", "no_spare_voter"];

/** The reasons of HEALTH: those about degraded brokers, and all others that `silence` does not tell already. */
export function reasonsOf(state) {
  const { reasons = [], codes = [] } = state.health ?? {};
  const told = silence(state) ? [...SIGN_CODES, ...SILENCE_CODES] : SIGN_CODES;
  return { signs: reasons.filter((_, place) => SIGN_CODES.includes(codes[place])), reasons: reasons.filter((_, place) => !told.includes(codes[place])) };
}
