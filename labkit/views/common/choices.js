// Makes a list box of the things in a drawing of which one can be selected (`open_choices` in svg.py).

import { populateElement } from "./base.js";
import { consume } from "./controls.js";

const MOVES = {
  ArrowDown: 1,
  ArrowRight: 1,
  ArrowUp: -1,
  ArrowLeft: -1,
  PageDown: 10,
  PageUp: -10,
  Home: -Infinity,
  End: Infinity,
};

const keyOf = (node) => node?.closest("[data-choice]")?.getAttribute("data-choice");

export class Choices {
  // With `initial`, the key of an option, one option is always selected.
  constructor(picture, initial, onChange) {
    this.picture = picture;
    this.selected = initial;
    this.isRequired = Boolean(initial);
    this.onChange = onChange;
    picture.addEventListener("click", ({ target }) => keyOf(target) && this.#toggle(keyOf(target)));
    picture.addEventListener("keydown", (event) => this.#onKey(event));
  }

  get #options() {
    return [...this.picture.querySelectorAll("[data-choice]")];
  }

  // Call this after each drawing of the picture. `focused` is the element that had the focus in the previous one.
  draw(focused) {
    const list = this.picture.querySelector("[data-choices]");
    if (!list) return;
    list.ownerSVGElement.setAttribute("role", "group"); // a screen reader does not enter an image
    populateElement(list, { role: "listbox", "aria-label": list.dataset.choices }, []);
    const options = this.#options;
    const tabStop = this.#option(this.selected) ?? options[0];
    for (const option of options) {
      const isSelected = String(keyOf(option) === this.selected);
      populateElement(
        option,
        { role: "option", "aria-selected": isSelected, tabindex: option === tabStop ? 0 : -1 },
        [],
      );
    }
    this.#option(keyOf(focused))?.focus({ preventScroll: true });
  }

  #option = (key) => this.#options.find((option) => keyOf(option) === key);

  #select(key) {
    if (!key && this.isRequired) return;
    this.selected = key;
    this.draw();
    this.#option(key)?.focus();
    this.onChange();
  }

  #toggle(key) {
    this.#select(key === this.selected ? "" : key);
  }

  #onKey(event) {
    const { key, target, altKey, ctrlKey, metaKey, shiftKey } = event;
    const options = this.#options;
    const at = options.indexOf(target);
    if (at < 0 || altKey || ctrlKey || metaKey || shiftKey) return;
    if (key in MOVES) this.#select(keyOf(options[Math.max(0, Math.min(options.length - 1, at + MOVES[key]))]));
    else if (key === "Enter" || key === " ") this.#toggle(keyOf(target));
    else if (key === "Escape" && this.selected && !this.isRequired) this.#select("");
    else return;
    consume(event);
  }
}
