"use strict";
// Scheduled jobs: row.job is a cron.Status. The helpers are in page.js.

// results returns the runs that are going, and the last results, the newest first.
function results(row) {
  const open = [row.job.running, ...(row.job.earlier || [])].filter(Boolean);
  // Without a holder the runs' node has died, and nobody has recorded that yet.
  const going = running(row).length ? "running" : "interrupted";
  return [...open.map((run) => ({ ...run, outcome: run.outcome ? "retrying" : going })), ...row.job.results];
}

function runTime(result) {
  const ms = (result.duration_ns || 0) / 1e6;
  if (!result.attempts || result.outcome === "running" || (!ms && result.outcome === "interrupted")) return "";
  if (ms < 1000) return Math.round(ms) + " ms";
  return ms < 60_000 ? (ms / 1000).toFixed(1) + " s" : duration(ms);
}

const outcomeOf = (result) => (result.ticks > 1 ? `${result.ticks.toLocaleString()} ${result.outcome}` : result.outcome);

const backgroundOf = (result) => result.background && "background processes " + result.background;

function nextTick(job) {
  if (job.paused) return ["paused"];
  if (job.schedule.toLowerCase() === "@reboot") return ["runs at each take-over"];
  if (Date.parse(job.last) > now() + 5000) return ["the last tick is in the future, at ", clock(job.last), "; see highlander cron reset"];
  if (!job.next) return ["no further tick"];
  const wait = Date.parse(job.next) - now();
  if (wait < -5000) return ["overdue since ", clock(job.next)];
  return ["next tick ", clock(job.next), `, in ${duration(wait)}`];
}

// drawJob shows the schedule, the next tick, and a label for each result.
function drawJob(row) {
  const labels = results(row).map((result) => {
    const title = [new Date(result.tick).toLocaleString(), outcomeOf(result), backgroundOf(result), result.error].filter(Boolean).join(", ");
    const words = [result.outcome === "succeeded" ? "✓" : outcomeOf(result), short(result.node || ""), runTime(result)];
    return make("span", { class: "result " + result.outcome, title }, words.filter(Boolean).join(" "));
  });
  return make("p", { class: "wide job" }, make("span", {}, make("code", {}, row.job.schedule), ` (${row.job.zone}): `, ...nextTick(row.job)), ...labels);
}

function drawResults(row) {
  return table(["tick", "node", "duration", "outcome", ""], results(row).map((result) => {
    const notes = [result.manual && "triggered", result.attempts > 1 && result.attempts + " attempts", backgroundOf(result), result.error];
    return [clock(result.tick), short(result.node || ""), runTime(result), outcomeOf(result), notes.filter(Boolean).join(", ")];
  }));
}
