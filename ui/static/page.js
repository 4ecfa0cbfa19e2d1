"use strict";
// The server is asked again and again: see type message in history.go.

const shownIDs = 200;          // more are found by searching
const shownLines = 6;          // of problems and of news, until the list is opened
const longestMs = 5 * 60_000;  // that the timelines show
let windowMs = longestMs;      // that they show now
const colours = new Map();     // of nodes, in the order in which they came
const opened = new Set();      // keys of the lists and ids that the user has opened
let state = { problems: [], nodes: [], ids: [], news: [], moves: false };
let serverAhead = 0;           // of this clock, in milliseconds

const $ = (id) => document.getElementById(id);
const now = () => Date.now() + serverAhead;

// short is a node's name, with what tells its starts apart only if another node has that name.
function short(node) {
  const [name, start = ""] = node.split("#");
  return state.nodes.some((other) => other.node !== node && other.node.startsWith(name + "#")) ? name + "#" + start.slice(0, 4) : name;
}

// make returns an element with attributes and children.
function make(tag, attributes = {}, ...children) {
  const svg = tag === "svg" || tag === "rect";
  const element = svg ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name === "onclick") element.addEventListener("click", value);
    else if (value !== undefined) element.setAttribute(name, value);
  }
  element.append(...children);
  return element;
}

// update makes the children of an element like the fresh ones, and leaves alone what is
// like them already: so a click or the focus on a button is not lost.
function update(parent, fresh) {
  const old = [...parent.childNodes];
  fresh.forEach((child, i) => {
    const there = old[i];
    if (!there) parent.append(child);
    else if (there.isEqualNode(child)) return;
    else if (there.nodeName !== child.nodeName || child.nodeType !== 1 || child.nodeName === "BUTTON") there.replaceWith(child);
    else {
      for (const { name } of [...there.attributes]) if (!child.hasAttribute(name)) there.removeAttribute(name);
      for (const { name, value } of child.attributes) there.setAttribute(name, value);
      update(there, [...child.childNodes]);
    }
  });
  old.slice(fresh.length).forEach((child) => child.remove());
}

function colour(node) {
  if (!colours.has(node)) colours.set(node, "c" + (colours.size % 8));
  return colours.get(node);
}

function duration(ms) {
  const s = Math.max(0, Math.round(ms / 1000));
  if (s < 60) return s + " s";
  if (s < 3600) return Math.floor(s / 60) + " min";
  if (s < 86400) return Math.floor(s / 3600) + " h " + Math.floor((s % 3600) / 60) + " min";
  return Math.floor(s / 86400) + " days";
}

// clock returns a time in the browser's zone, with the date unless it is today.
function clock(time) {
  const date = new Date(time);
  const today = date.toDateString() === new Date(now()).toDateString();
  return make("time", { datetime: time }, date.toLocaleString([], { dateStyle: today ? undefined : "medium", timeStyle: "medium", hourCycle: "h23" }));
}

// toggle returns a button that opens and closes something.
function toggle(key, text, label) {
  const onclick = () => {
    if (!opened.delete(key)) opened.add(key);
    draw();
  };
  return make("button", { "aria-expanded": opened.has(key), "aria-label": label, onclick }, text);
}

// A priority above 2^31-1 is the start time of a process.
const priority = (value = 0) => (value >= 2 ** 31 ? "newest" : String(value));

const running = (row) => row.spans.filter((span) => !span.until);
const runsTwice = (row) => running(row).length > 1;
const runsNowhere = (row) => running(row).length === 0 && row.state !== "finished";
const isWarning = (problem) => problem === "no standby" || problem === "last run failed";
const isBad = (row) => runsTwice(row) || runsNowhere(row) || Boolean(row.problem && !isWarning(row.problem));
const urgency = (row) => (isBad(row) ? 2 : row.problem ? 1 : 0);

// follow shows what the server says, again and again; less often if answers take long or are large.
async function follow() {
  const begin = Date.now();
  let length = 0;
  try {
    const answer = await fetch("api/state", { signal: AbortSignal.timeout(25_000) });
    if (!answer.ok) throw new Error(answer.statusText);
    const text = await answer.text();
    length = text.length;
    take(JSON.parse(text));
    draw();
  } catch {
    trouble("The connection to the server is lost; trying again ...");
    state.error = "no answer";
    drawVerdict();
  }
  setTimeout(follow, Math.min(2000, Math.max(200, 4 * (Date.now() - begin), length / 200)));
}

function take(message) {
  if (!message.ids) throw new Error("another server has answered");
  if (message.error) trouble("The cluster cannot be asked: " + message.error);
  else if (state.error) trouble("");
  state = message;
  serverAhead = Date.parse(message.time) - Date.now();
}

function trouble(text) {
  $("trouble").hidden = !text;
  $("trouble").textContent = text || "";
}

function draw() {
  const begin = state.ids.reduce((earliest, row) => Math.min(earliest, firstKnown(row)), Infinity);
  windowMs = Math.min(longestMs, Math.max(30_000, now() - begin));
  $("window").textContent = state.ids.length ? "in the last " + duration(windowMs) : "";
  document.title = $("title").textContent = state.title || "Highlander";
  drawVerdict();
  $("problems-section").hidden = state.problems.length === 0;
  drawList("problems", state.problems, drawProblem, "");
  drawList("news", state.news, drawNews, "No change of holder is known.");
  drawNodes();
  drawIDs();
}

// firstKnown returns from when on the timeline of an id has something to show.
function firstKnown(row) {
  const times = [row.spans[0]?.from, row.history?.[0].time].filter(Boolean);
  return Math.min(...times.map(Date.parse));
}

// drawList shows the first lines of a list, and a button for the rest.
function drawList(id, items, drawItem, ifEmpty) {
  const lines = (opened.has(id) ? items : items.slice(0, shownLines)).map(drawItem);
  if (items.length === 0) lines.push(make("li", { class: "none" }, ifEmpty));
  if (items.length > shownLines) {
    lines.push(make("li", { class: "none" }, toggle(id, opened.has(id) ? "fewer" : `${(items.length - shownLines).toLocaleString()} more`)));
  }
  update($(id), lines);
}

function drawProblem(problem) {
  const item = make("li", { class: isWarning(problem.kind) ? "warn" : "bad" }, make("b", {}, problem.subject), ": " + problem.kind);
  if (problem.since) item.append(" since ", clock(problem.since));
  if (problem.detail) item.append(", " + problem.detail);
  return item;
}

function drawNews(news) {
  return make("li", { class: news.bad ? "bad" : "" }, clock(news.time), make("span", {}, news.text.replace(/\S+#[0-9a-f]{16}/g, short)));
}

function drawVerdict() {
  const ids = state.ids;
  // say returns a clause about the ids that pass a test, or nothing if there are none.
  const say = (test, ofOne, ofMany) => {
    const rows = ids.filter(test);
    if (rows.length <= 1) return rows.map((row) => `${row.id} ${ofOne}`);
    const count = rows.length.toLocaleString(), all = ids.length.toLocaleString();
    return [`${count === all ? "All " + all : count + " of " + all} ids ${ofMany}`];
  };
  const bad = [
    ...say(runsTwice, "runs twice", "run twice"),
    ...say(runsNowhere, "runs nowhere", "run nowhere"),
    ...say((row) => row.problem === "crash loop", "is in a crash loop", "are in a crash loop"),
    ...say((row) => row.problem === "failed", "has failed", "have failed"),
  ];
  const good = [
    ...say((row) => row.state !== "finished", "has one holder", "have one holder"),
    ...say((row) => row.state === "finished", "has finished", "have finished"),
  ];
  if (state.error) verdict("bad", "Unknown: no answer");
  else if (bad.length) verdict("bad", bad.join("; "));
  else if (good.length) verdict("good", good.join("; "));
  else verdict("warn", "Nothing runs: the cluster has no ids");
}

function verdict(kind, text) {
  $("verdict").className = kind;
  $("verdict").textContent = text;
}

function drawNodes() {
  const held = new Map(state.nodes.map((node) => [node.node, []]));
  for (const row of state.ids) for (const span of running(row)) held.get(span.node)?.push(row.id);
  const nodes = state.nodes.map((node) => drawNode(node, held.get(node.node)));
  update($("nodes"), nodes.length ? nodes : [make("li", { class: "none" }, "No node is known.")]);
}

function drawNode(node, ids) {
  const runs = ids.length === 0 ? "waits" : "runs " + (ids.length <= 3 ? ids.join(", ") : ids.length.toLocaleString() + " ids");
  const item = make("li", { class: `node ${colour(node.node)} ${node.state ? "off" : ""}`, title: [node.node, node.addr].filter(Boolean).join(", ") });
  if (node.state) item.append(make("span", { class: "state" }, node.state));
  item.append(make("strong", {}, short(node.node)), make("p", { class: "runs" }, runs));
  if (node.actions) {
    item.append(make("div", { class: "actions" }, ...node.actions.map((action) =>
      make("button", { "aria-label": `${action} ${short(node.node)}`, onclick: () => post("api/act", { node: node.node, action }) }, action))));
  }
  return item;
}

function drawIDs() {
  const wanted = $("search").value.trim().toLowerCase();
  $("search-label").hidden = state.ids.length <= 10 && !wanted;
  const found = state.ids
    .filter((row) => row.id.toLowerCase().includes(wanted))
    .sort((a, b) => urgency(b) - urgency(a) || a.id.localeCompare(b.id));
  update($("ids"), found.slice(0, shownIDs).map(drawID));
  $("more").hidden = found.length <= shownIDs;
  $("more").textContent = `and ${(found.length - shownIDs).toLocaleString()} more; search for them`;
}

function drawID(row) {
  const key = "id " + row.id;
  const actions = make("span", { class: "actions" });
  if (row.history || row.job) actions.append(toggle(key, "details", `details of ${row.id}`));
  if (state.moves && row.next && !row.job?.crontab) actions.append(make("button", { "aria-label": `move ${row.id}`, onclick: () => post("api/move", { id: row.id, to: "" }) }, "move"));

  const name = make("span", {}, make("b", {}, row.id), " ", make("small", {}, row.meta || ""));
  const item = make("li", { class: ["id", "id warn", "id bad"][urgency(row)] }, name, drawWhere(row), timeline(row), actions);
  if (row.job) item.append(drawJob(row));
  if (row.job_error) item.append(make("p", { class: "wide bad" }, "The state of this job cannot be read: " + row.job_error));
  if (opened.has(key) && row.job) item.append(drawResults(row));
  if (opened.has(key) && row.history) {
    item.append(table(["lease ended", "node", "reason"], row.history.map((end) => [clock(end.time), short(end.node), end.reason])));
  }
  return item;
}

// drawWhere shows who holds an id and who is next.
function drawWhere(row) {
  const holders = running(row);
  const where = make("span", { class: "where" });
  for (const holder of holders) {
    const arrived = now() - Date.parse(holder.from) < 600 ? " arrived" : "";
    where.append(make("span", { class: `holder ${colour(holder.node)}${arrived}`, title: "token " + holder.token_string }, short(holder.node)), " ");
  }
  if (row.problem === "crash loop" || row.problem === "failed") where.append(make("span", { class: "nobody" }, row.problem), " ");
  else if (row.state === "finished") where.append(make("span", { class: "finished" }, "finished"), " ");
  else if (holders.length === 0) where.append(make("span", { class: "nobody" }, "nobody"), " ");

  const facts = [], last = row.history?.[0];
  if (holders.length) {
    const ranked = row.priority || row.next_priority;
    facts.push("for " + duration(now() - Date.parse(holders[0].from)));
    if (ranked) facts.push("priority " + priority(row.priority));
    if (row.next) facts.push("next " + short(row.next) + (ranked ? ` (priority ${priority(row.next_priority)})` : ""));
    else if (row.state !== "finished") facts.push("no standby");
  } else if (last) {
    const finished = row.state === "finished", since = duration(now() - Date.parse(last.time));
    facts.push(finished ? since + " ago" : "for " + since);
    if (last.node) facts.push(`${finished ? "" : last.reason + " "}on ${short(last.node)}`);
  }
  where.append(make("small", {}, facts.join(", ")));
  return where;
}

function table(headings, rows) {
  const line = (tag, cells) => make("tr", {}, ...cells.map((cell) => make(tag, {}, cell)));
  return make("div", { class: "wide" }, make("table", {}, line("th", headings), ...rows.map((cells) => line("td", cells))));
}

// timeline shows who has run an id for the last minutes: gaps are red, and what runs beside
// another one stands below it.
function timeline(row) {
  const end = now(), begin = end - windowMs;
  const x = (time) => 1000 * Math.min(1, Math.max(0, (time - begin) / windowMs));
  const text = row.spans.map((span) => `${short(span.node)} from ${new Date(span.from).toLocaleTimeString()}`).join(", ");
  const svg = make("svg", { class: "timeline", viewBox: "0 0 1000 20", preserveAspectRatio: "none", role: "img", "aria-label": `${row.id}: ${text}` });
  const bar = (name, from, until, half) => svg.append(make("rect",
    { class: name, x: x(from), width: Math.max(1.5, x(until) - x(from)), y: half ? 10 : 0, height: half ? 10 : 20 }));
  // The cluster remembers when the last lease ended, also if the page did not see it.
  const last = row.history?.[0];
  const endedBefore = last && last.reason !== "finished" && (!row.spans.length || Date.parse(last.time) < Date.parse(row.spans[0].from));
  let busyUntil = endedBefore ? Date.parse(last.time) : 0; // by an earlier holder
  for (const span of row.spans) {
    const from = Date.parse(span.from), until = span.until ? Date.parse(span.until) : end;
    if (busyUntil && from > Math.max(begin, busyUntil + 20)) bar("gap", busyUntil, from);
    if (from < busyUntil - 20) bar(colour(span.node), from, Math.min(until, busyUntil), true);
    if (until > busyUntil) bar(colour(span.node), Math.max(from, busyUntil), until);
    busyUntil = Math.max(busyUntil, until);
  }
  if (runsNowhere(row)) bar("gap", busyUntil, end);
  return svg;
}

async function post(url, values) {
  try {
    const answer = await fetch(url, { method: "POST", body: new URLSearchParams(values) });
    trouble(answer.ok ? "" : await answer.text());
  } catch (error) {
    trouble(error.message);
  }
  setTimeout(trouble, 15_000, "");
}

$("search").addEventListener("input", drawIDs);
follow();
