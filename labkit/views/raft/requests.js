// The field that submits a client's request to a live cluster, and the line with the replies to the explorer.

import { h } from "../common/base.js";
import { button } from "../common/controls.js";

export class RequestBar {
  constructor(send) {
    this.send = send;
    this.input = h("input", {
      type: "text",
      value: "hello",
      "aria-label": "What the request writes",
      size: "12",
      onkeydown: (event) => {
        event.stopPropagation();
        if (event.key === "Enter") this.propose();
      },
    });
    this.submit = button("Submit a request", () => this.propose(), { "data-act": "propose" });
    this.reason = h("span", { class: "why" });
    this.status = h("span", { class: "lkr-done", role: "status" });
    this.element = h(
      "div",
      { class: "lkr-row lk-needs-kernel", role: "group", "aria-label": "Requests" },
      this.input,
      this.submit,
      this.reason,
      this.status,
    );
  }

  propose() {
    this.report("Sending the request…");
    this.send({ type: "propose", value: this.input.value });
  }

  report(text) {
    this.status.textContent = text;
  }

  draw(state) {
    const isLive = state.mode === "live";
    this.input.hidden = this.submit.hidden = !isLive;
    this.reason.textContent = isLive || state.tour ? "" : state.why;
  }
}
