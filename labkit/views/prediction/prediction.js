// Draws a multiple-choice question. Python holds the state.

import { restoreMessageHandler, styleElement } from "../common/base.js";
import CSS from "./prediction.css" with { type: "text" };

const NOTES = { open: "Choose before you run the next cell.", chosen: "Saved. Now try it, and compare." };

// Renders `code` and *emphasis* as the notebook's Markdown does. No other markup is supported.
function renderInline(text) {
  const nodes = [];
  let last = 0;
  for (const match of text.matchAll(/`([^`]+)`|\*(\S|\S[^*]*\S)\*/g)) {
    const node = document.createElement(match[1] ? "code" : "em");
    node.textContent = match[1] ?? match[2];
    nodes.push(text.slice(last, match.index), node);
    last = match.index + match[0].length;
  }
  return [...nodes, text.slice(last)];
}

export function render({ model, el }) {
  restoreMessageHandler(model);
  const root = document.createElement("div");
  root.className = "lk-predict";
  const style = styleElement(CSS);
  const fieldset = document.createElement("fieldset");
  const legend = document.createElement("legend");
  legend.append(...renderInline(model.get("question")));
  fieldset.append(legend);
  const group = `lk-${Math.random().toString(36).slice(2)}`;
  const inputs = model.get("choices").map((choice) => {
    const label = document.createElement("label");
    const input = document.createElement("input");
    input.type = "radio";
    input.name = group;
    input.value = choice;
    input.addEventListener("change", () => {
      model.set("chosen", choice);
      model.save_changes();
    });
    label.append(input, ...renderInline(choice));
    fieldset.append(label);
    return input;
  });
  const note = document.createElement("div");
  note.className = "note";
  note.setAttribute("role", "status");
  const update = () => {
    const chosen = model.get("chosen");
    for (const input of inputs) input.checked = input.value === chosen;
    const verdicts = model.get("verdicts") ?? {};
    if (Object.keys(verdicts).length) note.replaceChildren(...renderInline(verdicts[chosen] ?? "Choose the cause."));
    else note.textContent = (model.get("notes") ?? NOTES)[chosen ? "chosen" : "open"];
  };
  model.on("change:chosen", update);
  update();
  root.append(style, fieldset, note);
  el.append(root);
  return () => model.off("change:chosen", update);
}

export default { render };
