// The review: a tab that shows the due questions, one card at a time.

import { loadStyles, element } from "./elements.js";
import { connect } from "./requests.js";
import { chooseByNumber, isPlainKey } from "./question.js";
import { inline, questionBox } from "./question_box.js";

const COMMAND = "labkit:review";

const button = (text, click) => element("button.lkp-button.lkp-primary", { click }, text);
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
    const box = questionBox(card.is_why ? "why" : "prediction", card, (choice) => {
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
  await loadStyles("cards", "buttons", "question", "review");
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
      app.commands.addCommand(COMMAND, { label: "Review Due Questions", execute });
      palette?.addItem({ command: COMMAND, category: "Course" });
    },
  };
}
