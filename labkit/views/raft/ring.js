// The ring of servers, with the links and the messages between them.

import { s } from "../common/base.js";
import { flightsMarkup, stepMarkup } from "./flights.js";
import { emptyPicture, esc, n1, RING_HEIGHT } from "./raftdrawing.js";
import { describeServer, serverMarkup, serverRadius } from "./server.js";

const LOW_HEIGHT = 264; // enough for three servers, beside a lesson on a laptop

export class Ring {
  // `onControl` gets the name of a button in the picture (present.py). The action panel has the same for the keyboard.
  constructor(onControl) {
    this.height = RING_HEIGHT;
    this.width = 520;
    this.groups = new Map(); // node → its element, which is kept so that it keeps the focus
    this.flightsMarkup = "";
    this.links = s("g", { class: "links" });
    this.servers = s("g", { class: "nodes" });
    this.flights = s("g", { class: "fly" });
    this.element = emptyPicture(`0 0 ${this.width} ${RING_HEIGHT}`, "Servers");
    this.linkButtons = s("g");
    this.element.append(this.links, this.servers, this.flights, this.linkButtons);
    this.element.addEventListener("click", ({ target }) => {
      const control = target.closest("[data-control]");
      if (control) onControl(control.dataset.control);
    });
  }

  resize(width, isLow) {
    this.width = width;
    this.height = isLow ? LOW_HEIGHT : RING_HEIGHT;
    this.element.setAttribute("viewBox", `0 0 ${width} ${this.height}`);
    this.element.style.width = `${width}px`;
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
    fill(this.linkButtons, linksWithButton(moment, places).map(linkButton).join(""));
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
    const attributes = { class: "lkr-node", tabindex: "0", role: "button", "data-node": node };
    const group = s("g", attributes, s("g"), s("g"), s("g"), s("g")); // the pieces of `serverMarkup`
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

// The button on a link: scissors, or a cross that mends it.
function linkButton({ place: [x, y], control, ends, isCut }) {
  const title = `${isCut ? "Mend" : "Cut"} the link between ${ends.join(" and ")}`;
  const [kind, colour] = isCut ? ["lkr-mend", "#D55E00"] : ["lkr-cut", "var(--fg)"];
  const blades = "M-3 2.5L4 -6M3 2.5L-4 -6M-2 4.5a2.2 2.2 0 1 0 0 .1M6.4 4.5a2.2 2.2 0 1 0 0 .1";
  return (
    `<g class="${kind}" data-control="${esc(control)}" transform="translate(${n1(x)} ${n1(y)})"><title>${esc(title)}</title>` +
    `<circle r="12" fill="var(--back)" stroke="var(--focus)" stroke-width="1.5"/>` +
    `<path d="${isCut ? "M-4 -4l8 8m0 -8l-8 8" : blades}" fill="none" stroke="${colour}" stroke-width="${isCut ? 2.6 : 1.4}" stroke-linecap="round"/></g>`
  );
}

function linksWithButton({ trace, at, controls }, places) {
  if (places.size > 3) return []; // their buttons would cover each other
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
