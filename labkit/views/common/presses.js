// Tells an intended press from the second half of a double click, or from a key that is held down. Either would reach
// whichever button has just taken the place of the first, as Switch on takes that of Switch off.

const SETTLE_MS = 700; // longer than a double click
const MOVED_PX = 4;

export class PressFilter {
  isByKeyboard = false;
  #point = [0, 0];
  #hasAimed = true; // the pointer or the focus has moved since the last action
  #last = { id: "", endedAt: 0 };

  note({ type, key, clientX = 0, clientY = 0 }) {
    const hasMoved = Math.hypot(clientX - this.#point[0], clientY - this.#point[1]) > MOVED_PX;
    if (type === "keydown" ? !["Enter", " "].includes(key) : hasMoved) this.#hasAimed = true;
    if (type === "pointerdown") this.#point = [clientX, clientY];
    if (type !== "pointermove") this.isByKeyboard = type === "keydown";
  }

  // Whether a press of anything but the last action's button would be unintended.
  isUnintended(now) {
    return !this.#hasAimed && now - this.#last.endedAt < SETTLE_MS;
  }

  admits(id, now) {
    if (id !== this.#last.id && this.isUnintended(now)) return false;
    this.#hasAimed = false;
    this.#last.id = id;
    return true;
  }

  noteEnd(now) {
    this.#last.endedAt = now;
  }
}
