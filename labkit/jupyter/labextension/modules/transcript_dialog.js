// The dialog in which a student reads their transcript, and decides whether to hand it in.

import { element, text } from "./elements.js";

const MAX_SUMMARY = 90;

// A folded cell is named by the files that it restores, or else by its first line of code.
function summaryOf(code) {
  const files = [...code.matchAll(/^(?:with .*?: )?repeat\.(?:write|remove|link|mkdir)\('(.*?)'/gm)].map((m) => m[1]);
  const line = code.split("\n").find((line) => line.trim() && !/^(#|from labkit import repeat)/.test(line)) ?? "";
  const summary = files.length ? `Files: ${[...new Set(files)].join(", ")}` : line;
  return summary.length > MAX_SUMMARY ? `${summary.slice(0, MAX_SUMMARY)}…` : summary;
}

export async function agreesToTranscript({ Dialog, showDialog, Widget }, { paragraphs, cells, folded }) {
  const steps = cells.map((code, index) =>
    folded.includes(index) ? text("details", text("summary", summaryOf(code)), text("pre", code)) : text("pre", code),
  );
  const list = element("div.lkp-steps", { role: "region", "aria-label": "Your transcript", tabindex: "0" }, steps);
  const notes = paragraphs.map((paragraph) => text("p", paragraph));
  const { button } = await showDialog({
    title: "Hand in your transcript?",
    body: new Widget({ node: text("div.lkp-transcript", notes, list) }),
    buttons: [
      Dialog.cancelButton({ label: "Only the notebook" }),
      Dialog.okButton({ label: "Hand in with transcript" }),
    ],
    // It opens minutes after the click, when a key may be meant for something else.
    defaultButton: 0,
  });
  return button.accept;
}
