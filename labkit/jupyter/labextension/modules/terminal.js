// A container's terminal as the output of a cell: JupyterLab's own terminal widget, joined to a
// terminal of the server that labkit's server extension has made (sessions.py).
//
// A cell stores only the terminal's name, so the session survives page reloads and kernel restarts. This module does
// not long-poll: browsers allow six connections per server, and six waiting terminals would block all of JupyterLab.

/** @import { LuminoPanel } from "./types.js" */

import { loadStyles, element } from "./elements.js";

const MIME = "application/vnd.labkit.terminal+json";
const NAME = /^docker_[0-9a-f]{12}$/;
const CONNECT_TIMEOUT_MS = 15_000; // after this long without a connection, the cell suggests alternatives
const PAUSE_MS_MAX = 10_000;
const OPENING = "opening the terminal…";
const GONE = "This terminal has ended together with its Jupyter server. Run the cell again for a new one.";
const ENDINGS = { left: "detached; the container goes on", ended: "ended", gone: "over" };

const button = (label, title, click) => element("button.lkp-button", { type: "button", title, click }, label);

// Returns the end of the output as coloured text, without cursor movements or title sequences.
export function readableOutput(text) {
  return text
    .replace(/\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)/g, "")
    .replace(/\x1b\[[0-9;?<=>]*[ -/]*[@-ln-~]/g, "")
    .replace(/\x1b(?!\[)[ -/]*[0-~]/g, "")
    .replace(/\r+\n/g, "\n")
    .replace(/[^\n]*\r/g, "") // a redrawn line, which shells emit on every resize
    .replace(/[^\n]\x08/g, "")
    .replace(/[\x00-\x08\x0b-\x1a\x1c-\x1f\x7f]/g, "")
    .replace(/^\n+|\s+$/g, "");
}

// biome-ignore lint/complexity/noExcessiveLinesPerFunction: it holds a class whose base class is loaded at run time
export async function makePlugin(loadShared) {
  await loadStyles("terminal");
  const [{ IRenderMimeRegistry, MimeModel }, { Panel, Widget }, { ServerConnection }] = await Promise.all(
    ["@jupyterlab/rendermime", "@lumino/widgets", "@jupyterlab/services"].map(loadShared),
  );

  /** @type {new () => LuminoPanel} */
  const TypedPanel = Panel;

  class Session extends TypedPanel {
    constructor(app, registry) {
      super();
      this.app = app;
      this.registry = registry;
      this.addClass("lkx");
      this.node.setAttribute("role", "group");
      // The keys belong to the program in the terminal, not to the notebook around it.
      this.node.dataset.lmSuppressShortcuts = "true";
      this.dot = element("span.lkx-dot");
      this.dot.setAttribute("aria-hidden", "true");
      this.heading = element("span.lkx-title");
      this.state = element("span.lkx-state");
      this.state.setAttribute("role", "status");
      this.detach = button("Detach", "Leave the container running (ctrl-p ctrl-q)", () => this.leave());
      this.tab = button("Open in a tab", "The same terminal, larger", () => this.moveToTab());
      const head = element("div.lkx-head");
      head.append(this.dot, this.heading, this.state, this.detach, this.tab);
      this.note = element("div.lkx-note");
      for (const node of [head, this.note]) this.addWidget(new Widget({ node }));
      // JupyterLab reports only window resizes, and this frame has its own resize handle.
      this.sizes = new ResizeObserver(() => this.terminal?.processMessage(Widget.ResizeMessage.UnknownSize));
      this.sizes.observe(this.node);
      this.themes = new MutationObserver(() => this.terminal?.setOption("theme", "inherit"));
      this.themes.observe(document.body, { attributeFilter: ["data-jp-theme-name"] });
      app.serviceManager.terminals.runningChanged.connect(this.runningChanged, this);
    }

    dispose() {
      if (this.isDisposed) return;
      clearTimeout(this.timer);
      this.sizes.disconnect();
      this.themes.disconnect();
      this.app.serviceManager.terminals.runningChanged.disconnect(this.runningChanged, this);
      this.part();
      super.dispose();
    }

    // Called by JupyterLab with the cell's output.
    async renderModel(model) {
      const { name, title, line } = model.data[MIME] ?? {};
      this.name = NAME.test(name) ? name : "";
      this.line = String(line ?? "");
      this.heading.textContent = this.heading.title = String(title ?? "docker");
      this.node.setAttribute("aria-label", `Terminal: ${this.heading.textContent}`);
      this.open();
    }

    open() {
      this.isInTab = false;
      this.part();
      this.say("", OPENING);
      this.look();
    }

    say(kind, state, ...note) {
      this.dot.className = `lkx-dot ${kind}`;
      this.state.textContent = state;
      this.detach.hidden = kind !== "running";
      this.tab.hidden = kind !== "running" || !this.app.commands.hasCommand("terminal:open");
      this.note.hidden = note.length === 0;
      this.note.replaceChildren(...note);
    }

    sayStuck(reason) {
      this.say("bad", "no terminal yet", element("div", {}, `${reason} This page keeps trying.`));
      if (!this.line) return;
      this.note.append(
        element("div", {}, "In a terminal of your own, this line does the same:"),
        element("code", {}, this.line),
      );
    }

    request(path = "", init = {}) {
      const settings = this.app.serviceManager.serverSettings;
      const url = `${settings.baseUrl}labkit/api/terminals/${this.name}${path}`;
      return ServerConnection.makeRequest(url, init, settings);
    }

    // Fetches the session's state from the server and updates the display.
    async look(pause = 500) {
      clearTimeout(this.timer);
      try {
        const answer = this.name ? await this.request() : { status: 404 };
        if (this.isDisposed) return;
        if (answer.status === 404) return this.showEnd({ state: "gone" });
        if (!answer.ok) throw new Error(`it answered ${answer.status}`);
        const session = await answer.json();
        if (session.state !== "running") this.showEnd(session);
        else if (!this.isInTab) await this.join();
      } catch (error) {
        if (this.isDisposed) return;
        this.sayStuck(`Jupyter’s server does not open the terminal: ${error.message}.`);
        this.timer = setTimeout(() => this.look(Math.min(PAUSE_MS_MAX, pause * 2)), pause);
      }
    }

    async join() {
      const { Terminal } = await loadShared("@jupyterlab/terminal");
      if (this.isDisposed || this.terminal) return;
      this.connection = this.app.serviceManager.terminals.connectTo({ model: { name: this.name } });
      this.connection.connectionStatusChanged.connect(this.statusChanged, this);
      this.connection.disposed.connect(this.over, this);
      this.terminal = new Terminal(this.connection, { theme: "inherit" });
      this.addClass("live");
      this.addWidget(this.terminal);
      this.timer = setTimeout(
        () => this.sayStuck("The browser has got no connection to the terminal for a while."),
        CONNECT_TIMEOUT_MS,
      );
      this.statusChanged();
    }

    statusChanged() {
      const status = this.connection?.connectionStatus;
      if (status === "connected") {
        clearTimeout(this.timer);
        this.say("running", "running");
      } else if (status === "disconnected") {
        this.over();
      }
    }

    // Handles a closed connection: the program has exited or the server is unreachable.
    over() {
      if (!this.connection) return;
      // After `exit`, move the focus to the next cell; otherwise keystrokes would be lost.
      if (this.terminal?.node.contains(document.activeElement)) this.app.commands.execute("notebook:move-cursor-down");
      this.part();
      this.look();
    }

    part() {
      clearTimeout(this.timer);
      const { connection, terminal } = this;
      this.connection = this.terminal = undefined;
      terminal?.dispose();
      connection?.dispose();
      this.ending?.dispose();
      this.ending = undefined;
      this.removeClass("live");
    }

    async showEnd(session) {
      this.part();
      this.isInTab = false;
      const code = session.exit_code ?? 0;
      const coda = session.state === "ended" && session.exit_code !== null ? `, exit code ${code}` : "";
      const text = readableOutput(session.text ?? "");
      // Show the output before the state changes to finished.
      if (text) await this.showWords(text);
      if (this.isDisposed) return;
      const note = session.state === "gone" ? GONE : text ? "" : "(no output)";
      this.say(
        code ? "bad" : "",
        `${ENDINGS[session.state] ?? session.state}${coda}`,
        ...(note ? [element("div", {}, note)] : []),
      );
    }

    async showWords(text) {
      const type = "application/vnd.jupyter.stdout";
      const ending = this.registry.createRenderer(type);
      this.ending = ending;
      ending.addClass("lkx-words");
      ending.node.tabIndex = 0;
      ending.node.setAttribute("role", "region");
      ending.node.setAttribute("aria-label", "The end of the session’s output");
      await ending.renderModel(new MimeModel({ data: { [type]: text } }));
      if (this.isDisposed || ending.isDisposed) return;
      this.addWidget(ending);
      ending.node.scrollTop = ending.node.scrollHeight;
    }

    async leave() {
      this.detach.disabled = true;
      try {
        const answer = await this.request("/leave", { method: "POST" });
        if (answer.status === 409) this.state.textContent = "not attached yet";
        else if (!answer.ok) this.state.textContent = "could not detach";
      } catch {
        this.state.textContent = "could not detach: the server does not answer";
      }
      this.detach.disabled = false;
    }

    // Detaches the terminal from the cell, because a terminal takes the size of its smallest view.
    moveToTab() {
      this.part();
      this.isInTab = true;
      this.say(
        "running",
        "in a tab",
        button("Show it here", "", () => this.open()),
      );
      this.tab.hidden = true;
      this.app.commands.execute("terminal:open", { name: this.name });
    }

    runningChanged(_, models) {
      if (this.isInTab && !models.some((running) => running.name === this.name)) this.look();
    }
  }

  return {
    id: "labkit:terminal",
    autoStart: true,
    requires: [IRenderMimeRegistry],
    activate(app, registry) {
      const createRenderer = () => new Session(app, registry);
      // The rank is below HTML's, which is what pages without this extension show.
      registry.addFactory({ safe: true, mimeTypes: [MIME], createRenderer }, 10);
    },
  };
}
