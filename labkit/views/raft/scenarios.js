// The choice of a scenario, of its number of servers, and of another run of it.

import { h } from "../common/base.js";
import { button } from "../common/controls.js";

export class ScenarioChoice {
  // `seed()` returns the seed of the run that is shown.
  constructor({ seed, onLoad }) {
    this.onLoad = onLoad;
    this.scenarios = h("select", { "aria-label": "Scenario", onchange: () => this.load() });
    this.sizes = h("select", { "aria-label": "Servers", onchange: () => this.load() });
    this.sizesLabel = h("label", {}, "servers ", this.sizes);
    this.rerunButton = button("Other run", () => this.load(seed() + 1), {
      title: "the same scenario with another random seed",
    });
    const controls = [this.scenarios, this.sizesLabel, this.rerunButton];
    this.element = h("span", { class: "lkr-row lk-needs-kernel" }, controls);
  }

  load(seed = 0) {
    const name = this.scenarios.value;
    this.onLoad({ name, servers: name === "tour" ? 0 : Number(this.sizes.value) || 0, seed });
  }

  draw(state) {
    this.scenarios.replaceChildren(
      option("", "The running swarm", state.name),
      option("tour", "A guided tour", state.name),
      ...state.scenarios.map(({ name, title }) => option(name, title, state.name)),
    );
    const sizes = state.scenarios.find(({ name }) => name === state.name)?.sizes ?? [state.servers];
    this.sizes.replaceChildren(...sizes.map((size) => option(size, size, state.servers)));
    this.sizesLabel.hidden = this.rerunButton.hidden = state.mode === "live";
  }
}

const option = (value, text, current) => h("option", { value, selected: value === current }, text);
