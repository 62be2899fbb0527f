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
const dayForm = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", second: "2-digit" });
const dateForm = new Intl.DateTimeFormat("en-GB", { weekday: "long", day: "numeric", month: "long", year: "numeric" });
export const day = (ms) => dateForm.format(ms);
export const clock = (ms) => (ms ? clockForm.format(ms) : "");
export const moment = (ms) => (ms ? dayForm.format(ms) : "before the first record");
/** As the value of an input of the type datetime-local. */
export const localTime = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);

/** What the newest state is called. Files have no "now". */
export const present = ({ status }) => (status?.role === "reader" ? "the end of the log" : "now");

/** The state as a title and a sentence with details. `level` is ok, warn, bad or wait. `about` says which partitions a title counts, and how many. */
export function verdict(state) {
  const { status, summary, past } = state;
  if (state.refusal) return { level: "bad", title: "You have no permission to see this cluster", more: `${state.refusal}.` };
  if (!summary || !status) return state.isLost
    ? { level: "bad", title: "The node does not answer", more: "Trying again…" }
    : { level: "wait", title: "Loading…", more: "" };
  if (past !== null) return verdictOf(summary, `This was the state below offset ${number(past)}, in epoch ${summary.epoch}.`, "was");
  if (state.isLost)
    return { level: "bad", title: "Connection lost", more: `${status.read_only ? "YAKt" : `Node ${status.node}`} has not answered since ${clock(state.answeredAt)}, and this page shows what it said then.${status.read_only ? "" : " Open the page of another node to see the cluster as it is now."}` };
  if (status.read_only) return readerVerdict(state);
  if (status.leader === null) return { level: "bad", title: "No node leads", more: leaderlessness(state) };
  if (state.health && !state.health.ready)
    return { level: "bad", title: "A write would not commit now", more: state.health.reasons.map(sentence).join(" ") };
  const leads = `Node ${status.leader} leads in epoch ${status.epoch}.`;
  const found = verdictOf(summary, leads, "is");
  const silent = silence(state);
  const reasons = state.health?.reasons ?? [];
  if (!silent && reasons.length && found.level === "ok")
    return { level: "warn", title: "The quorum needs attention", more: `${reasons.map(sentence).join(" ")} ${leads}` };
  if (!silent) return found;
  if (found.level === "bad") return { ...found, more: `${found.more} ${silent}` };
  return { level: "warn", title: silentTitle(state), more: `${silent} ${leads}` };
}

/** The verdict of a node that only reads: from files, or from Kafka's controllers. */
function readerVerdict(state) {
  const { status, summary, health } = state;
  const until = `the last record was written on ${moment(summary.time)}`;
  if (status.role !== "reader" && health && !health.ready)
    return { level: "bad", title: "Kafka's controllers do not answer", more: `The cluster may have changed since: ${until}. The past can still be shown.` };
  const found = status.role === "reader" ? verdictOf(summary, `This is the end of the log: ${until}.`, "was") : verdictOf(summary, status.leader === null ? "" : `Controller ${status.leader} leads in epoch ${status.epoch}.`, "is");
  if (found.level === "ok" && status.skipped) return { level: "warn", title: `${many(status.skipped, "record")} could not be read`, more: `This page may be wrong. ${found.more}` };
  return found.level === "ok" && silence(state) ? { level: "warn", title: silentTitle(state), more: `${silence(state)} ${found.more}` } : found;
}

/** What it means that no node leads, and which voters are missing if the node has said so. */
function leaderlessness({ health }) {
  if (!health || health.ready) return "Nothing can be written until a majority of the voters elects a leader.";
  return `Nothing can be written. ${health.reasons.map(sentence).join(" ")}`;
}

export const sentence = (text) => `${text[0].toUpperCase()}${text.slice(1)}.`;

function verdictOf(summary, context, is) {
  const [can, are, has] = is === "is" ? ["can", "are", "has"] : ["could", "were", "had"];
  const these = (count) => (count === 1 ? "this partition" : "these partitions");
  if (summary.leaderless > 0)
    return { level: "bad", about: ["leaderless", summary.leaderless], title: `${many(summary.leaderless, "partition")} without a leader`, more: `Clients ${can} neither write to nor read from ${these(summary.leaderless)}. ${context}` };
  if (summary.below_min_isr > 0)
    return { level: "bad", about: ["below", summary.below_min_isr], title: `${many(summary.below_min_isr, "partition")} below the minimum of replicas`, more: `Fewer replicas than min.insync.replicas ${are} in sync, so writes with acks=all ${are} refused. ${context}` };
  if (summary.deleted_partitions > 0)
    return { level: "warn", title: `${many(summary.deleted_partitions, "partition")} deleted`, more: `Kafka's clients ${can} not write the records that belong in ${these(summary.deleted_partitions)}. TOPIC LIST problems=true names the topics, and PARTITION CREATE repairs them. ${context}` };
  if (summary.under_replicated > 0)
    return { level: "warn", about: ["under", summary.under_replicated], title: `${many(summary.under_replicated, "partition")} short of replicas`, more: `Clients ${can} use ${these(summary.under_replicated)}, but fewer replicas than wanted ${are} in sync. ${context}` };
  if (summary.fenced > 0)
    return { level: "warn", title: `${many(summary.fenced, "broker")} fenced`, more: `Every partition ${has} a leader and all its replicas in sync. ${context}` };
  const title = `All ${is} well`;
  if (summary.brokers === 0) return { level: "ok", title, more: `No broker ${has} registered yet. ${context}` };
  return { level: "ok", title, more: `${many(summary.brokers, "broker")} alive, ${many(summary.partitions, "partition")} with a leader and all replicas in sync. ${context}` };
}

// --- the quorum

/** A voter that the leader has not heard from for some seconds. */
export const isSilent = (row) => row._ === "voter" && row.role !== "leader" && (row.last_fetch_ms === null || row.last_fetch_ms > 3000);

const silentVoters = ({ quorum }) => (quorum?.pairs.leader === null ? [] : (quorum?.rows.filter(isSilent) ?? []));

const silentTitle = (state) => {
  const silent = silentVoters(state);
  return silent.length === 1 ? `Node ${silent[0].id} is silent` : `Nodes ${list(silent.map((row) => row.id))} are silent`;
};

/** Which voters are silent, and how many more the quorum can lose; "" if none is silent. */
export function silence(state) {
  const silent = silentVoters(state);
  if (!silent.length) return "";
  const voters = state.quorum.rows.filter((row) => row._ === "voter").length;
  const spare = state.quorum.pairs.tolerates ?? voters - silent.length - (Math.floor(voters / 2) + 1);
  const means = spare > 0 ? `The quorum can lose ${number(spare)} more.` : "If one more voter stops, nothing can be written.";
  return `The leader hears nothing from ${silent.length === 1 ? "node" : "nodes"} ${list(silent.map((row) => row.id))}. ${means}`;
}

/** How a silent voter votes again; a command follows. Its node may be there, with another disk. */
export const replacement = (voter, rows) =>
  rows.some((row) => row._ === "observer" && row.id === voter.id)
    ? "Its disk was replaced. To let it vote with the new one, type "
    : "Start it; if its disk is lost, with an empty directory, and then type ";

const list = (items) => (items.length < 2 ? items.join("") : `${items.slice(0, -1).join(", ")} and ${items.at(-1)}`);

/** What is wrong with a partition: a level and a few words. */
export function condition(row) {
  const missing = row.replicas.filter((id) => !row.isr.includes(id) && !row.adding.includes(id));
  if (row.leader === -1) return { level: "bad", text: `no leader; last in sync: ${[...row.isr, ...(row.elr ?? [])].join(", ") || "none"}` };
  if (row.isBelow) return { level: "bad", text: `below minimum; in sync: ${row.isr.join(", ")}` };
  const isUnderReplicated = row.isr.length < row.replicas.length - row.adding.length;
  if (!isUnderReplicated && (row.adding.length || row.removing.length)) return { level: "move", text: `moving: + ${row.adding.join(", ") || "none"}, − ${row.removing.join(", ") || "none"}` };
  if (missing.length) return { level: "warn", text: `out of sync: ${missing.length === 1 ? "broker" : "brokers"} ${missing.join(", ")}` };
  return { level: "ok", text: "in sync" };
}

const STATUSES = { ALIVE: ["ok", "alive"], FENCED: ["warn", "fenced"], SHUTTING_DOWN: ["move", "shutting down"], CLOSED: ["off", "unregistered"] };
export const brokerStatus = (row) => (isLagging(row) ? ["warn", "lagging"] : (STATUSES[row.status] ?? ["off", String(row.status).toLowerCase()]));

/** What is wrong with a broker that explains problems, after "is". */
export const fault = (row) => ({ CLOSED: "not registered", UNKNOWN: "out of sync" })[row.status] ?? brokerStatus(row)[1];
