// The Raft view: it passes what Python sends to the guided tour and to the explorer, and shows one of them. There is no
// Raft logic in the browser: every state, message and caption comes from the trace.

import { newId, paneOf, whileVisible } from "../common/base.js";
import { frameStyle } from "../common/frame.js";
import { SOURCE_CSS } from "../source/panel.js";
import { Explorer } from "./explorer.js";
import { Tour } from "./rafttour.js";
import CSS from "./raft.css" with { type: "text" };

const READABLE_SHARE = 0.9;
const EVENTS_MAX = 30_000;

const isCalm = () => matchMedia("(prefers-reduced-motion: reduce)").matches;

class RaftView {
  constructor(model, el) {
    this.model = model;
    this.el = el;
    this.style = frameStyle(CSS + SOURCE_CSS);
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
    for (const type of ["pointermove", "focusin"])
      this.explorer.element.addEventListener(type, () => this.explorer.playback.wake());
    this.showTour(false);
  }

  send(message) {
    try {
      this.model.send({ ...message, view: this.id });
    } catch {
      // the kernel has exited, which the next heartbeat reports
    }
  }

  layOut() {
    if (this.el.clientWidth) this.explorer.resize(paneOf(this.el));
  }

  showTour(isShown) {
    this.explorer.controls.pause();
    this.el.replaceChildren(this.style, (isShown ? this.tour : this.explorer).element);
  }

  returnToTour() {
    this.showTour(true);
    this.tour.element.querySelector("[data-key=next]").focus();
  }

  explore(position) {
    this.showTour(false);
    this.explorer.playback.seek(position);
    this.explorer.tourButton.focus();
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
    if (hasTour !== (tour.element.parentNode === this.el)) this.showTour(hasTour);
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
    explorer.replay.leavesAtEnd = this.awaitsNewElection;
    explorer.load(piece);
    explorer.controls.fitSpeed(explorer.trace);
    explorer.playback.seek(explorer.trace.last);
    this.awaitsNewElection = false;
  }

  // The vote takes milliseconds, so it would pass unseen in the live picture.
  replayNewElection({ meta }) {
    if (meta.elected_at === this.electedAt) return;
    this.electedAt = meta.elected_at;
    if (meta.elected_at === undefined || !this.explorer.isPlain || isCalm()) return;
    this.awaitsNewElection = true;
    this.send({ type: "election" });
  }

  // A fault brings the view back to the present.
  leaveElectionIfOutdated({ meta }) {
    const { trace } = this.explorer;
    if (meta.disturbed_at === trace.meta.disturbed_at || this.awaitsNewElection) return;
    trace.meta.disturbed_at = meta.disturbed_at; // one request is enough
    this.send({ type: "pull" });
  }

  onMessage(message) {
    const isForThisView = !message.view || message.view === this.id;
    if (message.type === "piece" && isForThisView) this.replayNewElection(message);
    if (message.type === "said") {
      if (this.awaitsNewElection && !message.ok) this.send({ type: "pull" });
      this.awaitsNewElection &&= message.ok;
      this.explorer.requests.report(message.text);
      if (!message.ok) this.explorer.frame.say(message.text);
      this.tour.report(message.text);
      if (message.ok && this.explorer.isOnElection) this.send({ type: "pull" });
    } else if (message.type === "election" && isForThisView) {
      this.showElection(message);
    } else if (message.type === "piece" && !message.view && this.explorer.isOnElection) {
      this.leaveElectionIfOutdated(message);
    } else if (message.type === "piece" && isForThisView && this.explorer.isLive) {
      if (message.fresh) this.replaceTrace(message);
      else if (this.explorer.trace && !this.awaitsNewElection) this.extendTrace(message); // no result before its story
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
    const hasNews = piece.has_news || piece.news !== trace.news;
    if (!playback.extend(piece)) return this.send({ type: "pull" });
    if (trace.nodes.length !== serverCount) this.explorer.draw();
    if (hasNews) playback.wake();
    // The picture must not be older than the sentence about it.
    if (hasNews && playback.isFollowing) playback.seek(trace.last);
    controls.steps.update();
    if (this.needsTrimming) this.send({ type: "pull" });
  }
}

function render({ model, el }) {
  const view = new RaftView(model, el);
  const onMessage = (message) => view.onMessage(message);
  model.on("msg:custom", onMessage);
  view.layOut();
  view.onState();
  const resizes = new ResizeObserver(() => requestAnimationFrame(() => view.layOut()));
  for (const node of [el, view.explorer.frame.picture]) resizes.observe(node);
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
  sentences.observe(view.explorer.element.querySelector(".lkv-say"));
  const onVisibility = (isVisible) => {
    inSight.view = isVisible;
    playback.setVisible(isVisible);
    replay.setVisible(isVisible && inSight.sentence);
  };
  const gone = whileVisible(model, el, { state: () => view.onState() }, onVisibility);
  return () => {
    view.explorer.controls.pause();
    view.explorer.frame.dispose();
    view.tour.frame.dispose();
    replay.stop();
    sentences.disconnect();
    view.tour.stop();
    resizes.disconnect();
    model.off("msg:custom", onMessage);
    gone();
  };
}

export default { render };
