// Times, durations and the names of nodes, for people.

import { make } from "./dom.js";
import { now, seen } from "./state.js";

export function duration(ms) {
  const s = Math.max(0, Math.round(ms / 1000));
  if (s < 120) return s + " s";
  if (s < 3600) return Math.floor(s / 60) + " min";
  if (s < 2 * 86400) return Math.floor(s / 3600) + " h " + Math.floor((s % 3600) / 60) + " min";
  return Math.floor(s / 86400) + " days";
}

// since returns for how long something is known to have lasted.
export const since = (time) => duration(seen() - Date.parse(time));

const zones = new Map(); // formats by zone, which are slow to make

function formatsOf(timeZone) {
  if (!zones.has(timeZone)) {
    const date = { timeZone, year: "numeric", month: "short", day: "numeric" };
    const time = { timeZone, hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23", timeZoneName: "shortOffset" };
    zones.set(timeZone, [date, time, { ...date, ...time }].map((options) => new Intl.DateTimeFormat([], options)));
  }
  return zones.get(timeZone);
}

// timeText returns a time with its offset, in a zone or else in the browser's. It has the date unless
// that is the browser's today.
export function timeText(time, zone) {
  const [dateOnly, timeOnly, dateAndTime] = formatsOf(zone), [localDate] = formatsOf();
  const date = new Date(time);
  return (dateOnly.format(date) === localDate.format(now()) ? timeOnly : dateAndTime).format(date);
}

// timeInBothZones returns a time in a job's zone, and also in the browser's if that differs.
export function timeInBothZones(time, zone) {
  const here = timeText(time);
  try {
    const there = timeText(time, zone);
    return there === here ? here : `${there} (your time: ${here})`;
  } catch { // the browser does not know the zone
    return here;
  }
}

export const clock = (time) => make("time", { datetime: time }, timeText(time));

export const hostOf = (node = "") => node.split("#")[0];

// nameAmong returns the host of a node, and more only if one of the others is on that host too.
export function nameAmong(node, others) {
  const host = hostOf(node);
  return others.some((other) => other !== node && hostOf(other) === host) ? node.slice(0, host.length + 5) : host;
}

// shortenNodes shortens the names of the nodes in a sentence.
export function shortenNodes(text) {
  const pattern = /(?<!\S)[^\s#]+#[0-9a-f]{16}/g, nodes = text.match(pattern);
  return text.replace(pattern, (node) => nameAmong(node, nodes));
}

const colours = new Map(); // of hosts, in the order in which they came

// colourOf returns the class that gives the colour of a node's host.
export function colourOf(node) {
  const host = hostOf(node);
  if (!colours.has(host)) colours.set(host, "c" + (colours.size % 6));
  return colours.get(host);
}
