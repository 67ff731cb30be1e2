// Shows a view without a kernel, from a scene of a recording (page.py). It stands in for the widget's model: the view
// gets the traits and messages that Python sent, and draws them as it does in a notebook.

const WIDE_PX = 700;
const PAUSE_MS = 700; // before the end of a scene, so that the reader has seen its start
const NOTE_MS = 5000;
const NEEDS_NO_REPLY = ["beat", "gone", "playing"];

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

// Returns a copy of `value` in which each {$: N} is replaced by the pool's entry N.
function expand(value, pool) {
  if (Array.isArray(value)) return value.map((item) => expand(item, pool));
  if (value === null || typeof value !== "object") return value;
  if (Number.isInteger(value.$)) return expand(pool[value.$], pool);
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, expand(item, pool)]));
}

class RecordedModel {
  #listeners = new Map();
  traits = {};
  replies = {};

  constructor(onRequest) {
    this.onRequest = onRequest;
  }

  get = (trait) => this.traits[trait];
  set() {}
  save_changes() {}

  on(event, listener) {
    this.#listeners.set(event, [...(this.#listeners.get(event) ?? []), listener]);
  }

  off(event, listener) {
    const others = (this.#listeners.get(event) ?? []).filter((other) => other !== listener);
    this.#listeners.set(event, others);
  }

  emit(event, content) {
    for (const listener of this.#listeners.get(event) ?? []) listener(structuredClone(content));
  }

  send(request) {
    if (NEEDS_NO_REPLY.includes(request.type)) return;
    const replies = this.replies[request.type];
    if (!replies) return this.onRequest(request);
    // A kernel's reply never arrives before `send` has returned.
    setTimeout(() => {
      for (const reply of replies) this.emit("msg:custom", { ...reply, view: request.view });
    });
  }

  // Takes the layout for the page's width. Of its actions, only those with the IDs `offered` remain.
  load({ layouts, replies }, offered) {
    const traits = layouts.at(innerWidth < WIDE_PX ? 0 : -1);
    const actions = traits.state.actions?.filter(({ id }) => offered.includes(id));
    this.traits = { ...traits, state: { ...traits.state, actions, is_recording: true } };
    this.replies = replies;
    for (const trait of Object.keys(traits)) this.emit(`change:${trait}`);
  }
}

class ScenePlayer {
  button = Object.assign(document.createElement("button"), { type: "button", onclick: () => this.play() });
  isPlaying = false;
  isAtStart = false;

  constructor(view, scene) {
    this.view = view;
    this.scene = scene;
    this.model = new RecordedModel((request) => (request.type === "action" ? this.act(request) : showNote()));
    if (scene.start) byId("recording").append(this.button);
    const caption = Object.assign(document.createElement("span"), { textContent: scene.caption });
    if (scene.caption) byId("recording").append(caption);
    this.open(scene.waits);
  }

  // A new rendering has forgotten what the reader selected, and all later frames.
  open(isAtStart) {
    this.dispose?.();
    this.load(isAtStart);
    this.dispose = this.view.render({ model: this.model, el: byId("view") });
    this.drawButton();
  }

  load(isAtStart = this.isAtStart) {
    this.isAtStart = isAtStart;
    if (isAtStart) this.model.load(this.scene.start, this.scene.actions);
    else this.model.load(this.scene.end, []);
  }

  drawButton() {
    const offer = this.isAtStart ? "▶ Play the recording" : "↻ Replay it";
    this.button.textContent = this.isPlaying ? "Playing…" : offer;
    this.button.setAttribute("aria-disabled", String(this.isPlaying));
  }

  async play() {
    if (this.isPlaying) return;
    this.isPlaying = true;
    if (!this.isAtStart) this.open(true);
    this.drawButton();
    this.model.replies = this.scene.end.replies;
    for (const [delayMs, message] of this.scene.messages) {
      await sleep(delayMs);
      this.model.emit("msg:custom", message);
    }
    await sleep(PAUSE_MS);
    this.load(false);
    this.isPlaying = false;
    this.drawButton();
    parent.postMessage({ hasPlayed: true }, "*");
  }

  async act({ id, view }) {
    const { command } = this.model.get("state").actions.find((action) => action.id === id);
    await this.play();
    this.model.emit("msg:custom", { type: "action", view, command });
  }
}

function showNote() {
  byId("note").textContent = "This is a recording. That action needs a running notebook.";
  setTimeout(() => byId("note").replaceChildren(), NOTE_MS);
}

export function showRecording(view, pool) {
  const isEmbedded = parent !== window;
  document.body.classList.toggle("embedded", isEmbedded);
  const root = pool.at(-1);
  const scenes = Array.isArray(root) ? root : pool[root.$];
  const player = new ScenePlayer(view, expand(scenes[Number(location.hash.slice(1))] ?? scenes[0], pool));
  matchMedia(`(min-width: ${WIDE_PX}px)`).addEventListener("change", () => player.load());
  if (!isEmbedded) return;
  // The page around it sizes the frame, and may ask for the scene to be played.
  const reportHeight = () => parent.postMessage({ height: document.body.offsetHeight }, "*");
  new ResizeObserver(reportHeight).observe(document.body);
  reportHeight(); // a browser delays the observer while the frame is out of sight
  addEventListener("message", ({ source, data }) => {
    if (source !== parent) return;
    reportHeight();
    if (data.play && player.isAtStart) player.play();
  });
}
