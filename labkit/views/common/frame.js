// The frame of every view: a title, the picture, one sentence, the last command, and the timeline (steps.js). All other
// controls and the details are behind the button "More". In the dock and in full screen, the picture gets the room that
// these leave, and they keep their height, so that no button moves under the pointer.

import { Actions } from "./actions.js";
import { h, styleElement } from "./base.js";
import { button } from "./controls.js";
import { STEPS_CSS } from "./steps.js";
import ACTIONS_CSS from "./actions.css" with { type: "text" };
import CSS from "./frame.css" with { type: "text" };
import PICTURE_CSS from "./picture.css" with { type: "text" };

const VERDICT = /^([✓✕])[^.:]*[.:]/;

// Returns the style sheet of a view that has the rules `css` besides the frame's.
export const frameStyle = (css = "") => styleElement(CSS + PICTURE_CSS + STEPS_CSS + ACTIONS_CSS + css);

export class Frame {
  #title = h("span", { class: "lkv-title" });
  #dot = h("span", { class: "lkv-dot", "aria-hidden": "true" });
  #facts = h("span", { class: "lkv-facts" });
  #warning = h("div", { class: "lkv-warn", role: "status", hidden: true });
  #sentence = h("div", { class: "lkv-say", "aria-live": "polite" });
  #timeline = h("div", { class: "lkv-timeline" });
  #more = button("More", () => this.showMore(!this.showsMore), { class: "lkv-toggle", "aria-expanded": "false" });

  /**
   * @param {any} model
   * @param {object} view
   * @param {string} view.name as in "Layers"
   * @param {string} [view.kind] the class that the view's own rules begin with
   * @param {unknown} [view.picture] its elements
   * @param {any} [view.steps] its timeline
   * @param {unknown} [view.tools] the controls that are always beside the title
   * @param {unknown} [view.menu] the controls behind "More"
   * @param {unknown} [view.details] what "More" adds below the timeline
   * @param {() => void} [view.onMore] is called when "More" has been opened or closed
   * @param {() => void} [view.onRun] is called when an action is sent
   */
  constructor(model, { name, kind = "", picture, steps, tools, menu, details, onMore, onRun }) {
    this.onMore = onMore;
    this.picture = h("div", { class: "lkv-picture", tabindex: 0, role: "group", "aria-label": "Picture" }, picture);
    this.element = h("section", { class: `lkv ${kind}`, "aria-label": `${name} view` });
    this.actions = new Actions(model, { root: this.element, picture: this.picture, onRun });
    this.element.append(
      h(
        "div",
        { class: "lkv-main" },
        h("div", { class: "lkv-head" }, this.#dot, this.#title, this.actions.buttons, tools, this.#more),
        h("div", { class: "lkv-menu lkv-more" }, menu, this.#fullScreenButton(), this.#facts),
        this.#warning,
        this.picture,
        h("div", { class: "lkv-foot" }, this.actions.bubble, this.#sentence, this.actions.command, this.#timeline),
      ),
      h("div", { class: "lkv-details lkv-more" }, this.actions.output, details),
    );
    this.showSteps(steps);
  }

  get showsMore() {
    return this.element.classList.contains("lkv-open");
  }

  showMore(isShown) {
    this.element.classList.toggle("lkv-open", isShown);
    this.#more.setAttribute("aria-expanded", String(isShown));
    this.onMore?.();
  }

  // Makes `steps` the timeline. Its keys work in the picture too.
  showSteps(steps) {
    if (!steps || steps.bar.parentNode === this.#timeline) return;
    const hadFocus = this.#timeline.matches(":focus-within");
    this.#timeline.replaceChildren(steps.bar);
    this.picture.onkeydown = steps.keys;
    if (hadFocus) this.picture.focus({ preventScroll: true });
  }

  /** @param {{title: string, facts?: string[], error?: string, isLive?: boolean}} head `error` says why it is not live */
  showHead({ title, facts = [], error = "", isLive = !error }) {
    this.#title.textContent = this.#title.title = title;
    this.#dot.classList.toggle("lkv-live", isLive);
    this.#facts.textContent = facts.join(" · ");
    this.#warning.textContent = error ? `Still picture: ${error}` : "";
    this.#warning.hidden = !error;
  }

  // A sentence may begin with a verdict, such as "✓ Right."
  say(text = "") {
    if (this.#sentence.textContent === text) return; // a screen reader would repeat it
    const [verdict = "", sign] = text.match(VERDICT) ?? [];
    const lead = h("b", { class: sign === "✓" ? "lkv-right" : "lkv-wrong" }, verdict);
    this.#sentence.replaceChildren(lead, text.slice(verdict.length));
    // In a dock, a very long sentence scrolls, which the keyboard must be able to do too.
    this.#sentence.tabIndex = this.#sentence.scrollHeight > this.#sentence.clientHeight + 1 ? 0 : -1;
  }

  dispose() {
    this.actions.dispose();
  }

  #fullScreenButton() {
    const toggle = () => {
      this.showMore(false);
      this.picture.focus({ preventScroll: true }); // the button is hidden now, and so is all outside the view
      if (document.fullscreenElement) document.exitFullscreen();
      else this.element.requestFullscreen();
    };
    return button("Full screen", toggle, { hidden: !document.fullscreenEnabled });
  }
}
