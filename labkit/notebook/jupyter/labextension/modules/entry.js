// The extension's entry point, which needs no build step. JupyterLab loads this script and uses `_JUPYTERLAB.labkit`
// as a module federation container: `init` receives the shared packages, and `get` returns a module factory.
//
// This directory must not be named `static`: JupyterLab serves the files there as immutable, because it expects hashes
// in their names, and a browser would keep them after an upgrade.
(() => {
  const here = document.currentScript.src;
  let shared = {};

  // Loads the page's shared copy of a package. A second copy would have unregistered tokens.
  async function loadShared(name) {
    const copies = Object.values(shared[name] ?? {});
    const copy = copies.find((candidate) => candidate.loaded) ?? copies[0];
    if (!copy) throw new Error(`labkit: this page does not share ${name}`);
    return (await copy.get())();
  }

  window._JUPYTERLAB ??= {};
  window._JUPYTERLAB.labkit = {
    init(scope) {
      shared = scope;
    },
    async get() {
      const files = [
        "terminal.js",
        "cells.js",
        "resume.js",
        "dock.js",
        "save.js",
        "panel.js",
        "editor.js",
        "lesson-cells.js",
        "review.js",
      ];
      const modules = await Promise.all(files.map((name) => import(new URL(name, here))));
      const plugins = await Promise.all(modules.map((extension) => extension.makePlugin(loadShared)));
      return () => ({ __esModule: true, default: plugins });
    },
  };
})();
