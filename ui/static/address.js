// The address, ?search=WORDS#ID, has the search and the id that was opened last.

import { notify, openKeys, setOpen } from "./buttons.js";
import { $ } from "./dom.js";
import { state } from "./state.js";

let linkedID; // of a link, until the page has scrolled to it

export function readAddress() {
  $("search").value = new URLSearchParams(location.search).get("search") ?? "";
  if (/^$|^#(token|section)=/.test(location.hash)) return; // writeAddress escapes the "=" in an id

  linkedID = location.hash.slice(1);
  try {
    linkedID = decodeURIComponent(linkedID);
  } catch {
    // The link was typed by hand, and its "%" is part of the id.
  }
  setOpen("id " + linkedID, true);
}

export function writeAddress() {
  const search = $("search").value, id = openKeys().findLast((key) => key.startsWith("id "))?.slice("id ".length);
  const query = search && "?" + new URLSearchParams({ search });
  const fragment = id ? "#" + encodeURIComponent(id).replaceAll("%2F", "/") : "";
  history.replaceState(null, "", location.pathname + query + fragment);
}

// revealLinkedID scrolls to the id of a link, once the cluster has answered.
export function revealLinkedID() {
  if (!linkedID || !state.seen) return;
  const row = [...$("ids").children].find((row) => row.dataset.key === "id " + linkedID);
  if (!row) notify("bad", `The cluster has no id ${linkedID}.`);
  row?.scrollIntoView({ block: "nearest" });
  row?.querySelector("button").focus({ preventScroll: true });
  linkedID = undefined;
}
