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

const timeOnly = new Intl.DateTimeFormat([], { timeStyle: "medium", hourCycle: "h23" });
const dateAndTime = new Intl.DateTimeFormat([], { dateStyle: "medium", timeStyle: "medium", hourCycle: "h23" });

// timeText returns a time in the browser's zone, with the date unless it is today.
export function timeText(time) {
  const date = new Date(time);
  return (date.toDateString() === new Date(now()).toDateString() ? timeOnly : dateAndTime).format(date);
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
