// The timeline of an id: see type timeline in timeline.go.

import { make, makeSVG } from "./dom.js";
import { clock, colourOf, duration, hostOf, shortenNodes, timeText } from "./format.js";
import { now, seen } from "./state.js";

const shortestMs = 30_000, longestMs = 5 * 60_000; // that the timelines show
const height = 16;

// windowOf returns the time that the timelines of some ids show.
export function windowOf(rows) {
  const end = now();
  const first = Math.min(...rows.flatMap((row) => [row.spans[0], row.gaps?.[0]]).filter(Boolean).map(startOf));
  return { begin: end - Math.min(longestMs, Math.max(shortestMs, end - first)), end };
}

const startOf = (part) => Date.parse(part.from);
const endOf = (part) => (part.until ? Date.parse(part.until) : seen());
const lengthOf = (part) => endOf(part) - startOf(part);

// drawTimeline shows who has held an id. Gaps are striped, a second holder stands below the first,
// and what is not known stays empty.
export function drawTimeline(row, { begin, end }) {
  const percent = (time) => 100 * Math.min(1, Math.max(0, (time - begin) / (end - begin)));
  const box = (part) => ({ x: percent(startOf(part)) + "%", width: Math.max(0.3, percent(endOf(part)) - percent(startOf(part))) + "%" });
  const isShown = (part) => endOf(part) > begin;
  const spans = row.spans.filter(isShown), gaps = (row.gaps ?? []).filter(isShown);

  const drawBar = (span, part, isSecond) => {
    const fitsName = !isSecond && percent(endOf(part)) - percent(startOf(part)) > 2.5 * hostOf(span.node).length + 3;
    const place = isSecond ? { y: height / 2, height: height / 2 } : { height };
    return makeSVG("svg", { class: "span " + colourOf(span.node), ...box(part), ...place },
      makeSVG("title", {}, describeSpan(span)),
      makeSVG("rect", { width: "100%", height: "100%" }),
      fitsName && makeSVG("text", { x: 5, y: "50%" }, hostOf(span.node)));
  };
  const bars = [];
  let first; // of the spans so far, the one that ends last
  for (const span of spans) {
    const isSecond = first && endOf(first) > startOf(span) + 20;
    bars.push(drawBar(span, span, isSecond));
    if (first && endOf(span) <= endOf(first)) continue;
    if (isSecond) bars.push(drawBar(span, { from: first.until, until: span.until }, false));
    first = span;
  }

  const holes = gaps.map((gap) => makeSVG("rect", { class: gap.until ? "gap past" : "gap", ...box(gap), height }, makeSVG("title", {}, describeGap(gap))));
  // A child can fail while its node holds the id.
  const failing = row.severity === "error" && row.problem_since &&
    makeSVG("rect", { class: "failing", ...box({ from: row.problem_since }), y: height - 3, height: 3 });

  const label = [...spans.map(describeSpan), ...gaps.map(describeGap)].join("; ");
  return makeSVG("svg", { class: "timeline", height, role: "img", "aria-label": label }, bars, holes, failing);
}

const describeSpan = (span) => `${hostOf(span.node)} from ${timeText(span.from)}`;

function describeGap(gap) {
  const what = lengthOf(gap) > 0 ? `no holder for ${duration(lengthOf(gap))} from` : "a lease ended at";
  return `${what} ${timeText(gap.from)}${causeOf(gap)}`;
}

const causeOf = (gap) => (gap.cause ? ": " + shortenNodes(gap.cause) : "");

// drawLastGap puts the last gap of the timeline into words, unless it was a quick hand-over.
export function drawLastGap(row, { begin }) {
  const gap = row.gaps?.findLast((gap) => gap.until && endOf(gap) > begin && lengthOf(gap) >= 1000);
  return gap && make("p", { class: "note last-gap" }, `Had no holder for ${duration(lengthOf(gap))} from `, clock(gap.from), causeOf(gap));
}
