// Syntax highlighting for files and commands. JupyterLab would otherwise highlight a cell that holds a Dockerfile, a
// manifest or a shell command as Python.

import { addStyle } from "./elements.js";

const LINES = /^\s*(%(docker|compose|kubectl|swarm|host|lab|explain|check|hint)\b|#|$)/;

const PYTHON = "text/x-ipython";

// This table maps file names to the MIME types by which JupyterLab selects a language.
const FILES = [
  [/(^|[./-])dockerfile([.-]\w+)?$/i, "text/x-dockerfile"],
  [/\.ya?ml$/i, "text/x-yaml"],
  [/\.json$/i, "application/json"],
  [/\.sh$/i, "text/x-sh"],
  [/\.py$/i, "text/x-python"],
  [/\.html?$/i, "text/html"],
  [/\.js$/i, "text/javascript"],
  [/\.toml$/i, "text/x-toml"],
  [/nginx.*\.conf$|\.conf$/i, "text/x-nginx-conf"],
];

const MAGICS = {
  ask: "text/x-ipythongfm",
  compose: "text/x-yaml",
  kubectl: "text/x-yaml",
  host: "text/x-sh",
  sh: "text/x-sh",
  bash: "text/x-sh",
};

// JupyterLab's dark theme has the light one's colours for comments and for the dashes of lists.
const DARK = `[data-jp-theme-light="false"] :is(.jp-Notebook,.jp-FileEditor){--jp-mirror-editor-meta-color:#c792ff;--jp-mirror-editor-comment-color:#56acac}`;

export const typeOfFile = (name) => FILES.find(([pattern]) => pattern.test(name))?.[1];

// Returns the MIME type of a cell's source, or undefined if the notebook's language applies.
export function typeOf(source) {
  const magic = /^(?:#(?: Task |\|).*\n\s*)*%%(\w+)[^\S\n]*(.*)/.exec(source);
  if (!magic) {
    const lines = source.replace(/\\\n/g, " ").split("\n");
    return lines.some((line) => line.startsWith("%")) && lines.every((line) => LINES.test(line))
      ? "text/x-sh"
      : undefined;
  }
  const [, name, args] = magic;
  if (name === "writefile") return typeOfFile(args.trim());
  if (name === "docker" && /(^| )(compose|stack) /.test(args)) return "text/x-yaml";
  if (name === "docker") return /\bbuild\b/.test(args) ? "text/x-dockerfile" : "text/x-sh";
  return MAGICS[name];
}

export async function makePlugin(loadShared) {
  const { INotebookTracker } = await loadShared("@jupyterlab/notebook");

  function watchCell(model) {
    if (model.type !== "code") return;
    let cellType;
    const colour = () => {
      const before = cellType;
      cellType = typeOf(model.sharedModel.source);
      if (cellType || before) model.mimeType = cellType ?? PYTHON;
    };
    model.contentChanged.connect(colour);
    // The notebook gives every cell its kernel's language, once that is known.
    model.mimeTypeChanged.connect(() => {
      if (cellType && model.mimeType !== cellType) model.mimeType = cellType;
    });
    colour();
  }

  return {
    id: "labkit:cells",
    autoStart: true,
    requires: [INotebookTracker],
    activate(_, tracker) {
      addStyle(DARK);
      tracker.widgetAdded.connect((_, panel) => {
        panel.context.ready.then(() => {
          const { cells } = panel.content.model;
          for (const model of cells) watchCell(model);
          cells.changed.connect((_, change) => {
            if (change.type === "add" || change.type === "set") change.newValues.forEach(watchCell);
          });
        });
      });
    },
  };
}
