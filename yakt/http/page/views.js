// Turns the state into descriptions of elements. Pure.

import { byWorstCondition, causes, isLagging } from "./causes.js";
import { h, icon } from "./dom.js";
import { TILES } from "./lists.js";
import { head, link, loading, momentLink, pager, partitionTable, sign, table, tile, topicCondition } from "./parts.js";
import { isThrottleLeftOver, leftoverAdvice, throttleSentence } from "./throttles.js";
import { verdict } from "./verdict.js";
import { brokerState, brokerStatus, duration, fault, isSilent, many, moment, number, partitionCount, pastTime, present, reasonsOf, replacement, sentence, tolerance } from "./words.js";

const BROKERS_MAX = 6; // described under Problems; the others are only named
const HEADLINE_NAMES_MAX = 4;
const HEADLINE_BROKERS_MAX = 8; // of one kind; more are only counted
const LINKS_MAX = 30;
const ROWS_MAX = 12;

/** Who serves the page, and for a node that only reads, where its records come from. */
export function servedView({ status, isLost, refusal }) {
  if (refusal) return "No permission";
  if (!status.read_only) return isLost ? "Connection lost" : `Live from node ${status.node}, ${status.role}`;
  const how = isLost ? "Connection lost. The source was " : status.role === "reader" ? "Reading the files in " : "Following Kafka at ";
  return [h("strong", { class: "badge" }, "Read-only"), how, h("span", { class: "mono name" }, status.source)];
}

/** The notice that the page shows the past, with a link back to the present. */
export function pastView(state) {
  const { past, pastWanted, pastError, isLost } = state;
  const loading = isLost ? "That moment is shown when the node responds." : "Loading that moment…";
  const text = past !== null ? ["You are viewing the past: ", h("strong", {}, moment(pastTime(state)))] : pastError ? "That moment cannot be shown." : loading;
  const back = pastWanted === null && isLost ? "The present is shown when the node responds." : `Back to ${present(state)}`;
  return [icon("wait"), h("span", {}, text), momentLink(null, back)];
}

export function verdictView(state) {
  const { level, title, more, lines, others } = verdict(state);
  const brokers = ["ok", "wait"].includes(level) || (state.isLost && state.past === null) ? [] : troubledBrokers(state);
  const also = others.filter((one) => !one.isOfBrokers).map((one) => [`${one.title}.`, one.detail].filter(Boolean).join(" "));
  const heading = lines?.map((line) => h("span", { class: "finding" }, line.text, line.rows.length > 0 && h("span", { class: "which" }, ": ", partitionLinks(line, HEADLINE_NAMES_MAX)), " ")) ?? title;
  return {
    level,
    title,
    nodes: [
      h("div", {}, h("h1", {}, icon(level, level), h("span", {}, heading)), h("p", { class: "more" }, brokers.length > 0 && h("strong", {}, brokers), more),
        also.length > 0 && h("p", { class: "also" }, h("strong", {}, "Also: "), also.join(" "))),
      state.summary && h("dl", { class: "figures" }, figuresView(state)),
    ],
  };
}

/** The figures are those of SUMMARY and the metrics, so one partition can count in several. A bad one has a colour and an icon. */
function figuresView(state) {
  const { summary } = state;
  const aside = (count, word, level) => count > 0 && h("span", { class: level }, `${number(count)} ${word}`);
  const figure = (name, value, kind, ...asides) => h("div", { key: name, class: kind }, h("dt", {}, name), h("dd", {}, ["bad", "warn"].includes(kind) && icon(kind), number(value)),
    asides.length > 0 && h("dd", { class: "aside" }, asides.filter(Boolean).map((one, place) => [place ? ", " : "", one])));
  const alarm = (name, value, level, ...asides) => figure(name, value, value > 0 ? level : null, ...asides);
  const { underMinIsr } = byWorstCondition(state, summary);
  const overlap = summary.below_min_isr - underMinIsr.count;
  return [
    figure("Brokers", summary.brokers, null, aside(summary.fenced, "fenced", "warn"), aside(state.tiles?.filter(isLagging).length, "lagging", "warn")),
    figure("Topics", summary.topics),
    figure("Partitions", summary.partitions, null, aside(summary.reassigning, "reassigning"), aside(summary.deleted_partitions, "deleted", "warn")),
    alarm("Offline", summary.leaderless, "bad"),
    alarm("Under min ISR", summary.below_min_isr, "bad", ...(overlap > 0 ? [underMinIsr.isExact ? `including ${number(overlap)} offline` : "including offline"] : [])),
    alarm("Under-replicated", summary.under_replicated, "warn"),
    !state.status?.read_only && figure("Commits / s", state.past === null && state.commitsPerSecond !== null ? Math.round(state.commitsPerSecond) : null, "less"),
    figure("Offset", summary.offset, "less"),
  ];
}

/** Links to the partitions of a group: all of them if there are at most `most`, and otherwise the first ones. */
function partitionLinks({ rows, count, isExact }, most) {
  const named = rows.slice(0, count > most ? most - 1 : most);
  return [named.map((row, place) => [place ? ", " : "", link("partition", row.name)]), count > named.length && ` and ${isExact ? `${number(count - named.length)} more` : "others"}`];
}

const tense = ({ past, status }) => (past === null && status.role !== "reader" ? "is" : "was");

/** A sentence for each kind of fault that brokers have, worst first, with all those brokers or their number. */
function troubledBrokers(state) {
  const { summary } = state;
  if (!summary) return [];
  const byFault = new Map();
  for (const row of causes(state).brokers) byFault.set(fault(row), [...(byFault.get(fault(row)) ?? []), row.id]);
  if (summary.fenced > 0 && !byFault.has("fenced")) byFault.set("fenced", []);
  const [is, are] = tense(state) === "is" ? ["is", "are"] : ["was", "were"];
  return [...byFault].map(([word, ids]) => {
    // The list of fenced brokers is limited, and may be older than their count.
    const count = word === "fenced" ? summary.fenced : ids.length;
    const links = ids.sort((a, b) => a - b).map((id, place) => [place === 0 ? "" : place === ids.length - 1 ? " and " : ", ", link("broker", id)]);
    const which = count === ids.length && count <= HEADLINE_BROKERS_MAX ? [count === 1 ? "Broker " : "Brokers ", links] : many(count, "broker");
    return count > 0 && [which, ` ${count === 1 ? is : are} ${word}. `];
  });
}

// --- problems

export function problemsView(state) {
  const { summary, quorum, status } = state;
  if (!summary || !status) return loading(state);
  const isNow = state.past === null;
  const list = [];
  const say = (key, level, first, second, third) => list.push(h("li", { key }, icon(level, level), h("div", {}, h("p", {}, first), second && h("p", {}, second), third)));
  const why = h("a", { href: "#write" }, "Explain");
  const { signs, reasons } = reasonsOf(state);
  if (isNow && state.refusal) say("lost", "bad", "You do not have permission to view this cluster", "This page shows the last known state.");
  else if (isNow && state.isLost) say("lost", "bad", `${status.read_only ? "YAKt" : `Node ${status.node}`} is not responding`, "This page shows the last known state.");
  else if (status.read_only) for (const reason of isNow ? (state.health?.reasons ?? []) : []) say(reason, "warn", sentence(reason));
  else if (isNow && status.leader === null) say("leader", "bad", ["There is no active controller. ", why], "This page shows this node's copy of the metadata, which may be out of date.");
  else if (isNow && state.health && !state.health.ready) say("health", "bad", ["Metadata writes cannot be committed. ", why], state.health.reasons.join("; "));
  else if (isNow && reasons.length) say("health", "warn", ["The quorum needs attention. ", why], reasons.join("; "));
  if (isNow && !state.isLost && state.health?.ready) for (const reason of signs) say(reason, "warn", sentence(reason));
  if (isNow && !state.isLost && quorum && quorum.pairs.leader !== null)
    for (const row of quorum.rows)
      if (isSilent(row))
        say(`voter-${row.id}`, "warn", `Node ${row.id} is not fetching`, [row.last_fetch_ms === null ? "It has not fetched since the active controller was elected. " : `It last fetched ${duration(row.last_fetch_ms)} ago. `, tolerance(state), !status.read_only && [" ", replacement(row, quorum.rows), h("code", {}, `QUORUM REPLACE id=${row.id}`)]]);
  const { brokers, others } = causes(state);
  for (const row of brokers.slice(0, BROKERS_MAX)) say(`broker-${row.id}`, row.harm ? "bad" : "warn", brokerIs(row, tense(state)), holdings(row), foldedPartitions(row));
  const rest = brokers.slice(BROKERS_MAX);
  if (rest.length)
    say("brokers", "warn", `And ${many(rest.length, "more broker")}`, [rest.slice(0, LINKS_MAX).map((row, place) => [place ? ", " : "", link("broker", row.id), ` (${fault(row)})`]), rest.length > LINKS_MAX && ", … The tiles under “Brokers” show the others."]);
  const { offline, underMinIsr } = byWorstCondition(state, summary);
  for (const [group, label, effect] of [[offline, "offline", "no reads or writes"], [underMinIsr, "under min ISR", "no writes with acks=all"]])
    if (group.count > 0) say(label, "bad", `${partitionCount(group)} ${label}: ${effect}`, group.rows.length > 0 && partitionLinks(group, ROWS_MAX));
  if (summary.deleted_partitions > 0)
    say("deleted", "warn", `${many(summary.deleted_partitions, "partition")} deleted`, "Kafka clients cannot write to deleted partitions. The “Topics” section shows the affected topics.");
  if (isThrottleLeftOver(state))
    say("throttle", "warn", `A replication throttle ${tense(state)} set without a reassignment`, throttleSentence(state.throttled), isNow && leftoverAdvice(state.throttled, canWrite(state)));
  if (!list.length && !state.problems.fenced) return loading(state);
  if (!list.length && !others.length)
    return h("p", { class: "empty" }, sign("ok", isNow && status.role !== "reader" ? "This node sees no problems." : "The log shows no problems of brokers or partitions."));
  return [h("ul", { class: "problem-list", key: "list" }, list), others.length > 0 && partitionTable(others.slice(0, ROWS_MAX), "others", "Partitions with problems that are not caused by a failed broker")];
}

const brokerIs = (row, is) => [link("broker", row.id, `Broker ${row.id}`), ` ${is} ${fault(row)}`];

function holdings({ replicas, out_of_sync: behind, partitions }) {
  if (replicas === undefined) return "Some partitions have replicas on this broker.";
  if (!replicas) return "It holds no replicas.";
  const isLast = partitions.some((row) => row.leader === -1);
  return [behind > 0 && `${number(behind)} of its ${many(replicas, "replica")} ${behind === 1 ? "is" : "are"} out of sync. `, isLast ? "It holds replicas of offline partitions." : !behind && `It holds ${many(replicas, "replica")}.`];
}

function foldedPartitions({ id, partitions }) {
  const rows = partitions.slice(0, ROWS_MAX);
  return rows.length > 0 && h("details", {}, h("summary", {}, "Affected partitions"),
    partitionTable(rows, "partitions", ["Worst first. ", link("broker", id, `All partitions of broker ${id}`)]));
}

// --- reassignments

/** The controller knows which replicas a move waits for, but not how many bytes are left. */
export function movesView({ moves, summary, throttled }) {
  if (!moves.length) return [];
  const total = Math.max(summary?.reassigning ?? 0, moves.length);
  const caption = `${many(total, "partition")} being reassigned.${total > moves.length ? ` The first ${moves.length} are shown.` : ""}`;
  const throttle = throttled && h("p", { class: "ask", key: "throttle" }, throttled.length ? throttleSentence(throttled) : "No broker has a replication throttle.");
  return [throttle, table("moves", caption, ["Partition", "From", "To", "Waiting for"], moves.map((row) => {
    const name = `${row.topic}:${row.partition}`;
    const without = (ids) => row.replicas.filter((id) => !ids.includes(id));
    return [name, [link("partition", name), without(row.adding).join(", "), without(row.removing).join(", "), awaited(row, without(row.removing))]];
  }))];
}

function awaited({ leader, isr }, target) {
  if (leader === -1) return sign("bad", "a leader");
  const behind = target.filter((id) => !isr.includes(id));
  if (!behind.length) return sign("move", "the next ISR change");
  return sign("move", h("span", {}, behind.length === 1 ? "broker " : "brokers ", behind.map((id, place) => [place ? ", " : "", link("broker", id)])));
}

// --- quorum

export function quorumView(state) {
  const { quorum, status } = state;
  if (!quorum) return loading(state);
  const rows = quorum.rows;
  if (!rows.length) return h("p", { class: "empty" }, "The voters are not known.");
  const known = quorum.pairs.leader;
  return h(
    "div",
    { class: "scroll" },
    h(
      "table",
      {},
      h("caption", {}, `${known === null ? "As seen by this node, which knows of no active controller" : `Active controller: node ${known}`}, epoch ${number(quorum.pairs.epoch)}. High watermark: ${number(quorum.pairs.high_watermark)}.`),
      head([["Node"], ["Role"], ["Lag", "n"], ["Last fetch", "n"], ["Log end offset", "n less"], ["Address", "less"]]),
      h("tbody", {}, rows.map((row) => {
        const silent = known !== null && isSilent(row);
        const isUnknown = known === null && row.role === null; // without a leader, a node knows only its own role
        const role = row.role ?? (row._ === "observer" ? "observer" : "voter");
        const level = role === "leader" ? "lead" : silent ? "warn" : isUnknown ? "off" : "ok";
        return h("tr", { key: `${row._}-${row.id}` }, h("th", { scope: "row" }, `${role === "broker" ? "Broker" : "Node"} ${row.id}`, role !== "broker" && row.id === status?.node && " (this node)"),
          h("td", {}, h("span", { class: `state ${level === "lead" ? "move" : level}` }, icon(level), silent ? `${role}, not fetching` : isUnknown ? "unknown" : role)),
          h("td", { class: "n" }, number(row.lag)), h("td", { class: "n" }, known === null || row.role === "leader" || row.last_fetch_ms === null ? "–" : duration(row.last_fetch_ms)),
          h("td", { class: "n less" }, number(row.end)), h("td", { class: "less mono" }, row.address ?? "–"));
      })),
    ),
  );
}

// --- lists

/** Whether a command that the page suggests could be run, and its result would appear here. */
const canWrite = ({ status, past }) => past === null && !status?.read_only;

export function topicsView(state, turn) {
  const { topics, summary } = state;
  if (!topics.rows) return loading(state);
  if (!topics.rows.length) {
    const { search, isChecked } = topics.filter;
    const hasProblems = summary.leaderless + summary.under_replicated + summary.below_min_isr + summary.deleted_partitions > 0;
    if (search && isChecked) return h("p", { class: "empty" }, `No topic with a problem has “${search}” in its name. Clear “With problems only” to search all topics.`);
    if (search) return h("p", { class: "empty" }, `No topic name contains “${search}”.`);
    if (isChecked) return h("p", { class: "empty" }, hasProblems ? "No topic that you may view has a problem." : "No topic has a problem.");
    if (summary.topics > 0) return h("p", { class: "empty" }, "There are no topics that you may view.");
    return h("p", { class: "empty" }, "There are no topics.", canWrite(state) && [" To create one, send this to the line protocol port: ", h("code", {}, "TOPIC CREATE orders partitions=6")]);
  }
  return [
    h("div", { class: "scroll", key: "table" }, h("table", {},
      h("caption", { class: "visually-hidden" }, "Topics by name, with the status of their partitions"),
      head([["Topic"], ["Partitions", "n"], ["Replication", "n less"], ["Status"]]),
      h("tbody", {}, topics.rows.map((row) => h("tr", { key: row.name }, h("th", { scope: "row" }, link("topic", row.name)), h("td", { class: "n" }, number(row.partitions)), h("td", { class: "n less" }, row.replication), h("td", {}, topicCondition(state, row))))))),
    pager(topics, "topics", topics.search || topics.problems ? null : summary.topics, turn),
  ];
}

export function brokersView(state, turn) {
  const { brokers, summary } = state;
  if (!brokers.rows) return loading(state);
  if (!brokers.rows.length) {
    const { search, isChecked } = brokers.filter;
    if (search && isChecked) return h("p", { class: "empty" }, `No fenced broker has “${search}” in its id, host or rack. Clear “Fenced only” to search all brokers.`);
    if (search) return h("p", { class: "empty" }, `No broker id, host or rack contains “${search}”.`);
    if (isChecked) return h("p", { class: "empty" }, "No broker is fenced.");
    return h("p", { class: "empty" }, "No broker has registered.", canWrite(state) && [" To register one by hand, send this to the line protocol port: ", h("code", {}, "BROKER REGISTER 11 host=b1 port=9092 session=600000"), " then ", h("code", {}, "BROKER HEARTBEAT 11")]);
  }
  return [
    h("p", { class: "ask", key: "restart" }, "Select a broker or a rack to see what would happen if it failed, or check a rolling restart ", link("restart", "broker", "broker by broker"), state.tiles?.some((row) => row.rack) && [" or ", link("restart", "rack", "rack by rack")], "."),
    tilesView(state),
    h("div", { class: "scroll", key: "table" }, h("table", {},
      h("caption", { class: "visually-hidden" }, "Brokers by id"),
      head([["Broker"], ["State"], ["Leaders", "n"], ["Replicas", "n"], ["Out of sync", "n less"], ["Rack", "less"], ["Address", "less"]]),
      h("tbody", {}, brokers.rows.map((row) => {
        const [level] = brokerStatus(row);
        return h("tr", { key: row.id }, h("th", { scope: "row" }, link("broker", row.id, `Broker ${row.id}`)), h("td", {}, sign(level, brokerState(row))), h("td", { class: "n" }, number(row.leads)), h("td", { class: "n" }, number(row.replicas)), h("td", { class: "n less" }, outOfSync(row)), h("td", { class: "less name" }, row.rack ?? "–"), h("td", { class: "less mono name" }, row.host ? `${row.host}:${row.port}` : "–"));
      })))),
    pager(brokers, "brokers", brokers.search || brokers.fenced ? null : summary.brokers, turn),
  ];
}

/** Replicas that a reassignment is still copying are out of sync too, but are not a problem. */
function outOfSync({ out_of_sync: count, being_added: added = 0 }) {
  if (count > added) return sign("warn", number(count));
  return added > 0 ? sign("move", `${number(added)} being added`) : number(count);
}

/** A tile for each broker, by rack. */
function tilesView({ tiles, summary, brokers }) {
  if (!tiles?.length || brokers.search || brokers.fenced) return null;
  const racks = new Map();
  for (const row of tiles) racks.set(row.rack, [...(racks.get(row.rack) ?? []), row]);
  const names = [...racks.keys()].sort((a, b) => String(a ?? "").localeCompare(String(b ?? ""), "en", { numeric: true }));
  return h("div", { class: "racks", key: "tiles" },
    names.map((rack) => {
      const rows = racks.get(rack);
      const words = rows.map((row) => brokerStatus(row)[1]);
      const counts = [...new Set(words)].sort().map((word) => `${number(words.filter((one) => one === word).length)} ${word}`);
      return h("section", { class: "rack", key: `rack ${rack}`, "aria-label": rack === null ? "Brokers without a rack" : `Rack ${rack}` },
        h("h3", {}, rack ? link("rack", rack) : h("span", {}, "No rack"), h("small", {}, counts.join(", "))),
        h("p", {}, rows.map(tile)));
    }),
    summary.brokers > TILES && h("p", { class: "empty" }, `The first ${number(TILES)} of ${number(summary.brokers)} brokers.`));
}
