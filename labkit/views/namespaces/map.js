// The map of namespaces, and below it what the chosen process sees.

import { h, placeParts, populateElement, s } from "../common/base.js";
import { button, consume } from "../common/controls.js";

export class NamespaceMap {
  constructor(model, announce, onDraw) {
    this.onDraw = onDraw;
    this.model = model;
    this.announce = announce;
    this.chosen = ""; // the key of the process that the reader chose
    this.shownCase = ""; // the key of the container, pod or task on the map, or "all"
    this.hasChosenCase = false;
    this.map = s("svg");
    this.sees = s("svg", { role: "img" });
    this.hosts = h("select", {
      class: "lk-needs-kernel",
      "aria-label": "Host",
      onchange: () => this.model.send({ type: "host", name: this.hosts.value }),
    });
    this.cases = h("select", { "aria-label": "Shown on the map", onchange: () => this.showCase(this.cases.value) });
    this.showAll = button("", () => this.showCase("all"));
    for (const type of ["click", "keydown"]) this.map.addEventListener(type, (event) => this.choose(event));
    this.plumbing = h("input", { type: "checkbox", onchange: () => this.draw() });
    this.plumbing.checked = Boolean(model.get("state").scene?.shows_plumbing);
    this.controls = [this.hosts, this.cases, this.showAll, h("label", {}, this.plumbing, " Mounts and veth pairs")];
    this.pictures = [h("div", { class: "lkn-map" }, this.map), h("div", { class: "lkn-sees" }, this.sees)];
  }

  choose(event) {
    const key = event.target.closest("[role=button]")?.dataset.key;
    if (!key || (event.type === "keydown" && ![" ", "Enter"].includes(event.key))) return;
    consume(event);
    this.chosen = key;
    this.draw();
    this.announce(this.sees.getAttribute("aria-label"));
  }

  showCase(key) {
    this.shownCase = key;
    this.hasChosenCase = true;
    this.draw();
    this.cases.focus();
  }

  draw() {
    const state = this.model.get("state");
    const { scene } = state;
    const isGone = this.shownCase !== "all" && !scene.cases.some(({ key }) => key === this.shownCase);
    if (isGone || ((scene.opening === "all" || scene.is_named) && !this.hasChosenCase))
      this.shownCase = scene.cases.length ? scene.opening : "";
    this.drawControls(state);
    if (scene.plans) this.drawPlan(scene.plans);
    else this.drawMap(scene);
    this.onDraw();
  }

  // A narrow pane has a floor plan (walls.py) in the place of the map and the comparison.
  drawPlan({ parts, width, by_key }) {
    const { map: placements, height, label } = by_key[this.shownCase] ?? by_key.all;
    populateElement(this.map, { viewBox: `0 0 ${width} ${height}`, role: "img", "aria-label": label }, []);
    this.map.style.maxWidth = `${width}px`;
    placeParts(this.map, parts, placements);
    this.sees.parentNode.hidden = true;
  }

  drawMap(scene) {
    const { map: placements, height, first } = scene.cases.find(({ key }) => key === this.shownCase) ?? scene;
    const current = placements.some(([key]) => key === this.chosen) ? this.chosen : first;
    const label = "Namespaces and their processes";
    populateElement(this.map, { viewBox: `0 0 940 ${height}`, role: "group", "aria-label": label }, []);
    this.map.style.maxWidth = "";
    placeParts(this.map, scene.parts, placements);
    for (const group of this.map.children) {
      const { key } = group.dataset;
      if (key in scene.comparisons)
        populateElement(group, { role: "button", tabindex: 0, "aria-pressed": String(key === current) }, []);
    }
    this.drawComparison(scene, current);
  }

  drawControls({ scene, groups, host, hosts: summaries }) {
    const { hosts, cases, showAll, shownCase } = this;
    offer(
      hosts,
      summaries.map(([name, summary]) => [name, summary ? `${name}: ${summary}` : name]),
      host.name,
    );
    offer(cases, [...scene.cases.map(({ key, title }) => [key, title]), ["all", "Everything"]], shownCase);
    hosts.hidden = summaries.length < 2;
    cases.hidden = scene.cases.length < 2;
    const showsEverything = scene.cases.some(({ key, names }) => key === shownCase && names.length === groups.length);
    showAll.hidden = cases.hidden || shownCase === "all" || showsEverything;
    showAll.textContent = `Show all ${scene.cases.filter(({ key }) => key !== "recent").length}`;
  }

  drawComparison({ parts, comparisons }, current) {
    const comparison = comparisons[current];
    this.sees.parentNode.hidden = !comparison;
    if (!comparison) return;
    const { part, plumbing, label } = comparison;
    const placements = [[current, part, 0, 0]];
    let { height } = comparison;
    if (this.plumbing.checked) {
      placements.push([`${current}:plumbing`, plumbing.part, 0, height]);
      height += plumbing.height;
    }
    populateElement(this.sees, { viewBox: `0 0 940 ${height}`, "aria-label": label }, []);
    placeParts(this.sees, parts, placements);
  }
}

// Replacing the options would close an open list, so it happens only when they change.
function offer(select, options, value) {
  const signature = JSON.stringify(options);
  if (select.signature !== signature)
    select.replaceChildren(...options.map(([key, text]) => h("option", { value: key }, text)));
  select.signature = signature;
  if (select.value !== value) select.value = value;
}
