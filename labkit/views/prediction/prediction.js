// Draws a multiple-choice question, as JupyterLab's extension does without a kernel. Python holds the state.

import { questionBox, showFeedback } from "../../jupyter/labextension/modules/question_box.js";
import CARDS from "../../jupyter/labextension/style/cards.css" with { type: "text" };
import QUESTION from "../../jupyter/labextension/style/question.css" with { type: "text" };
import { h, restoreMessageHandler, styleElement } from "../common/base.js";

const NOTES = { open: "Choose before you run the next cell.", chosen: "Saved. Now try it, and compare." };

export function render({ model, el }) {
  restoreMessageHandler(model);
  const [choices, verdicts] = [model.get("choices"), model.get("verdicts") ?? {}];
  const isWhy = Object.keys(verdicts).length > 0;
  const question = { text: model.get("question"), choices, chosen: model.get("chosen") };
  const box = questionBox(isWhy ? "why" : "prediction", question, (choice) => {
    model.set("chosen", choice);
    model.save_changes();
  });
  const status = h("div", { role: "status" });
  const update = () => {
    const chosen = model.get("chosen");
    for (const [index, input] of box.querySelectorAll("input").entries()) input.checked = choices[index] === chosen;
    if (!isWhy) status.textContent = (model.get("notes") ?? NOTES)[chosen ? "chosen" : "open"];
    else if (verdicts[chosen]) showFeedback(status, verdicts[chosen]);
    else status.textContent = "Choose the cause.";
  };
  model.on("change:chosen", update);
  update();
  box.append(status);
  el.append(styleElement(CARDS + QUESTION), box);
  return () => model.off("change:chosen", update);
}

export default { render };
