// The buttons: those that open something, and those that ask the server for a change.

import { $, make, update, visible } from "./dom.js";
import { shortenNodes } from "./format.js";
import { urlOf } from "./state.js";
import { tokenHeaders } from "./token.js";

const noticeMs = 15_000;
const noticeClearance = 160; // pixels, for the head of a row and its buttons
const opened = new Set();  // keys of what the user has opened
const pending = new Set(); // requests that the server has not answered yet
let noticeTimer;

export const isOpen = (key) => opened.has(key);

// openKeys returns the keys in the order in which they were opened.
export const openKeys = () => [...opened];

export function setOpen(key, open) {
  opened.delete(key);
  if (open) opened.add(key);
}

// toggleButton returns a button that opens and closes something.
export function toggleButton(key, text, label) {
  return make("button", { "data-toggle": key, "aria-expanded": isOpen(key), "aria-label": label }, text);
}

// shorten returns the first items of a list as lines, and a button for the rest.
export function shorten(key, items, limit, drawItem) {
  const lines = (isOpen(key) ? items : items.slice(0, limit)).map(drawItem);
  if (items.length > limit) {
    lines.push(make("li", { class: "none" }, toggleButton(key, isOpen(key) ? "fewer" : `${(items.length - limit).toLocaleString()} more`)));
  }
  return lines;
}

// requestButton returns a button that posts request.values to request.url. The user has to confirm
// request.question first, and is told request.done afterwards; both are optional.
export function requestButton(text, subject, { question, ...request }) {
  const encoded = JSON.stringify(request);
  return make("button", { "data-request": encoded, "data-question": question, "aria-label": `${text} ${subject}`, "aria-disabled": pending.has(encoded) }, text);
}

// handleClicks makes all buttons work. It calls redraw when one of them has changed.
export function handleClicks(redraw) {
  document.addEventListener("click", async (event) => {
    const { toggle, request, question } = event.target.closest("[data-toggle], [data-request]")?.dataset ?? {};
    if (toggle) {
      setOpen(toggle, !isOpen(toggle));
      redraw();
    } else if (request && !pending.has(request)) {
      if (event.detail > 1) return; // the first click of a double click may have put another button there
      event.target.focus(); // Safari does not
      if (question && !confirm(visible(question))) return;

      pending.add(request);
      redraw();
      await post(JSON.parse(request));
      pending.delete(request);
      redraw();
    }
  });
}

async function post({ url, values, done }) {
  notify("", "");
  try {
    const answer = await fetch(urlOf(url), { method: "POST", headers: tokenHeaders(), body: new URLSearchParams(values) });
    if (answer.ok) notify("", done);
    else notify("bad", shortenNodes((await answer.text()).trim()));
  } catch (error) {
    notify("bad", "The server has not answered, so the request may or may not have taken effect: " + error.message);
  }
}

export function notify(kind, text) {
  $("notice").className = kind;
  update($("notice"), text);
  placeNotice();
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => $("notice").matches(":hover") || update($("notice")), noticeMs);
}

// placeNotice moves the notice to the top of the window while it would cover the focus.
function placeNotice() {
  const belowFocus = innerHeight - document.activeElement.getBoundingClientRect().top;
  $("notice").classList.toggle("top", belowFocus > 0 && belowFocus < $("notice").offsetHeight + noticeClearance);
}

addEventListener("focusin", placeNotice);
addEventListener("scroll", placeNotice);
$("notice").addEventListener("mousedown", (event) => event.preventDefault()); // leaves the focus where it is
$("notice").addEventListener("click", () => update($("notice")));
