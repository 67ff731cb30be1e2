// Helpers shared by all views: theme colours, element construction, drawings made in Python, and the visibility
// heartbeat.

export const SVG = "http://www.w3.org/2000/svg";
const BEAT_MS = 10_000;
const RESIZE_MS = 120;
const MARGIN_PX = 26; // a view's padding, and room for a scroll bar
const LAPTOP_PANE = [600, 380]; // in a larger dock, a drawing is magnified

// Declarations for a view's own first rule: the colours of VS Code, of JupyterLab, or light ones. VS Code's come first,
// because its widget support defines JupyterLab's too, with light colours in every theme.
export const THEME = `
  --fg: var(--vscode-foreground, var(--jp-ui-font-color1, #1f2328));
  --soft: var(--vscode-descriptionForeground, color-mix(in srgb, var(--fg) 76%, var(--back)));
  --line: var(--vscode-editorWidget-border, var(--jp-border-color2, #d0d7de));
  --back: var(--vscode-editor-background, var(--jp-layout-color1, #fff));
  --panel: color-mix(in srgb, var(--vscode-sideBar-background, var(--jp-layout-color2, #f0f2f5)) 55%, var(--back));
  --focus: var(--vscode-focusBorder, var(--jp-brand-color1, #0072B2));
  --mono: var(--jp-code-font-family, ui-monospace, Menlo, monospace);
  color: var(--fg);
  font: 13px/1.45 var(--jp-ui-font-family, system-ui, sans-serif)`;
export const STRONG_LINE = "--line: var(--vscode-charts-lines, var(--jp-border-color1, #c4cad1))"; // after THEME
// Hidden, but read by screen readers.
export const UNSEEN = `
  position: absolute;
  margin-top: -1px;
  width: 1px;
  height: 1px;
  overflow: hidden;
  clip-path: inset(50%);
  white-space: nowrap`;
const MIXINS = { THEME, STRONG_LINE, UNSEEN };
const DRAWN_WITH = ["fg", "soft", "line", "back", "panel"];

export function populateElement(node, attributes, children) {
  const isGiven = (value) => value !== undefined && value !== null && value !== false;
  for (const [key, value] of Object.entries(attributes)) {
    if (!isGiven(value)) continue;
    if (key.startsWith("on")) node.addEventListener(key.slice(2), value);
    else if (key === "style" && typeof value === "object")
      for (const [name, text] of Object.entries(value)) node.style.setProperty(name, text);
    else node.setAttribute(key, value === true ? "" : value);
  }
  node.append(...children.flat(Infinity).filter(isGiven));
  return node;
}

// These functions create an HTML or SVG element. `on…` is a listener and `style` a string or an object; null and false
// values are skipped.
export const h = (tag, attributes = {}, ...children) =>
  populateElement(document.createElement(tag), attributes, children);
export const s = (tag, attributes = {}, ...children) =>
  populateElement(document.createElementNS(SVG, tag), attributes, children);

// Returns a view's style sheet, with the declarations of each `--include: MIXIN…` filled in.
// It also removes the white that VS Code puts behind every widget.
export function styleElement(css) {
  const backdrop = ".cell-output-ipywidget-background:has(style.lk-view) { background: transparent !important; }";
  const declarations = (names) => names.split(" ").map((mixin) => MIXINS[mixin]);
  const rules = css.replace(/--include: ([\w ]+)/g, (_, names) => declarations(names).join(";"));
  return h("style", { class: "lk-view" }, rules, backdrop);
}

// Parses a drawing made in Python and applies the colours of `root`. Returns null if it is not a drawing.
export function themed(text, root) {
  const drawn = new DOMParser().parseFromString(text, "image/svg+xml").documentElement;
  if (drawn.nodeName !== "svg") return null;
  // Use the page's theme, not the system preference that the static fallback follows.
  for (const name of DRAWN_WITH)
    drawn.style.setProperty(`--${name}`, getComputedStyle(root).getPropertyValue(`--${name}`));
  for (const sheet of drawn.querySelectorAll("style"))
    sheet.textContent = sheet.textContent.replace(/svg ?\{[^}]*\}|@media[^{]*\{(?:[^{}]|\{[^}]*\})*\}/g, "");
  return document.importNode(drawn, true);
}

// Makes `svg` show `placements`, each [key, part, x, y] (frames.py). A group keeps its element while its key stays, so
// that CSS transitions move it; a new group fades in.
export function placeParts(svg, parts, placements) {
  const keys = new Set(placements.map(([key]) => key));
  for (const group of svg.querySelectorAll(":scope > [data-key]")) if (!keys.has(group.dataset.key)) group.remove();
  const groups = new Map([...svg.children].map((group) => [group.dataset.key, group]));
  placements.forEach(([key, part, x, y], index) => {
    const group = groups.get(key) ?? s("g", { "data-key": key, style: groups.size ? "opacity:0" : null });
    if (group.shown !== parts[part]) group.innerHTML = group.shown = parts[part]; // escaped by Python
    if (svg.children[index] !== group) svg.insertBefore(group, svg.children[index] ?? null); // reinserting cancels a transition
    group.style.transform = `translate(${x}px,${y}px)`;
    if (!groups.has(key))
      requestAnimationFrame(() =>
        requestAnimationFrame(() => {
          group.style.opacity = 1;
        }),
      );
  });
}

// Gives a drawing its size, which picture.css fits to the pane.
export function fitDrawing(svg, width, height, top = 0) {
  svg.classList.add("lk-drawing");
  svg.setAttribute("viewBox", `0 ${top} ${width} ${height}`);
  svg.style.setProperty("--width", width);
  svg.style.setProperty("--drawn-height", height);
}

// Outlines the elements within `drawing` whose `data-id` or `data-key` is one of `keys`, and no others.
export function markChanged(drawing, keys = []) {
  for (const node of drawing.querySelectorAll("[data-id], [data-key]"))
    node.classList.toggle("lk-changed", keys.includes(node.dataset.id ?? node.dataset.key));
}

// Calls `act` after each change of the page's theme. Returns a function that unsubscribes.
export function onTheme(act) {
  const themes = new MutationObserver(() => setTimeout(act, 60));
  themes.observe(document.body, {
    attributes: true,
    attributeFilter: ["data-jp-theme-light", "data-jp-theme-name", "data-vscode-theme-name", "class"],
  });
  return () => themes.disconnect();
}

export const newId = () => Math.random().toString(36).slice(2);

// anywidget gives a model's module two seconds to load. If a busy page takes longer, the model never handles another
// message and its live view freezes. The module has loaded by now, so this function routes messages directly to the
// model, which requests the state that it missed.
export function restoreMessageHandler(model) {
  const repair = async (real) => {
    if (!real?.comm) return;
    const nothing = { content: { data: { method: "nothing" } } };
    if (
      await real._handle_comm_msg(nothing).then(
        () => true,
        () => false,
      )
    )
      return;
    const handleMessage = Object.getPrototypeOf(Object.getPrototypeOf(real))._handle_comm_msg;
    real.comm.on_msg((message) => handleMessage.call(real, message));
    real.comm.send({ method: "request_state" }, {}, {}, []);
  };
  model.on("change:hears", repair); // the only access to the real model behind the view's proxy
  model.set("hears", newId());
  model.off("change:hears", repair);
}

// Returns the size that a drawing is laid out for (`Pane` in base.py). In a cell, its height is free, which is 0 here.
// The size changes in steps, so that not every pixel is a new drawing.
export function paneOf(el) {
  const picture = el.querySelector(".lkv-picture");
  if (!picture || !getComputedStyle(picture).getPropertyValue("--fills"))
    return { width: Math.floor((el.clientWidth - MARGIN_PX) / 20) * 20, height: 0 };
  const [width, height] = [picture.offsetWidth - 8, picture.offsetHeight - 8];
  const zoom = Math.max(1, Math.min(width / LAPTOP_PANE[0], height / LAPTOP_PANE[1]));
  return { width: Math.floor(width / zoom / 10 + 0.01) * 10, height: Math.floor(height / zoom / 10 + 0.01) * 10 };
}

// Calls `onResize` when `paneOf` has settled on a new value, and passes the kernel's request to leave the dock on to
// labkit's JupyterLab extension. Returns a function that ends both.
function followPane(model, el, onResize) {
  el.style.display = "block"; // an inline element has no width
  let size = JSON.stringify(paneOf(el));
  let timer = 0;
  const sizes = new ResizeObserver(() => {
    if (JSON.stringify(paneOf(el)) === size) return;
    size = JSON.stringify(paneOf(el));
    clearTimeout(timer);
    timer = setTimeout(onResize, RESIZE_MS);
  });
  for (const node of [el, ...el.querySelectorAll(".lkv-picture")]) sizes.observe(node);
  const undock = ({ type }) =>
    type === "undock" && el.dispatchEvent(new CustomEvent("labkit:undock", { bubbles: true }));
  model.on("msg:custom", undock);
  return () => {
    sizes.disconnect();
    model.off("msg:custom", undock);
  };
}

// Keeps a view live only while `el` is on the screen. Out of sight, Python gets no heartbeat and stops polling, CSS
// animations pause, and the functions in `redraws`, by the trait that they show, wait. Returns a function that ends it.
export function whileVisible(model, el, redraws, onVisibility = (_isVisible) => {}) {
  restoreMessageHandler(model);
  const view = newId();
  const pending = new Set();
  let isInViewport = false;
  let isVisible = false;
  let timer = 0;

  function sendPresence(type) {
    try {
      model.send({ type, view, ...paneOf(el) });
    } catch {
      // the kernel that drew this view has exited, and the new one does not know it
      clearInterval(timer);
      model.set("state", {
        ...model.get("state"),
        error: "the notebook's kernel has ended since. Run this cell again",
      });
    }
  }

  function drawPending() {
    if (!isVisible) return;
    for (const redraw of pending) {
      pending.delete(redraw);
      redraw();
    }
  }

  function update() {
    const wasVisible = isVisible;
    // A view in full screen leaves its container, which may then scroll away.
    isVisible = (isInViewport || el.contains(document.fullscreenElement)) && !document.hidden;
    el.style.setProperty("--play", isVisible ? "running" : "paused");
    if (isVisible === wasVisible) return;
    clearInterval(timer);
    if (isVisible) timer = setInterval(() => sendPresence("beat"), BEAT_MS);
    sendPresence(isVisible ? "beat" : "gone");
    drawPending();
    onVisibility(isVisible);
  }

  const listeners = new Map();
  for (const [trait, redraw] of Object.entries(redraws))
    listeners.set(`change:${trait}`, () => {
      pending.add(redraw);
      drawPending();
    });
  for (const [event, listener] of listeners) model.on(event, listener);
  const intersections = new IntersectionObserver((entries) => {
    const { isIntersecting, boundingClientRect } = entries[entries.length - 1];
    isInViewport = isIntersecting;
    // For the picture in a saved notebook: a cell out of sight may have no size.
    if (boundingClientRect.width) el.lastElementChild?.setAttribute("data-width", boundingClientRect.width.toFixed(0));
    update();
  });
  intersections.observe(el);
  const leavePane = followPane(model, el, () => isVisible && sendPresence("beat"));
  document.addEventListener("visibilitychange", update);
  return () => {
    for (const [event, listener] of listeners) model.off(event, listener);
    intersections.disconnect();
    leavePane();
    document.removeEventListener("visibilitychange", update);
    isInViewport = false;
    update();
  };
}
