// Draws a Raft trace at any event: servers on a ring, their logs, messages in flight and a Lamport diagram.
// A live cluster opens on the ring alone, and its elections on a replay. The rest is behind "More controls".

import { ActionPanel } from "../common/actions.js";
import { h } from "../common/base.js";
import { ChangeNote } from "../common/change.js";
import { button, consume, showWarning } from "../common/controls.js";
import { SourcePanel } from "../source/panel.js";
import { PlaybackControls } from "./controls.js";
import { Entries } from "./entries.js";
import { Header } from "./header.js";
import { LamportDiagram } from "./lamport.js";
import { logsAt } from "./logs.js";
import { Playback, REST_AFTER_MS } from "./playback.js";
import { emptyPicture, paletteOf } from "./raftdrawing.js";
import { Trace } from "./rafttrace.js";
import { Replay } from "./replay.js";
import { RequestBar } from "./requests.js";
import { Ring } from "./ring.js";
import { codeGroups } from "./source.js";

const RESTING = "No server has changed for a while. Point at the view to watch the messages.";
const TIMER_KEY = "The dark ring is the time left until a server’s election timeout.";
const LIVE_KEY = "Blue arrows: the leader’s heartbeats. Dark ring: the time left until an election timeout.";
const COLOUR_KEY = { leader: "leader", candidate: "candidate", follower: "follower", down: "failed" };
const LAMPORT_INTERVAL_MS = 80;

export class Explorer {
  constructor({ model, send, onTour }) {
    this.model = model;
    this.drawnEvent = -1;
    this.lamportDrawnAt = 0;
    this.reportedAt = 0;
    this.logsWidth = 400;
    this.width = 940;
    this.wantsMore = false;
    this.playback = new Playback(this);
    this.controls = new PlaybackControls(this.playback, {
      isLive: () => this.isLive,
      isOnElection: () => this.isOnElection,
      send,
    });
    this.requests = new RequestBar(send);
    this.change = new ChangeNote();
    this.header = new Header({
      seed: () => this.trace?.meta.seed ?? 1,
      onLoad: (scenario) => {
        this.requests.report("");
        send({ type: "load", ...scenario });
      },
      onTour,
      onMore: () => this.toggleMore(),
    });
    this.nowButton = button("● Now", () => this.controls.goToEnd(), { title: "L: follow the live state" });
    this.replay = new Replay(() => this.draw(), this.nowButton);
    this.electionButton = button("Replay the last election", () => send({ type: "election" }));
    this.header.moreButton.before(this.electionButton);
    this.ring = new Ring((control) => this.useControl(control));
    this.actions = new ActionPanel(model, { drawing: this.ring.element, onRun: () => this.controls.goToEnd() });
    this.lamport = new LamportDiagram((time) => this.controls.goToTime(time));
    this.logs = emptyPicture("0 0 460 240", "Logs");
    this.entries = new Entries(this.logs, () => this.draw());
    this.source = new SourcePanel(model, () => (this.isReplaying ? this.replay.stop() : this.controls.pause()));
    this.element = this.build();
  }

  build() {
    this.warning = h("div", { class: "lkr-warn", role: "status" });
    this.note = h("div", { class: "lkr-note" });
    this.legend = h("div", { class: "lkr-legend", "aria-hidden": "true" });
    this.key = h("div", { class: "lkr-legend lkr-key" });
    this.history = h(
      "details",
      { ontoggle: () => this.draw() },
      h("summary", {}, "Messages over time"),
      h("div", { class: "lkr-history" }, this.lamport.element),
    );
    return h(
      "div",
      { onkeydown: (event) => this.onKey(event) },
      this.header.element,
      this.warning,
      this.replay.frame.bar,
      this.note,
      h("div", { class: "lkr-main" }, this.ring.element, h("div", { class: "lkr-more" }, this.logs, this.legend)),
      this.key,
      this.change.element,
      this.actions.element,
      h(
        "div",
        { class: "lkr-more" },
        this.entries.line,
        this.controls.caption,
        this.controls.steps.bar,
        this.requests.element,
        h("div", { class: "lkr-folds" }, this.history, this.entries.details),
      ),
      this.source.element,
      this.requests.status,
      this.controls.spoken,
    );
  }

  get state() {
    return this.model.get("state");
  }

  get trace() {
    return this.playback.trace;
  }

  get isLive() {
    return this.state.mode === "live";
  }

  // Whether a live view shows the swarm's last election instead of the present.
  get isOnElection() {
    return this.isLive && Boolean(this.trace?.meta.outcome);
  }

  // A recorded scenario is opened to be explored, so it has all controls from the start.
  get canBePlain() {
    return this.isLive || Boolean(this.trace?.replay);
  }

  get isPlain() {
    return this.canBePlain && !this.wantsMore;
  }

  get isReplaying() {
    return this.isPlain && Boolean(this.trace?.replay);
  }

  get isHovered() {
    return this.element.parentNode.matches(":hover");
  }

  // Everything that the pictures are drawn from.
  get moment() {
    const { trace, at, time, speed, isPlaying, isFollowing } = this.playback;
    const { isLive, isPlain } = this;
    const step = this.isReplaying ? this.replay.step : undefined;
    const palette = paletteOf(this.state);
    // The picture has a button only for what the present offers.
    const controls = new Set(
      isFollowing && !this.isOnElection ? this.actions.offered.map(({ control }) => control) : [],
    );
    return { trace, at: step?.at ?? at, time, speed, isPlaying, isFollowing, isLive, isPlain, step, palette, controls };
  }

  load(piece) {
    const isSameSwarm = piece.meta.swarm && piece.meta.swarm === this.trace?.meta.swarm;
    if (!isSameSwarm) this.ring.clearServers();
    this.playback.trace = new Trace(piece);
    this.playback.at = Math.min(this.playback.at, this.playback.last); // a long trace comes in pages
    this.replay.load(piece.replay);
    if (!this.isPlain) this.replay.stop();
    this.drawControls();
    this.resize(this.width);
  }

  toggleMore() {
    const { step } = this.moment;
    this.wantsMore = !this.wantsMore;
    this.replay.stop();
    if (step) this.playback.seek(step.at);
    else if (this.isReplaying) this.controls.pause();
    else if (this.isPlain) this.controls.goToEnd(); // without its controls, a paused picture would be stuck
    this.drawControls();
    this.resize(this.width);
  }

  useControl(name) {
    const action = this.actions.offered.find(({ control }) => control === name);
    if (action) this.actions.run(action);
  }

  onKey(event) {
    if (event.target.closest("input,select,summary,.lka")) return;
    const { key } = event;
    const server = event.target.closest(".lkr-node")?.dataset.id;
    const verb = { s: "Switch off", r: "Switch on" }[key];
    const power = this.actions.offered.find(({ on, label }) => on === server && label === verb);
    if (server && ["Enter", " "].includes(key)) this.actions.select(server);
    else if (power) this.actions.run(power);
    else if (this.isPlain && key !== "l") return this.isReplaying && this.replay.frame.keys(event);
    else if (key === "e") this.controls.goToElection(1);
    else if (key === "E") this.controls.goToElection(-1);
    else if (key === "l") this.controls.goToEnd();
    else return this.controls.steps.keys(event);
    consume(event);
  }

  // Keeps Python polling at its full rate, so that the animation does not run out of events.
  reportPlaying(now) {
    if (!this.isLive || this.state.error || now - this.reportedAt <= REST_AFTER_MS / 2) return;
    this.reportedAt = now;
    try {
      this.model.send({ type: "playing" });
    } catch {
      // the kernel has exited, which the next heartbeat reports
    }
  }

  showResting() {
    this.ring.clearFlights();
    if (!this.state.error) this.controls.caption.textContent = RESTING;
  }

  // The pictures are drawn for the available width, not scaled to it, so their text keeps its size in a docked panel.
  resize(width) {
    this.width = width;
    const isStacked = width < 570 || this.isPlain;
    const ringWidth = isStacked
      ? Math.max(Math.min(width, 570), 320)
      : Math.min(500, width - 250, Math.round(width * 0.6));
    this.ring.resize(ringWidth, this.isPlain && this.trace?.nodes.length <= 3);
    this.logsWidth = isStacked ? ringWidth : width - ringWidth - 10;
    this.logs.parentNode.style.width = `${this.logsWidth}px`;
    this.draw();
  }

  draw({ onlyChanges = false } = {}) {
    if (!this.trace?.events.length) return;
    const { moment } = this;
    const now = performance.now();
    this.ring.drawFlights(moment);
    if (!onlyChanges || moment.at !== this.drawnEvent) this.drawEvent(moment);
    if (this.history.open && (!onlyChanges || now - this.lamportDrawnAt > LAMPORT_INTERVAL_MS)) {
      this.lamport.draw(moment);
      this.lamportDrawnAt = now;
    }
    this.controls.drawTime(moment);
  }

  drawEvent(moment) {
    this.ring.drawServers(moment);
    this.drawPresent();
    const { box, markup } = logsAt(moment, this.logsWidth);
    this.logs.setAttribute("viewBox", box);
    this.logs.innerHTML = markup;
    this.entries.draw(moment);
    const { trace, at, isLive } = moment;
    const note = isLive && !trace.replay ? trace.summary(at) : trace.caption(at);
    if (this.note.textContent !== note) this.note.textContent = note;
    this.electionButton.hidden = !this.isPlain || this.isReplaying || trace.meta.elected_at === undefined;
    const captioned = moment.step ?? this.controls.drawEvent(moment);
    // The plain picture of the present names no step.
    this.source.offer(this.isPlain && !moment.step ? [] : codeGroups(captioned.code));
    this.drawnEvent = moment.at;
  }

  drawControls() {
    this.header.draw(this.state, this.isOnElection);
    showWarning(this.warning, this.state.error);
    this.controls.nowButton.hidden = !this.isLive;
    this.controls.electionButton.textContent = this.isLive ? "Last election" : "Next election";
    this.legend.replaceChildren(
      "Servers and what they send:",
      ...Object.entries(COLOUR_KEY).map(([role, name]) =>
        h("span", {}, h("i", { style: { background: this.state.role_colours[role] } }), name),
      ),
    );
    const { isPlain, isReplaying } = this;
    this.element.classList.toggle("lkr-plain", isPlain);
    this.header.moreButton.hidden = !this.canBePlain;
    this.header.moreButton.textContent = isPlain ? "More controls" : "Fewer controls";
    this.replay.frame.bar.hidden = !isReplaying;
    this.nowButton.hidden = !this.isLive;
    this.note.hidden = isReplaying;
    this.key.hidden = !isPlain;
    this.key.textContent = isReplaying ? TIMER_KEY : LIVE_KEY;
    this.requests.draw(this.state);
    this.drawPresent();
  }

  drawPresent() {
    const isPresent = this.isLive && this.playback.isFollowing && !this.isOnElection;
    this.change.draw(this.ring.element, isPresent ? this.state.change : null);
    this.actions.isPast = this.isReplaying && Boolean(this.state.stays_live);
    this.actions.draw();
  }
}
