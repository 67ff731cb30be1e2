// A tab with the report of `labkit project check`. The report quotes what the application answered, so its frame may
// run no script. This page follows its links.

import { element } from "./dom.js";

export const REPORT_ID = "labkit-report";

// Shows a report, in place of an earlier one. `follow` gets each link that leads out of it.
export function showReport({ shell }, { Widget }, { html, title, beside, follow }) {
  [...shell.widgets("main")].find(({ id }) => id === REPORT_ID)?.dispose();
  const frame = element("iframe", { sandbox: "allow-same-origin", title, srcdoc: html });
  Object.assign(frame.style, { width: "100%", height: "100%", border: "0", background: "white" });
  frame.addEventListener("load", () => {
    const page = frame.contentDocument;
    for (const link of page?.querySelectorAll("a[data-href]") ?? []) link.setAttribute("href", link.dataset.href);
    page?.addEventListener("click", (event) => {
      const link = event.target.closest("a");
      if (!link) return;
      event.preventDefault();
      const id = link.getAttribute("href")?.match(/^#(.+)/)?.[1];
      if (id) page.getElementById(id)?.scrollIntoView();
      else follow(link);
    });
  });
  const widget = new Widget({ node: element("div", { tabindex: -1 }, frame) });
  widget.id = REPORT_ID;
  Object.assign(widget.title, { label: title, closable: true });
  widget.onActivateRequest = () => widget.node.focus();
  widget.onCloseRequest = () => widget.dispose();
  shell.add(widget, "main", { ref: beside.id, mode: "tab-after" });
  shell.activateById(REPORT_ID);
}
