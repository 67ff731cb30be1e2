// The explorer's playback controls.

/** @import { Playback } from "./playback.js" */

import { h } from "../common/base.js";
import { button } from "../common/controls.js";
import { StepControls } from "../common/steps.js";

const SPEEDS = [
  [0.002, "1/500"],
  [0.02, "1/50"],
  [0.05, "1/20"],
  [0.1, "1/10"],
  [0.25, "1/4"],
  [0.5, "1/2"],
  [1, "1"],
  [2, "2"],
];

export class PlaybackControls {
  /** @param {Playback} playback */
  constructor(playback, { isLive, isOnElection, send, say }) {
    this.playback = playback;
    this.isLive = isLive;
    this.isOnElection = isOnElection;
    this.send = send;
    this.say = say;
    const findElection = ({ shiftKey }) => this.goToElection(shiftKey ? -1 : 1);
    this.electionButton = button("Next election", findElection, { title: "E: the next one; Shift+E: the one before" });
    this.caption = ""; // the sentence of the current event
    this.ticks = h("input", { type: "checkbox" });
    this.speeds = h(
      "select",
      { "aria-label": "Speed", onchange: () => this.setSpeed(Number(this.speeds.value)) },
      SPEEDS.map(([value, text]) => h("option", { value: String(value) }, `${text} ×`)),
    );
    this.setSpeed(playback.speed);
    this.steps = this.makeSteps();
    this.settings = [
      h("label", {}, "speed ", this.speeds),
      h("label", { title: "whether a step also stops at clock ticks and disk writes" }, this.ticks, " ticks"),
    ];
  }

  makeSteps() {
    const { playback } = this;
    return new StepControls({
      place: () => (playback.isFollowing ? "now" : `${(playback.time / 1e9).toFixed(3)} s`),
      isPast: () => this.isLive() && !playback.isFollowing,
      at: () => (playback.isFollowing ? playback.last : playback.at),
      last: () => playback.last,
      next: (from, by) => this.nextStop(from, by),
      run: (on) => playback.setPlaying(on),
      end: () => this.goToEnd(),
      isOver: () => (!this.isLive() || this.isOnElection()) && Boolean(playback.trace) && playback.at >= playback.last,
      go: (to) => playback.seek(to),
    });
  }

  pause() {
    this.steps.play(false);
  }

  // Chooses the slowest speed at which a whole trace plays within a quarter of a minute.
  fitSpeed(trace) {
    const seconds = (trace.time(trace.last) - trace.time(0)) / 1e9;
    this.setSpeed(SPEEDS.find(([speed]) => seconds / Number(speed) < 15)?.[0] ?? 2);
  }

  setSpeed(speed) {
    this.playback.speed = speed;
    this.speeds.value = String(speed);
  }

  // Returns the target of a step: the next event that has a caption, or the current time.
  nextStop(from, by) {
    const { trace, isFollowing, last } = this.playback;
    if (!trace || isFollowing) return last;
    let next = from + by;
    while (next > 0 && next < last && !this.ticks.checked && !trace.events[next].stop) next += by;
    return next;
  }

  goToTime(time) {
    const { trace } = this.playback;
    if (!trace) return;
    this.pause();
    this.playback.seek(trace.atTime(time), Math.max(trace.time(0), Math.min(time, trace.time(trace.last))));
  }

  goToElection(direction) {
    const { trace, at } = this.playback;
    if (!trace) return;
    this.pause();
    for (let i = at + direction; i >= 0 && i <= trace.last; i += direction) {
      if (["candidate", "pre_candidate"].includes(trace.events[i].state.role)) {
        this.playback.seek(i);
        return;
      }
    }
    this.say(`No election ${direction > 0 ? "after" : "before"} this moment.`);
  }

  // Goes to the last event, and follows a live swarm from there.
  goToEnd() {
    if (this.isOnElection()) return this.send({ type: "pull" });
    const isLive = this.isLive();
    this.playback.isFollowing = isLive;
    if (isLive) this.setSpeed(1);
    this.playback.seek(this.playback.last);
    this.steps.play(isLive);
  }

  // Returns the event that the caption describes.
  drawEvent({ trace, at, isPlaying }) {
    let captionAt = at; // during playback, the latest event that has a caption
    while (isPlaying && captionAt > at - 60 && captionAt > 0 && !trace.events[captionAt].stop) captionAt -= 1;
    const event = trace.events[captionAt];
    if (!isPlaying || event.stop) this.caption = ["note", "chaos"].includes(event.kind) ? "" : event.say;
    return event;
  }
}
