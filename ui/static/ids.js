// The list of jobs and workers: see type row in message.go.

import { isOpen, requestButton, toggleButton } from "./buttons.js";
import { $, make, table, update } from "./dom.js";
import { clock, colourOf, duration, hostOf, nameAmong, since } from "./format.js";
import { drawResults, drawRuns, drawSchedule, drawSource, jobButtons, pauseButton } from "./job.js";
import { holdersOf, state } from "./state.js";
import { drawLastGap, drawTimeline, windowOf } from "./timeline.js";

const shownIDs = 200; // more are found by searching
const searchFrom = 10;

export const classOf = { error: "bad", warning: "warn", ok: "good" };
const urgencyOf = (row) => ["warning", "error"].indexOf(row.severity);

// compareNames sorts by id, but keeps the lines of a crontab in the order of their file.
function compareNames(a, b) {
  const nameOf = (row) => (row.job?.line ? (row.job.crontab ?? "") : row.id);
  if (nameOf(a) === nameOf(b)) return (a.job?.line ?? 0) - (b.job?.line ?? 0);
  return nameOf(a) < nameOf(b) ? -1 : 1;
}

export function drawIDs() {
  const wanted = $("search").value.trim().toLowerCase();
  $("search").hidden = state.ids.length <= searchFrom && !wanted;

  const isWanted = (row) => [row.id, row.job?.command].some((text) => text?.toLowerCase().includes(wanted));
  const found = state.ids.filter(isWanted).sort((a, b) => urgencyOf(b) - urgencyOf(a) || compareNames(a, b));
  const shown = found.slice(0, shownIDs), withTimeline = shown.filter((row) => !row.job), period = windowOf(withTimeline);
  update($("ids"), shown.map((row) => drawID(row, period)));
  update($("window"), withTimeline.length > 0 && "holders of the last " + duration(period.end - period.begin));

  if (found.length > shownIDs) update($("more"), `and ${(found.length - shownIDs).toLocaleString()} more; search for them`);
  else update($("more"), found.length === 0 && (wanted ? "No id matches." : "No id is known."));
}

function drawID(row, period) {
  const key = "id " + row.id, open = isOpen(key);
  const actions = [
    ...(state.job_control && row.job ? jobButtons(row) : []),
    state.job_control && row.crontab && pauseButton(row.id, row.crontab.paused),
    state.moves && row.next && !row.job?.crontab && requestButton("move", row.id, { url: "api/move", values: { id: row.id, to: "" } }),
    (row.history || row.job || row.failure) && toggleButton(key, "details", `details of ${row.id}`),
  ];

  return make("li", { class: "id " + (classOf[row.severity] ?? "") },
    make("div", { class: "head" },
      make("h3", {}, make("b", {}, row.id), " ", drawBadge(row), " ", make("small", {}, row.meta)),
      make("div", { class: "actions" }, actions)),
    row.job && drawSource(row.job),
    drawTrouble(row, open),
    make("div", { class: "facts" }, row.job ? [make("div", {}, drawSchedule(row.job), drawWhere(row)), drawRuns(row)] : [drawWhere(row), drawTimeline(row, period)]),
    !row.job && drawLastGap(row, period),
    open && row.job && drawResults(row),
    open && row.history && table(["lease ended", "host", "reason"], row.history.map((end) => [clock(end.time), hostOf(end.node), end.reason])));
}

function drawBadge(row) {
  const badge = (kind, text) => make("span", { class: "badge " + kind }, text);
  if (row.problem) return badge(classOf[row.severity], row.problem);
  if (row.state === "finished") return badge("good", "finished");
  if (holdersOf(row).length === 0) return badge("", "not held"); // a job that leaves or follows its crontab
  return badge("good", row.job ? "on schedule" : "running");
}

// drawTrouble shows the problem of an id, and its last failure. The output of one from which it has
// recovered is among the details.
function drawTrouble(row, open) {
  const { failure, problem_since: start, problem_detail: detail = "" } = row;
  const isCause = Boolean(failure) && detail.endsWith(": " + failure.error);
  const text = isCause ? detail.slice(0, -failure.error.length - 2) : detail;

  return make("div", { class: "trouble" },
    make("p", { class: "problem" }, start && ["Since ", clock(start), ` (${since(start)})`, text && ", "], text),
    failure && !isCause && drawLastFailure(failure, open),
    failure && (isCause || open || failure.in_row > 0) &&
      make("div", { class: "failure" }, make("b", {}, errorOf(failure)), failure.output && make("pre", {}, failure.output)));
}

function drawLastFailure(failure, open) {
  const series = failure.in_row > 1 && [`, ${failure.in_row.toLocaleString()} in a row since `, clock(failure.since)];
  const error = !open && !failure.in_row && ": " + errorOf(failure);
  return make("p", { class: "note last-failure" }, "Last error at ", clock(failure.time), ` on ${hostOf(failure.node)}`, series, error);
}

function errorOf({ error, exit_code: code }) {
  return !code || error.split(/\D+/).includes(String(code)) ? error : `${error} (exit code ${code})`;
}

// A priority above 2^31-1 is the start time of a process.
const priority = (value = 0) => (value >= 2 ** 31 ? "newest" : String(value));

// drawWhere shows who holds an id and who is next.
function drawWhere(row) {
  const holders = holdersOf(row), last = row.history?.[0];
  const nodes = [...holders.map((holder) => holder.node), row.next];
  const chips = holders.map((holder) =>
    make("span", { class: "holder " + colourOf(holder.node), title: `${holder.node}, token ${holder.token_string}` }, nameAmong(holder.node, nodes)));

  const facts = [];
  if (holders.length) {
    const ranked = row.priority || row.next_priority;
    facts.push("for " + since(holders[0].from));
    if (ranked) facts.push("priority " + priority(row.priority));
    if (row.next) facts.push("next " + nameAmong(row.next, nodes) + (ranked ? ` (priority ${priority(row.next_priority)})` : ""));
  } else if (last?.node && !row.problem) {
    facts.push(`last on ${hostOf(last.node)}, ${since(last.time)} ago`);
  }
  return make("p", { class: "note where" }, chips, facts.join(", "));
}
