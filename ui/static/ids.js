// The list of jobs and workers: see type row in message.go.

import { isOpen, requestButton, toggleButton } from "./buttons.js";
import { $, make, table, update, updateList } from "./dom.js";
import { clock, colourOf, duration, hostOf, nameAmong, since } from "./format.js";
import { drawMarks, drawNext, drawResults, drawSchedule, drawSource, drawTicks, jobButtons, pauseButton } from "./job.js";
import { holdersOf, state } from "./state.js";
import { drawLastGap, drawTimeline, windowOf } from "./timeline.js";

const shownIDs = 200; // more are found by searching
const searchFrom = 10;

export const classOf = { error: "bad", warning: "warn", ok: "good" };

// hasCard reports whether an id has a problem of its own. What all jobs of a crontab have in common
// is shown once, above them.
function hasCard({ problem, job }) {
  const isCommon = (job && problem === "no standby") || (job?.paused_by_crontab && problem === "paused");
  return Boolean(problem) && !isCommon;
}

// rankOf orders the list: errors, warnings, workers, single jobs, and named crontabs.
function rankOf(row) {
  if (hasCard(row)) return row.severity === "error" ? 0 : 1;
  if (crontabOf(row)) return 4;
  return row.job ? 3 : 2;
}

const crontabOf = (row) => (row.crontab ? row.id : row.job?.crontab);

// isSameTable reports whether two adjacent ids are rows of one table. Each named crontab has its own.
const isSameTable = (a, b) => !hasCard(a) && !hasCard(b) && crontabOf(a) === crontabOf(b);

// compareNames sorts by id, but keeps the lines of a crontab in the order of their file.
function compareNames(a, b) {
  const nameOf = (row) => (row.job?.line ? (row.job.crontab ?? "") : row.id);
  const fileOf = (row) => row.job?.file ?? "";
  if (nameOf(a) !== nameOf(b)) return nameOf(a) < nameOf(b) ? -1 : 1;
  if (fileOf(a) !== fileOf(b)) return fileOf(a) < fileOf(b) ? -1 : 1;
  return (a.job?.line ?? 0) - (b.job?.line ?? 0);
}

export function drawIDs() {
  const wanted = $("search").value.trim().toLowerCase();
  $("search").hidden = state.ids.length <= searchFrom && !wanted;

  const isWanted = (row) => [row.id, row.job?.file, row.job?.command].some((text) => text?.toLowerCase().includes(wanted));
  const found = state.ids.filter(isWanted).sort((a, b) => rankOf(a) - rankOf(b) || compareNames(a, b));
  const shown = found.slice(0, shownIDs), withTimeline = shown.filter((row) => !row.job), period = windowOf(withTimeline);
  updateList($("ids"), shown.map((row, i) => drawID(row, period, i > 0 && isSameTable(shown[i - 1], row))));
  update($("window"), withTimeline.length > 0 && "bars: holders of the last " + duration(period.end - period.begin));

  if (found.length > shownIDs) update($("more"), `and ${(found.length - shownIDs).toLocaleString()} more; search for them`);
  else update($("more"), found.length === 0 && (wanted ? "No id matches." : "No id is known."));
}

// drawID shows an id as one row, or as a card if it has a problem. A click on its head opens the details.
function drawID(row, period, isJoined) {
  const key = "id " + row.id, open = isOpen(key), isCard = hasCard(row);
  const classes = ["id", classOf[row.severity], isCard ? "card" : "row", row.crontab && "crontab", open && "open", isJoined && "joined"];
  const name = make("h3", { title: row.id }, toggleButton(key, make("b", {}, row.id), `details of ${row.id}`), " ", isCard && row.job && drawBadge(row));

  return make("li", { class: classes.filter(Boolean).join(" "), "data-key": key },
    make("div", { class: "head", "data-toggle": key }, name, row.job ? jobCells(row, isCard) : holderCells(row, period)),
    (isCard || open) && make("div", { class: "body" },
      make("div", {}, row.job && drawSource(row.job), drawTrouble(row, open)),
      make("div", { class: "actions" }, buttonsOf(row)),
      open && drawDetails(row, period)));
}

function jobCells(row, isCard) {
  const { job } = row, isPlain = !row.problem && holdersOf(row).length > 0;
  const what = !isCard && make("span", { class: "what", title: job.command },
    !isPlain && drawBadge(row),
    !job.crontab && drawHolders(row),
    make("code", {}, job.command ?? row.meta));
  return [what, drawSchedule(job), drawMarks(row), drawNext(row)];
}

function holderCells(row, period) {
  return [make("div", { class: "held" }, drawBadge(row), drawWhere(row)), drawTimeline(row, period)];
}

function buttonsOf(row) {
  const canControl = state.job_control && holdersOf(row).length > 0;
  const canMove = state.moves && row.next && !row.job?.crontab;
  return [
    canMove && requestButton("move", row.id, { url: "api/move", values: { id: row.id, to: "" } }),
    canControl && row.crontab && pauseButton(row.id, row.crontab.paused),
    canControl && row.job && jobButtons(row),
    state.forgets && row.forget_command && forgetButton(row.id),
  ].flat();
}

function forgetButton(id) {
  const question = `Forget ${id} and its history? Do that only if it is no longer meant to run.`;
  return requestButton("forget", id, { url: "api/forget", values: { id }, done: `${id} is forgotten.`, question });
}

function drawDetails(row, period) {
  return make("div", { class: "details" },
    row.job ? [drawWhere(row), drawTicks(row.job), drawResults(row)] : drawLastGap(row, period),
    !row.job && !row.history && row.spans.length < 2 && make("p", { class: "note" }, "No earlier holder is recorded."),
    row.history && table(["lease ended", "host", "reason"], row.history.map((end) => [clock(end.time), hostOf(end.node), end.reason])));
}

function drawBadge(row) {
  const badge = (kind, text) => make("span", { class: "badge " + kind }, text);
  if (row.problem) return badge(classOf[row.severity], row.problem);
  if (row.state === "finished") return badge("good", "finished");
  if (holdersOf(row).length === 0) return badge("", "not held"); // a job that leaves or follows its crontab
  return badge("good", row.crontab ? "crontab" : "running");
}

// drawTrouble shows the problem of an id with its last lines, and the last failure. A failure from
// which the id has recovered is among the details.
function drawTrouble(row, open) {
  const { failure, problem_since: start, problem_detail: detail = "" } = row;
  const isCause = Boolean(failure) && detail.endsWith(": " + failure.error);
  const text = isCause ? detail.slice(0, -failure.error.length - 2) : detail;
  const showsOtherFailure = failure && !isCause && (open || failure.in_row > 0);

  return make("div", { class: "trouble" },
    make("p", { class: "problem" }, start && ["Since ", clock(start), ` (${since(start)})`, text && ", "], text),
    !state.forgets && row.forget_command && make("p", { class: "note" }, "If it was renamed or retired, run: ", make("code", {}, row.forget_command)),
    isCause ? drawOutput(failure.output, errorOf(failure)) : drawOutput(row.problem_output),
    showsOtherFailure && [drawLastFailure(failure), drawOutput(failure.output, errorOf(failure))]);
}

function drawOutput(output, error) {
  return (output || error) && make("div", { class: "failure" }, error && make("b", {}, error), output && make("pre", {}, output));
}

function drawLastFailure(failure) {
  const series = failure.in_row > 1 && [`, ${failure.in_row.toLocaleString()} in a row since `, clock(failure.since)];
  return make("p", { class: "note last-failure" }, "Last error at ", clock(failure.time), ` on ${hostOf(failure.node)}`, series);
}

function errorOf({ error, exit_code: code }) {
  if (!error) return code && `exit code ${code}`; // without the page's token
  return !code || error.split(/\D+/).includes(String(code)) ? error : `${error} (exit code ${code})`;
}

// A priority above 2^31-1 is the start time of a process.
const priority = (value = 0) => (value >= 2 ** 31 ? "newest" : String(value));

const nameIn = (row, node) => nameAmong(node, [...holdersOf(row).map((holder) => holder.node), row.next]);

function drawHolders(row) {
  return holdersOf(row).map(({ node, token_string: token }) =>
    make("span", { class: "holder " + colourOf(node), title: `${node}, token ${token}` }, nameIn(row, node)));
}

// drawWhere shows who holds an id and who is next.
function drawWhere(row) {
  const holders = holdersOf(row), last = row.history?.[0];
  const facts = [];
  if (holders.length) {
    const ranked = row.priority || row.next_priority;
    facts.push("for " + since(holders[0].from));
    if (ranked) facts.push("priority " + priority(row.priority));
    if (row.next) facts.push("next " + nameIn(row, row.next) + (ranked ? ` (priority ${priority(row.next_priority)})` : ""));
  } else if (last?.node && !row.problem) {
    facts.push(`last on ${hostOf(last.node)}, ${since(last.time)} ago`);
  }
  return make("p", { class: "note where" }, drawHolders(row), facts.join(", "), row.meta && make("small", {}, " · " + row.meta));
}
