// One job or worker in the list: see type row in message.go.

import { isOpen, requestButton, toggleButton } from "./buttons.js";
import { make, table } from "./dom.js";
import { clock, colourOf, hostOf, nameAmong, since } from "./format.js";
import { acknowledgeAllButton, drawMarks, drawNext, drawResults, drawSchedule, drawSource, drawTicks, jobButtons, jobStateOf, pauseButton } from "./job.js";
import { holdersOf, state } from "./state.js";
import { drawLastGap, drawTimeline } from "./timeline.js";

const namedRuns = 5; // in the question before a move; more are counted

export const classOf = { error: "bad", warning: "warn", ok: "good" };

export const keyOf = (row) => "id " + row.id;

export function classesOf(row, isCard, isJoined) {
  return ["id", classOf[row.severity], isCard ? "card" : "row", row.crontab && "crontab", isOpen(keyOf(row)) && "open", isJoined && "joined"].filter(Boolean).join(" ");
}

// drawID shows an id as one row, or as a card. A click on its head opens the details.
export function drawID(row, isCard, classes, period) {
  const key = keyOf(row), open = isOpen(key);
  const name = make("h3", { title: row.id }, toggleButton(key, make("b", {}, row.id), `details of ${row.id}`), " ", isCard && row.job && row.problem && drawBadge(row));

  return make("li", { class: classes, "data-key": key },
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
  return [make("div", { class: "held" }, drawBadge(row), drawWhere(row), row.set && drawSet(row)), drawTimeline(row, period)];
}

// drawSet counts the jobs of a set, of which the list has only a few.
function drawSet({ id, set }) {
  const counts = ["running", "queued", "paused", "failing"].filter((name) => set[name]).map((name) => `, ${set[name].toLocaleString()} ${name}`);
  const isShortened = state.ids.filter((row) => row.job?.crontab === id).length < set.jobs;
  return make("p", { class: "note set" }, set.jobs === 1 ? "1 job" : `${set.jobs.toLocaleString()} jobs`, counts, isShortened && "; search for an id to see more");
}

function buttonsOf(row) {
  const canControl = state.job_control && holdersOf(row).length > 0;
  const canMove = state.moves && row.next && !row.job?.crontab;
  return [
    canControl && row.crontab && pauseButton(row.id, row.crontab.paused),
    canControl && row.set?.failing > 0 && acknowledgeAllButton(row.id),
    canControl && row.job && jobButtons(row),
    canMove && moveButton(row),
    state.forgets && row.forget_command && forgetButton(row.id),
  ].flat();
}

function moveButton(row) {
  const { id, next } = row, to = nameIn(row, next);
  const runs = state.ids.filter((other) => other.job?.running && (other.id === id || other.job.crontab === id)).map((other) => other.id);
  const names = runs.slice(0, namedRuns).join(", ") + (runs.length > namedRuns ? ` and ${runs.length - namedRuns} more` : "");
  const question = `Move ${id} to ${to}?` + (row.set?.running ? " This may interrupt the runs in progress." : names && ` This may interrupt the run of ${names}.`);
  // The host's name outlasts a restart of its node, but on a shared host it may select a node that runs other ids.
  const isShared = state.nodes.some(({ node }) => node !== next && hostOf(node) === hostOf(next));
  const values = { id, to: isShared ? next : hostOf(next) };
  return requestButton("move", id, { url: "api/move", values, done: `${id} was told to move to ${to}.`, question });
}

function forgetButton(id) {
  const question = `Forget ${id} and its history? Do that only if it is no longer meant to run.`;
  return requestButton("forget", id, { url: "api/forget", values: { id }, done: `${id} is forgotten.`, question });
}

function drawDetails(row, period) {
  return make("div", { class: "details" },
    state.token && make("p", { class: "note" }, "Output and buttons are hidden. The top of the page says how to see them."),
    row.job ? [drawWhere(row), drawTicks(row), drawResults(row)] : drawLastGap(row, period),
    !row.job && !row.history && row.spans.length < 2 && make("p", { class: "note" }, "No earlier holder is recorded."),
    row.history && table(["lease ended", "host", "reason"], row.history.map((end) => [clock(end.time), hostOf(end.node), end.reason])));
}

// stateOf says what an id is doing, apart from its problem.
export function stateOf(row) {
  if (row.state === "finished") return "finished";
  if (holdersOf(row).length === 0) return "not held"; // without a problem, a job that leaves or follows its crontab
  if (row.job) return jobStateOf(row);
  if (row.set) return "set";
  return row.crontab ? "crontab" : "running";
}

function drawBadge(row) {
  const text = row.problem ?? stateOf(row), kind = classOf[row.severity] ?? (text === "not held" ? "" : "good");
  return make("span", { class: "badge " + kind }, text);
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
    row.job_error && !detail.includes(row.job_error) && make("p", { class: "problem" }, row.job_error),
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
