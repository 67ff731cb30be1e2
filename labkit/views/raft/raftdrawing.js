// What the pictures of the Raft explorer share: colours, and helpers for SVG markup.

import { s } from "../common/base.js";
import { messageName } from "./rafttrace.js";

export const RING_HEIGHT = 350;

export const esc = (text) => String(text).replace(/[&<>"']/g, (c) => `&#${c.charCodeAt(0)};`);
export const n1 = (x) => x.toFixed(1);
export const inkOn = (background) => (background === "#0072B2" ? "#fff" : "#111");
export const emptyPicture = (viewBox, label) => s("svg", { viewBox, role: "group", "aria-label": label });

// Returns the functions that colour terms, the text on them, roles and messages.
export function paletteOf({ colours, role_colours, message_colours }) {
  const colour = (term) => (term > 0 ? colours[(term - 1) % colours.length] : "var(--soft)");
  return {
    colour,
    ink: (term) => (term > 0 ? inkOn(colour(term)) : "var(--back)"),
    roleColour: (role) => role_colours[role],
    messageColour: (message) =>
      message_colours[message[0] === "Vote" ? "RequestVote" : messageName(message)] ?? message_colours.other,
  };
}
