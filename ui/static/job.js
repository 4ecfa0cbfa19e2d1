// Scheduled jobs: row.job is a cron.Status.

import { requestButton } from "./buttons.js";
import { make, table } from "./dom.js";
import { clock, duration, hostOf, since, timeInBothZones, timeText } from "./format.js";
import { holdersOf, now } from "./state.js";

const shownMarks = 10;
const marks = { succeeded: "✓", failed: "✕", "timed-out": "✕", interrupted: "✕", running: "…", retrying: "↻" };

// resultsOf returns the runs that are going, and the last results, the newest first.
function resultsOf(row) {
  const open = [row.job.running, ...(row.job.earlier ?? [])].filter(Boolean);
  // Without a holder the runs' node has died, and nobody has recorded that yet.
  const going = holdersOf(row).length ? "running" : "interrupted";
  const waiting = (run) => (run.attempts ? "retrying" : "queued");
  return [...open.map((run) => ({ ...run, outcome: run.outcome ? waiting(run) : going })), ...row.job.results];
}

function runTime(result) {
  const ms = (result.duration_ns ?? 0) / 1e6;
  if (result.outcome === "running") return result.started ? since(result.started) : "";
  if (!result.attempts || (!ms && result.outcome === "interrupted")) return "";
  if (ms < 1000) return Math.round(ms) + " ms";
  return ms < 60_000 ? (ms / 1000).toFixed(1) + " s" : duration(ms);
}

const outcomeOf = (result) => (result.ticks > 1 ? `${result.ticks.toLocaleString()} ${result.outcome}` : result.outcome);

function notesOf(result) {
  const attempts = result.attempts > 1 && result.attempts + " attempts";
  const background = result.background && "background processes " + result.background;
  return [result.manual && "triggered", result.acknowledged && "acknowledged", attempts, background, result.error].filter(Boolean);
}

const groupName = (inSet) => (inSet ? "set" : "crontab");

const summaryOf = (result) => [outcomeOf(result), runTime(result), hostOf(result.node)].filter(Boolean).join(", ");

// nextText says when a job runs next. A duration is the same in every zone.
function nextText(job) {
  if (job.queued) return "queued";
  if (job.paused) return "paused";
  if (job.schedule.toLowerCase() === "@reboot") return "at each take-over";
  if (!job.next) return "no further tick";
  const wait = Date.parse(job.next) - now();
  return wait > 0 ? "in " + duration(wait) : "due";
}

// jobStateOf returns the words by which a search finds what a job is doing.
export function jobStateOf(row) {
  const { job } = row;
  return [job.running && resultsOf(row)[0].outcome, job.queued && "queued", job.paused && "paused", row.job_failing && "failed"].filter(Boolean).join(" ");
}

// drawNext shows that a job is running, or else when it runs next.
export function drawNext(row) {
  const { job } = row, [newest] = resultsOf(row);
  if (newest?.outcome === "running") return make("span", { class: "next running" }, "running " + runTime(newest));
  if (newest?.outcome === "retrying") return make("span", { class: "next" }, "waits for a retry");
  return make("span", { class: "next", title: job.next && timeInBothZones(job.next, job.zone) }, nextText(job));
}

export function drawSchedule({ schedule, zone }) {
  return make("span", { class: "schedule", title: `${schedule} (${zone})` }, make("code", {}, schedule), " ", make("small", {}, zone));
}

// drawSource shows which line of a crontab a job is.
export const drawSource = ({ file, line, command }) =>
  line && make("p", { class: "source" }, `line ${line}`, file && ` of ${file}`, command && [": ", make("code", {}, command)]);

// drawTicks shows the whole schedule, the next tick and the last success.
export function drawTicks({ job, in_set: inSet }) {
  return make("p", { class: "note ticks" }, make("code", {}, job.schedule), ` (${job.zone})`,
    job.next && ", next tick " + timeInBothZones(job.next, job.zone),
    job.queued && ", queued behind other runs",
    job.paused_by_crontab && `, paused with its ${groupName(inSet)}`,
    job.last_success && `, last success ${since(job.last_success)} ago`);
}

// drawMarks shows a mark for each of the last results, with the newest on the right.
export function drawMarks(row) {
  const drawMark = (result) => {
    const title = [timeText(result.tick), summaryOf(result), ...notesOf(result)].join(", ");
    const kind = result.acknowledged ? "acknowledged" : result.outcome;
    return make("span", { class: "result " + kind, role: "img", title }, marks[result.outcome] ?? "–");
  };
  const results = resultsOf(row).slice(0, shownMarks).reverse();
  return make("span", { class: "results" }, results.length ? results.map(drawMark) : make("small", {}, "no run yet"));
}

export function drawResults(row) {
  const results = resultsOf(row);
  return results.length > 0 && table(["tick", "host", "duration", "outcome", ""], results.map((result) =>
    [clock(result.tick), hostOf(result.node), runTime(result), outcomeOf(result), notesOf(result).join(", ")]));
}

const actionButton = (id, text, action, done, question) => requestButton(text, id, { url: "api/job", values: { id, action }, done: `${id} ${done}.`, question });

// pauseButton pauses or resumes a job, or a whole crontab or set.
export const pauseButton = (id, paused) => (paused ? actionButton(id, "resume", "resume", "is resumed") : actionButton(id, "pause", "pause", "is paused"));

const resumeAllButton = (name, group) => actionButton(name, `resume ${group}`, "resume", "is resumed", `Resume the whole ${group} ${name}?`);

export const acknowledgeAllButton = (id) => actionButton(id, "acknowledge all", "reset", "is acknowledged", `Acknowledge the failures of all jobs of ${id}? This starts no run.`);

// jobButtons returns the buttons that apply to a job. Those that come and go with its runs are last
// and ask first, because they may change under the pointer.
export function jobButtons({ id, job, job_failing: isFailing, in_set: inSet }) {
  const canStart = !job.running || job.earlier; // earlier runs show that runs may overlap
  return [
    job.paused_by_crontab ? resumeAllButton(job.crontab, groupName(inSet)) : pauseButton(id, job.paused),
    canStart && actionButton(id, "run now", "trigger", "was triggered", `Run ${id} now?`),
    job.running && actionButton(id, "stop", "stop", "was told to stop", `Stop the runs of ${id} that are going?`),
    isFailing && actionButton(id, "acknowledge", "reset", "is acknowledged", `Acknowledge the failure of ${id}? This starts no run.`),
  ];
}
