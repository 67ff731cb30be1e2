// The review: a tab that shows the due questions, one card at a time.

import { addStyle, element } from "./elements.js";
import { connect } from "./requests.js";
import { chooseByNumber, inline, isPlainKey, QUESTION_STYLE, questionBox } from "./question.js";

const COMMAND = "labkit:review";
const STYLE = `
.lk-review{overflow:auto!important;outline:0;background:var(--jp-layout-color0);color:var(--jp-content-font-color1);font:var(--jp-content-font-size1)/1.5 var(--jp-content-font-family)}
.lk-review article{max-width:1100px;margin:0 auto;padding:12px 24px}
.lk-review article>h2{margin:0;font-size:1.3em}
.lk-review-card{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(380px,100%),1fr));gap:8px 24px;align-items:start;padding:12px 16px;border:1px solid var(--jp-border-color1);border-radius:8px}
.lk-review-card>*>h3{margin:4px 0;font-size:1em}
.lk-review .jp-RenderedHTMLCommon{padding:0}
.lk-review-code{margin:8px 0;padding:6px 10px;border:1px solid var(--jp-border-color2);background:var(--jp-cell-editor-background);white-space:pre-wrap;overflow-wrap:anywhere;font:var(--jp-code-font-size)/1.35 var(--jp-code-font-family)}
.lk-review summary{margin-bottom:6px;cursor:pointer}
.lk-review-button{margin:8px 0;padding:6px 16px;border:0;border-radius:4px;background:#0b5cad;color:#fff;font:inherit;cursor:pointer}
.lk-review-button:disabled{opacity:.5;cursor:default}
.lk-review :is(button,summary):focus-visible{outline:2px solid var(--jp-brand-color1);outline-offset:2px}`;

const button = (text, click) => element("button.lk-review-button", { click }, text);
const code = (source) => element("pre.lk-review-code", {}, source);

class Deck {
  // `markdown(text, path)` returns a node, whose links are relative to `path`.
  constructor(node, request, markdown) {
    this.node = node;
    this.request = request;
    this.markdown = markdown;
  }

  show(title, ...children) {
    this.node.onkeydown = null;
    this.node.replaceChildren(element("article", {}, element("h2", {}, title), ...children));
    this.node.scrollTop = 0;
    this.node.focus();
  }

  showError(error) {
    const message = element("p", { role: "alert" }, `Cannot continue the review: ${error.message}.`);
    this.show(
      "Review",
      message,
      button("Try again", () => this.next()),
    );
  }

  async next() {
    try {
      const { card, due, summary, folder } = await this.request("review");
      if (card) this.showCard(card, due, (text) => this.markdown(text, `${folder}/${card.notebook}`));
      else this.show("No question is due", ...summary.map((line) => element("p", {}, line)));
    } catch (error) {
      this.showError(error);
    }
  }

  showCard(card, due, markdown) {
    const render = (cells) => cells.map(({ is_code, source }) => (is_code ? code(source) : markdown(source)));
    const context = element("div", {}, element("h3", {}, "What came before"));
    if (card.earlier.length)
      context.append(element("details", {}, element("summary", {}, "Earlier in this part"), ...render(card.earlier)));
    context.append(...render(card.context));
    const check = Object.assign(button("Check"), { disabled: true });
    const result = element("div", { role: "status" }, check);
    const box = questionBox(card, (choice) => {
      check.disabled = false;
      check.onclick = async () => {
        this.node.focus();
        check.disabled = box.firstChild.disabled = true;
        try {
          this.showVerdict(result, await this.request("review/answer", { key: card.key, choice }), markdown, due);
        } catch (error) {
          this.showError(error);
        }
      };
    });
    const question = element("div", {}, element("h3", {}, "The experiment"), code(card.experiment), box, result);
    this.show(
      `Review: ${due} ${due === 1 ? "question" : "questions"} left`,
      element(
        "p",
        {},
        `From chapter ${card.chapter}`,
        element("br"),
        "Click an answer and Check, or press its number and Enter.",
      ),
      element("div.lk-review-card", {}, context, question),
    );
    this.node.onkeydown = (event) => {
      chooseByNumber(box, event);
      if (event.key === "Enter" && isPlainKey(event) && !event.target.closest("a,button,summary")) check.click();
    };
  }

  showVerdict(node, { verdict, explanation, schedule }, markdown, due) {
    const next = button(due > 1 ? "Next question" : "Finish", () => this.next());
    const heading = element("p", {}, element("strong", {}, ...inline(verdict)));
    node.replaceChildren(heading, markdown(explanation), element("div", {}, schedule), next);
    next.focus();
  }
}

export async function makePlugin(loadShared) {
  const { IRenderMimeRegistry, MimeModel, RenderMimeRegistry } = await loadShared("@jupyterlab/rendermime");
  const { ICommandPalette } = await loadShared("@jupyterlab/apputils");
  const { Widget } = await loadShared("@lumino/widgets");
  const request = await connect(loadShared);
  return {
    id: COMMAND,
    autoStart: true,
    requires: [IRenderMimeRegistry],
    optional: [ICommandPalette],
    activate(app, registry, palette) {
      let tab;
      function markdown(text, path) {
        const resolver = new RenderMimeRegistry.UrlResolver({ path, contents: app.serviceManager.contents });
        const renderer = registry.clone({ resolver }).createRenderer("text/markdown");
        renderer.renderModel(new MimeModel({ data: { "text/markdown": text } })); // untrusted, so it is sanitized
        tab.disposed.connect(() => renderer.dispose());
        return renderer.node;
      }
      // `root` is the course copy, or any file in it.
      function execute({ root = app.shell.currentWidget?.context?.path ?? "" }) {
        tab?.dispose();
        tab = new Widget();
        tab.id = "labkit-review";
        Object.assign(tab.title, { label: "Review", closable: true });
        tab.addClass("lk-review");
        tab.node.tabIndex = 0;
        tab.onActivateRequest = () => tab.node.focus();
        app.shell.add(tab, "main");
        app.shell.activateById(tab.id);
        const deck = new Deck(tab.node, (route, body) => request(route, root, body), markdown);
        deck.show("Review", "Looking for due questions…");
        return deck.next();
      }
      addStyle(QUESTION_STYLE + STYLE);
      app.commands.addCommand(COMMAND, { label: "Review Due Questions", execute });
      palette?.addItem({ command: COMMAND, category: "Course" });
    },
  };
}
