// The two pictures of the namespaces view: one process with its walls, or the host's map above what a process sees.

import { fitDrawing, h, markChanged, placeParts, populateElement, s } from "../common/base.js";
import { button, consume } from "../common/controls.js";

export class NamespaceMap {
  // `onDraw` gets the picture's title and sentence.
  constructor(model, history, onDraw) {
    this.history = history;
    this.onDraw = onDraw;
    this.model = model;
    this.chosen = ""; // the key of the process that the reader chose
    this.shownCase = ""; // the key of the container, pod or task on the map, or "all"
    this.hasChosenCase = false;
    this.walledGroup = ""; // the ID of the process whose walls are shown
    this.lastChange = "";
    this.hasChosenPicture = false;
    this.map = s("svg", { class: "lkn-map" });
    this.sees = s("svg", { class: "lkn-sees", role: "img" });
    this.hosts = h("div", { class: "lkn-hosts", role: "group", "aria-label": "Hosts" });
    this.cases = h("select", { "aria-label": "Shown on the map", onchange: () => this.showCase(this.cases.value) });
    this.showAll = button("", () => this.showCase("all"));
    for (const type of ["click", "keydown"]) this.map.addEventListener(type, (event) => this.choose(event));
    this.plumbing = h("input", { type: "checkbox", onchange: () => this.draw() });
    this.plumbing.checked = Boolean(model.get("state").scene?.shows_plumbing);
    this.pictures = h(
      "select",
      { "aria-label": "What to draw", onchange: () => this.choosePicture() },
      h("option", { value: "walls" }, "Walls of one process"),
      h("option", { value: "map" }, "Map of the host"),
    );
    this.plumbingLabel = h("label", {}, this.plumbing, " Mounts and veth pairs");
    this.controls = [this.pictures, this.cases, this.plumbingLabel];
  }

  get showsWalls() {
    return this.pictures.value === "walls";
  }

  choosePicture() {
    this.hasChosenPicture = true;
    this.draw();
  }

  choose(event) {
    const key = event.target.closest("[aria-pressed]")?.dataset.key;
    if (!key || (event.type === "keydown" && ![" ", "Enter"].includes(event.key))) return;
    consume(event);
    if (key === "show map") {
      this.pictures.value = "map";
      this.map.parentNode.focus();
      return this.choosePicture();
    }
    if (this.showsWalls) this.walledGroup = key.replace("show ", "");
    else this.chosen = key;
    this.draw();
  }

  showCase(key) {
    this.shownCase = key;
    this.hasChosenCase = true;
    this.draw();
    if (this.showAll.hidden && !this.cases.matches(":focus")) this.map.parentNode.focus();
  }

  draw() {
    const { state } = this.history;
    const { scene } = state;
    const isGone = this.shownCase !== "all" && !scene.cases.some(({ key }) => key === this.shownCase);
    if (isGone || ((scene.opening === "all" || scene.is_named) && !this.hasChosenCase))
      this.shownCase = scene.cases.length ? scene.opening : "";
    if (!this.hasChosenPicture) this.pictures.value = scene.opens_on_walls ? "walls" : "map";
    this.drawHosts(state);
    this.drawControls(state);
    const plans = scene.plans.by_key[this.shownCase] ?? scene.plans.by_key.all;
    this.onDraw(this.showsWalls && plans.length ? this.drawWalls(state, plans) : this.drawMap(scene));
  }

  drawWalls({ scene, change }, plans) {
    if (change && change.say !== this.lastChange) this.walledGroup = change.group;
    this.lastChange = change?.say;
    const plan = plans.find(({ id }) => id === this.walledGroup) ?? plans[0];
    fitDrawing(this.map, plan.width, plan.height);
    placeParts(this.map, scene.plans.parts, plan.placements);
    for (const tab of this.map.querySelectorAll("[data-key^='show ']"))
      makeChoice(tab, tab.dataset.key === `show ${plan.id}`);
    this.sees.setAttribute("hidden", "");
    const isNews = change && (change.group === plan.id || !plans.some(({ id }) => id === change.group));
    markChanged(this.map, isNews ? change.keys : []);
    return { title: plan.title, say: isNews ? change.say : plan.say };
  }

  drawMap(scene) {
    const { map: placements, height, first } = scene.cases.find(({ key }) => key === this.shownCase) ?? scene;
    const current = placements.some(([key]) => key === this.chosen) ? this.chosen : first;
    fitDrawing(this.map, 940, height);
    placeParts(this.map, scene.parts, placements);
    for (const group of this.map.children)
      if (group.dataset.key in scene.comparisons) makeChoice(group, group.dataset.key === current);
    this.drawComparison(scene, current);
    const say = current ? "Choose a process to see the system as it does." : "No container or box runs on this host.";
    return { title: "Namespaces", say };
  }

  // A picture has one host. The others are in sight, with what runs on them, unless the view is about one named thing.
  drawHosts({ scene, host, hosts: summaries }) {
    const { hosts } = this;
    hosts.hidden = summaries.length < 2;
    hosts.classList.toggle("lkv-more", scene.is_named);
    while (hosts.children.length > summaries.length) hosts.lastChild.remove();
    summaries.forEach(([name, summary], index) => {
      const choose = () => this.model.send({ type: "host", name: tab.value });
      const tab = hosts.children[index] ?? hosts.appendChild(button("", choose, { class: "lk-needs-kernel" }));
      const label = `${name}: ${summary || "nothing runs"}`;
      if (tab.textContent !== label) tab.textContent = label;
      populateElement(tab, { value: name, "aria-pressed": String(name === host.name) }, []);
    });
  }

  drawControls({ scene, groups }) {
    const { cases, showAll, shownCase } = this;
    offer(cases, [...scene.cases.map(({ key, title }) => [key, title]), ["all", "Everything"]], shownCase);
    cases.hidden = scene.cases.length < 2;
    const showsEverything = scene.cases.some(({ key, names }) => key === shownCase && names.length === groups.length);
    this.plumbingLabel.hidden = this.showsWalls;
    showAll.hidden = (this.showsWalls && scene.is_named) || cases.hidden || shownCase === "all" || showsEverything;
    showAll.textContent = `Show all ${scene.cases.filter(({ key }) => key !== "recent").length}`;
  }

  drawComparison({ parts, comparisons }, current) {
    const comparison = comparisons[current];
    this.sees.toggleAttribute("hidden", !comparison);
    if (!comparison) return;
    const { part, plumbing, label } = comparison;
    const placements = [[current, part, 0, 0]];
    let { height } = comparison;
    if (this.plumbing.checked) {
      placements.push([`${current}:plumbing`, plumbing.part, 0, height]);
      height += plumbing.height;
    }
    this.sees.setAttribute("aria-label", label);
    fitDrawing(this.sees, 940, height);
    placeParts(this.sees, parts, placements);
  }
}

function makeChoice(group, isChosen) {
  populateElement(group, { role: "button", tabindex: 0, "aria-pressed": String(isChosen) }, []);
}

// Replacing the options would close an open list, so it happens only when they change.
function offer(select, options, value) {
  const signature = JSON.stringify(options);
  if (select.signature !== signature)
    select.replaceChildren(...options.map(([key, text]) => h("option", { value: key }, text)));
  select.signature = signature;
  if (select.value !== value) select.value = value;
}
