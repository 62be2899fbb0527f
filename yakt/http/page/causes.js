// Sorts unhealthy partitions by severity, and finds the brokers that cause their problems. Pure.

const nameOf = (row) => `${row.topic}:${row.partition}`;

/** The unhealthy partitions that the page has loaded, worst first. A large cluster can have more. */
export function troubled({ problems: { leaderless, below, under } }) {
  const found = new Map();
  for (const reply of [leaderless, below, under])
    for (const row of reply?.rows ?? []) if (!found.has(nameOf(row))) found.set(nameOf(row), { ...row, name: nameOf(row), isBelow: reply === below });
  return [...found.values()];
}

/** These partition rows of the dialog, with `isBelow` set on those that are under min ISR. */
export function withMinIsr({ opened: { below } }, rows) {
  const names = new Set(below?.rows.map(nameOf));
  return rows.map((row) => ({ ...row, isBelow: names.has(nameOf(row)) }));
}

/**
 * Counts each unhealthy partition once, under its worst condition: `offline`, `underMinIsr` or `underReplicated`.
 * `counts` is the reply to SUMMARY, or a row of TOPIC LIST together with the name of its `topic`.
 *
 * The node's counts overlap: an offline partition is usually also under min ISR and under-replicated. The loaded lists show
 * the overlap, but they are limited in length and omit topics that the user may not see. If a list is incomplete, `count` is a
 * lower bound and `isExact` is false. `rows` are the partitions that can be named.
 */
export function byWorstCondition(state, counts, topic) {
  const isWanted = (row) => topic === undefined || row.topic === topic;
  const loaded = troubled(state).filter(isWanted);
  const isComplete = (kind, total) => (state.problems[kind]?.rows.filter(isWanted).length ?? 0) === total;
  const group = (harm, total, worse, hasAll) => {
    const rows = loaded.filter((row) => harmOf(row) === harm).slice(0, total);
    return { rows, count: Math.max(rows.length, total - worse), isExact: hasAll || worse === 0 };
  };
  const { leaderless, below_min_isr: below, under_replicated: under } = counts;
  return {
    offline: group(2, leaderless, 0, true),
    underMinIsr: group(1, below, leaderless, isComplete("below", below)),
    underReplicated: group(0, under, leaderless + below, isComplete("below", below) && isComplete("under", under)),
  };
}

/** A replica that a reassignment is adding has not fallen behind: it is still being copied. */
const isBehind = (broker) => broker.out_of_sync > (broker.being_added ?? 0);

export const isLagging = (broker) => broker.status === "ALIVE" && isBehind(broker);

/**
 * `brokers` lists the fenced, lagging and unregistered brokers, worst first, each with the `partitions` that it explains.
 * `others` are the partitions that no broker explains.
 */
export function causes(state) {
  const { tiles, problems, summary } = state;
  const known = new Map([...(tiles ?? []), ...(problems.fenced?.rows ?? [])].map((row) => [row.id, row]));
  const hasAll = tiles?.length >= summary.brokers;
  const found = new Map();
  for (const row of known.values()) if (row.status === "FENCED" || isBehind(row)) found.set(row.id, { ...row, partitions: [] });
  const others = [];
  for (const row of troubled(state)) {
    const ids = row.replicas.filter((id) => !(row.isr.includes(id) || row.adding.includes(id)) || (row.leader === -1 && known.get(id)?.status !== "ALIVE"));
    if (!ids.length) others.push(row);
    for (const id of ids) {
      if (!found.has(id)) found.set(id, { id, status: hasAll ? "CLOSED" : "UNKNOWN", ...known.get(id), partitions: [] });
      found.get(id).partitions.push(row);
    }
  }
  const brokers = [...found.values()].map((row) => ({ ...row, harm: harmOf(row.partitions[0]) }));
  const isAway = (row) => row.status !== "ALIVE" && row.replicas !== 0;
  brokers.sort((a, b) => b.harm - a.harm || isAway(b) - isAway(a) || (b.out_of_sync ?? 0) - (a.out_of_sync ?? 0) || a.id - b.id);
  return { brokers, others };
}

const harmOf = (row) => (row?.leader === -1 ? 2 : row?.isBelow ? 1 : 0);
