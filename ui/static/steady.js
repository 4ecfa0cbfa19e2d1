// Keeps what the user is working with in its place while the page is redrawn.

import { $ } from "./dom.js";

const restMs = 10_000; // after which a resting pointer no longer holds the list

let heldUntil = 0;

export function isInWindow(element) {
  const { top, bottom } = element.getBoundingClientRect();
  return bottom > 0 && top < innerHeight;
}

// After a tap, even :hover may match an element that has left the window.
const findInWindow = (selector) => [...document.querySelectorAll(selector)].filter(isInWindow);

const isOnButton = () => findInWindow(".actions:hover").length > 0;

// isHeld reports whether the user may be aiming at something in the list, so that no row may change its place.
export const isHeld = () => Date.now() < heldUntil || isOnButton();

// rowsInUse returns the rows in the window that are under the pointer, have the focus or are open.
export const rowsInUse = () => [...findInWindow(".id:hover, .id.open"), document.activeElement.closest(".id")].filter((row) => row && isInWindow(row));

// keepSteady calls draw. While the list is held, nothing gets shorter unless the user has closed it. If
// the row in use has still moved, the page scrolls after it, but only a button may push the headline out.
export function keepSteady(draw) {
  const anchor = scrollY > 0 || isOnButton() ? (findInWindow("main li:hover")[0] ?? rowsInUse()[0]) : undefined;
  const top = anchor?.getBoundingClientRect().top, holds = isHeld();
  const boxes = [...document.querySelectorAll("header, .card, .open")]
    .map((box) => ({ box, height: box.getBoundingClientRect().height, wasOpen: box.matches(".open") }));

  draw();

  for (const { box, height, wasOpen } of boxes) box.style.minHeight = holds && box.matches(".open") === wasOpen ? height + "px" : "";
  const shift = anchor?.isConnected ? anchor.getBoundingClientRect().top - top : 0;
  document.documentElement.style.minHeight = anchor?.isConnected ? `calc(100% + ${scrollY + shift}px)` : ""; // room to scroll
  if (Math.abs(shift) >= 1) scrollBy(0, shift);
}

for (const type of ["pointermove", "pointerdown"]) {
  document.addEventListener(type, ({ target }) => (heldUntil = $("ids").contains(target) ? Date.now() + restMs : 0));
}
