// Draws the panel of a background job: title, state, a stop button, and the end of its output.

import { h, styleElement, THEME, whileVisible } from "../common/base.js";

const CSS = `
.lkp{${THEME};border:1px solid var(--line);border-radius:10px;overflow:hidden;margin:4px 2px;background:var(--back)}
.lkp-head{display:flex;align-items:center;gap:12px;padding:7px 12px;background:var(--panel);border-bottom:1px solid var(--line)}
.lkp-dot{width:10px;height:10px;border-radius:50%;flex:none;background:#009E73}
.lkp-dot.ended{background:transparent;border:2px solid var(--soft)}
.lkp-dot.bad{background:transparent;border:2px solid #D55E00}
@keyframes lkp-pulse{50%{opacity:.35}}
.lkp-dot.running{animation:lkp-pulse 1.6s steps(1) infinite var(--play)}
@media (prefers-reduced-motion:reduce){.lkp-dot.running{animation:none}}
.lkp-title{font:600 12.5px var(--mono);overflow:hidden;text-overflow:ellipsis;white-space:nowrap}
.lkp-state{margin-left:auto;color:var(--soft);font-size:12px;white-space:nowrap}
.lkp button{font:inherit;font-size:12px;font-weight:600;color:var(--fg);background:var(--back);border:1px solid var(--soft);
border-radius:7px;padding:2px 12px;cursor:pointer}
.lkp button:disabled{opacity:.4;cursor:default}
.lkp button:focus-visible,.lkp pre:focus-visible{outline:2.5px solid var(--focus);outline-offset:1px}
.lkp pre{margin:0!important;padding:9px 12px!important;max-height:300px;min-height:3.2em;overflow:auto;font:12px/1.5 var(--mono)!important;
white-space:pre-wrap;overflow-wrap:anywhere;background:var(--back)!important;color:var(--fg)!important}
.lkp .cut{color:var(--soft);font-style:italic}
`;

function render({ model, el }) {
  const dot = h("span");
  const title = h("span", { class: "lkp-title" });
  const status = h("span", { class: "lkp-state", role: "status" });
  const stop = h("button", { type: "button" }, "Stop");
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
