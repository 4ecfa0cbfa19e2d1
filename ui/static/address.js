// The address, ?search=WORDS#ID, has the search and the id that was opened last. The state of
// a history entry has its scroll position, so an entry without a state is a link that was just followed.

import { notify, openKeys, setOpen } from "./buttons.js";
import { $ } from "./dom.js";
import { hiddenKeys } from "./list.js";
import { state } from "./state.js";

let arrival; // the id and the scroll position of an entry, until the page has scrolled there

export function readAddress() {
  $("search").value = new URLSearchParams(location.search).get("search") ?? "";
  arrival = { position: history.state };
  if (/^$|^#(token|section)=/.test(location.hash)) return; // writeAddress escapes the "=" in an id

  arrival.id = location.hash.slice(1);
  try {
    arrival.id = decodeURIComponent(arrival.id);
  } catch {
    // The link was typed by hand, and its "%" is part of the id.
  }
  setOpen("id " + arrival.id, true);
  hiddenKeys.delete("id " + arrival.id);
}

export function writeAddress() {
  const search = $("search").value, id = openKeys().findLast((key) => key.startsWith("id ") && !hiddenKeys.has(key))?.slice("id ".length);
  const query = search && "?" + new URLSearchParams({ search });
  const fragment = id ? "#" + encodeURIComponent(id).replaceAll("%2F", "/") : "";
  history.replaceState(history.state ?? {}, "", location.pathname + query + fragment);
}

// scrollToAddress returns to the saved position, or scrolls to the id of a link, once the cluster has answered.
export function scrollToAddress() {
  if (!arrival || !state.seen) return;
  const { id, position } = arrival, row = id && [...$("ids").children].find((row) => row.dataset.key === "id " + id);
  arrival = undefined;
  if (id && !row) notify("bad", `The cluster has no id ${id}.`);
  if (position) scrollTo(position);
  else row?.scrollIntoView({ block: "nearest" });
  row?.querySelector("button").focus({ preventScroll: true });
  savePosition();
}

const savePosition = () => history.replaceState({ top: scrollY }, "");

// A scroll may end before "hashchange" has announced a new entry, which must still look like a link then.
addEventListener("scrollend", () => !arrival && history.state && savePosition());
