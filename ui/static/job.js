// Scheduled jobs: row.job is a cron.Status.

import { requestButton } from "./buttons.js";
import { make, table } from "./dom.js";
import { clock, duration, hostOf, since, timeText } from "./format.js";
import { holdersOf, now } from "./state.js";

const marks = { succeeded: "✓", failed: "✕", "timed-out": "✕", interrupted: "✕", running: "…", retrying: "↻" };

// resultsOf returns the runs that are going, and the last results, the newest first.
function resultsOf(row) {
  const open = [row.job.running, ...(row.job.earlier ?? [])].filter(Boolean);
  // Without a holder the runs' node has died, and nobody has recorded that yet.
  const going = holdersOf(row).length ? "running" : "interrupted";
  return [...open.map((run) => ({ ...run, outcome: run.outcome ? "retrying" : going })), ...row.job.results];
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
  return [result.manual && "triggered", attempts, background, result.error].filter(Boolean);
}

const summaryOf = (result) => [outcomeOf(result), runTime(result), hostOf(result.node)].filter(Boolean).join(", ");

function nextTick(job) {
  if (job.paused) return [job.paused_by_crontab ? "paused with its crontab" : "paused"];
  if (job.queued) return ["queued behind late runs"];
  if (job.schedule.toLowerCase() === "@reboot") return ["runs at each take-over"];
  if (!job.next) return ["no further tick"];
  const wait = Date.parse(job.next) - now();
  return ["next tick ", clock(job.next), wait > 0 && `, in ${duration(wait)}`];
}

// drawSource shows which line of a crontab a job is.
export const drawSource = ({ line, command }) => line && make("p", { class: "source" }, `line ${line}`, command && [": ", make("code", {}, command)]);

export const drawSchedule = (job) => make("p", { class: "note schedule" }, make("code", {}, job.schedule), ` (${job.zone}): `, nextTick(job));

// drawRuns shows a mark for each result with the newest on the right, and that one in words.
export function drawRuns(row) {
  const results = resultsOf(row), newest = results[0];
  const drawMark = (result) => {
    const title = [timeText(result.tick), summaryOf(result), ...notesOf(result)].join(", ");
    return make("span", { class: "result " + result.outcome, role: "img", title }, marks[result.outcome] ?? "–");
  };
  return make("div", {},
    make("p", { class: "results" }, results.toReversed().map(drawMark)),
    make("p", { class: "note last-run" }, newest ? [clock(newest.tick), ": " + summaryOf(newest)] : "no run yet"));
}

export function drawResults(row) {
  return table(["tick", "host", "duration", "outcome", ""], resultsOf(row).map((result) =>
    [clock(result.tick), hostOf(result.node), runTime(result), outcomeOf(result), notesOf(result).join(", ")]));
}

const actionButton = (id, text, action, done, question) => requestButton(text, id, { url: "api/job", values: { id, action }, done: `${id} ${done}.`, question });

// pauseButton pauses or resumes a job, or a whole crontab.
export const pauseButton = (id, paused) => (paused ? actionButton(id, "resume", "resume", "is resumed") : actionButton(id, "pause", "pause", "is paused"));

// jobButtons returns the same three buttons whatever the job is doing, so that none moves under the
// pointer. The job's holder refuses what does not apply.
export function jobButtons({ id, job }) {
  return [
    actionButton(id, "run now", "trigger", "was triggered", `Run ${id} now?`),
    pauseButton(id, job.paused && !job.paused_by_crontab),
    actionButton(id, "stop", "stop", "was told to stop", `Stop the runs of ${id} that are going?`),
  ];
}
