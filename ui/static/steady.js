// Keeps what the user is working with in its place while the page is redrawn.

import { $ } from "./dom.js";

const restMs = 3000; // after which a resting pointer no longer holds the list

let heldUntil = 0;
let pointer; // its last event

export function isInWindow(element) {
  const { top, bottom } = element.getBoundingClientRect();
  return bottom > 0 && top < innerHeight;
}

// isHeld reports whether the user may be aiming at something in the list, so that no row may change its place.
export const isHeld = () => Date.now() < heldUntil;

// underPointer is like :hover, except that a finger counts only while the list is held.
export const underPointer = (selector) => (pointer && (pointer.pointerType === "mouse" || isHeld()) ? document.elementFromPoint(pointer.x, pointer.y)?.closest(selector) : undefined);

// rowsInUse returns the rows in the window that are under the pointer, are open or have the keyboard's focus.
export const rowsInUse = () => [underPointer(".id"), ...document.querySelectorAll(".id.open"), document.querySelector(":focus-visible")?.closest(".id")].filter((row) => row && isInWindow(row));

// keepSteady calls draw. While the list is held, nothing gets shorter unless the user has closed it. If
// the row in use has still moved, the page scrolls after it. Only a button may push the headline out,
// or leave a gap where the page cannot scroll further up.
export function keepSteady(draw) {
  const holds = isHeld(), main = document.querySelector("main"), buttons = underPointer(".actions");
  const isPinned = buttons || (holds && main.style.paddingTop);
  const anchor = buttons ?? (scrollY > 0 || isPinned ? (underPointer("main li") ?? rowsInUse()[0]) : undefined);
  const top = anchor?.getBoundingClientRect().top;
  const boxes = [...document.querySelectorAll("header, .card, .open")]
    .map((box) => ({ box, height: box.getBoundingClientRect().height, wasOpen: box.matches(".open") }));

  draw();

  for (const { box, height, wasOpen } of boxes) box.style.minHeight = holds && box.matches(".open") === wasOpen ? height + "px" : "";
  if (anchor || !holds) main.style.paddingTop = "";
  const shift = anchor?.isConnected ? anchor.getBoundingClientRect().top - top : 0, target = scrollY + shift;
  if (isPinned && target <= -1) main.style.paddingTop = -target + "px";
  document.documentElement.style.minHeight = anchor?.isConnected ? `calc(100% + ${target}px)` : ""; // room to scroll
  if (Math.abs(shift) >= 1) scrollTo(0, target);
}

for (const type of ["pointermove", "pointerdown"]) {
  document.addEventListener(type, (event) => {
    heldUntil = $("ids").contains(event.target) ? Date.now() + restMs : 0;
    pointer = event;
  });
}
document.documentElement.addEventListener("pointerleave", ({ pointerType }) => pointerType === "mouse" && (pointer = undefined));
