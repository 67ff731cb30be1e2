// Draws a Raft trace at any event: servers on a ring, their logs, messages in flight and a Lamport diagram.
// A live cluster opens on the ring alone, and its elections on a replay. The rest is behind "More".

import { h } from "../common/base.js";
import { button, consume } from "../common/controls.js";
import { Frame } from "../common/frame.js";
import { SourcePanel } from "../source/panel.js";
import { PlaybackControls } from "./controls.js";
import { Entries } from "./entries.js";
import { LamportDiagram } from "./lamport.js";
import { logsAt } from "./logs.js";
import { Playback, REST_AFTER_MS } from "./playback.js";
import { emptyPicture, paletteOf, RING_HEIGHT } from "./raftdrawing.js";
import { Trace } from "./rafttrace.js";
import { Replay } from "./replay.js";
import { RequestBar } from "./requests.js";
import { Ring } from "./ring.js";
import { ScenarioChoice } from "./scenarios.js";
import { codeGroups } from "./source.js";

const RESTING = "Point at the view to watch the messages again.";
const COLOUR_KEY = { leader: "leader", candidate: "candidate", follower: "follower", down: "failed" };
const LAMPORT_INTERVAL_MS = 80;

export class Explorer {
  constructor({ model, send, onTour }) {
    this.model = model;
    this.send = send;
    this.drawnEvent = -1;
    this.lamportDrawnAt = 0;
    this.reportedAt = 0;
    this.logsWidth = 400;
    this.pane = { width: 940, height: 0 };
    this.playback = new Playback(this);
    this.controls = new PlaybackControls(this.playback, {
      isLive: () => this.isLive,
      isOnElection: () => this.isOnElection,
      send,
      say: (text) => this.frame.say(text),
    });
    this.requests = new RequestBar(send);
    this.choice = new ScenarioChoice({
      seed: () => this.trace?.meta.seed ?? 1,
      onLoad: (scenario) => {
        this.requests.report("");
        send({ type: "load", ...scenario });
      },
    });
    this.replay = new Replay({
      redraw: () => this.draw(),
      isPast: () => this.isLive,
      leave: () => this.controls.goToEnd(),
    });
    this.tourButton = button("Back to the tour", onTour);
    this.electionButton = button("Replay the election", () => send({ type: "election" }));
    this.ring = new Ring();
    this.lamport = new LamportDiagram((time) => this.controls.goToTime(time));
    this.logs = emptyPicture("0 0 460 240", "Logs");
    this.entries = new Entries(this.logs, () => this.draw());
    this.source = new SourcePanel(model, () => (this.isReplaying ? this.replay.stop() : this.controls.pause()));
    this.frame = this.makeFrame();
    this.actions = this.frame.actions;
    this.element = this.frame.element;
    this.element.addEventListener("keydown", (event) => this.onKey(event));
  }

  makeFrame() {
    this.legend = h("div", { class: "lkr-legend", "aria-hidden": "true" });
    this.history = h(
      "details",
      { ontoggle: () => this.draw() },
      h("summary", {}, "Messages over time"),
      h("div", { class: "lkr-history" }, this.lamport.element),
    );
    return new Frame(this.model, {
      name: "Raft",
      kind: "lkr",
      picture: [this.ring.element, h("div", { class: "lkr-logs" }, this.logs, this.legend, this.entries.line)],
      tools: [this.tourButton, this.electionButton, this.controls.electionButton],
      menu: [this.choice.element, this.controls.settings],
      details: [this.requests.element, this.history, this.entries.details, this.source.element],
      onMore: () => this.onMore(),
      onRun: () => this.controls.goToEnd(),
    });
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

  // A recorded scenario is opened to be explored, so it has its logs from the start.
  get canBePlain() {
    return this.isLive || Boolean(this.trace?.replay);
  }

  get isPlain() {
    return this.canBePlain && !this.frame.showsMore;
  }

  get isReplaying() {
    return this.isPlain && Boolean(this.trace?.replay);
  }

  get isPresent() {
    return this.isLive && this.playback.isFollowing && !this.isOnElection;
  }

  get isHovered() {
    return this.element.matches(":hover");
  }

  // Everything that the pictures are drawn from.
  get moment() {
    const { trace, at, time, speed, isPlaying, isFollowing } = this.playback;
    const { isLive, isPlain } = this;
    const step = this.isReplaying ? this.replay.step : undefined;
    const palette = paletteOf(this.state);
    // The picture has a button only for what the present offers.
    const controls = new Set(this.actions.offered.map(({ control }) => control));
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
    this.resize(this.pane);
  }

  onMore() {
    this.replay.stop();
    if (this.trace?.replay && !this.isPlain) this.playback.seek(this.replay.step.at);
    else if (this.isReplaying) this.controls.pause();
    this.drawControls();
    this.resize(this.pane);
  }

  onKey(event) {
    if (event.target.closest("input,select,summary,.lka-bubble")) return;
    const { key } = event;
    const server = event.target.closest(".lkr-node");
    const verb = { s: "Switch off", r: "Switch on" }[key];
    const power = this.actions.offered.find(({ on, label }) => on === server?.dataset.id && label === verb);
    if (power) this.actions.run(power, server);
    else if (key === "l") this.controls.goToEnd();
    else if (key.toLowerCase() === "e" && !this.isPlain) this.controls.goToElection(key === "e" ? 1 : -1);
    else return;
    consume(event);
  }

  // Keeps Python polling at its full rate, so that the animation does not run out of events.
  reportPlaying(now) {
    if (!this.isLive || this.state.error || now - this.reportedAt <= REST_AFTER_MS / 2) return;
    this.reportedAt = now;
    this.send({ type: "playing" });
  }

  showResting() {
    this.ring.clearFlights();
    const news = this.trace.news || this.trace.summary(this.trace.last);
    if (!this.state.error) this.frame.say(`${news} ${RESTING}`);
  }

  // The pictures are drawn for the pane's size, so that their text stays legible in a narrow one.
  resize(pane) {
    this.pane = pane;
    const width = Math.max(320, Math.min(940, pane.width));
    if (this.isPlain) {
      const height = pane.height || RING_HEIGHT;
      this.ring.resize(Math.min(width, 1.55 * height), Math.min(height, width));
    } else {
      const isStacked = width < 570;
      const ringWidth = isStacked ? width : Math.min(500, width - 250, Math.round(width * 0.6));
      this.logsWidth = isStacked ? width : width - ringWidth - 10;
      this.ring.resize(ringWidth, Math.max(260, Math.min(RING_HEIGHT, pane.height || RING_HEIGHT)));
      this.element.style.setProperty("--ring", `${(100 * ringWidth) / width}%`);
    }
    this.draw();
  }

  draw({ onlyChanges = false } = {}) {
    if (!this.trace?.events.length) return;
    // A replay is of what has just happened, and the lesson's next action need not wait for its end.
    this.actions.isPast = !this.isPresent && !this.isReplaying;
    const { moment } = this;
    const now = performance.now();
    this.ring.drawFlights(moment);
    if (!onlyChanges || moment.at !== this.drawnEvent) this.drawEvent(moment);
    if (this.history.open && (!onlyChanges || now - this.lamportDrawnAt > LAMPORT_INTERVAL_MS)) {
      this.lamport.draw(moment);
      this.lamportDrawnAt = now;
    }
    this.controls.steps.update();
  }

  drawEvent(moment) {
    this.ring.drawServers(moment);
    this.actions.draw();
    const { box, markup } = logsAt(moment, this.logsWidth);
    this.logs.setAttribute("viewBox", box);
    this.logs.innerHTML = markup;
    this.entries.draw(moment);
    const captioned = moment.step ?? this.controls.drawEvent(moment);
    this.drawTexts(moment);
    this.electionButton.hidden = !this.isLive || this.isOnElection || moment.trace.meta.elected_at === undefined;
    this.source.offer(codeGroups(captioned.code));
    this.drawnEvent = moment.at;
  }

  drawTexts({ trace, at, step }) {
    const { state, frame, isPresent } = this;
    const leader = trace.leaderAt(at);
    let title = leader ? `${leader} leads` : "there is no leader";
    if (!this.isLive) title = state.meta.title;
    else if (this.isOnElection) title = "the election, in slow motion";
    const isLive = isPresent && !state.error && !state.is_recording;
    frame.showHead({ title: `Raft: ${title}`, error: state.error, isLive });
    if (step) frame.say(step.say);
    else if (isPresent) frame.say(trace.news || trace.summary(at));
    else frame.say(`${this.isLive && !trace.replay ? "" : trace.caption(at)} ${this.controls.caption}`.trim());
  }

  drawControls() {
    this.choice.draw(this.state);
    this.tourButton.hidden = !this.state.tour;
    this.controls.electionButton.hidden = this.canBePlain;
    this.legend.replaceChildren(
      "Servers and what they send:",
      ...Object.entries(COLOUR_KEY).map(([role, name]) =>
        h("span", {}, h("i", { style: { background: this.state.role_colours[role] } }), name),
      ),
    );
    this.element.classList.toggle("lkr-detailed", !this.isPlain);
    this.frame.showSteps(this.isReplaying ? this.replay.controls : this.controls.steps);
    this.requests.draw(this.state);
  }
}
