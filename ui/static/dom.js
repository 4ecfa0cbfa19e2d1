// Builds and updates elements. All text passes through here, and none becomes markup.

export const $ = (id) => document.getElementById(id);

// visible spells out control characters, and those that would reorder the text around them.
export function visible(text) {
  return text.replace(/[^\P{Cc}\n\t]|\p{Bidi_Control}/gu, (c) => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));
}

// nodesOf turns texts into nodes, and leaves out what is false, empty or undefined.
const nodesOf = (children) => children.flat().filter(Boolean).map((child) => (child instanceof Node ? child : new Text(visible(child))));

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined) element.setAttribute(name, name === "title" ? visible(value) : value);
  }
  element.append(...nodesOf(children));
  return element;
}

// make and makeSVG return an element with attributes and children.
export const make = (tag, attributes, ...children) => fill(document.createElement(tag), attributes, children);
export const makeSVG = (tag, attributes, ...children) => fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

// keyOf identifies a node among its siblings. A button that does something else has another key, so
// a click that has begun on the old button is dropped.
const keyOf = ({ nodeName, dataset = {} }) => `${nodeName} ${dataset.key ?? dataset.request ?? dataset.toggle}`;

// update makes the children of an element like the fresh ones. It reuses the children that have the
// same keys, so a click, the focus or a selection is not lost.
export function update(parent, ...children) {
  const unused = Map.groupBy(parent.childNodes, keyOf);
  const wanted = nodesOf(children).map((fresh) => reuse(unused.get(keyOf(fresh))?.shift(), fresh));
  for (const node of [...unused.values()].flat()) node.remove();
  wanted.forEach((node, i) => {
    if (parent.childNodes[i + 1] === node) parent.childNodes[i].remove(); // it moves down, rather than all others up
    if (parent.childNodes[i] !== node) parent.insertBefore(node, parent.childNodes[i] ?? null);
  });
}

function reuse(old, fresh) {
  if (!old) return fresh;
  if (old === fresh || old.isEqualNode(fresh)) return old;
  if (old instanceof Text) {
    old.data = fresh.data;
    return old;
  }

  for (const { name } of [...old.attributes]) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) old.setAttribute(name, value);
  update(old, [...fresh.childNodes]);
  return old;
}

// updateList is update for a list whose items change places, which would cost them the focus. If the
// focused button is gone, the first button of its item gets the focus.
export function updateList(list, items) {
  const focused = document.activeElement, item = focused?.closest("li");
  update(list, items);
  if (document.activeElement === focused) return;
  (focused.isConnected ? focused : item?.querySelector("button"))?.focus({ preventScroll: true });
}

export function table(headings, rows) {
  const line = (tag, cells) => make("tr", {}, cells.map((cell) => make(tag, {}, cell)));
  return make("div", { class: "table" }, make("table", {}, line("th", headings), rows.map((cells) => line("td", cells))));
}
