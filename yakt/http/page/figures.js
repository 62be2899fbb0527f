// The points of the two charts: commit times and the voters' lags, one point a second.

import { changed, state } from "./state.js";

const POINTS_MAX = 300;
let before = null; // the last QUORUM FIGURES reply, and when it came

/** Begin with the seconds that the leader remembers, so that the charts are not empty when the page is opened. */
export function addHistory(reply) {
  for (const second of reply.rows) addPoint(second.time / 1000, second.counts, reply.pairs.bounds_ms, second.lags);
  before = { ...reply.pairs, at: performance.now() };
  changed();
}

/** One more second, from the replies to QUORUM SHOW and QUORUM FIGURES. */
export function addSecond(shown, figures) {
  const lags = {};
  if (shown.ok) for (const row of shown.rows) if (row._ === "voter") lags[row.id] = row.lag;
  let counts = null;
  state.commitsPerSecond = null;
  if (figures.ok) {
    const now = { ...figures.pairs, at: performance.now() };
    if (before && before.node === now.node && before.commits <= now.commits) {
      counts = now.counts.map((count, place) => count - before.counts[place]);
      state.commitsPerSecond = (now.commits - before.commits) / ((now.at - before.at) / 1000);
    }
    before = now;
  }
  addPoint(Date.now() / 1000, counts, figures.pairs?.bounds_ms, lags);
}

function addPoint(time, counts, bounds, lags) {
  const { points } = state;
  points.time.push(time);
  points.median.push(counts && quantile(0.5, counts, bounds));
  points.slowest.push(counts && quantile(0.99, counts, bounds));
  for (const id of Object.keys(lags)) if (!points.lag.has(id)) points.lag.set(id, new Array(points.time.length - 1).fill(null));
  for (const [id, values] of points.lag) values.push(lags[id] ?? null);
  if (points.time.length > POINTS_MAX) for (const values of [points.time, points.median, points.slowest, ...points.lag.values()]) values.shift();
}

/** A quantile of a histogram, as if the values in each bucket were spread evenly; null if it is empty. */
function quantile(q, counts, bounds) {
  const total = counts.reduce((sum, count) => sum + count, 0);
  if (!total) return null;
  let below = 0;
  for (let place = 0; place < counts.length; place += 1) {
    if (counts[place] && below + counts[place] >= q * total) {
      const low = place ? bounds[place - 1] : 0;
      const high = bounds[place] ?? low * 2;
      return low + ((high - low) * (q * total - below)) / counts[place];
    }
    below += counts[place];
  }
  return null;
}
