// The controls of every step-by-step picture: back, play, next, their keyboard shortcuts, and a caption for screen
// readers. The view owns its position and picture.

import { h } from "./base.js";
import { button, consume } from "./controls.js";

export const STEPS_CSS = `
.lks-bar{display:flex;flex-wrap:wrap;align-items:center;gap:6px;margin:6px 0}
.lks-bar button{font:inherit;font-size:12.5px;font-weight:600;color:var(--fg);background:var(--back);border:1px solid var(--soft);border-radius:7px;padding:3px 12px;cursor:pointer}
.lks-bar button[aria-disabled=true]{opacity:.4;cursor:default}
.lks-bar button:focus-visible{outline:2.5px solid var(--focus);outline-offset:1px}
.lks-say{flex:1 1 20em;min-height:2.9em;display:flex;align-items:center;padding-left:8px}
svg.lk-stage{display:block;width:100%;max-width:940px;height:auto;outline:none;border-radius:9px}
svg.lk-stage:focus-visible{outline:2px solid var(--focus);outline-offset:2px}
svg.lk-stage text{fill:var(--fg);font-family:var(--jp-ui-font-family,system-ui,sans-serif)}
svg.lk-stage .m{font-family:var(--mono)}svg.lk-stage .s{fill:color-mix(in srgb,var(--fg) 75%,var(--back))}svg.lk-stage .b{font-weight:600}
`;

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
