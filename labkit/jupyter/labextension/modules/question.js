// A question in place of a chapter's `%%ask` or `%%why` cell, and the keys that answer it.

import { element } from "./elements.js";
import { questionBox, showFeedback } from "./question_box.js";

export const isPlainKey = (event) => !(event.shiftKey || event.ctrlKey || event.altKey || event.metaKey);

export const isRunKey = (event) =>
  event.key === "Enter" && event.shiftKey && !(event.ctrlKey || event.altKey || event.metaKey);

// Some keyboards need Shift for a digit.
export const isNumberKey = (event) => /^[1-9]$/.test(event.key) && !(event.ctrlKey || event.altKey || event.metaKey);

// Returns the box of the question that a number answers. Shift+Enter passes a question, which still asks for one.
export function nearestQuestion({ widgets, activeCell, activeCellIndex: index }) {
  const [passed, own, next] = [-1, 0, 1].map((by) => widgets[index + by]?.node.querySelector(".lk-question"));
  const isOpen = passed && !passed.querySelector(":checked");
  if (own || isOpen || activeCell?.model.type === "code") return own ?? passed;
  return next ?? passed;
}

// Chooses the answer whose number was pressed, if there is a `box`.
export function chooseByNumber(box, event) {
  if (!isNumberKey(event)) return;
  event.preventDefault();
  event.stopPropagation();
  box?.querySelectorAll(":scope:not([hidden]) input")[event.key - 1]?.click();
}

// Shows the question in place of its cell. The notebook is unchanged, so other front ends still run the cell.
export function showQuestion(cell, question, save) {
  const { verdicts } = question; // only a why question has them
  const task = verdicts ? "Click the cause" : "Before you go on, click an answer";
  const status = element("div", { role: "status" }, `${task}, or press its number.`);
  function showSaved(predictionNote) {
    if (verdicts) showFeedback(status, verdicts[question.chosen]);
    else status.textContent = predictionNote;
  }
  if (question.choices.includes(question.chosen)) showSaved("Your prediction is saved.");
  let saving = Promise.resolve();
  async function store(choice) {
    try {
      await save(choice);
      question.chosen = choice;
      showSaved("Saved. Now try it, and compare.");
      status.scrollIntoView({ block: "nearest" });
    } catch (error) {
      for (const input of box.querySelectorAll("input")) input.checked = false;
      status.className = "";
      status.textContent = `Your answer was not saved: ${error.message}. Choose it again.`;
    }
  }
  const box = questionBox(verdicts ? "why" : "prediction", question, (choice) => {
    box.scrollIntoView({ block: "nearest" });
    saving = saving.then(() => store(choice)); // in order, so that the last choice counts
  });
  box.append(status);
  cell.node.append(box);
  cell.addClass("lk-asks");
  // A screen reader would otherwise say only "Code Cell Content".
  cell.node.ariaDescription = `Question: ${box.querySelector("legend").textContent} Press Enter to answer.`;
  cell.node.addEventListener("keydown", (event) => {
    chooseByNumber(box, event);
    if (!isPlainKey(event)) return;
    if (event.key === "Enter") (box.querySelector(":checked") ?? box.querySelector("input")).focus();
    else if (event.key === "Escape") cell.node.focus();
    else if (!box.contains(event.target)) return;
    event.stopPropagation(); // among the answers, the arrow keys do not move to another cell
  });
  // Running the cell repeats the question. Any other output, such as the reason for skipping it, is shown.
  const { outputs } = cell.model;
  const repeats = ({ data }) => [data?.["text/plain"]].flat().join("").includes(question.text);
  const isPreview = ({ data }) => Boolean(verdicts && data?.["text/markdown"]);
  const hideRepetition = () =>
    cell.toggleClass(
      "lk-repeats",
      outputs.toJSON().every((output) => repeats(output) || isPreview(output)),
    );
  outputs.changed.connect(hideRepetition, cell);
  hideRepetition();
}

// Puts a button in place of a cell's question. Returns the function that shows the question again.
export function foldQuestion({ node }, text) {
  const box = node.querySelector(".lk-question");
  const description = node.ariaDescription;
  function unfold() {
    if (button === document.activeElement) node.focus();
    button.remove();
    box.hidden = false;
    node.ariaDescription = description;
  }
  const button = element("button.lk-box.lk-folded-question", { click: unfold, title: "Open it now" }, text);
  box.hidden = true;
  node.ariaDescription = text;
  node.append(button);
  return unfold;
}
