// A container's limits and privileges, and the form that asks what its seccomp filter does with a system call.

import { h } from "../common/base.js";
import { button } from "../common/controls.js";

const CAPABILITY_CLASSES = { held: "held", dropped: "gone" };

export function confinementPanel(group, form) {
  if (!group.confinement) return null;
  const { held, capabilities, filtered, gauges, seccomp, privileges, identity, closed } = group.confinement;
  return h(
    "div",
    { class: "lkn-hold", style: { "--ink": group.ink } },
    h("b", {}, `${held} of ${capabilities.length} capabilities · ${filtered ? "seccomp filter" : "no seccomp filter"}`),
    gauges.length
      ? h("div", { class: "lkn-gauges" }, gauges.map(gauge))
      : h("p", {}, "No cgroup: no accounting and no limits."),
    h("ul", { class: "lkn-caps", "aria-label": "capabilities" }, capabilities.map(capability)),
    h("div", {}, `${seccomp}; ${privileges}.`),
    h("div", {}, `${identity}; ${closed}.`),
    form,
  );
}

function gauge({ name, text, share, note }) {
  const level = share === null ? null : h("i", { style: { width: `${Math.max(1, share * 100)}%` } });
  const bar = h("div", { class: level ? "lkn-bar" : "lkn-bar none", role: "presentation" }, level);
  return h("div", { class: "lkn-gauge" }, h("span", {}, name), text, bar, note ? h("span", {}, note) : null);
}

function capability({ name, state }) {
  return h("li", { class: CAPABILITY_CLASSES[state] ?? "", title: `CAP_${name}: ${state}` }, name);
}

// `typed` keeps the text of each group's field from one drawing to the next.
export function systemCallForm(model, group, typed) {
  if (group.kind === "box" || model.get("state").host.is_node) return null;
  const ask = () => {
    const call = (typed.get(group.id) || "").trim();
    if (call) model.send({ type: "verdict", group: group.id, call });
  };
  const input = h("input", {
    type: "text",
    spellcheck: "false",
    placeholder: "mount",
    value: typed.get(group.id) || "",
    "data-key": `${group.id}/ask`,
    oninput: (event) => typed.set(group.id, event.target.value),
    onkeydown: (event) => {
      event.stopPropagation();
      if (event.key === "Enter") ask();
    },
  });
  const submit = button("What happens?", ask, { "data-key": `${group.id}/go` });
  const answer = model.get("verdict");
  return [
    h("div", { class: "lkn-ask lk-needs-kernel" }, h("label", {}, "system call ", input), submit),
    h("div", { class: "lkn-verdict", role: "status" }, answer?.group === group.id ? verdict(answer) : null),
  ];
}

function verdict({ allowed, text }) {
  if (allowed === null) return text;
  return [h("b", { class: allowed ? "yes" : "no" }, allowed ? "✔ " : "✘ "), text];
}
