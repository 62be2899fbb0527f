// Draws each part of the page, and handles clicks and keys.

import { changePager, feedView, shownFeed } from "./changes.js";
import { drawCharts, dropCharts } from "./charts.js";
import { drawDialog, openHash } from "./dialog.js";
import { patch } from "./dom.js";
import { isFeedInterrupted, showWaiting } from "./feed.js";
import { keepingFocus, keepingPlace } from "./focus.js";
import { doubtAbout, isOutdated, mark, refresh } from "./freshness.js";
import { lists, turn } from "./lists.js";
import { quorum, start } from "./live.js";
import { followAddress } from "./moment.js";
import { changed, onChange, state } from "./state.js";
import { drawTimeline } from "./timeline.js";
import { brokersView, movesView, pastView, problemsView, quorumView, servedView, topicsView, verdictView } from "./views.js";
import { activeController, doubtInWords, zoneNote } from "./words.js";

const byId = (id) => document.getElementById(id);
const body = (id) => byId(id).querySelector(".body");

let announced = "";
let feedDrawn = null;

function draw() {
  const { level, title, nodes } = verdictView(state);
  byId("verdict").className = level;
  patch(byId("verdict"), nodes);
  announce(title, state.status);
  const { status } = state;
  document.documentElement.classList.toggle("in-past", state.past !== null);
  const doubt = drawDoubts();
  if (status) {
    byId("cluster").textContent = status.cluster;
    patch(byId("served"), servedView(state));
    document.documentElement.classList.toggle("read-only", status.read_only === true);
    document.documentElement.classList.toggle("from-files", status.role === "reader");
    const isOldGoodNews = level === "ok" && doubt !== null && !document.hidden; // a hidden page asks less often
    document.title = `${state.past !== null ? "In the past: " : isOldGoodNews ? "Outdated: " : ""}${title} · YAKt ${status.cluster ?? ""}`;
  }
  patch(body("problems"), problemsView(state));
  byId("moves").hidden = !state.moves.length;
  patch(body("moves"), movesView(state));
  patch(body("quorum"), quorumView(state));
  patch(body("topics"), topicsView(state, (next) => turn(state.topics.after, next)));
  patch(body("brokers"), brokersView(state, (next) => turn(state.brokers.after, next)));
  drawFeed();
  byId("past").hidden = state.pastWanted === null && state.past === null;
  patch(byId("past"), pastView(state));
  drawTimeline();
  if (state.past === null) drawCharts(state);
  drawDialog();
}

function turnFeed(next) {
  turn(state.older.after, next);
  if (!state.older.after.length) state.older.feed = null;
  body("feed").scrollTop = 0;
}

function drawFeed() {
  const { older, past } = state;
  const feed = shownFeed(state);
  patch(byId("feed-pages"), changePager("changes", older.after, feed.next, turnFeed));
  if (feed === feedDrawn && !feed.isLoading) return;
  feedDrawn = feed;
  byId("feed-title").textContent = feed === older.feed ? "Older changes" : past === null ? "Latest changes" : "Changes before this moment";
  patch(body("feed"), feedView(state));
}

/** Mark each section that may be outdated, and say why. Returns the doubt about the page as a whole. */
function drawDoubts() {
  const doubt = doubtAbout(lists, quorum);
  for (const id of ["verdict", "problems", "moves", "brokers", "topics"]) mark(byId(id), doubt);
  // What the node sees of the quorum, and what its log holds, needs no confirmation.
  const ownDoubt = doubt === "silent" || isOutdated(quorum) ? doubt : null;
  for (const id of ["quorum", "time"]) mark(byId(id), ownDoubt);
  const isFeedBehind = state.past === null && isFeedInterrupted();
  mark(byId("feed"), doubt === "silent" || isFeedBehind ? "silent" : null);
  byId("feed-note").textContent = isFeedBehind ? "Newer changes may be missing. Reconnecting…" : `${state.isFeedPaused && state.past === null ? "Paused. " : ""}${zoneNote}`;
  byId("doubt").hidden = doubt === null;
  patch(byId("doubt"), doubt && doubtInWords(state, doubt));
  return doubt;
}

/** Tell a screen reader when the verdict or the leader changes, but not when a number does. */
function announce(title, status) {
  const kind = `${title.replace(/[\d,]+/g, "#")} ${state.past === null ? status?.leader : "past"}`;
  if (kind === announced) return;
  announced = kind;
  const leads = state.past !== null || !status || status.leader === null || status.role === "reader" ? "" : ` ${activeController(status)}`;
  byId("announcement").textContent = `${state.past === null ? "" : "In the past: "}${title}.${leads}`;
}

// --- lists and feed

for (const [id, list] of [["topics", state.topics], ["brokers", state.brokers]]) {
  let timer = 0;
  byId(`${id}-search`).addEventListener("input", (event) => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      list.search = event.target.value.trim().slice(0, 200);
      list.after = [];
      refresh();
    }, 150);
  });
}
const filter = (id, list, key) =>
  byId(id).addEventListener("change", (event) => {
    list[key] = event.target.checked;
    list.after = [];
    refresh();
  });
filter("topics-problems", state.topics, "problems");
filter("brokers-fenced", state.brokers, "fenced");

byId("pause").addEventListener("click", () => {
  state.isFeedPaused = !state.isFeedPaused;
  byId("pause").setAttribute("aria-pressed", String(state.isFeedPaused));
  byId("pause").textContent = state.isFeedPaused ? "Resume" : "Pause";
  if (!state.isFeedPaused) showWaiting();
});

// --- theme

const THEMES = ["system", "light", "dark"];
const WORDS = { system: "Theme: system", light: "Theme: light", dark: "Theme: dark" };
let theme = document.documentElement.dataset.theme ?? "system";
const showTheme = () => {
  byId("theme").textContent = WORDS[theme];
  if (theme === "system") delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = theme;
  dropCharts();
  changed();
};
byId("theme").addEventListener("click", () => {
  theme = THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length];
  try {
    localStorage.setItem("yakt-theme", theme);
  } catch {
    // Without storage, the choice lasts until the page is closed.
  }
  showTheme();
});
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", showTheme);

byId("at-time").title = zoneNote;
onChange(() => keepingPlace(() => keepingFocus(draw)));
showTheme();
followAddress();
openHash();
start();
