// The verdict at the top of the page: every kind of problem that the cluster has, worst first. Pure.

import { byWorstCondition } from "./causes.js";
import { isThrottleLeftOver } from "./throttles.js";
import { activeController, many, moment, number, partitionCount, reasonsOf, sentence, silence, silentTitle, silenceOfNode, tolerance } from "./words.js";

/**
 * The worst problem as a `title`, with details in `more`, and the further problems in `others`. `level` is ok, warn, bad or wait.
 * A title that counts partitions also comes as `lines`, each with its partitions.
 */
export function verdict(state) {
  const { status, summary, past } = state;
  const alone = (level, title, more) => ({ level, title, more, others: [] });
  if (state.refusal) return alone("bad", "You do not have permission to view this cluster", `${state.refusal}.`);
  if (!summary || !status) return state.isLost ? alone("bad", "The node is not responding", "Retrying…") : alone("wait", "Loading…", "");
  if (state.isLost && past === null)
    return alone("bad", "Connection lost", `${silenceOfNode(state)} This page shows the last known state.${status.read_only ? "" : " Open the page of another node to see the current state."}`);

  const isLive = past === null && status.role !== "reader";
  const found = [...(isLive ? quorumFindings(state) : []), ...metadataFindings(state, isLive), ...(isLive ? healthFindings(state) : [])];
  const [worst, ...others] = [...found.filter((one) => one.level === "bad"), ...found.filter((one) => one.level !== "bad")];
  if (!worst && isLive && !state.health) return alone("wait", "Loading…", "");
  const shown = worst ?? withoutProblems(state, isLive);
  return { ...shown, more: [shown.more, context(state)].filter(Boolean).join(" "), others };
}

/** Which state the verdict is about. The log has nothing about the quorum's health, so a verdict on the past claims none. */
function context({ status, summary, past, health }) {
  const limit = "The log does not show whether the quorum was working.";
  if (past !== null) return `This was the state before offset ${number(past)}, in epoch ${summary.epoch}. ${limit}`;
  if (status.role === "reader") return `This is the end of the log: the last record was written on ${moment(summary.time)}. ${limit}`;
  return status.leader === null || health?.ready === false ? "" : activeController(status);
}

const finding = (level, title, more = "") => ({ level, title, more });

function quorumFindings(state) {
  const { status, summary, health } = state;
  const reasons = health?.ready === false ? health.reasons.map(sentence).join(" ") : null;
  if (status.read_only && reasons !== null)
    return [finding("bad", "Kafka's controllers are not responding", `This page may be out of date: the last record was written on ${moment(summary.time)}. You can still browse the history.`)];
  if (!status.read_only && status.leader === null)
    return [finding("bad", "No active controller", reasons === null ? "Metadata cannot be changed until a majority of the voters elects a leader." : `Metadata cannot be changed. ${reasons}`)];
  if (reasons !== null) return [finding("bad", "Metadata writes cannot be committed", reasons)];
  return silence(state) ? [{ ...finding("warn", silentTitle(state), silence(state)), detail: tolerance(state) }] : [];
}

function metadataFindings(state, isLive) {
  const { summary, status } = state;
  const [cannot, is, are, has] = isLive ? ["cannot", "is", "are", "has"] : ["could not", "was", "were", "had"];
  const { offline, underMinIsr, underReplicated } = byWorstCondition(state, summary);
  const line = (group, label) => ({ ...group, text: `${partitionCount(group)} ${label}` });
  const found = [];

  const lines = [line(offline, "offline"), line(underMinIsr, "under min ISR")].filter((one) => one.count > 0);
  const effects = [offline.count > 0 && `Clients ${cannot} read from or write to offline partitions.`, underMinIsr.count > 0 && `Writes with acks=all ${are} rejected for partitions under min ISR.`];
  if (lines.length) found.push({ ...finding("bad", lines.map((one) => one.text).join(". "), effects.filter(Boolean).join(" ")), lines });

  if (summary.deleted_partitions > 0)
    found.push(finding("warn", `${many(summary.deleted_partitions, "partition")} deleted`, `Kafka clients ${cannot} write to deleted partitions. TOPIC LIST problems=true lists the affected topics, and PARTITION CREATE repairs them.`));
  if (underReplicated.count > 0) {
    const under = line(underReplicated, "under-replicated");
    const doubt = status.read_only ? " The metadata log does not show a min.insync.replicas that is set only in the brokers' configuration files." : "";
    found.push({ ...finding("warn", under.text, `Every partition ${has} a leader, but some replicas ${are} out of sync.${doubt}`), lines: [under] });
  }
  if (summary.fenced > 0) found.push({ ...finding("warn", `${many(summary.fenced, "broker")} fenced`, `No partition ${is} offline or under-replicated.`), isOfBrokers: true });
  if (status.read_only && status.skipped) found.push(finding("warn", `${many(status.skipped, "record")} could not be read`, "This page may be inaccurate."));
  if (isThrottleLeftOver(state)) found.push(finding("warn", `A replication throttle ${is} set without a reassignment`));
  return found;
}

/** What HEALTH reports although writes can be committed. */
function healthFindings(state) {
  if (!state.health?.ready) return [];
  const { signs, reasons } = reasonsOf(state);
  return [[signs, "A broker is degraded"], [reasons, "The quorum needs attention"]].filter(([texts]) => texts.length).map(([texts, title]) => finding("warn", title, texts.map(sentence).join(" ")));
}

function withoutProblems({ summary }, isLive) {
  const [is, are, have] = isLive ? ["is", "are", "have"] : ["was", "were", "had"];
  const title = isLive ? "The cluster is healthy" : "No broker or partition had a problem";
  if (summary.brokers === 0) return finding("ok", title, `No brokers ${have} registered yet.`);
  const moving = summary.reassigning > 0 ? ` ${many(summary.reassigning, "partition")} ${summary.reassigning === 1 ? is : are} being reassigned.` : "";
  return finding("ok", title, `No broker ${is} fenced, and no partition ${is} offline or under-replicated.${moving}`);
}
