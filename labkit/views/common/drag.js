// Dragging a drawn thing onto another, as a Pod onto a node. The same actions are in the thing's menu, for a click and
// for the keyboard (actions.js).

import { keyOf } from "./controls.js";

const MOVED_PX = 6;

/**
 * Follows the pointer that has just been pressed on `thing`.
 * @param {PointerEvent} press
 * @param {SVGGElement} thing
 * @param {object} handlers
 * @param {() => Element[]} handlers.targets where it can be dropped
 * @param {(key: string) => Promise<void> | void} handlers.onDrop the thing stays there until this has settled
 */
export function followDrag(press, thing, { targets, onDrop }) {
  const listeners = new AbortController();
  const scale = thing.getScreenCTM()?.a ?? 1;
  // A copy is dragged, because only the last element of a drawing is in front of all others.
  const copy = /** @type {SVGGElement} */ (thing.cloneNode(true));
  for (const name of copy.getAttributeNames()) if (name !== "style") copy.removeAttribute(name);
  copy.classList.add("lka-dragged");
  let over;

  function move({ clientX: x, clientY: y }) {
    if (!copy.isConnected && Math.hypot(x - press.clientX, y - press.clientY) < MOVED_PX) return;
    thing.ownerSVGElement?.append(copy);
    thing.classList.add("lka-lifted");
    copy.style.translate = `${(x - press.clientX) / scale}px ${(y - press.clientY) / scale}px`;
    over = targets().find((target) => contains(target.getBoundingClientRect(), x, y));
    for (const target of targets()) target.setAttribute("data-drop", target === over ? "over" : "possible");
  }

  async function end(isDropped) {
    listeners.abort();
    if (!thing.classList.contains("lka-lifted")) return;
    // The release is followed by a click, which would open the thing's menu.
    const signal = AbortSignal.timeout(50);
    window.addEventListener("click", (event) => event.stopPropagation(), { capture: true, signal });
    for (const target of targets()) target.removeAttribute("data-drop");
    if (isDropped && over) await onDrop(keyOf(over));
    copy.remove();
    thing.classList.remove("lka-lifted");
  }

  const options = { capture: true, signal: listeners.signal };
  window.addEventListener("pointermove", move, options);
  window.addEventListener("pointerup", () => end(true), options);
  window.addEventListener("pointercancel", () => end(false), options);
  window.addEventListener("keydown", ({ key }) => key === "Escape" && end(false), options);
}

const contains = (box, x, y) => box.left <= x && x <= box.right && box.top <= y && y <= box.bottom;
