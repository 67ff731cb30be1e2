// The live region through which a screen reader gets results. It is permanent, because screen readers report changes of
// a region that they know, and often not one that arrives with its text.

import { element, loadStyles, text } from "./elements.js";

const REGION_ID = "labkit-announcer";
const KEEP_MS = 30_000;

const joined = (lines) => [lines ?? ""].flat().join("");
export const plainText = (output) => joined(output.text ?? output.data?.["text/plain"]);

function withoutMarkdown(markdown) {
  return markdown.replace(/\[([^\]]*)\]\([^)]*\)/g, "$1").replace(/^[>#\- ]+|[*`]/gm, "");
}

// Returns what the kernel has marked: elements of the class `lk-spoken`, and Markdown with `spoken` in its metadata.
export function spokenResults(outputs) {
  return outputs.flatMap(({ data, metadata }) => {
    if (metadata?.labkit?.spoken) return withoutMarkdown(joined(data["text/markdown"]));
    const html = joined(data?.["text/html"]);
    if (!html.includes("lk-spoken")) return [];
    const page = new DOMParser().parseFromString(html, "text/html");
    return [...page.querySelectorAll(".lk-spoken")].map((node) => node.textContent);
  });
}

// Each message is a new element, so the same verdict is spoken again after another attempt.
export function announce(sentences) {
  if (!sentences.length) return;
  const message = text("p", sentences.map((sentence) => sentence.replace(/^[✓…→≠] /, "")).join(" "));
  document.getElementById(REGION_ID)?.append(message);
  setTimeout(() => message.remove(), KEEP_MS);
}

export async function makePlugin(loadShared) {
  await loadStyles("announcer");
  const { NotebookActions } = await loadShared("@jupyterlab/notebook");
  return {
    id: "labkit:announcer",
    autoStart: true,
    activate() {
      document.body.append(element("div", { id: REGION_ID, "aria-live": "polite" }));
      NotebookActions.executed.connect((_, { cell }) => announce(spokenResults(cell.model?.outputs?.toJSON() ?? [])));
    },
  };
}
