// Keeps a cell's result in sight when the cell has run. Shift+Enter selects the next cell, and the browser holds that
// one in place while the output grows, which pushes the result out at the top of a low window. A quick learner has
// even gone on by several cells of text.

import { VIEW } from "./pictures.js";

const INPUT_EVENTS = ["wheel", "pointerdown", "keydown"];
const MODIFIERS = ["Alt", "Control", "Meta", "Shift"];
const RENDERING_MS = 10_000; // a widget gets its height only after its cell has ended
const MARGIN_PX = 6;
const CURSOR_PX = 40; // the first line of the next cell

// Returns how far to scroll down, so that `frame` shows all of `output`. If that is too high, it shows the beginning,
// unless the `verdict` would then be hidden. Each is a rectangle with `top` and `bottom`. Room that is left shows
// `below` pixels more.
export function distanceToResult(frame, output, verdict, below = 0) {
  const toTop = output.top - frame.top - MARGIN_PX;
  const toBottom = (box) => box.bottom - frame.bottom + MARGIN_PX;
  if (toBottom(output) <= toTop) return Math.min(toTop, Math.max(0, toBottom(output) + below));
  if (!verdict) return toTop;
  return Math.max(toTop, Math.min(toBottom(verdict), verdict.top - frame.top - MARGIN_PX));
}

export class ResultInSight {
  #running = new Set(); // the cells that were started since the learner's last input, and have not ended
  /** @type {{ node: HTMLElement, outputArea: { node: HTMLElement }, isDisposed: boolean } | null} */
  #cell = null;
  #hasEnded = false;
  #timer = 0;
  #observer = new ResizeObserver(() => requestAnimationFrame(() => this.#reveal()));

  constructor(panel) {
    this.notebook = panel.content;
    const onInput = (event) => {
      if (MODIFIERS.includes(event.key) || event.target.closest?.(".lk-dock")) return;
      this.#running.clear();
      const goesOn = event.key === "Enter" && event.shiftKey;
      if (this.#hasEnded || !goesOn) this.#release();
    };
    // The window hears a key before JupyterLab runs a cell for it.
    for (const type of INPUT_EVENTS) window.addEventListener(type, onInput, { capture: true, passive: true });
    panel.disposed.connect(() => {
      for (const type of INPUT_EVENTS) window.removeEventListener(type, onInput, true);
      this.#release();
    });
  }

  beforeCell(cell) {
    // A question is shown without a run, so its cell has no result.
    if (cell.model.type !== "code" || cell.hasClass("lk-asks")) return;
    this.#release();
    this.#running.add(cell);
    if (this.#running.size > 1) return; // as with Run All
    this.#cell = cell;
    this.#hasEnded = false;
    this.#observer.observe(cell.node);
  }

  afterCell(cell) {
    this.#running.delete(cell);
    if (cell !== this.#cell) return;
    this.#hasEnded = true;
    requestAnimationFrame(() => this.#reveal());
    this.#timer = setTimeout(() => this.#release(), RENDERING_MS);
  }

  #release() {
    this.#cell = null;
    this.#observer.disconnect();
    clearTimeout(this.#timer);
  }

  // A learner who has taken the step in another cell's view is still looking at that view.
  get #isInOtherView() {
    const views = [...this.notebook.node.querySelectorAll(`${VIEW}:is(:hover, :focus-within)`)];
    return views.some((view) => !this.#cell?.node.contains(view));
  }

  async #reveal() {
    const cell = this.#cell;
    if (!cell || cell.isDisposed || this.#isInOtherView) return;
    const { outerNode, widgets, activeCellIndex } = this.notebook;
    const index = widgets.indexOf(cell);
    if (!this.#hasEnded && activeCellIndex > index + 1) return; // they are reading ahead
    // JupyterLab may have taken a distant cell out of the page.
    if (!cell.node.offsetHeight) await this.notebook.scrollToItem(index).catch(() => {});
    const { node } = cell.outputArea;
    if (cell !== this.#cell || !node.offsetHeight) return;
    const verdict = node.querySelector(".lk-card, .lk-outcome");
    const view = [...node.querySelectorAll(`${VIEW}, .jp-RenderedSVG img`)].find(({ clientHeight }) => clientHeight);
    if (!this.#hasEnded && !view) return;
    const [frame, output] = [outerNode, node].map((element) => element.getBoundingClientRect());
    const box = (verdict ?? view)?.getBoundingClientRect();
    const isExplained = verdict && node.querySelector(".jp-RenderedMarkdown"); // that text ends the output
    const essential = box && { top: box.top, bottom: isExplained ? output.bottom : box.bottom };
    const below = activeCellIndex === index + 1 ? CURSOR_PX : 0;
    outerNode.scrollTop += distanceToResult(frame, output, essential, below);
  }
}
