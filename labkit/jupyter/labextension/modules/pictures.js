// Saves each view as the picture that it last showed. The kernel's picture is from when the cell ran, and it knows
// neither the step, the selection nor the size. Changing an output would render its widget again, so only the copy that
// is being saved gets the new picture.

import { loadStyles } from "./elements.js";
import { encodePng } from "./png.js";

const WIDGET = "application/vnd.jupyter.widget-view+json";
export const VIEW = 'style.lk-view + section[aria-label$=" view"]';
const DEFAULT_WIDTH = 944;

const lastPictures = new WeakMap(); // so that a view that has not changed is not encoded at every save

function findView(panel, id) {
  const docked = document.getElementById(`labkit-dock-${id}`);
  if (docked) return docked.querySelector(VIEW);
  for (const { outputArea } of panel.content.widgets)
    for (const [index, widget] of (outputArea?.widgets ?? []).entries())
      if (outputArea.model.get(index)?.data[WIDGET]?.model_id === id) return widget.node.querySelector(VIEW);
  return null;
}

// Returns a copy whose markup also has what the DOM keeps elsewhere: the values of fields, and scroll positions.
function frozenCopy(view) {
  const copy = view.cloneNode(true);
  const twins = copy.querySelectorAll("*");
  view.querySelectorAll("*").forEach((element, index) => {
    const twin = twins[index];
    if (element.matches("input")) twin.setAttribute("value", element.value);
    if (element.matches("option")) twin.toggleAttribute("selected", element.selected);
    if (element.style?.opacity === "0") twin.style.opacity = "1"; // it is about to fade in
    if (element.scrollTop) for (const child of twin.children) child.style.translate = `0 ${-element.scrollTop}px`;
  });
  const unseen = "details:not([open]) > :not(summary), .lkv:not(.lkv-open) .lkv-more";
  for (const folded of copy.querySelectorAll(unseen)) folded.remove();
  return copy;
}

// The copy is measured on its own, because JupyterLab does not lay out a cell that is out of sight.
function draw(view) {
  const width = view.offsetWidth || Number(view.dataset.width) || DEFAULT_WIDTH;
  const frame = document.createElement("div");
  frame.append(view.previousElementSibling.cloneNode(true), frozenCopy(view));
  frame.style.cssText = `position:fixed;left:-9999px;display:flow-root;width:${width}px;background:var(--jp-layout-color0)`;
  const theme = getComputedStyle(document.body);
  for (const name of new Set(frame.outerHTML.match(/--jp-[\w-]+/g)))
    frame.style.setProperty(name, theme.getPropertyValue(name));
  document.body.append(frame);
  // biome-ignore lint/performance/useDomNodeTextContent: only the text that is shown, with its line breaks
  const { offsetHeight: height, innerText: text } = frame;
  frame.remove();
  frame.style.position = "static";
  // XML forbids most control characters, which a file's name may have.
  const markup = new XMLSerializer().serializeToString(frame).replace(/\p{Cc}|\p{Cs}/gu, " ");
  const size = `width="${width}" height="${height}"`;
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" class="labkit-view" ${size} viewBox="0 0 ${width} ${height}"><foreignObject ${size}>${markup}</foreignObject></svg>`;
  return { svg, text, width, height };
}

// A notebook that is not trusted, and one that becomes a PDF, shows the PNG.
async function rasterize({ svg, width, height }) {
  const image = new Image();
  image.src = `data:image/svg+xml,${encodeURIComponent(svg)}`;
  await image.decode();
  const canvas = Object.assign(document.createElement("canvas"), { width, height });
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  context.drawImage(image, 0, 0);
  return encodePng(context.getImageData(0, 0, width, height));
}

// Returns an output of the notebook `panel` with the picture of its view, or unchanged if it shows none.
export async function withLastPicture(panel, output) {
  try {
    const view = output.data?.[WIDGET] && findView(panel, output.data[WIDGET].model_id);
    if (!view?.querySelector("svg text, table, [role=row], li")) return output;
    const picture = draw(view);
    if (lastPictures.get(view)?.svg !== picture.svg)
      lastPictures.set(view, { svg: picture.svg, png: await rasterize(picture) });
    const data = { "image/svg+xml": picture.svg, "image/png": lastPictures.get(view).png, "text/plain": picture.text };
    const metadata = { ...output.metadata, "image/png": { width: picture.width } };
    return { ...output, data: { [WIDGET]: output.data[WIDGET], ...data }, metadata };
  } catch (error) {
    console.warn("labkit: the view keeps its first picture", error); // the notebook must still be saved
    return output;
  }
}

async function withLastPictures(panels, cell) {
  let { outputs } = cell;
  if (!outputs) return cell;
  for (const panel of panels) outputs = await Promise.all(outputs.map((output) => withLastPicture(panel, output)));
  return { ...cell, outputs };
}

export async function makePlugin(loadShared) {
  await loadStyles("pictures");
  const { INotebookTracker } = await loadShared("@jupyterlab/notebook");
  return {
    id: "labkit:pictures",
    autoStart: true,
    requires: [INotebookTracker],
    activate({ serviceManager: { contents } }, tracker) {
      const save = contents.save.bind(contents);
      contents.save = async (path, options) => {
        if (options?.type !== "notebook" || !options.content?.cells) return save(path, options);
        const panels = tracker.filter(() => true); // with Save As, no panel has the path
        const cells = await Promise.all(options.content.cells.map((cell) => withLastPictures(panels, cell)));
        return save(path, { ...options, content: { ...options.content, cells } });
      };
    },
  };
}
