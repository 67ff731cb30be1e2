// Marks the lines of an editor that have an error, each with its message.

import { element } from "./elements.js";
import { parseWritefile } from "./languages.js";

const PAUSE_MS = 700;

function decorate({ Decoration, WidgetType }, doc, problems) {
  const ranges = problems.flatMap(({ line, message, hint }) => {
    const { from, to } = doc.line(Math.min(line, doc.lines));
    const widget = new WidgetType();
    widget.toDOM = () => element("div.lk-problem", { role: "status" }, hint ? `${message}: ${hint}` : message);
    return [
      Decoration.line({ class: "lk-problem-line" }).range(from),
      Decoration.widget({ widget, block: true, side: 1 }).range(to),
    ];
  });
  return Decoration.set(ranges, true);
}

// A lesson may ask what is wrong with a cell, so its marks wait until a command has read it.
const wasTried = (model) =>
  model.type !== "code" || (model.executionCount && !parseWritefile(model.sharedModel.source));

// The line that is being typed is not wrong yet, nor is the key above that waits for it.
const isUnfinished = (doc, line, typedLine) =>
  line === typedLine || (line === typedLine - 1 && /: *$/.test(doc.line(line).text));

// Returns the CodeMirror extension. `fetchProblems(state)` asks the server.
export function problemMarks(codeMirror, model, fetchProblems) {
  const { Decoration, EditorView, StateEffect, StateField, ViewPlugin } = codeMirror;
  const show = StateEffect.define();
  const marks = StateField.define({
    create: () => Decoration.none,
    update(previous, { effects, changes, newDoc }) {
      const effect = effects.find((candidate) => candidate.is(show));
      return effect ? decorate(codeMirror, newDoc, effect.value) : previous.map(changes);
    },
    provide: (field) => EditorView.decorations.from(field),
  });
  const checker = ViewPlugin.define((view) => {
    let timer;
    let isEdited = false;
    let typedLine = 0;
    async function check() {
      if (!isEdited && !wasTried(model)) return;
      const { state } = view;
      const problems = await fetchProblems(state).catch(() => []); // JupyterLab reports a lost server itself
      if (view.state.doc !== state.doc) return;
      const finished = problems.filter(({ line }) => !isUnfinished(state.doc, line, typedLine));
      // A parser stops at an unfinished line, and the other marks should not flicker meanwhile.
      if (finished.length || !problems.length) view.dispatch({ effects: show.of(finished) });
    }
    function schedule() {
      clearTimeout(timer);
      timer = setTimeout(check, PAUSE_MS);
    }
    model.stateChanged?.connect(schedule);
    schedule();
    return {
      update({ docChanged, state, transactions }) {
        const line = view.hasFocus ? state.doc.lineAt(state.selection.main.head).number : 0;
        if (!docChanged && (!typedLine || line === typedLine)) return;
        isEdited = true;
        typedLine = transactions.some((change) => change.isUserEvent("input") || change.isUserEvent("delete"))
          ? line
          : 0;
        schedule();
      },
      destroy() {
        clearTimeout(timer);
        model.stateChanged?.disconnect(schedule);
      },
    };
  });
  return [marks, checker];
}
