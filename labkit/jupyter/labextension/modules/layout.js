// How the window is shared: whether tabs stand side by side, and whether the course panel has room.

const TWO_COLUMNS = "(min-width: 1150px)";
const THREE_COLUMNS = "(min-width: 1700px)";
const TERMINAL_PX = 670; // 80 columns in JupyterLab's default font, with the padding and the scroll bar

export const isNarrow = () => !matchMedia(TWO_COLUMNS).matches;
export const hasRoomForSidebar = () => matchMedia(THREE_COLUMNS).matches;

// Calls `listener` when a resize or a zoom changes the number of columns that fit.
export function onColumnsChanged(listener) {
  for (const query of [TWO_COLUMNS, THREE_COLUMNS]) matchMedia(query).addEventListener("change", listener);
}

// Lumino resizes its widgets some time before the next frame.
export const afterLayout = () => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)));

export function sharesTabBar(widget, other) {
  return [...widget.parent.tabBars()].some(
    ({ titles }) => titles.includes(widget.title) && titles.includes(other.title),
  );
}

// Moves the divider on the left of a tab, if the tab is too narrow for a terminal.
export async function widenForTerminal(widget) {
  await afterLayout();
  if (!widget.isVisible) return;
  const { node, parent: dock } = widget;
  const missing = TERMINAL_PX - node.offsetWidth;
  const touchesTab = ({ offsetLeft, offsetWidth }) => Math.abs(offsetLeft + offsetWidth - node.offsetLeft) < 2;
  const divider = [...dock.handles()].find(
    (handle) => handle.dataset.orientation === "horizontal" && touchesTab(handle),
  );
  if (divider && missing > 0) dock.layout.moveHandle(divider, divider.offsetLeft - missing, 0);
}

// JupyterLab's left sidebar. It unfolds only if it was labkit that folded it.
export class Sidebar {
  #wasFolded = false;

  constructor(shell) {
    this.shell = shell;
  }

  fold() {
    if (this.shell.leftCollapsed) return;
    this.#wasFolded = true;
    this.shell.collapseLeft();
  }

  unfold() {
    if (this.#wasFolded && this.shell.leftCollapsed) this.shell.expandLeft();
    this.#wasFolded = false;
  }
}
