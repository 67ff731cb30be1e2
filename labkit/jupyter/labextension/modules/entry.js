// The extension's entry point, which needs no build step. JupyterLab loads this script and uses `_JUPYTERLAB.labkit`
// as a module federation container: `init` receives the shared packages, and `get` returns a module factory.
//
// This directory must not be named `static`: JupyterLab serves the files there as immutable, because it expects hashes
// in their names, and a browser would keep them after an upgrade.
(() => {
  const PLUGINS = {
    "terminal.js": "terminals in cells",
    "cells.js": "syntax highlighting",
    "resume.js": "saved views",
    "pictures.js": "the pictures of views",
    "keyboard.js": "the keys of lessons",
    "dock.js": "docked views",
    "save.js": "saving for %handin",
    "panel.js": "the course panel",
    "editor.js": "YAML and Dockerfile editing",
    "lesson-cells.js": "questions and Restore cell",
    "announcer.js": "announcements for screen readers",
    "diagrams.js": "enlarged diagrams",
    "review.js": "the review",
    "waits.js": "the progress of running cells",
  };
  const here = /** @type {HTMLScriptElement} */ (document.currentScript).src;
  let shared = {};

  // Loads the page's shared copy of a package. A second copy would have unregistered tokens.
  async function loadShared(name) {
    const copies = Object.values(shared[name] ?? {});
    const copy = copies.find((candidate) => candidate.loaded) ?? copies[0];
    if (!copy) throw new Error(`labkit: this page does not share ${name}`);
    return (await copy.get())();
  }

  // Returns a file's plugin, or one that reports why it is missing. A rejection would lose the other plugins too.
  async function loadPlugin(file) {
    try {
      const { makePlugin } = await import(new URL(file, here).href);
      return await makePlugin(loadShared);
    } catch (error) {
      console.error(`labkit: cannot load ${file}`, error);
      // Not awaited: the layout is restored only after every plugin has been activated.
      const activate = (app) => {
        app.restored.then(() => reportFailure(PLUGINS[file], error));
      };
      return { id: `labkit:failed-${file}`, autoStart: true, activate };
    }
  }

  async function reportFailure(feature, error) {
    const { Notification, showErrorMessage } = await loadShared("@jupyterlab/apputils");
    const title = `labkit could not load ${feature}`;
    // JupyterLab cuts a notification off after 140 characters.
    const actions = [{ label: "Show the reason", callback: () => showErrorMessage(title, error) }];
    Notification.error(`${title}. Reload the page. If that does not help, reinstall labkit.`, {
      autoClose: false,
      actions,
    });
  }

  window._JUPYTERLAB ??= {};
  window._JUPYTERLAB.labkit = {
    init(scope) {
      shared = scope;
    },
    async get() {
      const plugins = await Promise.all(Object.keys(PLUGINS).map(loadPlugin));
      return () => ({ __esModule: true, default: plugins });
    },
  };
})();
