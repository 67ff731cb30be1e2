// The list of completions, with the description of the selected one. JupyterLab's completer does not serve here:
// a kernel's reply has no descriptions and waits for a running cell, and the document's other words are mixed in.

import { element } from "./elements.js";

// A CodeMirror view plugin. `fetchCompletions(before, after)` asks the server.
export class Suggestions {
  constructor(view, fetchCompletions) {
    this.view = view;
    this.fetchCompletions = fetchCompletions;
    this.items = [];
    this.index = 0;
    this.from = 0;
    this.list = element("div", { id: "lk-suggestions", role: "listbox", "aria-label": "Completions", tabindex: 0 });
    this.description = element("div", { role: "status", tabindex: 0 });
    this.node = element("div.lk-suggest", {}, this.list, this.description);
    this.node.onmousedown = (event) => event.preventDefault(); // the editor keeps the focus
  }

  update(update) {
    const isTyping = update.transactions.some(
      (change) => change.isUserEvent("input.type") || change.isUserEvent("delete"),
    );
    if (isTyping && this.items.length) this.open({ isNarrowing: true });
    else if (update.docChanged || update.selectionSet || !this.view.hasFocus) this.close();
  }

  async open({ isNarrowing = false } = {}) {
    const { doc, selection } = this.view.state;
    const { head } = selection.main;
    const request = this.fetchCompletions(doc.sliceString(0, head), doc.sliceString(head));
    this.request = request;
    const { prefix = "", suggestions = [], error } = await request.catch((error) => ({ error }));
    if (this.request !== request) return;
    if (isNarrowing && !(suggestions.length && prefix)) return this.close();
    this.from = head - prefix.length;
    this.items = suggestions;
    this.list.replaceChildren(...suggestions.map((item, index) => this.option(item, index)));
    this.description.textContent = error ? `No completions: ${error.message}.` : "No completions here.";
    document.body.append(this.node);
    document.addEventListener("scroll", this.place, true);
    this.select(0);
    this.place();
  }

  option({ text, kind }, index) {
    const attributes = { id: `lk-suggestion-${index}`, role: "option", click: () => this.accept(index) };
    return element("div", attributes, text, element("small", {}, kind === "required" ? kind : ""));
  }

  place = () => {
    const cursor = this.view.coordsAtPos(Math.min(this.from, this.view.state.doc.length));
    if (!cursor) return;
    const fitsBelow = cursor.bottom + 230 < window.innerHeight;
    Object.assign(this.node.style, {
      left: `${Math.max(0, Math.min(cursor.left - 9, window.innerWidth - this.list.offsetWidth - 370))}px`,
      top: fitsBelow ? `${cursor.bottom + 2}px` : "",
      bottom: fitsBelow ? "" : `${window.innerHeight - cursor.top + 2}px`,
    });
  };

  // This method and the next two return whether they acted, as a key binding does.
  select(index) {
    if (!this.items.length) return false;
    this.index = (index + this.items.length) % this.items.length;
    const selected = this.list.children[this.index];
    for (const option of this.list.children) option.ariaSelected = option === selected;
    selected.scrollIntoView({ block: "nearest" });
    this.description.textContent = this.items[this.index].description;
    this.view.contentDOM.setAttribute("aria-controls", this.list.id);
    this.view.contentDOM.setAttribute("aria-activedescendant", selected.id);
    return true;
  }

  accept(index = this.index) {
    const { state } = this.view;
    const { head } = state.selection.main;
    // Fast typing is ahead of the list.
    const typed = state.sliceDoc(this.from, head).toLowerCase();
    const item = this.items.slice(index).find(({ text }) => text.toLowerCase().includes(typed));
    if (!item || head < this.from) return false;
    const [restOfWord] = state.sliceDoc(head, state.doc.lineAt(head).to).match(/^\w*/);
    this.view.dispatch({
      changes: { from: this.from, to: head + restOfWord.length, insert: item.text },
      selection: { anchor: this.from + item.text.length },
      userEvent: "input.complete",
    });
    return true;
  }

  close() {
    const wasOpen = this.node.isConnected;
    this.request = undefined;
    this.items = [];
    this.node.remove();
    document.removeEventListener("scroll", this.place, true);
    for (const name of ["aria-controls", "aria-activedescendant"]) this.view.contentDOM.removeAttribute(name);
    return wasOpen;
  }

  destroy() {
    this.close();
  }
}
