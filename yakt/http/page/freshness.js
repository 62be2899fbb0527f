// The page's rule: whatever it says about the present is either refreshed, or marked as outdated. What is marked is never green.
//
// Each thing that the page loads is a source. A source says what the reader wants of it, and which version of the cluster its
// data depends on. This module decides when it is loaded, and whether it is outdated. No view decides either.
//
// While its node is silent, the page shows the last known state, and it recovers when the node does. While no active controller
// confirms the node's state, the page shows the node's own copy of the metadata. An answer that is behind stays until the next
// one arrives. A forecast can take a node seconds in a large cluster, so the page asks again only after a change that can
// affect the forecast, and first rests (REST in dialog.js). The button "Ask now" ends that rest.

import { changed, state } from "./state.js";

const SILENCE_MS = 3000; // for which the node may not answer before everything is marked
const RETRY_MS = 1000;

const sources = [];

/**
 * Declare a source.
 * - `question()` is a text for what the reader wants, or null for nothing. Another question is asked at once.
 * - `version()` is a text that changes whenever the answer may have changed.
 * - `load(signal)` asks, and stores the answer unless `signal` is aborted. It throws if it must be tried again.
 * - After each answer, the source rests for `rest` times as long as it waited, and starts at most once in `everyMs`.
 * - It counts as outdated once it has been behind for `graceMs`, or at once if it is behind and `isContradicted()`.
 * - If `isPatient()`, even another question waits for the one in flight.
 */
export function source(declaration) {
  const made = { rest: 0, everyMs: 0, graceMs: 0, isPatient: () => false, isContradicted: () => false, ...declaration, asked: null, answered: null, flight: null, nextAt: 0, behindSince: null };
  sources.push(made);
  return made;
}

/** Load every source that is behind and has rested. Call this when the reader wants something else, or the node has reported. */
export function refresh() {
  for (const one of sources) {
    const question = one.question();
    const isNew = question !== one.asked;
    if (isNew && one.flight && !one.isPatient()) {
      one.flight.abort();
      one.flight = null;
    }
    if (one.flight) continue;
    if (isNew) one.answered = null;
    if (question === null) one.asked = null;
    else if (state.status && !state.isLost && isBehind(one) && (isNew || performance.now() >= one.nextAt)) void load(one, question);
  }
  changed();
}

/** End the rest of every source, because the reader asks for it. */
export function refreshNow() {
  for (const one of sources) one.nextAt = 0;
  refresh();
}

/** An outage has ended. Nothing that was loaded before it counts as current, and waiting through it was no work for the node. */
export function recover() {
  state.recoveries += 1;
  for (const one of sources) if (isBehind(one)) one.behindSince = -Infinity;
  refreshNow();
}

/** Ask a source again although no change is known. Its answer counts as current meanwhile. */
export function repeatQuestion(one, { afterRest }) {
  const isResting = afterRest && performance.now() < one.nextAt;
  if (one.asked !== null && one.asked === one.question() && !one.flight && !state.isLost && !isResting) void load(one, one.asked);
}

async function load(one, question) {
  const version = one.version();
  const began = performance.now();
  const { recoveries } = state;
  const flight = new AbortController();
  Object.assign(one, { asked: question, flight });
  const isAnswered = await one.load(flight.signal).then(() => true, () => false);
  if (flight.signal.aborted) return;
  const now = performance.now();
  one.flight = null;
  const restMs = recoveries === state.recoveries ? (now - began) * one.rest : 0;
  one.nextAt = Math.max(began + one.everyMs, now + restMs, isAnswered ? 0 : now + RETRY_MS);
  // After a failure, the data is not known to answer anything. A new answer is behind only by what has happened since `began`.
  one.answered = isAnswered ? { question, version } : null;
  if (isAnswered) one.behindSince = isBehind(one) ? began : null;
  else one.behindSince ??= began;
  refresh();
}

const isBehind = (one) => one.question() !== null && (one.answered?.question !== one.question() || one.answered.version !== one.version());

export function isOutdated(one) {
  one.behindSince = isBehind(one) ? (one.behindSince ?? performance.now()) : null;
  return one.behindSince !== null && (performance.now() - one.behindSince >= one.graceMs || one.isContradicted());
}

/** In how many seconds the source is asked again; 0 if that is under way. */
export const secondsOfRest = (one) => (one.flight ? 0 : Math.max(0, Math.ceil((one.nextAt - performance.now()) / 1000)));

/**
 * Why a part of the page that shows these sources may be outdated, or null if it is current:
 * - "silent": the node does not answer. The past cannot change, but nothing more of it can be loaded.
 * - "unconfirmed": the node answers from its own copy, which no active controller confirms.
 * - "behind": a source has not caught up with the cluster, or with the reader.
 */
export function doubtAbout(...shown) {
  const { status, health, past, answeredAt } = state;
  const isBehindNow = shown.map(isOutdated).includes(true);
  if (state.isLost || (status && Date.now() - answeredAt > SILENCE_MS)) return "silent";
  const isLive = status && status.role !== "reader" && past === null;
  if (isLive && (health?.ready === false || (status.leader === null && !status.read_only))) return "unconfirmed";
  return isBehindNow ? "behind" : null;
}

/** Mark an element as outdated, or as current if `doubt` is null. The style sheet takes all green from what is marked. */
export const mark = (element, doubt) => element.classList.toggle("outdated", doubt !== null);
