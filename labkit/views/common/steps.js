// The controls of every step-by-step picture: back, play, next, their keyboard shortcuts, and a caption for screen
// readers. The view owns its position and picture.

import { h } from "./base.js";
import { button, consume } from "./controls.js";
import CSS from "./steps.css" with { type: "text" };

export const STEPS_CSS = CSS;

/**
 * @param {object} view
 * @param {string} view.label
 * @param {() => number} view.at the current position
 * @param {() => number} view.last the last position
 * @param {(to: number) => void} view.go draws a position
 * @param {(from: number, by: number) => number} [view.next] where a step leads, if some positions are not worth a stop
 * @param {(on: boolean) => void} [view.run] its clock, if it moves between steps; people who prefer no motion get steps
 * @param {number} [view.stepMs] the time between steps when it plays without `run`
 * @param {() => boolean} [view.isOver] whether playing has come to its end
 * @param {() => void} [view.end] what the End key does
 * @param {() => string} [view.place] the text before the caption
 * @param {object} [view.looks] attributes of the buttons "back", "play" and "next", `text` among them
 * @param {string} [view.name] the bar's class
 * @param {Element} [view.say] the caption
 * @param {(buttons: Record<"back" | "play" | "next", Element>, say: Element) => unknown[]} [view.arrange] fills the bar
 */
export function stepFrame({
  label,
  at,
  last,
  go,
  next = (from, by) => from + by,
  run,
  isOver = () => at() >= last(),
  end,
  stepMs = 900,
  place = () => `${at() + 1} of ${last() + 1} · `,
  looks = {},
  name = "lks-bar",
  say = h("div", { class: "lks-say" }),
  arrange = ({ back, play, next: on }) => [back, play, on, say],
}) {
  const calm = matchMedia("(prefers-reduced-motion: reduce)");
  let playing = false;
  let timer = 0;

  const move = (to) => go(Math.max(0, Math.min(last(), to)));

  function play(on) {
    if (on && isOver()) move(0);
    clearInterval(timer);
    playing = on;
    if (on && (!run || calm.matches)) timer = setInterval(tick, stepMs);
    else run?.(on);
    update();
  }

  function tick() {
    move(next(at(), 1));
    if (isOver()) play(false);
  }

  function jump(to) {
    play(false);
    move(to);
  }

  function step(by) {
    play(false); // pause first: the step's target may depend on it
    move(next(at(), by));
  }

  const toggle = () => play(!playing);
  const keys = keyHandler({ toggle, step, start: () => jump(0), end: end ?? (() => jump(last())) });
  const buttons = stepButtons(looks, { toggle, step });
  say.setAttribute("aria-live", "polite");
  const bar = h("div", { class: name, role: "group", "aria-label": label, onkeydown: keys }, arrange(buttons, say));

  // A button at the end of its range stays focusable; `disabled` would remove the focus from it.
  function update() {
    const content = playing ? "❚❚ Pause" : "▶ Play";
    if (buttons.play.textContent !== content) buttons.play.textContent = content;
    buttons.back.setAttribute("aria-disabled", String(at() <= 0));
    buttons.next.setAttribute("aria-disabled", String(at() >= last()));
  }

  function tell(sentence) {
    const content = place() + sentence;
    if (say.textContent !== content) say.textContent = content; // avoid repeated screen reader announcements
    update();
  }

  return {
    bar,
    keys,
    play,
    step,
    jump,
    tell,
    update,
    get isPlaying() {
      return playing;
    },
  };
}

function keyHandler({ toggle, step, start, end }) {
  const actions = { " ": toggle, ArrowRight: () => step(1), ArrowLeft: () => step(-1), Home: start, End: end };
  return (event) => {
    if (event.altKey || event.ctrlKey || event.metaKey || event.target.matches("input,select,textarea")) return;
    if (event.target.matches("button") && [" ", "Enter"].includes(event.key)) return; // the key activates the button
    if (!actions[event.key]) return;
    actions[event.key]();
    consume(event);
  };
}

function stepButtons(looks, { toggle, step }) {
  const make = (key, symbol, label, act) => {
    const { text, ...attributes } = looks[key] ?? {};
    return button(text ?? symbol, act, { "data-key": key, "aria-label": text ? null : label, ...attributes });
  };
  return {
    back: make("back", "◀", "one step back", () => step(-1)),
    play: make("play", "▶ Play", null, toggle),
    next: make("next", "▶", "one step on", () => step(1)),
  };
}
