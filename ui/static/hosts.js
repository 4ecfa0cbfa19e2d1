// The nodes, grouped by host.

import { requestButton, shorten } from "./buttons.js";
import { $, make, update } from "./dom.js";
import { clock, colourOf, hostOf, nameAmong } from "./format.js";
import { holdersOf, state } from "./state.js";

const shownHosts = 12;
const namedIDs = 4; // more are counted

export function drawHosts() {
  const hosts = new Map();
  // The missing nodes come first, so that a shortened list has them.
  const missing = (state.missing ?? []).map((node) => ({ ...node, state: "missing" }));
  for (const node of [...missing, ...state.nodes]) {
    const name = hostOf(node.node);
    if (!hosts.has(name)) hosts.set(name, { name, nodes: [], ids: [] });
    hosts.get(name).nodes.push(node);
  }
  // A crontab stands for its jobs.
  for (const row of state.ids.filter((row) => !row.job?.crontab)) {
    for (const holder of holdersOf(row)) hosts.get(hostOf(holder.node))?.ids.push(row.id);
  }

  const cards = shorten("hosts", [...hosts.values()], shownHosts, drawHost);
  update($("hosts"), cards.length ? cards : make("li", { class: "none" }, "No node is known."));
}

function drawHost({ name, nodes, ids }) {
  const title = nodes.map((node) => [node.node, node.addr, node.release].filter(Boolean).join(", ")).join("\n");
  const isLost = nodes.every((node) => node.state === "missing");
  const work = ids.length === 0 ? "stands by" : "runs " + (ids.length <= namedIDs ? ids.join(", ") : ids.length.toLocaleString() + " ids");
  return make("li", { class: "host " + colourOf(name), title },
    make("h3", {}, make("b", {}, name), " ", nodes.length > 1 ? make("small", {}, nodes.length + " nodes") : drawState(nodes[0])),
    make("p", { class: "note" }, isLost ? ["no contact since ", clock(nodes[0].silent_since)] : work),
    nodes.map((node) => drawNode(node, nodes)));
}

const drawState = (node) => node.state && make("span", { class: "badge warn" }, node.state);

// drawNode shows the buttons of a node. Among several on a host, it also has its name and state.
function drawNode(node, nodes) {
  const name = nameAmong(node.node, nodes.map((other) => other.node));
  const buttons = (node.actions ?? []).map((action) => requestButton(action, name, { url: "api/act", values: { node: node.node, action } }));
  const label = nodes.length > 1 && (node.state || node.actions) && [make("small", {}, name), drawState(node)];
  return make("div", { class: "actions" }, label, buttons);
}
