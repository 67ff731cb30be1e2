// Makes a chapter's page work: its questions, and the frames of its recorded views (views/common/page.js).

import { render } from "../../../../views/prediction/prediction.js";

const all = (selector) => /** @type {HTMLElement[]} */ ([...document.querySelectorAll(selector)]);

// Shows the verdict on a prediction, which is folded away with the experiment's output.
function showVerdict(id, chosen) {
  for (const verdicts of all("[data-verdicts]").filter(({ dataset }) => dataset.verdicts === id))
    for (const verdict of /** @type {HTMLElement[]} */ ([...verdicts.children]))
      verdict.hidden = verdict.dataset.choice !== chosen;
}

// Draws a question with the lab's own widget. Its answer is kept nowhere.
function drawQuestion(el) {
  const traits = JSON.parse(el.dataset.question);
  let redraw = () => {};
  const model = {
    get: (trait) => traits[trait],
    set: (trait, value) => Object.assign(traits, { [trait]: value }),
    save_changes() {
      redraw();
      showVerdict(traits.id, traits.chosen);
    },
    on(event, listener) {
      if (event === "change:chosen") redraw = listener;
    },
    off() {},
  };
  el.replaceChildren();
  render({ model, el });
}

// An action's recording and the result below it go together, whichever the reader asks for.
function linkToResult(action) {
  const result = action.nextElementSibling;
  const { contentWindow } = action.querySelector("iframe");
  result.addEventListener("toggle", () => contentWindow.postMessage({ play: result.open }, "*"));
  addEventListener("message", ({ source, data }) => {
    if (source === contentWindow && data.hasPlayed) result.open = true;
  });
}

// The first page's view plays by itself, once its frame has reported that it is ready.
function playOnce(frame) {
  const play = ({ source }) => {
    if (source !== frame.contentWindow) return;
    removeEventListener("message", play);
    frame.contentWindow.postMessage({ play: true }, "*");
  };
  addEventListener("message", play);
}

const views = /** @type {HTMLIFrameElement[]} */ (all("iframe.view"));
addEventListener("message", ({ source, data }) => {
  for (const frame of views)
    if (frame.contentWindow === source && data.height > 0) frame.style.height = `${data.height + 1}px`;
});
// A frame may have reported its height before this script was loaded. Any message makes it repeat that.
for (const frame of views) frame.contentWindow?.postMessage({}, "*");
all("[data-question]").forEach(drawQuestion);
all(".action").forEach(linkToResult);
if (!matchMedia("(prefers-reduced-motion: reduce)").matches) all(".hero iframe.view").forEach(playOnce);
