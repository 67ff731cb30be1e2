// The explorer's title, and the choice of a scenario.

import { h } from "../common/base.js";
import { button } from "../common/controls.js";

export class Header {
  // `seed()` returns the seed of the run that is shown.
  constructor({ seed, onLoad, onTour, onMore }) {
    this.onLoad = onLoad;
    this.dot = h("span", { class: "lkr-live" });
    this.title = h("span");
    this.scenarios = h("select", { "aria-label": "Scenario", onchange: () => this.load() });
    this.sizes = h("select", { "aria-label": "Servers", onchange: () => this.load() });
    this.sizesLabel = h("label", {}, "servers ", this.sizes);
    this.rerunButton = button("Other run", () => this.load(seed() + 1), {
      title: "the same scenario with another random seed",
    });
    this.tourButton = button("Back to the tour", onTour);
    this.moreButton = button("More controls", onMore);
    this.element = h(
      "div",
      { class: "lkr-head" },
      h("div", { class: "lkr-title" }, this.dot, this.title),
      this.tourButton,
      this.moreButton,
      h("span", { class: "lkr-head lkr-more lk-needs-kernel" }, this.scenarios, this.sizesLabel, this.rerunButton),
    );
  }

  load(seed = 0) {
    const name = this.scenarios.value;
    this.onLoad({ name, servers: name === "tour" ? 0 : Number(this.sizes.value) || 0, seed });
  }

  draw(state, isOnElection) {
    const isLive = state.mode === "live";
    this.dot.classList.toggle("off", !isLive || isOnElection || Boolean(state.error || state.is_recording));
    const present = state.is_recording ? "the servers" : "the servers, live";
    const liveTitle = isOnElection ? "the last election" : present;
    this.title.textContent = `Raft: ${isLive ? liveTitle : state.meta.title}`;
    this.scenarios.replaceChildren(
      option("", "The running swarm", state.name),
      option("tour", "A guided tour", state.name),
      ...state.scenarios.map(({ name, title }) => option(name, title, state.name)),
    );
    const sizes = state.scenarios.find(({ name }) => name === state.name)?.sizes ?? [state.servers];
    this.sizes.replaceChildren(...sizes.map((size) => option(size, size, state.servers)));
    this.sizesLabel.hidden = this.rerunButton.hidden = isLive;
    this.tourButton.hidden = !state.tour;
  }
}

const option = (value, text, current) => h("option", { value, selected: value === current }, text);
