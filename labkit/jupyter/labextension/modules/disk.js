// The course panel's section on disk space. Measuring reads every file's size, so it waits until the section is opened.

import { element, redraw, text } from "./elements.js";
import { connect } from "./requests.js";

// `jupyter` has the exports of JupyterLab's packages apputils and services.
export function diskSection(jupyter) {
  const content = element("div.lkd", { "aria-live": "polite" });

  async function load(waiting, body) {
    redraw(content, text("p", waiting));
    try {
      const request = await connect(() => jupyter);
      const { total, free, parts } = await request("disk", "", body);
      redraw(content, text("p", `Your labs take ${total}, and ${free} are free.`), text("ul", parts.map(row)));
    } catch (error) {
      const again = element("button.lkp-button", { click: () => load("Measuring…") }, "Measure again");
      redraw(content, text("p", String(error)), again);
    }
  }

  async function remove({ name, frees, loss }) {
    const { button } = await jupyter.showDialog({
      title: `Remove ${name}?`,
      body: `This frees ${frees}, and cannot be undone. You lose: ${loss}. Your notebooks and progress stay.`,
      buttons: [jupyter.Dialog.cancelButton(), jupyter.Dialog.warnButton({ label: "Remove" })],
      defaultButton: 0,
    });
    if (button.accept) await load(`Removing ${name}…`, { remove: name });
  }

  function row(part) {
    const attributes = { "aria-label": `Remove ${part.name}`, click: () => remove(part) };
    const button = element("button.lkp-button", attributes, "Remove");
    const removal = part.frees ? [button, text("small", `Loses ${part.loss}`)] : [];
    return text("li", text("span", part.name), text("span", part.size), removal);
  }

  const toggle = ({ target }) => target.open && load("Measuring…");
  return element("details.lkp-section", { toggle }, text("summary", "Disk space"), content);
}
