// The Raft view: it passes what Python sends to the guided tour and to the explorer, and shows one of them. There is no
// Raft logic in the browser: every state, message and caption comes from the trace.

import { ACTIONS_CSS } from "../common/actions.js";
import { h, newId, styleElement, whileVisible } from "../common/base.js";
import { CHANGE_CSS } from "../common/change.js";
import { STEPS_CSS } from "../common/steps.js";
import { SOURCE_CSS } from "../source/panel.js";
import { Explorer } from "./explorer.js";
import { Tour } from "./rafttour.js";
import CSS from "./raft.css" with { type: "text" };
import TOUR_CSS from "./tour.css" with { type: "text" };

const READABLE_SHARE = 0.9;
const EVENTS_MAX = 30_000;

class RaftView {
  constructor(model) {
    this.model = model;
    this.id = newId();
    this.loadCount = 0;
    this.electedAt = undefined; // the last election that this view knows of
    this.awaitsNewElection = false;
    this.explorer = new Explorer({ model, send: (message) => this.send(message), onTour: () => this.returnToTour() });
    this.tour = new Tour({
      model,
      intervene: (interventions) => this.send({ type: "intervene", interventions }),
      explore: (position) => this.explore(position),
    });
    const wake = () => this.explorer.playback.wake();
    this.element = h("section", { class: "lkr", "aria-label": "Raft view", onpointermove: wake, onfocusin: wake });
    this.element.append(this.explorer.element);
  }

  send(message) {
    this.model.send({ ...message, view: this.id });
  }

  layOut() {
    this.explorer.resize((this.element.clientWidth || 944) - 5);
  }

  showTour(isShown) {
    this.explorer.controls.pause();
    if (isShown) this.element.prepend(this.tour.element);
    else this.tour.element.remove();
    this.explorer.element.hidden = isShown;
  }

  returnToTour() {
    this.showTour(true);
    this.tour.element.querySelector(".lkrt-next").focus();
  }

  explore(position) {
    this.showTour(false);
    this.explorer.playback.seek(position);
    this.explorer.header.tourButton.focus();
  }

  onState() {
    const state = this.model.get("state");
    this.explorer.drawControls();
    this.explorer.draw();
    if (state.load === this.loadCount) return;
    this.loadCount = state.load;
    this.loadRun(state);
  }

  loadRun(state) {
    const { explorer, tour } = this;
    const hasTour = Boolean(state.tour);
    explorer.controls.pause();
    this.electedAt = state.meta.elected_at;
    if (hasTour !== explorer.element.hidden) this.showTour(hasTour);
    if (hasTour) tour.load(state.tour, state.tour_step);
    else tour.stop();
    if (state.election) {
      this.showElection(state.election);
    } else if (explorer.isLive) {
      explorer.playback.trace = null;
      this.send({ type: "pull" });
    } else {
      explorer.load(this.model.get("piece"));
      explorer.controls.setSpeed(hasTour ? 0.02 : 0.25);
      explorer.playback.seek(state.at || 0);
    }
  }

  showElection(piece) {
    const { explorer } = this;
    explorer.controls.pause();
    explorer.load(piece);
    explorer.controls.fitSpeed(explorer.trace);
    explorer.playback.seek(explorer.trace.last);
    // What has happened since a new election is shown as soon as its replay is over.
    if (this.awaitsNewElection) explorer.trace.meta.disturbed_at = piece.meta.elected_at;
    this.awaitsNewElection = false;
  }

  // The vote takes milliseconds, so it would pass unseen in the live picture.
  replayNewElection({ meta }) {
    if (meta.elected_at === this.electedAt) return;
    this.electedAt = meta.elected_at;
    if (meta.elected_at === undefined || !this.explorer.isPlain || this.explorer.state.stays_live) return;
    this.awaitsNewElection = true;
    this.send({ type: "election" });
  }

  // A fault or a new leader brings the view back to the present, unless the reader is stepping through the election.
  leaveElectionIfOutdated({ meta }) {
    const { trace, at } = this.explorer.playback;
    const isOver = this.explorer.isReplaying ? this.explorer.replay.isOver : at >= trace.last;
    const mayLeave = isOver || this.explorer.state.stays_live;
    if (meta.disturbed_at === trace.meta.disturbed_at || !mayLeave || this.awaitsNewElection) return;
    trace.meta.disturbed_at = meta.disturbed_at; // one request is enough
    this.send({ type: "pull" });
  }

  onMessage(message) {
    const isForThisView = !message.view || message.view === this.id;
    if (message.type === "piece" && isForThisView) this.replayNewElection(message);
    if (message.type === "said") {
      this.awaitsNewElection &&= message.ok;
      this.explorer.requests.report(message.text);
      this.tour.report(message.text);
      if (message.ok && this.explorer.isOnElection) this.send({ type: "pull" });
    } else if (message.type === "election" && isForThisView) {
      this.showElection(message);
    } else if (message.type === "piece" && !message.view && this.explorer.isOnElection) {
      this.leaveElectionIfOutdated(message);
    } else if (message.type === "piece" && isForThisView && this.explorer.isLive) {
      if (message.fresh) this.replaceTrace(message);
      else if (this.explorer.trace) this.extendTrace(message);
    }
  }

  get needsTrimming() {
    const { isFollowing, trace } = this.explorer.playback;
    return isFollowing && trace?.events.length > EVENTS_MAX;
  }

  replaceTrace(piece) {
    const { explorer, needsTrimming } = this;
    const { activeAt } = explorer.playback;
    explorer.load(piece);
    explorer.controls.goToEnd();
    if (needsTrimming) explorer.playback.activeAt = activeAt; // dropping old events does not end a rest
  }

  extendTrace(piece) {
    const { trace, playback, controls } = this.explorer;
    const serverCount = trace.nodes.length;
    if (!playback.extend(piece)) return this.send({ type: "pull" });
    if (trace.nodes.length !== serverCount) this.explorer.draw();
    if (piece.has_news) playback.wake();
    // The picture must not be older than the sentence about it.
    if (piece.has_news && playback.isFollowing) playback.seek(trace.last);
    if (!playback.isFollowing) controls.slider.max = String(trace.last);
    if (this.needsTrimming) this.send({ type: "pull" });
  }
}

function render({ model, el }) {
  const view = new RaftView(model);
  el.replaceChildren(styleElement(CSS + STEPS_CSS + TOUR_CSS + SOURCE_CSS + CHANGE_CSS + ACTIONS_CSS), view.element);
  const onMessage = (message) => view.onMessage(message);
  model.on("msg:custom", onMessage);
  view.layOut();
  view.onState();
  const resizes = new ResizeObserver(() => requestAnimationFrame(() => view.layOut()));
  resizes.observe(el);
  // The replay waits until its sentence can be read, not only some edge of the view.
  const { playback, replay } = view.explorer;
  const inSight = { view: false, sentence: false };
  const sentences = new IntersectionObserver(
    (entries) => {
      inSight.sentence = entries[entries.length - 1].intersectionRatio >= READABLE_SHARE;
      replay.setVisible(inSight.view && inSight.sentence);
    },
    { threshold: READABLE_SHARE },
  );
  sentences.observe(replay.frame.bar);
  const onVisibility = (isVisible) => {
    inSight.view = isVisible;
    playback.setVisible(isVisible);
    replay.setVisible(isVisible && inSight.sentence);
  };
  const gone = whileVisible(model, el, { state: () => view.onState() }, onVisibility);
  return () => {
    view.explorer.controls.pause();
    view.explorer.actions.dispose();
    replay.stop();
    sentences.disconnect();
    view.tour.stop();
    resizes.disconnect();
    model.off("msg:custom", onMessage);
    gone();
  };
}

export default { render };
