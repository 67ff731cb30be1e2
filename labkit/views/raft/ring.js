// The ring of servers, with the links and the messages between them.

import { fitDrawing, s } from "../common/base.js";
import { flightsMarkup, stepMarkup } from "./flights.js";
import { emptyPicture, esc, n1, RING_HEIGHT } from "./raftdrawing.js";
import { describeServer, serverMarkup, serverRadius } from "./server.js";

const POWER = "M0 -6v5m3 -3.6a4.6 4.6 0 1 1 -6 0";
const SCISSORS = "M-3 2.5L4 -6M3 2.5L-4 -6M-2 4.5a2.2 2.2 0 1 0 0 .1M6.4 4.5a2.2 2.2 0 1 0 0 .1";
const KEY =
  '<path d="M16 12L3 19V5z" fill="#2b8fd0"/><text x="24" y="16" font-size="12" class="s">heartbeat</text>' +
  '<circle cx="9" cy="33" r="6" fill="none" stroke="var(--fg)" stroke-width="3" stroke-dasharray="28 99"/>' +
  '<text x="24" y="37" font-size="12" class="s">time until a timeout</text>';
const BUTTON_LOOK = 'fill="var(--back)" stroke="var(--focus)" stroke-width="1.5"';

export class Ring {
  constructor() {
    this.height = RING_HEIGHT;
    this.width = 520;
    this.groups = new Map(); // node → its element, which is kept so that it keeps the focus
    this.flightsMarkup = "";
    this.links = s("g", { class: "links" });
    this.servers = s("g", { class: "nodes" });
    this.flights = s("g", { class: "fly" });
    this.element = emptyPicture(`0 0 ${this.width} ${RING_HEIGHT}`, "Servers");
    this.buttons = s("g");
    this.key = s("g", { class: "lkr-key" });
    this.key.innerHTML = KEY;
    this.element.append(this.key, this.links, this.servers, this.flights, this.buttons);
  }

  resize(width, height) {
    this.width = width;
    this.height = height;
    fitDrawing(this.element, width, height);
  }

  clearServers() {
    this.groups.clear();
    this.servers.replaceChildren();
  }

  clearFlights() {
    this.flights.replaceChildren();
    this.flightsMarkup = "";
  }

  drawFlights(moment) {
    const places = placesOf(moment.trace.nodesAt(moment.at), this);
    const buttons = linksWithButton(moment, places).map(({ place }) => place);
    const markup = moment.step ? stepMarkup(moment, places) : flightsMarkup(moment, places, buttons);
    // Replacing the same markup would restart the arrows' animation.
    if (markup !== this.flightsMarkup) this.flights.innerHTML = this.flightsMarkup = markup;
  }

  drawServers(moment) {
    const { trace, at } = moment;
    const places = placesOf(trace.nodesAt(at), this);
    for (const [node, group] of this.groups) {
      if (places.has(node)) continue;
      group.remove();
      this.groups.delete(node);
    }
    fill(this.links, linksMarkup(places, trace.cutAt(at)));
    const powerButtons = [...places].map(([node, place]) => powerButton(moment, node, place, places.size));
    fill(this.buttons, [...powerButtons, ...linksWithButton(moment, places).map(linkButton)].join(""));
    for (const [node, place] of places) {
      const group = this.groups.get(node) ?? this.addGroup(node);
      const server = trace.state(node, at);
      group.dataset.id = trace.name(node);
      if (server) group.setAttribute("aria-label", describeServer(trace, node, server));
      const pieces = server ? serverMarkup(moment, node, place, serverRadius(places.size)) : [];
      for (const [index, piece] of [...group.children].entries()) fill(piece, pieces[index] ?? "");
    }
  }

  addGroup(node) {
    const attributes = { class: "lkr-node", tabindex: "0", role: "button", "data-is-button": true, "data-node": node };
    const group = s("g", attributes, s("g"), s("g"), s("g")); // the pieces of `serverMarkup`
    this.groups.set(node, group);
    this.servers.append(group);
    return group;
  }
}

// The same markup is left in place: a button that is replaced between press and release gets no click.
function fill(group, markup) {
  if (group.shown !== markup) group.innerHTML = group.shown = markup;
}

// Returns the servers' positions: a polygon, stretched to fill the picture.
function placesOf(nodes, { width, height }) {
  const radius = serverRadius(nodes.length);
  const [marginX, marginY] = nodes.length <= 5 ? [radius + 22, radius + 26] : [radius + 12, radius + 12];
  const angles = nodes.map((_, number) => (2 * Math.PI * number) / nodes.length);
  const xs = spread(angles.map(Math.sin), width, marginX);
  const heights = angles.map((angle) => -Math.cos(angle));
  const ys = spread(heights, height, marginY);
  return new Map(nodes.map((node, number) => [node, [xs[number], ys[number]]]));
}

function spread(values, size, margin) {
  const low = Math.min(...values),
    extent = Math.max(...values) - low;
  return values.map((value) => (extent < 0.01 ? size / 2 : margin + ((value - low) / extent) * (size - 2 * margin)));
}

// A button for the action whose `control` has this name (present.py).
function drawnButton(control, [x, y], title, kind, markup) {
  const attributes = `class="${kind}" data-control="${esc(control)}" display="none"`;
  return `<g ${attributes} transform="translate(${n1(x)} ${n1(y)})">${markup}<title>${esc(title)}</title></g>`;
}

const icon = (path) =>
  `<circle r="13" ${BUTTON_LOOK}/><path d="${path}" fill="none" stroke="var(--fg)" stroke-width="1.5" stroke-linecap="round"/>`;

function powerButton({ trace, at }, node, [x, y], count) {
  const [name, offset] = [trace.name(node), serverRadius(count) * 0.9];
  const title = `Switch ${name} ${trace.state(node, at)?.up ? "off" : "on"}`;
  return drawnButton(`power ${name}`, [x + offset, y - offset], title, "lkr-off", icon(POWER));
}

// The button on a link: scissors, or one that mends it.
function linkButton({ place, control, ends, isCut }) {
  const link = `the link between ${ends.join(" and ")}`;
  if (!isCut) return drawnButton(control, place, `Cut ${link}`, "lkr-cut", icon(SCISSORS));
  const shape = `<rect x="-30" y="-13" width="60" height="26" rx="6" ${BUTTON_LOOK}/>`;
  const text = '<text y="4.5" font-size="13" text-anchor="middle" class="b">Mend</text>';
  return drawnButton(control, place, `Mend ${link}`, "lkr-mend", shape + text);
}

function linksWithButton({ trace, at, controls, step }, places) {
  if (places.size > 3 || step) return []; // they would cover each other, or a replay's labels
  const links = [];
  for (const [first, a] of places)
    for (const [other, b] of places) {
      const ends = [trace.name(first), trace.name(other)];
      // Only a server that runs has actions, and either end can mend a link.
      const offered = [ends, ends.toReversed()]
        .map((pair) => `link ${pair.join(" ")}`)
        .filter((name) => controls.has(name));
      const isCut = trace.cutAt(at).has(`${first}:${other}`);
      if (first >= other || offered.length < (isCut ? 1 : 2)) continue;
      const [control] = offered;
      links.push({ place: [(a[0] + b[0]) / 2, (a[1] + b[1]) / 2], control, ends, isCut });
    }
  return links;
}

function linksMarkup(places, cuts) {
  const parts = [];
  for (const [first, a] of places)
    for (const [other, b] of places) {
      if (first >= other) continue;
      const line = `M${n1(a[0])} ${n1(a[1])}L${n1(b[0])} ${n1(b[1])}`;
      if (cuts.has(`${first}:${other}`) || cuts.has(`${other}:${first}`))
        parts.push(
          `<path d="${line}" stroke="#D55E00" stroke-width="2" stroke-dasharray="3 7"/>`,
          `<path d="M${n1((a[0] + b[0]) / 2 - 6)} ${n1((a[1] + b[1]) / 2 - 6)}l12 12m0 -12l-12 12" stroke="#D55E00" stroke-width="3.5" stroke-linecap="round"/>`,
        );
      else parts.push(`<path d="${line}" stroke="var(--line)" stroke-width="${places.size <= 5 ? 2 : 0.7}"/>`);
    }
  return parts.join("");
}
