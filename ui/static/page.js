// Asks the server again and again, and draws its answer. The server decides what is a problem.

import { readAddress, scrollToAddress, writeAddress } from "./address.js";
import { handleClicks, openKeys, shorten } from "./buttons.js";
import { $, make, update, visible } from "./dom.js";
import { clock, shortenNodes } from "./format.js";
import { drawHosts } from "./hosts.js";
import { classOf } from "./ids.js";
import { drawIDs, startSearch } from "./list.js";
import { setState, state, urlOf } from "./state.js";
import { keepSteady } from "./steady.js";
import { drawToken, tokenHeaders } from "./token.js";

const shownLines = 6;     // of problems and of news, until the list is opened
const askedRows = 10;     // with askedLetters, this keeps a URL short enough for any proxy
const askedLetters = 200;
const patienceMs = 3000;  // after which a late answer makes the page stale
const timeoutMs = 25_000; // longer than the server waits for the cluster, twice

let silence; // the headline while the server does not answer

// follow asks less often if answers take long or are large.
async function follow() {
  const begin = Date.now();
  const length = await ask();
  setTimeout(follow, Math.min(2000, Math.max(200, 4 * (Date.now() - begin), length / 200)));
  draw();
}

// stateQuery says which jobs of sets are wanted, because an answer has only a few of them.
function stateQuery() {
  const query = new URLSearchParams(openKeys().filter((key) => key.startsWith("id ")).slice(-askedRows).map((key) => ["open", key.slice("id ".length)]));
  if ($("search").value) query.set("search", $("search").value.slice(0, askedLetters));
  return query.size ? "?" + query : "";
}

// ask fetches the state, and returns the length of its text.
async function ask() {
  const late = setTimeout(() => {
    if (silence || state.error) return;
    silence = { severity: "warning", headline: "Waiting for an answer from the cluster ..." };
    draw();
  }, patienceMs);

  try {
    const answer = await fetch(urlOf("api/state" + stateQuery()), { headers: tokenHeaders(), signal: AbortSignal.timeout(timeoutMs) });
    if (!answer.ok) throw new Error(`status ${answer.status}`);
    const text = await answer.text(), message = JSON.parse(text);
    if (!message.ids) throw new Error("another server has answered");

    setState(message);
    silence = undefined;
    return text.length;
  } catch (error) {
    silence = { severity: "error", headline: "The server of this page does not answer.", error: error.message };
    return 0;
  } finally {
    clearTimeout(late);
  }
}

function draw() {
  keepSteady(drawAll);
  scrollToAddress();
}

function drawAll() {
  drawHeadline(silence ?? state);
  drawToken(state.token);
  // A problem of one id is shown with that id.
  update($("problems"), shorten("problems", state.problems.filter((problem) => problem.count !== 1), shownLines, drawProblem));
  drawIDs();
  drawHosts();
  update($("news"), state.news.length ? shorten("news", state.news, shownLines, drawNews) : make("li", { class: "none" }, "No change of holder, failed run, lost tick or pause is known."));
}

function drawHeadline({ severity, headline, error }) {
  const title = state.title ?? "Highlander", isStale = Boolean(silence || error);
  document.title = visible([severity !== "ok" && headline, state.cluster, title].filter(Boolean).join(" – "));
  document.body.classList.toggle("stale", isStale);
  update($("title"), title);
  update($("cluster"), state.cluster);

  $("verdict").className = classOf[severity];
  update($("verdict"), headline);
  update($("cause"), error && make("b", {}, error), isStale && state.seen && ["Below is what was known at ", clock(state.seen), "."]);
}

function drawProblem(problem) {
  return make("li", { class: classOf[problem.severity] },
    make("b", {}, problem.subject), ": " + problem.kind, problem.since && [" since ", clock(problem.since)], problem.detail && ", " + problem.detail);
}

const drawNews = (news) => make("li", {}, clock(news.time), make("span", { class: news.bad ? "bad" : undefined }, shortenNodes(news.text)));

handleClicks(() => {
  writeAddress();
  draw();
});
$("search").addEventListener("input", () => {
  startSearch();
  drawIDs();
  writeAddress();
  draw(); // for the rows that have only now come into the window
});
addEventListener("hashchange", () => {
  readAddress();
  if (state.seen) draw();
});
addEventListener("scrollend", () => state.seen && draw()); // see drawRows
readAddress();
follow();
