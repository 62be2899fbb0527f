// The timeline: a bar for the changes in each span of time, a slider over the bars, and other ways to pick a moment.

import { h, patch } from "./dom.js";
import { ask } from "./lines.js";
import { isTravelling, onTravel, travel } from "./moment.js";
import { momentLink } from "./parts.js";
import { changed, state } from "./state.js";
import { clock, localTime, lostPast, many, moment, number, pastTime, present } from "./words.js";

const PARTS = 120;
const HEIGHT = 100;

const byId = (id) => document.getElementById(id);
const slider = byId("at");

let widthMs = null; // of the period that is shown; null for the whole log
let centreMs = null; // null while the period ends with the log
let line = null; // the last reply to TIMELINE
let loadedFor = ""; // the period and the end of the log that it was asked for
let isBusy = false;
let pointedAt = null; // the span under the pointer
let pressedX = null; // of the pointer, while it is pressed on the slider
let snapshots = []; // of a directory without a log

const iso = (ms) => new Date(Math.max(0, Math.round(ms))).toISOString();
const hasLog = ({ status }) => status.applied > status.log_start;

// --- loading

/** Load the bars if they are out of date. While the past is shown, they stand still. */
export async function refreshTimeline() {
  const { status, past, latestMs } = state;
  if (!status || state.isLost || isBusy) return;
  if (past === null) centreMs = null;
  else if (widthMs !== null && (centreMs === null || Math.abs(pastTime(state) - centreMs) > widthMs / 2)) centreMs = pastTime(state);
  const wanted = `${widthMs} ${centreMs} ${status.log_start} ${status.applied}`;
  const isStill = state.pastWanted !== null && loadedFor.startsWith(`${widthMs} ${centreMs} ${status.log_start} `) && (widthMs !== null || past <= line?.pairs.offset);
  if (wanted === loadedFor || isStill) return;
  const end = Math.min((centreMs ?? Infinity) + widthMs / 2, latestMs + 1);
  const period = widthMs === null ? "" : `since=${iso(end - widthMs)} at=${iso(end)} `;
  isBusy = true;
  try {
    const asked = hasLog(state) ? `TIMELINE parts=${PARTS} ${period}read=local timeout=60000` : "SNAPSHOT LIST";
    const [reply] = await ask([asked], AbortSignal.timeout(65_000));
    if (reply.ok) loadedFor = wanted;
    if (!hasLog(state)) snapshots = reply.rows;
    else if (reply.ok || !line) line = reply;
  } finally {
    isBusy = false;
    changed();
  }
}

const reload = () => void refreshTimeline().catch(() => {}); // the next round of `live.js` tries again

// --- drawing

/** The slider has a stop before the first span, and one after each. */
const stops = () => (line?.ok && line.rows.length ? [{ offset: line.pairs.since, time: line.pairs.time }, ...line.rows] : []);

/** The first stop at or after the time that is shown, but never one behind a change that came later. */
function stopOf(offset) {
  const all = stops();
  const isChosen = (stop) => stop?.offset === offset && stop.time === state.pastMs; // quiet spans all end at the same offset
  if (isChosen(all[slider.value])) return Number(slider.value);
  // By time, because a stop has the offset of its last change, and a quiet log goes on with records that change nothing.
  const place = all.findIndex((stop, before) => stop.time >= pastTime(state) || all[before + 1]?.offset > offset);
  return place < 0 ? all.length - 1 : place;
}

export function drawTimeline() {
  const { status, summary, past, pastWanted } = state;
  if (!status) return;
  const all = stops();
  byId("time").classList.toggle("no-log", !hasLog(state));
  byId("time").classList.toggle("failed", state.pastError !== "");
  slider.max = Math.max(0, all.length - 1);
  slider.disabled = !all.length;
  if (pastWanted === null) slider.value = slider.max;
  else if (past === pastWanted) slider.value = stopOf(past);
  slider.setAttribute("aria-valuetext", pastWanted === null ? present(state) : past === pastWanted ? `${moment(pastTime(state))}, offset ${past}` : "loading");
  fill("at-number", past ?? status.applied);
  const shownMs = past === null ? summary?.time : pastTime(state);
  fill("at-time", shownMs ? localTime(shownMs) : "");
  byId("now").textContent = status.role === "reader" ? "End of the log" : "Now";
  byId("now").disabled = pastWanted === null;
  byId("later").setAttribute("aria-disabled", String(pastWanted === null));
  patch(byId("bars"), barsView(all.slice(1)));
  patch(byId("axis"), axisView(all));
  patch(byId("time-text"), caption(all));
}

function fill(id, value) {
  if (document.activeElement !== byId(id) && !isTravelling()) byId(id).value = value;
}

/** Heights are logarithmic, so that one change can be seen next to ten thousand. */
function barsView(spans) {
  const most = Math.log(2 + Math.max(3, ...spans.map((span) => span.changes)));
  const bar = ({ changes }, place) => {
    const height = Math.round((HEIGHT * Math.log(2 + changes)) / most);
    return `M${place + 0.12} ${HEIGHT}v${-height}h.76v${height}z`;
  };
  const path = (kind, isWanted) => h("path", { class: kind, d: spans.map((span, place) => (span.changes && isWanted(span) ? bar(span, place) : "")).join("") });
  return h("svg", { viewBox: `0 0 ${spans.length || 1} ${HEIGHT}`, preserveAspectRatio: "none" }, path("changes", (span) => !span.brokers), path("of-brokers", (span) => span.brokers));
}

function axisView(all) {
  if (!all.length) return [];
  const [start, end] = [all[0].time, all.at(-1).time];
  const isOneDay = new Date(start).toDateString() === new Date(end).toDateString();
  return [0, 1, 2, 3, 4].map((part) => h("span", { class: part % 2 ? "less" : "" }, (isOneDay && part ? clock : moment)(start + ((end - start) * part) / 4)));
}

function caption(all) {
  const { summary, past, pastError } = state;
  const span = all[pointedAt + 1];
  if (pastError) return pastError;
  if (isTravelling()) return state.isLost ? "Waiting for the node…" : "Reading the log…";
  if (pointedAt !== null && span) return `${moment(all[pointedAt].time)} to ${clock(span.time)}: ${span.changes ? many(span.changes, "change") : "no changes"}${span.brokers ? `, ${number(span.brokers)} of them to brokers` : ""}.`;
  if (!hasLog(state))
    return snapshots.length > 1
      ? ["There is no log, only snapshots. Show the one at offset ", snapshots.map(({ offset }, place) => [place ? ", " : "", momentLink(offset, number(offset))]), "."]
      : "The log has no records, so there is no history to show.";
  if (past !== null) return `Showing the past: the state before offset ${number(past)}, ${moment(pastTime(state))}.${summary.time && pastTime(state) - summary.time >= 1000 ? ` Nothing had changed since ${moment(summary.time)}.` : ""}`;
  if (line && !line.ok) return `There is no timeline: ${line.pairs.msg}.`;
  // The advice would not fit.
  return `Each bar counts metadata changes; amber bars include broker changes. Select a moment to see the cluster as it was.${lostPast(line?.pairs.note?.split(". ")[0])}`;
}

// --- picking a moment

const goTo = (offset) => travel(offset >= state.status.applied ? null : offset);

/** The bar at this distance from the window's left edge. The stop with the same number is before it. */
function barAt(clientX) {
  const box = byId("bars").getBoundingClientRect();
  return Math.floor(((clientX - box.left) / box.width) * slider.max);
}

/** The slider by itself takes the nearest stop, which for the left half of a bar is the one before the bar's changes. */
const stopAt = (clientX) => Math.max(0, Math.min(barAt(clientX) + 1, Number(slider.max)));

function pick(place) {
  const stop = stops()[place];
  if (!stop) return;
  slider.value = place;
  const isEnd = slider.value === slider.max && line.pairs.offset >= Number(loadedFor.split(" ")[3]);
  if (isEnd) travel(null, { isNewEntry: false });
  else travel(stop.offset, { isNewEntry: state.pastWanted === null, ms: stop.time });
}

slider.addEventListener("input", () => pick(pressedX === null ? Number(slider.value) : stopAt(pressedX)));
slider.addEventListener("click", ({ detail, clientX }) => detail > 0 && pick(stopAt(clientX))); // the slider may not have moved
slider.addEventListener("pointerdown", ({ clientX }) => (pressedX = clientX));
for (const type of ["pointerup", "pointercancel", "keydown"]) addEventListener(type, () => (pressedX = null), true);
slider.addEventListener("pointermove", (event) => {
  if (pressedX !== null) pressedX = event.clientX;
  pointedAt = event.pointerType === "mouse" && !event.buttons ? barAt(event.clientX) : null;
  if (pointedAt < 0) pointedAt = null;
  changed();
});
for (const type of ["pointerleave", "pointerdown", "keydown"])
  slider.addEventListener(type, () => {
    pointedAt = null;
    changed();
  });

byId("at-number").addEventListener("change", ({ target }) => {
  if (state.status && /^\d{1,15}$/.test(target.value)) goTo(Number(target.value));
});
byId("at-time").addEventListener("change", ({ target }) => {
  const ms = new Date(target.value).getTime(); // the whole second that was typed is included
  if (ms > 0) travel(ms > state.latestMs ? null : iso(ms + 1000), { isNewEntry: state.pastWanted === null, ms });
});
byId("period").addEventListener("change", ({ target }) => {
  widthMs = Number(target.value) || null;
  centreMs = null;
  reload();
});
byId("unfold").addEventListener("click", ({ target }) => target.setAttribute("aria-expanded", !byId("time").classList.toggle("folded")));
byId("now").addEventListener("click", () => {
  travel(null);
  slider.focus();
});

/** Go to the other side of the nearest batch of changes. */
async function step(isBack) {
  const from = state.pastWanted ?? state.status?.applied;
  if (typeof from !== "number" || (!isBack && state.pastWanted === null)) return;
  const [{ ok, pairs }] = await ask([`TIMELINE parts=1 ${isBack ? "at" : "since"}=${from} read=local timeout=60000`], AbortSignal.timeout(65_000));
  if (ok) goTo(isBack ? (pairs.before_last ?? pairs.since) : (pairs.after_first ?? Infinity));
}

let stepping = Promise.resolve(); // each step starts where the one before it has ended
const queueStep = (isBack) => (stepping = stepping.then(() => step(isBack)).catch(() => {}));
byId("earlier").addEventListener("click", () => queueStep(true));
byId("later").addEventListener("click", () => queueStep(false));

onTravel(reload);
