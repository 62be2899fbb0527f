// Finds the brokers that explain the problems of partitions. Pure.

const nameOf = (row) => `${row.topic}:${row.partition}`;

/** The partitions with problems that were loaded, the worst first. A large cluster can have more. */
export function troubled({ problems: { leaderless, below, under } }) {
  const found = new Map();
  for (const reply of [leaderless, below, under])
    for (const row of reply?.rows ?? []) if (!found.has(nameOf(row))) found.set(nameOf(row), { ...row, name: nameOf(row), isBelow: reply === below });
  return [...found.values()];
}

/** A replica that a reassignment is adding has not fallen behind: it is still being copied. */
const isBehind = (broker) => broker.out_of_sync > (broker.being_added ?? 0);

export const isLagging = (broker) => broker.status === "ALIVE" && isBehind(broker);

/**
 * `brokers` are those that are fenced, lag, or are not registered, the worst first, each with the `partitions` that it explains.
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
