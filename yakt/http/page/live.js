// The loops that keep the state up to date. They run less often while the page is hidden or the node does not answer.

import { add, openStream } from "./feed.js";
import { addHistory, addSecond } from "./figures.js";
import { ask } from "./lines.js";
import { refreshLists, showLists } from "./lists.js";
import { changed, state } from "./state.js";
import { refreshTimeline } from "./timeline.js";

const STATUS_MS = 500;
const QUORUM_MS = 1000;
const LISTS_MS = 1000;
const TIMELINE_MS = 2000;
const HIDDEN_MS = 10_000;
const RETRY_MS = [500, 1000, 2000, 4000];

let failures = 0;
const wake = []; // functions to call when the page is no longer hidden

export function start() {
  repeat(STATUS_MS, readStatus);
  repeat(QUORUM_MS, readQuorum);
  repeat(LISTS_MS, refreshLists);
  repeat(TIMELINE_MS, refreshTimeline);
  document.addEventListener("visibilitychange", () => {
    if (!document.hidden) for (const now of wake) now();
  });
}

function repeat(every, work) {
  let timer = 0;
  const again = async () => {
    clearTimeout(timer);
    const began = performance.now();
    try {
      await work();
    } catch {
      // `readStatus` fails in the same way, and then the page says so.
    }
    const pause = document.hidden ? HIDDEN_MS : state.isLost ? RETRY_MS[Math.min(failures, RETRY_MS.length) - 1] ?? every : every;
    clearTimeout(timer);
    timer = setTimeout(again, Math.max(50, pause - (performance.now() - began)));
  };
  wake.push(again);
  void again();
}

async function readStatus() {
  try {
    const [status, summary] = await ask(["STATUS", "SUMMARY read=local"], AbortSignal.timeout(4000));
    state.refusal = status.ok ? "" : status.pairs.msg;
    if (!status.ok) throw new Error(state.refusal);
    noticeLeader(state.status, status.pairs);
    const isFirst = !state.status;
    state.status = status.pairs;
    if (summary.ok) state.latestMs = summary.pairs.time;
    state.answeredAt = Date.now();
    if (state.past === null && summary.ok) state.summary = summary.pairs;
    if (state.isLost) {
      state.isLost = false;
      showLists();
    }
    failures = 0;
    openStream();
    if (isFirst) for (const now of wake.slice(1)) now(); // the other loops have waited for this
  } catch (error) {
    failures += 1;
    if (failures >= 2 || !state.status) state.isLost = true;
    throw error;
  } finally {
    changed();
  }
}

function noticeLeader(before, now) {
  if (!before || before.leader === now.leader) return;
  const say = now.leader === null ? "there is no active controller" : `node ${now.leader} became the active controller, epoch ${now.epoch}`;
  add({ kind: "quorum", offset: now.log_end, time: Date.now(), say, about: now.leader === null ? { kind: "write" } : null });
}

let hasHistory = false;

async function readQuorum() {
  if (state.isLost || !state.status) return;
  const one = async (line) => (await ask([line], AbortSignal.timeout(8000)))[0];
  const { role, read_only: isReadOnly } = state.status;
  const figures = hasHistory ? "QUORUM FIGURES timeout=900" : "QUORUM FIGURES history=true timeout=2000";
  // A follower waits for the leader for half of the timeout of QUORUM SHOW, which must cover a long link.
  const [shown, counted, health] = await Promise.all([role !== "reader" && one("QUORUM SHOW timeout=2000"), !isReadOnly && one(figures), one("HEALTH")]);
  if (shown.ok) state.quorum = { pairs: shown.pairs, rows: shown.rows };
  state.health = health.ok ? health.pairs : null;
  changed();
  if (isReadOnly) return; // it commits nothing, so there are no charts
  if (hasHistory) addSecond(shown, counted);
  else if (counted.ok || counted.pairs.code === "BAD_ARGUMENT") {
    addHistory(counted); // does nothing if the leader is of a release without a history
    hasHistory = true;
  }
}
