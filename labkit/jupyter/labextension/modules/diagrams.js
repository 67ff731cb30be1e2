// Enlarges a diagram, which shrinks with its page: on a click, or with Enter on the text that holds it.

import { element, loadStyles } from "./elements.js";
import { isPlainKey } from "./question.js";

const DIAGRAM = '.jp-RenderedMarkdown p > img[src*="diagrams/"], .jp-RenderedSVG img[src*="labkit-view"]';
const READ_ONLY_TEXT = ".lk-text, .jp-MarkdownViewer, .lkp-result-body";

function enlarge({ Dialog, Widget }, images) {
  const copies = images.map(({ src, alt }) => element("img", { src, alt }));
  const node = element("div.lk-enlarged", { tabindex: 0, role: "group", "aria-label": "Diagram" }, copies);
  const dialog = new Dialog({
    body: new Widget({ node: element("div", {}, node) }),
    buttons: [Dialog.okButton({ label: "Close" })],
    focusNodeSelector: ".lk-enlarged", // so that the arrow keys scroll it
  });
  dialog.addClass("lk-diagram-dialog");
  dialog.node.ariaLabel = "Enlarged diagram";
  dialog.launch();
}

export async function makePlugin(loadShared) {
  await loadStyles("diagrams");
  const jupyter = { ...(await loadShared("@jupyterlab/apputils")), ...(await loadShared("@lumino/widgets")) };

  function onClick(event) {
    if (event.target.matches?.(DIAGRAM)) enlarge(jupyter, [event.target]);
  }

  function onKey(event) {
    if (event.key !== "Enter" || !isPlainKey(event) || !event.target.matches?.(READ_ONLY_TEXT)) return;
    const images = [...event.target.querySelectorAll(DIAGRAM)];
    if (!images.length) return;
    event.preventDefault();
    event.stopPropagation();
    enlarge(jupyter, images);
  }

  return {
    id: "labkit:diagrams",
    autoStart: true,
    activate() {
      document.addEventListener("click", onClick);
      document.addEventListener("keydown", onKey, true);
    },
  };
}
