// Which ids the list shows, and in which order.

import { isOpen, toggleButton } from "./buttons.js";
import { $, update, updateList } from "./dom.js";
import { duration, hostOf } from "./format.js";
import { classesOf, drawID, keyOf, stateOf } from "./ids.js";
import { holdersOf, state } from "./state.js";
import { isHeld, isInWindow, rowsInUse, underPointer } from "./steady.js";
import { windowOf } from "./timeline.js";

const shownIDs = 200; // until the user asks for all
const searchFrom = 10;

let places = new Map();    // of the last drawing, by id: see placeRows
const hadCard = new Set(); // ids that stay in a shortened list, so that they do not vanish when they recover

export const hiddenKeys = new Set(); // of rows that the search has not found since it was typed, even if they are open

// hasCard reports whether an id has a problem of its own. What all jobs of a crontab, or all ids of a
// single host, have in common is shown once, above them.
function hasCard({ problem, job }) {
  if (problem === "no standby") return !job && state.nodes.some(({ node }) => hostOf(node) !== hostOf(state.nodes[0].node));
  return Boolean(problem) && !(job?.paused_by_crontab && problem === "paused");
}

// rankOf orders the list: the ids of the headline, errors, warnings, workers, single jobs, and named crontabs.
function rankOf(row) {
  if (!hasCard(row)) return crontabOf(row) ? 5 : row.job ? 4 : 3;
  if (row.in_headline) return 0;
  return row.severity === "error" ? 1 : 2;
}

const crontabOf = (row) => (row.crontab ? row.id : row.job?.crontab);

// isSameTable reports whether two adjacent places are rows of one table. Each named crontab has its own.
const isSameTable = (a, b) => !a.isCard && !b.isCard && crontabOf(a.row) === crontabOf(b.row);

// compareNames sorts by id, but keeps the lines of a crontab in the order of their file.
function compareNames(a, b) {
  const nameOf = (row) => (row.job?.line ? (row.job.crontab ?? "") : row.id);
  const fileOf = (row) => row.job?.file ?? "";
  if (nameOf(a) !== nameOf(b)) return nameOf(a) < nameOf(b) ? -1 : 1;
  if (fileOf(a) !== fileOf(b)) return fileOf(a) < fileOf(b) ? -1 : 1;
  return (a.job?.line ?? 0) - (b.job?.line ?? 0);
}

const searchWords = () => $("search").value.toLowerCase().match(/\S+/g) ?? [];

// matches wants the whole word for a host or a state, because many ids share them.
function matches(row, words) {
  if (words.length === 0) return true;
  const hosts = holdersOf(row).flatMap(({ node }) => [hostOf(node), hostOf(node).split(".")[0]]);
  const whole = [row.problem, stateOf(row), ...hosts].join(" ").toLowerCase().split(" ");
  const text = [row.id, row.job?.file, row.job?.command].join(" ").toLowerCase();
  return words.every((word) => text.includes(word) || whole.includes(word));
}

// startSearch lets go of the rows that were kept for the user.
export function startSearch() {
  places.clear();
  for (const row of state.ids) hiddenKeys.add(keyOf(row));
}

// placeRows decides how each id is listed. While the list is held, nothing changes. Otherwise a row
// that is in use keeps its buttons, stays in a search, and keeps its rank unless it has an error
// and the pointer is elsewhere.
function placeRows(words) {
  const holds = isHeld(), inUse = new Set(rowsInUse().map((element) => element.dataset.key));
  const pointedAt = underPointer(".id")?.dataset.key;
  places = new Map(state.ids.map((row) => {
    const old = places.get(row.id), isCard = hasCard(row), rank = rankOf(row);
    if (old && holds) return [row.id, { ...old, row }];
    if (!old || !inUse.has(keyOf(row))) return [row.id, { row, isCard, rank, isFound: matches(row, words) }];
    const staysCard = old.isCard && !isOpen(keyOf(row));
    return [row.id, { ...old, row, isCard: isCard || staysCard, rank: row.severity === "error" && keyOf(row) !== pointedAt ? rank : old.rank }];
  }));
  for (const { row, isFound } of places.values()) if (isFound) hiddenKeys.delete(keyOf(row));
}

export function drawIDs() {
  const words = searchWords();
  $("search").hidden = state.ids.length <= searchFrom && words.length === 0 && document.activeElement !== $("search");
  placeRows(words);

  const found = [...places.values()].filter(({ row, isFound }) => isFound || (isOpen(keyOf(row)) && !hiddenKeys.has(keyOf(row))))
    .sort((a, b) => a.rank - b.rank || compareNames(a.row, b.row));
  const stays = (row) => row.crontab || hadCard.has(row.id) || isOpen(keyOf(row));
  const shown = found.filter(({ row }, i) => i < shownIDs || isOpen("all") || stays(row));
  for (const { row, isCard } of shown) if (isCard) hadCard.add(row.id);
  drawRows(shown);

  const hidden = found.length - shown.length;
  const isNone = found.length === 0 && (words.length ? "No id matches. Commands are searched as they are shown, without their hidden arguments." : "No id is known.");
  const more = hidden > 0 ? `show ${hidden.toLocaleString()} more` : isOpen("all") && found.length > shownIDs && "show fewer";
  update($("more"), isNone, more && toggleButton("all", more));
}

// drawRows saves time if there are many ids: a closed row outside the window is then redrawn only if its
// classes change, or once it has been scrolled into the window.
function drawRows(shown) {
  const mayLag = state.ids.length > shownIDs ? [...$("ids").children].filter((old) => !isInWindow(old) && !isOpen(old.dataset.key)) : [];
  const lagging = new Map(mayLag.map((old) => [old.dataset.key, old]));
  const withTimeline = shown.map(({ row }) => row).filter((row) => !row.job), period = windowOf(withTimeline);
  updateList($("ids"), shown.map((place, i) => {
    const { row, isCard } = place, old = lagging.get(keyOf(row));
    const classes = classesOf(row, isCard, i > 0 && isSameTable(shown[i - 1], place));
    return old?.className === classes ? old : drawID(row, isCard, classes, period);
  }));
  update($("window"), withTimeline.length > 0 && "bars: holders of the last " + duration(period.end - period.begin));
}
