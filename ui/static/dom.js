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

// update makes the children of an element like the fresh ones. It leaves alone those that are like
// them already, so a click, the focus or a selection is not lost.
export function update(parent, ...children) {
  const old = [...parent.childNodes], fresh = nodesOf(children);
  fresh.forEach((child, i) => {
    const there = old[i];
    if (!there) parent.append(child);
    else if (there.isEqualNode(child)) return;
    else if (there.nodeName !== child.nodeName || !(child instanceof Element) || isOtherButton(there, child)) there.replaceWith(child);
    else {
      for (const { name } of [...there.attributes]) if (!child.hasAttribute(name)) there.removeAttribute(name);
      for (const { name, value } of child.attributes) there.setAttribute(name, value);
      update(there, [...child.childNodes]);
    }
  });
  old.slice(fresh.length).forEach((child) => child.remove());
}

// A button is replaced if it does something else, so that a click that has begun on it is dropped.
const isOtherButton = (a, b) => a.nodeName === "BUTTON" && (a.dataset.request !== b.dataset.request || a.dataset.toggle !== b.dataset.toggle);

export function table(headings, rows) {
  const line = (tag, cells) => make("tr", {}, cells.map((cell) => make(tag, {}, cell)));
  return make("div", { class: "table" }, make("table", {}, line("th", headings), rows.map((cells) => line("td", cells))));
}
