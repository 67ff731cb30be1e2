// The card of a multiple-choice question. views/prediction draws the same one in other front ends.

import { element } from "./dom.js";

// Renders `code` and *emphasis*, which is all the markup that a question has.
export function inline(text) {
  return text.split(/(`[^`]+`|\*(?:\S|\S[^*]*\S)\*)/).map((part, index) => {
    return index % 2 ? element(part[0] === "`" ? "code" : "em", {}, part.slice(1, -1)) : part;
  });
}

/** @param {"prediction" | "why"} kind */
export function questionBox(kind, { text, choices, chosen }, onChoice) {
  const name = `lk-question-${Math.random()}`; // each widget has its own copy of this module, and so of a counter
  const labels = choices.map((choice, index) => {
    const input = element("input", {
      type: "radio",
      name,
      checked: choice === chosen,
      change: () => onChoice(choice),
    });
    const number = element("kbd", { "aria-hidden": true }, index + 1);
    return element("label", {}, input, number, element("span", {}, ...inline(choice)));
  });
  const legend = element("legend", {}, ...inline(text));
  return element(`div.lk-box.lk-question.lk-${kind}`, {}, element("fieldset", {}, legend, ...labels));
}

// Shows the feedback on a cause, which lessons/outline/why.py begins with a tick if it is the right one.
export function showFeedback(status, feedback) {
  status.className = "lk-box lk-verdict";
  status.dataset.outcome = feedback.startsWith("✓") ? "met" : "wrong";
  status.replaceChildren(...inline(feedback));
}
