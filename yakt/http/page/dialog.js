// The dialog about one thing, which the page's address opens: #topic/orders, #partition/orders:0, #broker/3, #rack/a,
// #restart/broker, #restart/rack or #write. Its facts come with the lists; it loads the answer to its question itself.

import { detailView, QUESTIONS } from "./detail.js";
import { patch } from "./dom.js";
import { askOne, PAGE, quoted } from "./lines.js";
import { showLists, turn } from "./lists.js";
import { isTravelling } from "./moment.js";
import { changed, state } from "./state.js";

const HISTORY_ROWS = 200;

const dialog = document.getElementById("detail");
let openedFrom = "";
let request = null; // aborts the question that is under way

export function drawDialog() {
  const { open, past } = state;
  if (!open) return;
  // A history stays as it is, so that one can go back and forth in it.
  const isStale = open.askedAt === undefined || (open.askedAt !== past && open.asked !== "history");
  if (isStale && !isTravelling()) choose(open.asked);
  const actions = { close, choose, assume, turn: (next) => turn(open, next), turnAnswer };
  patch(dialog.querySelector(".body"), detailView(state, actions));
}

export function openHash() {
  const [, kind, name] = location.hash.match(/^#([a-z]+)(?:\/(.+))?$/) ?? [];
  request?.abort();
  if (!Object.hasOwn(QUESTIONS, kind) || (kind !== "write" && !name)) {
    state.open = null;
    if (dialog.open) dialog.close();
    const link = [...document.querySelectorAll("main a")].find((one) => one.getAttribute("href") === openedFrom);
    openedFrom = "";
    link?.focus();
    return;
  }
  if (!openedFrom) openedFrom = location.hash;
  state.open = { kind, name: name === undefined ? undefined : decode(name), after: [], asked: QUESTIONS[kind][0], answerAfter: [] };
  state.opened = {};
  drawDialog();
  if (!dialog.open) dialog.showModal();
  dialog.querySelector("button")?.focus();
  dialog.scrollTop = 0;
  showLists();
}

function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function choose(question) {
  Object.assign(state.open, { asked: question, askedAt: state.past, answerAfter: [], answer: undefined });
  void load();
}

/** Take another min.insync.replicas for topics that have none in the log. */
function assume(minIsr) {
  state.minIsr = minIsr;
  state.open.answerAfter = [];
  void load();
}

function turnAnswer(next) {
  const { open } = state;
  open.answerAfter = next === null ? open.answerAfter.slice(0, -1) : [...open.answerAfter, next];
  void load();
}

async function load() {
  const { open } = state;
  request?.abort();
  const mine = (request = new AbortController());
  open.isLoading = true;
  changed();
  const answer = await askOne(lineOf(open), mine.signal);
  if (mine.signal.aborted) return;
  Object.assign(open, { answer, isLoading: false });
  changed();
}

function lineOf({ kind, name, asked, askedAt, answerAfter }) {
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
dialog.addEventListener("click", (event) => {
  if (event.target === dialog) close();
});
addEventListener("hashchange", openHash);
