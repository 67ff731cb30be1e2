// The SVG markup of the servers' logs.

import { esc } from "./raftdrawing.js";

const CELL = 27;

// Draws the logs of all servers in a panel `width` pixels wide: as many of the last entries as fit.
export function logsAt({ trace, at }, width) {
  const rows = trace.nodes.map((node) => [node, trace.state(node, at)]).filter(([, s]) => s);
  const leader = rows
    .map(([, s]) => s)
    .filter((s) => s.up && s.role === "leader" && !s.paused)
    .sort((a, b) => b.term - a.term)[0];
  const isCrowded = rows.length > 5; // one line per server
  const names = Math.max(...rows.map(([node]) => 9 * trace.name(node).length)) + 8;
  const left = 12 + (isCrowded ? names : 0),
    row = isCrowded ? 29 : 50,
    cells = Math.floor((width - left - 10) / CELL);
  const last = Math.max(0, ...rows.map(([, s]) => s.first + s.log.length - 1)),
    start = Math.max(1, last - cells + 1),
    bottom = 52 + rows.length * row;
  const box = (x, y, w, height, isCommitted) =>
    `<rect x="${x}" y="${y}" width="${w}" height="${height}" rx="4" class="lkr-cell${isCommitted ? " committed" : ""}"/>`;
  const parts = [
    `<rect x="1" y="2" width="${width - 2}" height="${bottom + 24}" rx="10" fill="var(--panel)" stroke="var(--soft)" stroke-dasharray="5 4"/>`,
    '<text x="12" y="23" font-size="14" class="b">Log <tspan font-size="12" font-weight="400">(the term of each entry)</tspan></text>',
    `${box(12, bottom + 4, 16, 14, true)}<text x="33" y="${bottom + 16}" font-size="12">committed</text>`,
    `${box(112, bottom + 4, 16, 14, false)}<text x="133" y="${bottom + 16}" font-size="12">not committed</text>`,
  ];
  for (let index = start; index < start + cells; index++)
    parts.push(
      `<text x="${left + (index - start + 0.5) * CELL - 1.5}" y="44" font-size="12" text-anchor="middle" class="s">${last > 999 && index % 2 ? "" : index}</text>`,
    );
  rows.forEach(([node, s], number) => {
    const top = 52 + number * row + (isCrowded ? 0 : 19),
      baseline = isCrowded ? top + 16 : top - 7,
      peer = leader?.peers[node];
    const progress = peer ? ` · matchIndex ${peer[1]}, nextIndex ${peer[0]}` : "";
    const known = [
      `committed ${s.commit}, applied ${s.applied}${progress}`,
      `committed ${s.commit}${progress}`,
      `committed ${s.commit}`,
    ];
    const facts = s.is_unread ? ["unknown until it starts", "unknown"] : known;
    parts.push(
      `<g><title>${esc(facts[0])}</title><text x="12" y="${baseline}" font-size="13" class="b">${esc(trace.name(node))}</text>`,
    );
    if (!isCrowded)
      parts.push(
        `<text x="${12 + names}" y="${baseline}" font-size="12" class="s">${esc(facts.find((text) => 6.5 * text.length < width - names - 20) ?? "")}</text>`,
      );
    s.log.forEach((term, offset) => {
      const index = s.first + offset,
        x = left + (index - start) * CELL;
      if (index < start) return;
      const isCommitted = index <= s.commit;
      parts.push(
        `<g data-entry="${index}:${term}" pointer-events="all"><title>${esc(trace.describeEntry(`${index}:${term}`))}</title>`,
        box(x, top, CELL - 3, 22, isCommitted),
        `<text x="${x + CELL / 2 - 1.5}" y="${top + 15.5}" font-size="13" text-anchor="middle">${esc(term)}</text></g>`,
      );
    });
    if (peer && peer[1] >= start)
      parts.push(
        `<path d="M${left + (peer[1] - start + 1) * CELL - 12} ${top - 3}l5 6l5 -6z" fill="var(--fg)" stroke="var(--back)"><title>matchIndex: the log matches the leader’s up to here</title></path>`,
      );
    parts.push("</g>");
  });
  return { box: `0 0 ${width} ${bottom + 28}`, markup: parts.join("") };
}
