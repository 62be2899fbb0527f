// The dialog about one thing, which the page's address opens: #topic/orders, #partition/orders:0, #broker/3, #rack/a,
// #restart/broker, #restart/rack or #write. Its facts come with the lists; it loads the answer to its question itself.

import { detailView, QUESTIONS } from "./detail.js";
import { patch } from "./dom.js";
import { focusNear, placeOf } from "./focus.js";
import { doubtAbout, isOutdated, mark, refresh, refreshNow, repeatQuestion, secondsOfRest, source } from "./freshness.js";
import { askPatiently, PAGE, quoted } from "./lines.js";
import { lists, stepsBack, turn } from "./lists.js";
import { quorum } from "./live.js";
import { isTravelling } from "./moment.js";
import { state } from "./state.js";
import { silentVoters } from "./words.js";

const HISTORY_ROWS = 200;
const REST = 15; // times as long as an answer took, so that the dialog takes at most a sixteenth of the node's time
const AGAIN_MS = 3000; // for answers that also change without a change in the log

const dialog = document.getElementById("detail");
let openedFrom = []; // the place of the link that opened the dialog
let serial = 0;
let isBackdropPressed = false;

const answer = source({ question, version, load, rest: REST });

/** The first question waits for what its answer depends on, or it would be outdated at once. */
function question() {
  const { open, health } = state;
  const isEarly = !open?.answer && (!health || (isTravelling() && open?.kind !== "write"));
  return open && !isEarly ? `${open.serial} ${lineOf(open)}` : null;
}

/** Asks again for an answer that can change unnoticed: an explanation tells ages and sessions, and a doubt of the node can end. */
setInterval(() => {
  const { open, past, status } = state;
  const pairs = open?.answer?.pairs;
  const hasDoubts = pairs?.reasons?.length > (pairs?.at_risk ? 1 : 0);
  const isLive = past === null && status?.role !== "reader";
  if (pairs && isLive && !document.hidden && (open.asked === "explain" || hasDoubts)) repeatQuestion(answer, { afterRest: true });
}, AGAIN_MS);

/** The moment that the question is about. A history stays as it is in the past, so that one can go back and forth in it. */
function momentOf(open) {
  if (open.kind === "write") return null;
  return open.asked === "history" && state.past !== null && open.answer ? open.askedAt : state.past;
}

/** What the answer depends on. A forecast also depends on the voters, and on the signs of degraded brokers. */
function version() {
  const { open, lastChanges, recoveries, status, health } = state;
  if (open.asked === "history" && state.past !== null) return answer.answered?.version ?? ""; // another version would load it again
  if (momentOf(open) !== null) return "";
  if (open.asked === "history") return `${recoveries} ${lastChanges.any}`;
  const voters = state.quorum?.rows.filter((row) => row._ === "voter");
  const ids = (rows) => rows?.map((row) => row.id);
  return JSON.stringify([recoveries, lastChanges.ofForecasts, status?.leader, status?.skipped, health?.ready, health?.codes, health?.tolerates, ids(voters), ids(silentVoters(state))]);
}

async function load(signal) {
  const { open } = state;
  const askedAt = momentOf(open);
  const [reply] = await askPatiently([lineOf(open)], signal);
  if (!stepsBack(reply, open.answerAfter)) Object.assign(open, { answer: reply, askedAt, isRefreshed: open.answer !== undefined });
}

export function drawDialog() {
  const { open } = state;
  if (!open) return;
  const isAnswerOutdated = isOutdated(answer) && open.answer !== undefined;
  const doubt = doubtAbout(lists, quorum) ?? (isAnswerOutdated ? "behind" : null);
  const freshness = { doubt, restS: doubt !== "silent" && isAnswerOutdated ? secondsOfRest(answer) : 0 };
  const actions = { close, choose, assume, askNow: refreshNow, turn: (next) => turn(open.after, next), turnAnswer: (next) => turn(open.answerAfter, next) };
  patch(dialog.querySelector(".body"), detailView(state, freshness, actions));
  mark(dialog, doubtAbout(lists, quorum));
  mark(dialog.querySelector(".explanation"), doubt);
}

export function openHash() {
  const [, kind, name] = location.hash.match(/^#([a-z]+)(?:\/(.+))?$/) ?? [];
  if (!Object.hasOwn(QUESTIONS, kind) || (kind !== "write" && !name)) {
    state.open = null;
    if (dialog.open) {
      dialog.close();
      focusNear([...openedFrom, document.getElementById("main")]);
    }
    refresh();
    return;
  }
  serial += 1;
  state.open = { serial, kind, name: name === undefined ? undefined : decode(name), after: [], asked: QUESTIONS[kind][0], answerAfter: [] };
  state.opened = {};
  refresh();
  drawDialog();
  if (!dialog.open) dialog.showModal();
  dialog.querySelector("button")?.focus();
  dialog.scrollTop = 0;
}

function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function choose(asked) {
  const { open } = state;
  if (asked === open.asked) repeatQuestion(answer, { afterRest: false });
  else Object.assign(open, { asked, answerAfter: [], answer: undefined });
  refresh();
}

/** Take another min.insync.replicas for topics that have none in the log. */
function assume(minIsr) {
  state.minIsr = minIsr;
  state.open.answerAfter = [];
  refresh();
}

function lineOf(open) {
  const { kind, name, asked, answerAfter } = open;
  const askedAt = momentOf(open);
  if (kind === "write") return "EXPLAIN write";
  const entity = quoted(kind === "partition" ? name : `${kind}/${name}`);
  const at = askedAt === null ? "" : ` at=${askedAt}`;
  if (asked === "explain") return `EXPLAIN ${entity}${at} timeout=60000`;
  const rest = `${answerAfter.length ? ` after=${quoted(answerAfter.at(-1))}` : ""}${at} read=local`;
  if (asked === "history") return `HISTORY ${entity} say=true newest=true limit=${HISTORY_ROWS}${rest} timeout=60000`;
  const who = { broker: `DOWN brokers=[${Number(name)}]`, rack: `DOWN rack=${quoted(name)}`, restart: `EACH ${quoted(name)}` }[kind];
  return `WHATIF ${who}${state.minIsr === null ? "" : ` min-isr=${state.minIsr}`} limit=${PAGE}${rest}`;
}

function close() {
  history.pushState(null, "", location.pathname + location.search);
  openHash();
}
dialog.addEventListener("cancel", (event) => {
  event.preventDefault();
  close();
});
// A selection of text that ends on the backdrop is a click on it too.
dialog.addEventListener("pointerdown", ({ target }) => (isBackdropPressed = target === dialog));
dialog.addEventListener("click", ({ target }) => {
  if (target === dialog && isBackdropPressed) close();
});
addEventListener("click", ({ target }) => {
  const link = target.closest?.("a[href^='#']");
  if (link && !dialog.open) openedFrom = placeOf(link);
});
addEventListener("hashchange", openHash);
