// Everything that the page knows, in one object, and the functions that are called when it changes.

export const state = {
  status: null, // STATUS of the node that serves the page
  summary: null, // SUMMARY of what is shown: now, or the past
  health: null,
  quorum: null,
  isLost: false, // the node does not answer
  refusal: "", // why it does not answer this user
  answeredAt: null, // when it last did, in ms since 1970
  recoveries: 0, // how often it has answered again, or has found an active controller again
  lastChanges: { any: null, ofForecasts: null }, // offsets that move with each change, and with each that affects forecasts
  past: null, // while the past is shown: its offset
  pastWanted: null, // the offset or time that was asked for
  pastMs: null, // the time that the reader chose for what is shown, which may be long after its last change
  pastWantedMs: null, // the same for what was asked for
  pastError: "",
  latestMs: null, // the time of the newest record
  feed: { groups: [], next: null, isLoading: true }, // groups of events, newest first; see `groupsOf`
  pastFeed: { groups: [], next: null }, // the same, up to the moment that is shown
  older: { after: [], feed: null }, // while an older page of either is wanted: the offsets at which pages begin, and its groups
  isFeedPaused: false,
  problems: { leaderless: null, below: null, under: null, fenced: null },
  moves: [], // the first of the partitions that are being reassigned
  movingMs: null, // the last time at which a reassignment may have been under way, as far as the page has seen
  throttled: null, // the brokers that have a replication throttle; null if this user may not read their configs
  tiles: null, // every broker, for the tiles and as the causes of problems
  // `filter` is the search and the checkbox that `rows` were loaded with.
  brokers: { rows: null, filter: null, search: "", after: [], next: null, fenced: false },
  topics: { rows: null, filter: null, search: "", after: [], next: null, problems: false },
  open: null, // what the dialog is about: {kind, name, after}, the question that is asked, and its answer
  opened: {}, // and the replies about it
  minIsr: null, // for forecasts about topics that have no min.insync.replicas in the log; null: the node's setting
  points: { time: [], median: [], slowest: [], lag: new Map() }, // of the charts
  commitsPerSecond: null,
};

const listeners = new Set();
let isDrawing = false;

/** Call `draw` with the state, at most once a frame, whenever something has changed. */
export function onChange(draw) {
  listeners.add(draw);
}

/** Something in `state` has changed. */
export function changed() {
  if (isDrawing) return;
  isDrawing = true;
  const draw = () => {
    isDrawing = false;
    for (const listener of listeners) listener(state);
  };
  if (document.hidden) setTimeout(draw, 1000);
  else requestAnimationFrame(draw);
}
