// Shows the layers view. Python draws the frames (story.py) and provides all text (state.py); this module steps through
// the frames with the controls of steps.js, and lays out the details: digests, the file tree and differing files.

const CSS = `
.lky{${THEME};padding:4px 2px;max-width:944px;container-type:inline-size}
.lky *{box-sizing:border-box}
.lky-head{display:flex;flex-wrap:wrap;align-items:center;gap:4px 16px;margin:0 0 6px}
.lky-title{font-size:16px;font-weight:650;display:flex;align-items:center;gap:9px;overflow-wrap:anywhere}
.lky-live{width:9px;height:9px;border-radius:50%;background:#009E73;flex:none}
.lky-live.off{background:transparent;border:2px solid #D55E00}
.lky-facts{color:var(--soft);font-size:12.5px;display:flex;gap:4px 14px;flex-wrap:wrap;margin-left:auto}
.lky-cols{display:grid;grid-template-columns:minmax(0,1fr);gap:12px;align-items:start}
@container (min-width:860px){.lky-cols{grid-template-columns:minmax(0,1fr) minmax(0,1.08fr)}}
.lky-col{min-width:0}
.lky h2{font-size:12px;font-weight:600;color:var(--soft);margin:0 0 6px!important}
.lky-layer{all:unset;box-sizing:border-box;display:grid;grid-template-columns:30px minmax(0,1fr) auto;gap:1px 10px;width:100%;padding:8px 12px 7px 9px;cursor:pointer;
border:1px solid var(--line);border-radius:9px;background:var(--panel);margin-bottom:5px}
.lky-layer.own,.lky-layer.init{border-style:dashed;border-color:var(--soft)}
.lky-layer[aria-expanded=true]{border-color:var(--fg);border-bottom-left-radius:0;border-bottom-right-radius:0;margin-bottom:0}
.lky-layer:focus-visible,.lky-tree:focus-visible,.lky-scene:focus-visible,.lky summary:focus-visible{outline:2.5px solid var(--focus);outline-offset:1px}
.lky-no{display:inline-grid;place-items:center;border-radius:5px;font-weight:650;background:var(--own);color:var(--ink);min-width:24px;height:24px;font-size:13px;grid-row:span 2;align-self:start}
.lky-no.none{background:transparent;border:1.5px dashed var(--soft);color:var(--soft)}
.lky-code{font:12px/1.5 var(--mono);white-space:nowrap;overflow:hidden;text-overflow:ellipsis}
.lky-code.say{font-family:inherit;font-size:13px}
.lky-size{font-weight:600;font-variant-numeric:tabular-nums}
.lky-sum{grid-column:2/4;display:flex;gap:12px;align-items:center;color:var(--soft);font-size:12px;min-width:0}
.lky-bar{flex:none;width:90px;height:7px;border:1px solid var(--line);border-radius:4px;overflow:hidden}
.lky-bar i{display:block;height:100%;background:var(--own)}
.lky-main{display:flex;flex-direction:column;max-height:606px}
.lky-scene{overflow:auto;border-radius:9px}
.lky svg{display:block;width:100%;min-width:600px;height:auto}
.lky svg text{fill:var(--fg);font-family:var(--jp-ui-font-family,system-ui,sans-serif)}
.lky svg .m{font-family:var(--mono)}.lky svg .s{fill:var(--soft)}.lky svg .b{font-weight:600}
.lky svg>g{transition:transform .7s ease-in-out,opacity .5s}
.lky-topics{display:flex;flex-wrap:wrap;gap:4px;margin-left:auto}
.lky .lky-topics button{border-color:var(--line);border-radius:13px;font-weight:500}
.lky .lky-topics button[aria-pressed=true]{background:var(--fg);color:var(--back)}
.lky .lks-bar{margin-bottom:0}
.lky .lks-say{flex-basis:100%;padding:0;font-size:14px}
.lky summary{cursor:pointer;color:var(--soft);margin:2px 0}
.lky details[open]>summary{margin-bottom:8px}
.lky-more{border:1px solid var(--fg);border-top:0;border-radius:0 0 9px 9px;padding:7px 12px 8px;margin:0 0 6px;font-size:12px;background:var(--back)}
.lky-hash{display:grid;grid-template-columns:6em minmax(0,1fr);gap:1px 8px;margin:0 0 6px;font-size:11.5px}
.lky-hash dt{color:var(--soft);font-weight:400;margin:0;padding:0}.lky-hash dd{margin:0;padding:0;font-family:var(--mono);font-size:11px;overflow-wrap:anywhere}
.lky-deeds{list-style:none;margin:0;padding:0}
.lky-deeds li{display:grid;grid-template-columns:1.2em minmax(0,1fr) minmax(0,auto);gap:6px;margin:0;line-height:1.55}
.lky-deeds b,.lky-deeds code{font-family:var(--mono);font-size:11.5px;overflow-wrap:anywhere;background:none;padding:0;color:inherit}
.lky-deeds span{color:var(--soft);text-align:right}
.lky-meta{color:var(--soft);font-size:12px;margin:6px 2px;overflow-wrap:anywhere}
.lky-tree{max-height:430px;overflow:auto;border:1px solid var(--line);border-radius:9px;padding:4px 0;background:var(--back)}
.lky-row{display:grid;grid-template-columns:26px minmax(12em,1fr) 4.4em minmax(0,auto);gap:0 8px;align-items:center;padding:1px 10px 1px 6px;cursor:default;outline:none;border-left:3px solid transparent}
.lky-row.folder{cursor:pointer}
.lky-row .lky-no{min-width:20px;height:18px;font-size:11px;border-radius:4px;grid-row:auto;align-self:center}
.lky-row .n{font:12px/1.6 var(--mono);white-space:nowrap;overflow:hidden;text-overflow:ellipsis}
.lky-row .z,.lky-row .w{color:var(--soft);font-size:11.5px;white-space:nowrap;overflow:hidden;text-overflow:ellipsis}
.lky-row .z{text-align:right;font-variant-numeric:tabular-nums}
.lky-row.gone .n s{color:var(--soft)}
.lky-row.at{background:var(--panel);border-left-color:var(--focus)}
.lky.pick .lky-row:not(.same):not(.lit){opacity:.42}
.lky .t{display:inline-block;width:1.2em;color:var(--soft)}
.lky-say{margin-top:7px;color:var(--soft);font-size:12.5px;min-height:2.9em}
.lky-cmp{border-top:1px solid var(--line);margin-top:12px;padding-top:9px}
.lky-cmp h2{font-size:14px;color:var(--fg);font-weight:650}
.lky-warn{${WARNING};margin-bottom:10px}
.lky-sr{${UNSEEN}}
@keyframes lky-lit{0%,55%{box-shadow:inset 0 0 0 2px #D55E00;background:color-mix(in srgb,#D55E00 22%,transparent)}100%{box-shadow:inset 0 0 0 2px transparent}}
.lky-row.lit,.lky-layer.lit{animation:lky-lit 3.5s ease-out}
@media (prefers-reduced-motion:reduce){.lky svg>g{transition:none}}
`;

const colourStyle = (item) => (item.colour ? { "--own": item.colour, "--ink": item.ink } : { "--own": "var(--soft)" });

function render({ model, el }) {
  const view = newId();
  const id = `lky-${view}`;
  let selected = 0; // the layer that is unfolded
  let at = ""; // the path that has keyboard focus
  let current = ""; // the name of the frame that is shown
  const litUntil = new Map(); // path → when its highlight expires
  const frames = () => model.get("state").frames; // each [name, topic, caption, height, placements]
  const position = () =>
    Math.max(
      0,
      frames().findIndex(([name]) => name === current),
    );
  const topics = h("div", { class: "lky-topics", role: "group", "aria-label": "topics" });
  const steps = stepFrame({
    label: "steps",
    at: position,
    last: () => frames().length - 1,
    place: () => "",
    stepMs: 2600,
    go: (to) => {
      current = frames()[to][0];
      drawScene();
    },
    arrange: ({ back, play, next }, say) => [back, play, next, topics, say],
  });
  const head = h("div", { class: "lky-head" });
  const warning = h("div", { class: "lky-warn", role: "status" });
  const svg = s("svg", { "aria-hidden": "true" });
  const scene = h("div", { class: "lky-scene", role: "img", tabindex: "0", onkeydown: steps.keys }, svg);
  const more = h("div");
  const details = h(
    "details",
    { ontoggle: () => draw() },
    h("summary", {}, "Details: all files, digests and changes"),
    more,
  );
  const root = h(
    "section",
    { class: "lky", "aria-label": "Layers view" },
    h("div", { class: "lky-main" }, head, warning, scene, steps.bar),
    details,
  );
  const spoken = h("div", { class: "lky-sr", "aria-live": "polite" });
  el.replaceChildren(styleElement(CSS + STEPS_CSS), root, spoken);

  function drawScene() {
    const [, topic, caption, , placements] = frames()[position()];
    svg.setAttribute("viewBox", `0 0 940 ${Math.max(...frames().map((frame) => frame[3]))}`); // the buttons stay in place
    scene.setAttribute("aria-label", caption);
    placeParts(svg, model.get("state").parts, placements);
    const names = [...new Set(frames().map((frame) => frame[1]))];
    if (topics.textContent !== names.join("")) {
      topics.replaceChildren(
        ...names.map((name) =>
          h(
            "button",
            { type: "button", onclick: () => steps.jump(frames().findIndex((frame) => frame[1] === name)) },
            name,
          ),
        ),
      );
    }
    for (const button of topics.children) button.setAttribute("aria-pressed", String(button.textContent === topic));
    steps.tell(caption);
  }

  const badge = (item) =>
    h(
      "span",
      { class: `lky-no${item.colour ? "" : " none"}`, style: colourStyle(item), "aria-hidden": "true" },
      String(item.number ?? item.layer),
    );

  function unfolded(layer) {
    return h(
      "div",
      { class: "lky-more", id: `${id}-${layer.number}` },
      layer.hashes.length
        ? h(
            "dl",
            { class: "lky-hash" },
            layer.hashes.flatMap((hash) => [
              h("dt", {}, hash.name),
              h("dd", {}, hash.value || "none until the image is pushed or saved", hash.note ? ` · ${hash.note}` : ""),
            ]),
          )
        : null,
      h(
        "ul",
        { class: "lky-deeds" },
        layer.deeds.map((change) =>
          h(
            "li",
            {},
            h("b", { "aria-label": change.how }, change.mark),
            h("code", {}, change.path),
            h("span", {}, change.words),
          ),
        ),
        layer.more
          ? h("li", {}, h("span"), h("span", { style: { "text-align": "left" } }, `and ${layer.more} more`))
          : null,
      ),
    );
  }

  function layerOf(layer, lit) {
    const open = selected === layer.number;
    return [
      h(
        "button",
        {
          class: `lky-layer${layer.kind === "writable" ? " own" : layer.kind === "init" ? " init" : ""}${lit && layer.kind === "writable" ? " lit" : ""}`,
          type: "button",
          style: colourStyle(layer),
          "data-key": `layer${layer.number}`,
          "aria-expanded": String(open),
          "aria-controls": `${id}-${layer.number}`,
          "aria-label": `layer ${layer.number}, ${layer.size}: ${layer.instruction}. ${layer.summary}`,
          onclick: () => {
            selected = open ? 0 : layer.number;
            draw();
          },
        },
        badge(layer),
        h(
          "span",
          { class: `lky-code${layer.kind === "image" ? "" : " say"}`, title: layer.instruction },
          layer.instruction,
        ),
        h("span", { class: "lky-size" }, layer.size),
        h(
          "span",
          { class: "lky-sum" },
          h(
            "span",
            { class: "lky-bar" },
            h("i", { style: { width: `${layer.share ? Math.max(2, layer.share * 100) : 0}%` } }),
          ),
          h("span", {}, layer.summary),
        ),
      ),
      open ? unfolded(layer) : null,
    ];
  }

  function rowOf(row) {
    const folder = row.kind === "folder";
    const name = row.gone ? h("s", {}, row.name) : row.name;
    return h(
      "div",
      {
        class: `lky-row${folder ? " folder" : ""}${row.gone ? " gone" : ""}${at === row.path ? " at" : ""}${selected && (row.layer === selected || row.layers.includes(selected)) ? " same" : ""}${litUntil.has(row.path) ? " lit" : ""}`,
        role: "treeitem",
        id: `${id}${row.path}`,
        "aria-level": String(row.depth + 1),
        "aria-expanded": folder ? String(row.open) : null,
        "aria-selected": String(at === row.path),
        "data-path": row.path,
        style: colourStyle(row),
        "aria-label": `${row.name}, ${row.gone ? "deleted, " : ""}layer ${row.layer}${row.size ? `, ${row.size}` : ""}${row.words ? `, ${row.words}` : ""}`,
        onclick: () => {
          at = row.path;
          root.querySelector(".lky-tree").focus({ preventScroll: true });
          if (folder) toggle(row);
          else follow(row);
          draw();
        },
      },
      row.kind === "note" ? h("span") : badge(row),
      h(
        "span",
        { class: "n", style: { "padding-left": `${row.depth * 15}px` }, title: row.path },
        h("span", { class: "t" }, folder ? (row.open ? "▾" : "▸") : ""),
        name,
      ),
      h("span", { class: "z" }, row.size),
      h("span", { class: "w", title: row.words }, row.words),
    );
  }

  function follow(row) {
    if (row.kind !== "file") return;
    model.send({ type: "follow", path: row.path });
    steps.jump(frames().findIndex(([, topic]) => topic === "Read"));
  }

  const toggle = (row) => model.send({ type: "toggle", path: row.path });

  function move(event) {
    const rows = model.get("state").rows.filter((row) => row.kind !== "note");
    const now = rows.findIndex((row) => row.path === at);
    const row = rows[now];
    let next = null;
    if (event.key === "ArrowDown") next = rows[Math.min(rows.length - 1, now + 1)];
    else if (event.key === "ArrowUp") next = rows[Math.max(0, now - 1)];
    else if (event.key === "Home") next = rows[0];
    else if (event.key === "End") next = rows[rows.length - 1];
    else if (event.key === "ArrowRight" && row?.kind === "folder") {
      if (row.open) next = rows[now + 1];
      else toggle(row);
    } else if (event.key === "ArrowLeft" && row) {
      if (row.open) toggle(row);
      else
        next =
          rows
            .slice(0, now)
            .reverse()
            .find((candidate) => candidate.depth < row.depth) ?? row;
    } else if ((event.key === "Enter" || event.key === " ") && row) {
      if (row.kind === "folder") toggle(row);
      else follow(row);
    } else return;
    event.preventDefault();
    event.stopPropagation(); // suppress the notebook's shortcuts
    if (next) at = next.path;
    draw();
    root.querySelector(".lky-row.at")?.scrollIntoView({ block: "nearest" });
  }

  function sentence(state) {
    const row = state.rows.find((candidate) => candidate.path === at);
    if (!row)
      return "Click a layer to see its digests and changes. In the tree, use the arrow keys; the number is the layer that a file comes from. Click a file, or press Enter, to trace its read in the picture above.";
    const where = row.layer ? `layer ${row.layer}` : "";
    return `${row.path} · ${row.gone ? "deleted" : where}${row.size ? ` · ${row.size}` : ""}${row.words ? ` · ${row.words}` : ""}`;
  }

  function comparison(other) {
    return h(
      "div",
      { class: "lky-cmp" },
      h("h2", {}, other.title),
      h("p", { class: "lky-meta" }, `Files: ${other.counts}.`),
      h(
        "ul",
        { class: "lky-deeds" },
        other.files.map((file) =>
          h(
            "li",
            {},
            h("b", { "aria-label": file.how }, file.mark),
            h("code", {}, file.path),
            h("span", {}, file.words),
          ),
        ),
        other.more
          ? h("li", {}, h("span"), h("span", { style: { "text-align": "left" } }, `and ${other.more} more`))
          : null,
      ),
    );
  }

  function light(state) {
    const now = Date.now();
    for (const path of state.lit)
      if (!litUntil.has(path)) {
        litUntil.set(path, now + 3500);
        setTimeout(() => litUntil.delete(path), 3600);
      }
    if (state.lit.length) spoken.textContent = `The container wrote ${state.lit.join(", ")}`;
  }

  function draw() {
    const state = model.get("state");
    if (!state.layers) return;
    head.replaceChildren(
      h(
        "div",
        { class: "lky-title" },
        h("span", { class: `lky-live${state.error ? " off" : ""}`, title: state.error ? "not live" : "live" }),
        state.title,
      ),
      h(
        "div",
        { class: "lky-facts" },
        state.facts.map((fact) => h("span", {}, fact)),
      ),
    );
    warning.textContent = state.error ? `Not live: ${state.error}` : "";
    warning.hidden = !state.error;
    drawScene();
    if (!details.open) return more.replaceChildren();
    const active = root.getRootNode().activeElement;
    const focused = active && more.contains(active) ? (active.dataset.key ?? "") : null;
    const before = root.querySelector(".lky-tree");
    const scroll = before?.scrollTop ?? 0;
    root.classList.toggle("pick", Boolean(selected));
    const tree = h(
      "div",
      {
        class: "lky-tree",
        role: "tree",
        tabindex: "0",
        "data-key": "tree",
        "aria-label": "files and the layer each comes from",
        "aria-activedescendant": at ? `${id}${at}` : null,
        onkeydown: move,
      },
      state.rows.map(rowOf),
    );
    more.replaceChildren(
      h(
        "div",
        { class: "lky-cols" },
        h(
          "div",
          { class: "lky-col" },
          h("h2", {}, "Layers, from the top down"),
          state.layers.flatMap((layer) => layerOf(layer, litUntil.size > 0)).filter(Boolean),
          state.metadata.length
            ? h("p", { class: "lky-meta" }, `Steps without a layer: ${state.metadata.join(" · ")}`)
            : null,
        ),
        h(
          "div",
          { class: "lky-col" },
          h("h2", {}, "Files, and the layer each comes from"),
          tree,
          h("div", { class: "lky-say" }, sentence(state)),
        ),
      ),
      ...(state.other ? [comparison(state.other)] : []),
    );
    tree.scrollTop = scroll;
    if (focused) root.querySelector(`[data-key="${focused}"]`)?.focus({ preventScroll: true });
  }

  const changed = () => {
    light(model.get("state"));
    draw();
  };
  draw();
  const gone = whileVisible(model, el, { state: changed });
  return () => {
    steps.play(false);
    gone();
  };
}

export default { render };
