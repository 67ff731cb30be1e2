// Draws the panel of a background job: title, state, a stop button, and the end of its output.

import { h, styleElement, whileVisible } from "../common/base.js";
import CSS from "./livepanel.css" with { type: "text" };

function render({ model, el }) {
  const dot = h("span");
  const title = h("span", { class: "lkp-title" });
  const status = h("span", { class: "lkp-state", role: "status" });
  const stop = h("button", { type: "button", class: "lk-needs-kernel" }, "Stop");
  const output = h("pre", { tabindex: 0, role: "log" });
  const root = h("section", { class: "lkp" }, h("div", { class: "lkp-head" }, dot, title, status, stop), output);
  el.replaceChildren(styleElement(CSS), root);

  stop.addEventListener("click", () => {
    stop.disabled = true;
    status.textContent = "stopping";
    model.send({ type: "stop" });
  });

  function draw() {
    const state = model.get("state");
    const lost = state.code === null && state.error;
    const alive = state.code === null && !lost;
    const atEnd = output.scrollHeight - output.scrollTop - output.clientHeight < 24;
    root.setAttribute("aria-label", `Background job ${state.number}: ${state.title}`);
    output.setAttribute("aria-label", "Output");
    dot.className = `lkp-dot ${alive ? "running" : state.code && state.state !== "stopped" ? "bad" : "ended"}`;
    title.textContent = title.title = state.title;
    status.textContent = lost
      ? "ended with the notebook's kernel"
      : alive
        ? state.state
        : `${state.state}, exit code ${state.code}`;
    stop.disabled = !alive || state.state !== "running";
    output.replaceChildren();
    if (state.cut) output.append(h("span", { class: "cut" }, "… earlier output is not shown\n"));
    output.append(state.text || (alive ? "waiting for output …" : "(no output)"));
    if (atEnd) output.scrollTop = output.scrollHeight;
  }
  draw();
  output.scrollTop = output.scrollHeight;
  return whileVisible(model, el, { state: draw });
}

export default { render };
