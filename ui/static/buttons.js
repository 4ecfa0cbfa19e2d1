// The buttons: those that open something, and those that ask the server for a change.

import { $, make, update, visible } from "./dom.js";
import { urlOf } from "./state.js";
import { tokenHeaders } from "./token.js";

const noticeMs = 15_000;
const opened = new Set();  // keys of what the user has opened
const pending = new Set(); // requests that the server has not answered yet
let noticeTimer;

export const isOpen = (key) => opened.has(key);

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
export function requestButton(text, subject, request) {
  const encoded = JSON.stringify(request);
  return make("button", { "data-request": encoded, "aria-label": `${text} ${subject}`, "aria-disabled": pending.has(encoded) }, text);
}

// handleClicks makes all buttons work. It calls redraw when one of them has changed.
export function handleClicks(redraw) {
  document.addEventListener("click", async (event) => {
    const { toggle, request } = event.target.closest("[data-toggle], [data-request]")?.dataset ?? {};
    if (toggle) {
      if (!opened.delete(toggle)) opened.add(toggle);
      redraw();
    } else if (request && !pending.has(request)) {
      const { question, ...rest } = JSON.parse(request);
      if (question && !confirm(visible(question))) return;

      pending.add(request);
      redraw();
      await post(rest);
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
    else notify("bad", (await answer.text()).trim());
  } catch (error) {
    notify("bad", "The server has not answered, so the request may or may not have taken effect: " + error.message);
  }
}

function notify(kind, text) {
  $("notice").className = kind;
  update($("notice"), text);
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => update($("notice")), noticeMs);
}
