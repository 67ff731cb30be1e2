// The guided tour of the Raft view. Python draws every part (tour.py); this module plays the time between two steps.

import { fitDrawing, h, placeParts, s } from "../common/base.js";
import { button } from "../common/controls.js";
import { Frame } from "../common/frame.js";
import { StepControls } from "../common/steps.js";
import { SourcePanel } from "../source/panel.js";
import { codeGroups } from "./source.js";

// A message's flight of 12 ms is shown slowly. The longer wait before it is compressed.
const SLOW_MS = 13,
  SLOWDOWN = 85,
  WAIT_SLOWDOWN = 22,
  WAIT_MAX_MS = 3500,
  READING_MS = 4500,
  REPLY_TIMEOUT_MS = 10_000;

export class Tour {
  constructor({ model, intervene, explore }) {
    this.intervene = intervene;
    this.calm = matchMedia("(prefers-reduced-motion: reduce)");
    this.tour = null;
    this.step = 0;
    this.animation = 0;
    this.autoplay = 0;
    this.replyTimer = 0;
    this.clock = h("span", { class: "lkrt-clock" });
    this.restart = button("Restart tour", () => this.request([]));
    this.actions = h("span", { style: "display:contents" });
    this.status = h("span", { role: "status" });
    this.controls = new StepControls({
      at: () => this.step,
      last: () => (this.tour?.steps.length ?? 1) - 1,
      go: (to) => this.go(to),
      run: (on) => this.playOn(on),
      stepMs: READING_MS,
    });
    this.stage = this.makeStage();
    this.source = new SourcePanel(model, () => this.controls.play(false));
    const whatIf = { class: "lkr-row lk-needs-kernel", role: "group", "aria-label": "Change the run at this step" };
    this.frame = new Frame(model, {
      name: "Raft",
      kind: "lkr lkrt",
      picture: this.stage,
      steps: this.controls,
      tools: [this.status, this.clock, this.restart],
      menu: [
        h("div", whatIf, h("b", {}, "What if…"), this.actions),
        button("Explore every event", () => explore(this.tour.steps[this.step].at)),
      ],
      details: this.source.element,
    });
    this.element = this.frame.element;
  }

  makeStage() {
    this.links = s("g");
    this.scene = s("g");
    this.flying = s("g", { class: "lkrt-messages" });
    const onclick = (event) => this.act(event.target.closest("[data-action]")?.dataset.action);
    return s("svg", { role: "img", onclick }, this.links, this.flying, this.scene);
  }

  paint(now) {
    const { at } = this.tour.steps[this.step];
    const [background, ...foreground] = this.tour.keyframes.findLast(([event, ms]) => event <= at && ms <= now)[2];
    placeParts(this.links, this.tour.parts, [background]);
    placeParts(this.scene, this.tour.parts, foreground);
    for (const timer of this.scene.querySelectorAll("[data-deadline]")) {
      const ring = timer.querySelector(".remaining"),
        remaining = Math.max(0, timer.dataset.deadline - now);
      ring.setAttribute(
        "stroke-dasharray",
        `${(2 * Math.PI * ring.r.baseVal.value * remaining) / timer.dataset.timeout} 999`,
      );
      timer.querySelector("text").textContent = `timeout in ${Math.round(remaining)} ms`;
    }
    const visible = this.tour.messages.filter(
      (message) => message.event <= at && message.sent_ms <= now && now <= message.visible_until_ms,
    );
    placeParts(
      this.flying,
      this.tour.parts,
      visible.map(({ part, sent_ms, arrival_ms, start, end }, number) => {
        const share = (now - sent_ms) / (arrival_ms - sent_ms);
        return [String(number), part, ...start.map((from, axis) => from + share * (end[axis] - from))];
      }),
    );
    this.clock.textContent = `simulated time ${Math.round(now)} ms`;
  }

  animate(from, to) {
    const slow = Math.min(SLOW_MS, to - from),
      wait = to - from - slow;
    const waitMs = Math.min(wait * WAIT_SLOWDOWN, WAIT_MAX_MS),
      started = performance.now();
    const next = () => {
      const passed = performance.now() - started;
      const now =
        passed < waitMs ? from + (wait * passed) / waitMs : Math.min(to, from + wait + (passed - waitMs) / SLOWDOWN);
      this.paint(now);
      this.stage.setAttribute("aria-busy", String(now < to));
      if (now < to) this.animation = requestAnimationFrame(next);
      else this.readThenContinue();
    };
    next();
  }

  readThenContinue() {
    clearTimeout(this.autoplay);
    if (!this.controls.isPlaying || this.calm.matches) return;
    if (this.step === this.tour.steps.length - 1) this.controls.play(false);
    else this.autoplay = setTimeout(() => this.go(this.step + 1), READING_MS);
  }

  playOn(on) {
    clearTimeout(this.autoplay);
    if (on) this.go(Math.min(this.step + 1, this.tour.steps.length - 1));
  }

  go(to, isNew = false) {
    const current = this.tour.steps[to],
      from = isNew || to === this.step + 1 ? (this.tour.steps[to - 1]?.ms ?? 0) : current.ms;
    this.step = to;
    this.frame.showHead({ title: `Raft: ${current.title}`, isLive: false });
    this.frame.say(current.text);
    this.stage.setAttribute("aria-label", current.title);
    current.actions.forEach(([action, label, applies], number) => {
      // the buttons are reused, to keep the focus
      const control =
        this.actions.children[number] ??
        this.actions.appendChild(h("button", { type: "button", onclick: () => this.act(control.dataset.action) }));
      control.dataset.action = action;
      control.textContent = label;
      control.setAttribute("aria-disabled", String(!applies));
    });
    this.source.offer(codeGroups(current.code));
    this.controls.update();
    cancelAnimationFrame(this.animation);
    this.animate(this.calm.matches ? current.ms : from, current.ms);
  }

  // An intervention replaces the run after this step, including the interventions made there.
  act(action) {
    if (!this.tour.steps[this.step].actions.some(([name, , applies]) => name === action && applies)) return;
    this.request([
      ...this.tour.interventions.filter((earlier) => parseInt(earlier, 10) < this.step),
      `${this.step}:${action}`,
    ]);
  }

  request(interventions) {
    this.controls.play(false);
    this.report("Simulating…");
    this.replyTimer = setTimeout(
      () => this.report("No reply. Changing the run needs a notebook with an idle kernel."),
      REPLY_TIMEOUT_MS,
    );
    this.intervene(interventions);
  }

  report(message) {
    clearTimeout(this.replyTimer);
    this.status.textContent = message;
  }

  load(loaded, firstStep) {
    this.tour = loaded;
    this.report("");
    const [, , width, height] = this.tour.box.split(" ");
    fitDrawing(this.stage, width, height);
    this.restart.hidden = !this.tour.interventions.length;
    this.go(
      this.tour.interventions.length
        ? parseInt(this.tour.interventions.at(-1), 10) + 1
        : Math.min(firstStep, this.tour.steps.length - 1),
      true,
    );
  }

  stop() {
    this.controls.play(false);
    cancelAnimationFrame(this.animation);
    clearTimeout(this.replyTimer);
  }
}
