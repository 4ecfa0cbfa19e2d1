// The page's token, without which the highlander command sends no output, commands or buttons.

import { $, update } from "./dom.js";

// Storage belongs to one port, and a proxy may serve several pages under different paths.
const storageKey = "token " + location.pathname;
const advice = {
  missing: "Output, commands and buttons need the page's token. Open the link that “highlander ui” has printed, or enter the value of HIGHLANDER_PAGE_TOKEN.",
  wrong: "The token is wrong, or “highlander ui” has restarted. Open its new link, or enter the value of HIGHLANDER_PAGE_TOKEN.",
  unset: "This port hides output and commands. To see them, run “highlander status” or “highlander ui”, or give this node a HIGHLANDER_PAGE_TOKEN.",
};

let token = "";

export const tokenHeaders = () => (token ? { "Highlander-Token": token } : {});

// useToken remembers a new token, or without one recalls the latest, which another tab may have stored.
function useToken(text) {
  if (text !== undefined) token = encodeURI(text.trim()); // a header takes only ASCII
  try {
    if (text === undefined) token = localStorage.getItem(storageKey) ?? "";
    else localStorage.setItem(storageKey, token);
  } catch {
    // The browser allows no storage, so the token lasts until the next reload.
  }
}

// takeFromAddress moves the token of a link out of the address bar. A browser never sends that part of a link.
function takeFromAddress() {
  const [, text] = location.hash.match(/^#token=(.*)/) ?? [];
  useToken(text);
  if (text !== undefined) history.replaceState(null, "", location.pathname + location.search);
}

// drawToken says how to see the rest of the page. denial is a pagetoken.Denial.
export function drawToken(denial) {
  $("token").hidden = !denial;
  $("token-value").hidden = denial === "unset";
  update($("token-advice"), advice[denial]);
}

takeFromAddress();
addEventListener("hashchange", takeFromAddress);
addEventListener("storage", () => useToken());
$("token-value").addEventListener("change", ({ target }) => {
  useToken(target.value.split("#token=").at(-1)); // it may be the whole link
  target.value = "";
});
