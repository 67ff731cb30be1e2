// The table of the host's or a container's processes. `inside` adds the PIDs of the container's own namespace.

import { h } from "../common/base.js";

export function processTable(processes, { inside }) {
  const columns = inside ? ["p", "i", "u", null] : ["p", "u", null];
  const titles = inside ? ["PID outside", "inside", "user", "command"] : ["PID", "user", "command"];
  const widths = columns.map((name) => h("col", { class: name }));
  const headings = titles.map((title) => h("th", { scope: "col" }, title));
  const rows = processes.map((process) => processRow(process, inside));
  const table = h("table", {}, h("colgroup", {}, widths), h("thead", {}, h("tr", {}, headings)), h("tbody", {}, rows));
  return h("div", { class: "lkn-scroll" }, table);
}

function processRow(process, inside) {
  const { pid, user, command, depth, differs } = process;
  const innerPid = process.inside === null ? h("span", { class: "d" }, "–") : h("b", {}, process.inside);
  return h(
    "tr",
    {},
    h("td", {}, pid),
    inside ? h("td", { class: "in" }, innerPid) : null,
    h("td", {}, user),
    h("td", { title: command }, treeBranch(depth), command, differenceChip(differs, inside)),
  );
}

function treeBranch(depth) {
  return depth ? h("span", { class: "d t", style: { "padding-left": `${(depth - 1) * 14}px` } }, "└\u00a0") : null;
}

function differenceChip(kinds, inside) {
  if (!kinds.length) return null;
  const title = inside
    ? "this process is in other namespaces of these kinds than the tiles above show"
    : "this process is outside the lab’s host, on the machine itself";
  return h("span", { class: "lkn-chip", title }, `${inside ? "≠" : "machine’s"} ${kinds.join(", ")}`);
}
