// Editing of YAML and Dockerfiles, in cells and in files: indentation, line numbers, completions and error marks.

import { typeOfFile } from "./languages.js";
import { loadStyles } from "./elements.js";
import { connect } from "./requests.js";
import { problemMarks } from "./problems.js";
import { Suggestions } from "./suggestions.js";

const YAML = "text/x-yaml";
const DOCKERFILE = "text/x-dockerfile";

// Returns the column in which the line after `line` starts.
export function nextColumn(line) {
  const [, indent = "", dashes = "", rest = ""] = /^( *)((?:- +)*)(.*)/.exec(line.replace(/(\S) +#.*/, "$1")) ?? [];
  const keyColumn = indent.length + dashes.length;
  if (rest.startsWith("#")) return indent.length;
  if (/:( +([|>][-+]?|&\S+))? *$/.test(rest)) return keyColumn + 2;
  return /^([^\s"'[{]+: |[|>])/.test(rest) ? keyColumn : indent.length;
}

function beforeCursor({ doc, selection }) {
  return doc.sliceString(doc.lineAt(selection.main.from).from, selection.main.from);
}

function insertLine(view) {
  const { state } = view;
  if (state.selection.ranges.length > 1) return false;
  const text = `\n${" ".repeat(nextColumn(beforeCursor(state)))}`;
  view.dispatch(state.replaceSelection(text), { scrollIntoView: true, userEvent: "input" });
  return true;
}

// After `- name: web` and Enter, the cursor is below `name`. A dash there can only begin the list's next entry.
function alignDash(view, from, to, text) {
  const { doc } = view.state;
  const line = doc.lineAt(from);
  if (text !== "-" || from !== to || to !== line.to || !/^ {2,}$/.test(line.text)) return false;
  const entry = `${line.text.slice(2)}-`;
  for (let number = line.number - 1; number > 0; number--) {
    const above = doc.line(number).text;
    if (!/^ *(- )?[\w./-]+: +[^\s|>#&]/.test(above)) return false;
    if (above.startsWith(`${entry} `)) {
      const selection = { anchor: line.from + entry.length };
      view.dispatch({ changes: { from: line.from, to, insert: entry }, selection, userEvent: "input.type" });
      return true;
    }
    if (above.search(/[^ -]/) !== line.length) return false;
  }
  return false;
}

// Returns how many lines of a cell precede its file. Commands count lines from there, so the gutter does too.
function magicLines({ doc }) {
  for (let number = 1; number <= doc.lines; number++) if (doc.line(number).text.startsWith("%%")) return number;
  return 0;
}

function keyBindings(suggestions, headerLines, isYaml) {
  const open = (list) => Boolean(list.open());
  const followsText = (state) => state.selection.main.empty && beforeCursor(state).trim() !== "";
  const actions = {
    Tab: (list, view) => list.accept() || (followsText(view.state) && open(list)),
    "Ctrl-Space": open,
    Enter: (list, view) => list.accept() || (isYaml && insertLine(view)),
    ArrowDown: (list) => list.select(list.index + 1),
    ArrowUp: (list) => list.select(list.index - 1),
    Escape: (list) => list.close(),
  };
  return Object.entries(actions).map(([key, action]) => ({
    key,
    stopPropagation: true,
    run(view) {
      const { state } = view;
      const isInFile = state.doc.lineAt(state.selection.main.head).number > headerLines(state);
      return isInFile && !state.readOnly && action(view.plugin(suggestions), view);
    },
  }));
}

function extensionsFor(codeMirror, request, model, fileName) {
  const { EditorView, Prec, ViewPlugin, indentUnit, keymap, lineNumbers } = codeMirror;
  if (![YAML, DOCKERFILE].includes(model.mimeType)) return [];
  const isYaml = model.mimeType === YAML;
  const headerLines = model.type === "code" ? magicLines : () => 0;
  const fetchCompletions = (before, after) => request("editor/completions", "", { name: fileName(), before, after });
  async function fetchProblems(state) {
    const problems = await request("editor/problems", "", { name: fileName(), text: state.doc.toString() });
    return problems.map((problem) => ({ ...problem, line: problem.line + headerLines(state) }));
  }
  const suggestions = ViewPlugin.define((view) => new Suggestions(view, fetchCompletions));
  const bindings = keyBindings(suggestions, headerLines, isYaml);
  return [
    suggestions,
    Prec.highest([indentUnit.of("  "), keymap.of(bindings)]),
    // JupyterLab's own handler precedes every keymap, and leaves a cell on an arrow key in its last line.
    Prec.highest(
      EditorView.domEventHandlers({
        keydown: (event, view) =>
          view.plugin(suggestions).items.length > 0 && codeMirror.runScopeHandlers(view, event, "editor"),
      }),
    ),
    isYaml ? EditorView.inputHandler.of(alignDash) : [],
    EditorView.editorAttributes.of({ class: "lk-editor" }),
    lineNumbers({
      formatNumber: (line, state) => (line > headerLines(state) ? String(line - headerLines(state)) : ""),
    }),
    problemMarks(codeMirror, model, fetchProblems),
  ];
}

// Returns an extension that is built again whenever the model's language changes.
function followLanguage({ Compartment, ViewPlugin }, model, build) {
  const compartment = new Compartment();
  const follower = ViewPlugin.define((view) => {
    let mimeType = model.mimeType;
    function rebuild() {
      if (model.isDisposed || mimeType === model.mimeType) return;
      mimeType = model.mimeType;
      view.dispatch({ effects: compartment.reconfigure(build()) });
    }
    const schedule = () => queueMicrotask(rebuild); // typing changes the language during an update
    model.mimeTypeChanged.connect(schedule);
    return { destroy: () => model.mimeTypeChanged.disconnect(schedule) };
  });
  return [compartment.of(build()), follower];
}

export async function makePlugin(loadShared) {
  await loadStyles("editor");
  const { EditorExtensionRegistry, IEditorExtensionRegistry } = await loadShared("@jupyterlab/codemirror");
  const { IEditorTracker } = await loadShared("@jupyterlab/fileeditor");
  const packages = ["@codemirror/state", "@codemirror/view", "@codemirror/language"];
  const codeMirror = Object.assign({}, ...(await Promise.all(packages.map(loadShared))));
  const request = await connect(loadShared);
  return {
    id: "labkit:editor",
    autoStart: true,
    requires: [IEditorExtensionRegistry],
    optional: [IEditorTracker],
    activate(_, registry, files) {
      registry.addExtension({
        name: "labkit:editor",
        factory({ model }) {
          const fileName = () => files?.find((file) => file.content.model === model)?.context.path ?? "";
          const build = () => extensionsFor(codeMirror, request, model, fileName);
          return EditorExtensionRegistry.createImmutableExtension(followLanguage(codeMirror, model, build));
        },
      });
      // JupyterLab does not know names such as `web.Dockerfile`.
      files?.widgetAdded.connect(async (_, { context }) => {
        await context.ready;
        const type = typeOfFile(context.path);
        if (type === YAML || (type === DOCKERFILE && context.model.mimeType === "text/plain"))
          context.model.mimeType = type;
      });
    },
  };
}
