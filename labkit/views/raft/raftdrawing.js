// The Raft view's styles, and the SVG markup of the server logs and the Lamport diagram.

const CSS = `
.lkr{${THEME};padding:4px 2px;max-width:944px}
.lkr *{box-sizing:border-box}.lkr [hidden]{display:none}
.lkr summary{cursor:pointer;width:fit-content;padding:3px 0}
.lkr-head,.lkr-bar,.lkr-act{display:flex;flex-wrap:wrap;align-items:center;gap:6px 8px}
.lkr-head{margin:0 0 2px;gap:4px 12px}
.lkr-title{font-size:16px;font-weight:650;margin-right:auto;display:flex;align-items:center;gap:9px}
.lkr-live{width:9px;height:9px;border-radius:50%;background:#009E73;flex:none}
.lkr-live.off{background:transparent;border:2px solid var(--soft)}
.lkr label{color:var(--soft);font-size:12px}
.lkr select,.lkr button,.lkr input[type=text]{font:inherit;font-size:12px;color:var(--fg);background:var(--back);border:1px solid var(--soft);border-radius:6px;padding:2px 8px;min-height:26px}
.lkr button{cursor:pointer}.lkr button.main{background:var(--fg);color:var(--back);min-width:5.6em}
.lkr button:disabled,.lkr input:disabled{opacity:.45;cursor:not-allowed}
.lkr :is(button,select,input):focus-visible,.lkr svg:focus-visible{outline:2px solid var(--focus);outline-offset:2px}
.lkr-note{font-size:14.5px;font-weight:600;min-height:1.45em}
.lkr-say{min-height:2.9em;font-size:14px}
.lkr-main{display:flex;flex-wrap:wrap;justify-content:center;align-items:start;gap:4px 10px}
.lkr-main>*{flex:none;max-width:100%}
.lkr svg{display:block;height:auto}.lkr .fly{pointer-events:none}
.lkr svg text{fill:var(--fg);font-family:inherit}
.lkr svg .s{fill:var(--soft)}.lkr svg .b{font-weight:650}.lkr svg .h{paint-order:stroke;stroke:var(--back);stroke-width:4px;stroke-linejoin:round}
.lkr-node{cursor:pointer;outline:none}
.lkr-node:focus-visible .ring{stroke:var(--focus);stroke-width:3;stroke-dasharray:none;opacity:1}
.lkr-node[aria-pressed=true] .ring{stroke:var(--fg);stroke-width:2;opacity:1}
.lkr-node .ring{fill:none;opacity:0;stroke:var(--fg);stroke-dasharray:3 3}
.lkr-off{cursor:pointer}
.lkr-bar{margin:2px 0}.lkr-bar input[type=range]{flex:1 1 120px;min-width:100px;accent-color:var(--fg)}
.lkr-when{font-variant-numeric:tabular-nums;color:var(--soft);font-size:12px;min-width:13em;text-align:right}
.lkr-act{border-top:1px solid var(--line);padding-top:7px;margin-top:7px}
.lkr-act .why{font-size:12.5px}
.lkr-done{font-size:12.5px}
.lkr-history{overflow-x:auto}.lkr-lam{width:100%;min-width:900px;cursor:crosshair;touch-action:none}
.lkr-warn{${WARNING}}
.lkr-legend{display:flex;flex-wrap:wrap;gap:2px 14px;color:var(--soft);font-size:12px;margin:2px 0}
.lkr-legend span{display:inline-flex;align-items:center;gap:5px}.lkr-legend i{width:11px;height:11px;border-radius:50%}
.lkr-sr{${UNSEEN}}
`;

const CELL = 27,
  RING_HEIGHT = 350,
  EVENTS_MAX = 30_000;
const SPEEDS = [
  [0.02, "1/50"],
  [0.05, "1/20"],
  [0.1, "1/10"],
  [0.25, "1/4"],
  [0.5, "1/2"],
  [1, "1"],
  [2, "2"],
];
const LIGHT_TEXT = new Set(["#0072B2"]);
const esc = (text) => String(text).replace(/[&<>"']/g, (c) => `&#${c.charCodeAt(0)};`);
const n1 = (x) => x.toFixed(1);
const LEFT = 84,
  RIGHT = 888;

// Draws the logs of all servers in a panel `width` pixels wide: as many of the last entries as fit.
function logsAt(trace, at, { width, colour, ink }) {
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
  const box = (x, y, w, height, term, isCommitted) =>
    `<rect x="${x}" y="${y}" width="${w}" height="${height}" rx="4" fill="${isCommitted ? colour(term) : "none"}" stroke="${colour(term)}" stroke-width="2"${isCommitted ? "" : ' stroke-dasharray="3 2"'}/>`;
  const parts = [
    `<rect x="1" y="2" width="${width - 2}" height="${bottom + 24}" rx="10" fill="var(--panel)" stroke="var(--soft)" stroke-dasharray="5 4"/>`,
    '<text x="12" y="23" font-size="14" class="b">Log <tspan font-size="12" font-weight="400">(the term of each entry)</tspan></text>',
    `${box(12, bottom + 4, 16, 14, 0, true)}<text x="33" y="${bottom + 16}" font-size="12">committed</text>`,
    `${box(112, bottom + 4, 16, 14, 0, false)}<text x="133" y="${bottom + 16}" font-size="12">not committed</text>`,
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
    const facts = [
      `committed ${s.commit}, applied ${s.applied}${progress}`,
      `committed ${s.commit}${progress}`,
      `committed ${s.commit}`,
    ];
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
        box(x, top, CELL - 3, 22, term, isCommitted),
        `<text x="${x + CELL / 2 - 1.5}" y="${top + 15.5}" font-size="13" text-anchor="middle"${isCommitted ? ` style="fill:${ink(term)}"` : ""}>${esc(term)}</text>`,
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

// Draws the messages exchanged around time `t`. `span` is the time from LEFT to RIGHT; events after `horizon` are not
// known yet.
function lamportAt(trace, { at, t, colour, messageColour, marked, horizon: knownUntil }) {
  const nodes = trace.nodes,
    lane = nodes.length <= 5 ? 28 : 21,
    width = 1.25e9,
    begin = Math.max(trace.time(0), t - 0.72 * width),
    end = begin + width;
  const x = (ns) => LEFT + ((RIGHT - LEFT) * (ns - begin)) / width,
    y = new Map(nodes.map((node, i) => [node, 30 + i * lane]));
  const now = Math.min(t, end),
    parts = [
      `<text x="0" y="12" font-size="12" class="b">Lamport diagram</text><text x="${RIGHT}" y="12" font-size="11" text-anchor="end" class="s">${(begin / 1e9).toFixed(2)} s to ${(end / 1e9).toFixed(2)} s</text>`,
    ];
  const horizon = Math.min(end, knownUntil);
  for (const node of nodes) {
    parts.push(`<text x="0" y="${y.get(node) + 4}" font-size="11.5">${esc(trace.name(node))}</text>`);
    const steps = trace.steps.get(node),
      states = trace.states.get(node);
    for (let i = Math.max(0, upTo(steps, trace.atTime(begin))); i < steps.length; i++) {
      const s = states[i],
        from = Math.max(begin, trace.time(steps[i])),
        to = Math.min(horizon, i + 1 < steps.length ? trace.time(steps[i + 1]) : horizon);
      if (from >= horizon) break;
      if (!s.up || to <= from) continue;
      const w = s.role === "leader" ? 7 : s.role === "follower" ? 1.5 : 4;
      parts.push(
        `<path d="M${n1(x(from))} ${y.get(node)}H${n1(x(to))}" stroke="${colour(s.term)}" stroke-width="${w}"${s.paused ? ' stroke-dasharray="3 4"' : ""}/>`,
      );
    }
  }
  for (let i = upTo(trace.flights, trace.atTime(end), (f) => f.start); i >= 0; i--) {
    const f = trace.flights[i];
    if (f.sent < begin - 2.5e9) break;
    if (!y.has(f.from) || !y.has(f.to)) continue;
    const unheard = trace.unanswered(f, now);
    const ended = unheard
      ? f.sent + Math.min(trace.tick, 2.5e7)
      : f.ended === Infinity
        ? Math.max(f.sent + 4e7, Math.min(now, end))
        : f.lost && f.ended === f.sent
          ? f.sent + 2.5e7
          : f.ended;
    if (ended < begin || f.sent > horizon) continue;
    const lost = f.lost || unheard,
      stop = lost ? 0.5 : 1,
      quiet = ["heartbeat", "success"].includes(messageName(f.message));
    let x1 = x(f.sent),
      y1 = y.get(f.from),
      x2 = x1 + stop * (x(ended) - x1),
      y2 = y1 + stop * (y.get(f.to) - y1);
    if (x1 < LEFT) {
      y1 += ((y2 - y1) * (LEFT - x1)) / (x2 - x1 || 1);
      x1 = LEFT;
    }
    if (x2 < LEFT) continue;
    if (x2 > RIGHT) {
      y2 = y1 + ((y2 - y1) * (RIGHT - x1)) / (x2 - x1);
      x2 = RIGHT;
    }
    parts.push(
      `<g opacity="${f.sent > now ? 0.22 : quiet ? 0.5 : 1}"><path d="M${n1(x1)} ${n1(y1)}L${n1(x2)} ${n1(y2)}" stroke="${messageColour(f.message)}" stroke-width="${quiet ? 1 : 1.8}"${lost ? ' stroke-dasharray="4 3"' : ""}/>` +
        (lost
          ? `<path d="M${n1(x2 - 3.5)} ${n1(y2 - 3.5)}l7 7m0 -7l-7 7" stroke="var(--fg)"/>`
          : `<circle cx="${n1(x2)}" cy="${n1(y2)}" r="2.5" fill="${messageColour(f.message)}"/>`) +
        "</g>",
    );
  }
  const bottom = 30 + nodes.length * lane - 14;
  parts.push(`<path d="M${n1(x(now))} 18V${bottom}" stroke="var(--fg)" stroke-width="1.5"/>`);
  const e = trace.events[at];
  if (marked && e?.node)
    parts.push(
      `<circle cx="${n1(x(e.t_ns))}" cy="${y.get(e.node)}" r="5.5" fill="none" stroke="var(--fg)" stroke-width="2"/>`,
    );
  return { span: [begin, end], box: `0 0 900 ${bottom + 6}`, markup: parts.join("") };
}
