// Shows the namespaces view. Python draws the map and the comparisons (picture.py); this module lets the reader choose a
// process, and lays out the details: inode numbers, process tables, limits and privileges.

const CSS = `
.lkn{${THEME};padding:4px 2px;max-width:944px;container-type:inline-size}
.lkn *{box-sizing:border-box}
.lkn-head{display:flex;flex-wrap:wrap;align-items:center;gap:2px 10px;margin:0 0 6px}
.lkn-title{font-size:16px;font-weight:650;display:flex;align-items:center;gap:9px}
.lkn-live{width:9px;height:9px;border-radius:50%;background:#009E73;flex:none}
.lkn-live.off{background:transparent;border:2px solid #D55E00}
.lkn-hint{color:var(--soft);margin-right:auto}
.lkn [hidden]{display:none}
.lkn-head :is(select,button){font:inherit;max-width:19em;min-height:24px;padding:1px 8px;color:var(--fg);background:var(--back);border:1px solid var(--soft);border-radius:6px;cursor:pointer}
.lkn-head :focus-visible{outline:2px solid var(--focus);outline-offset:1px}
.lkn-main{display:flex;flex-direction:column;max-height:606px}
.lkn-map{overflow:auto;margin-bottom:4px}
.lkn-sees{overflow-x:auto;flex:none}
.lkn svg{display:block;width:100%;min-width:600px;height:auto}
.lkn svg text{fill:var(--fg);font-family:var(--jp-ui-font-family,system-ui,sans-serif)}
.lkn svg .m{font-family:var(--mono)}.lkn svg .s{fill:var(--soft)}.lkn svg .b{font-weight:600}
.lkn svg>g{transition:transform .5s ease-in-out,opacity .4s}
.lkn g[role=button]{cursor:pointer;outline:none}
.lkn g[role=button]:hover>rect{fill-opacity:.3}
.lkn g[aria-pressed=true]>rect{fill-opacity:.36;stroke:var(--fg);stroke-width:2.5}
.lkn g:focus-visible>rect{stroke:var(--focus);stroke-width:4}
.lkn summary{cursor:pointer;color:var(--soft);margin:6px 0 2px}
.lkn details[open]>summary{margin-bottom:8px}
.lkn-card{border:1px solid var(--line);border-radius:10px;background:var(--back);padding:12px 14px 10px;
position:relative;min-width:0;container-type:inline-size}
.lkn-card.host{background:var(--panel);margin-bottom:12px}
.lkn-card.mine{padding-left:19px}
.lkn-card.mine::before{content:"";position:absolute;left:7px;top:12px;bottom:12px;width:4px;
border-radius:2px;background:var(--own)}
.lkn-grid{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,390px),1fr));gap:12px;align-items:start}
.lkn-name{display:flex;align-items:baseline;gap:8px;margin-bottom:9px;min-width:0}
.lkn-name b{font-size:14.5px;font-weight:650;overflow-wrap:anywhere}
.lkn-name span{color:var(--soft);font-size:12px}
.lkn-name .r{margin-left:auto;text-align:right;white-space:nowrap;overflow:hidden;text-overflow:ellipsis}
.lkn-tiles{display:grid;grid-template-columns:repeat(4,minmax(0,1fr));gap:7px;margin-bottom:11px;perspective:700px}
.host .lkn-tiles{grid-template-columns:repeat(7,minmax(0,1fr))}
@container (min-width:720px){.mine .lkn-tiles{grid-template-columns:repeat(7,minmax(0,1fr)) minmax(5.5em,.7fr)}}
@container (max-width:620px){.host .lkn-tiles{grid-template-columns:repeat(4,minmax(0,1fr))}}
@container (max-width:360px){.lkn-tiles,.host .lkn-tiles{grid-template-columns:repeat(2,minmax(0,1fr))}}
.lkn-tile{all:unset;box-sizing:border-box;display:block;border-radius:7px;padding:5px 8px 5px;cursor:pointer;
border:1.5px dashed var(--soft);min-width:0;line-height:1.3;transition:opacity .15s}
.lkn-tile.own{border:1.5px solid var(--own);background:var(--own);color:var(--ink)}
.lkn-tile b{display:block;font-size:13px;font-weight:650}
.lkn-tile em{display:block;font-style:normal;font-size:11.5px;white-space:nowrap;overflow:hidden;text-overflow:ellipsis}
.lkn-tile .ino{font-family:var(--mono);font-size:10.5px;font-variant-numeric:tabular-nums;display:block;
white-space:nowrap;overflow:hidden}
.lkn-tile:focus-visible{outline:2.5px solid var(--focus);outline-offset:2px}
.lkn.pick .lkn-tile{opacity:.32}
.lkn.pick .lkn-tile.same{opacity:1;box-shadow:0 0 0 2px var(--back),0 0 0 4px var(--fg)}
.lkn-sum{align-self:center;padding-left:6px;line-height:1.2}
.lkn-sum b{font-size:18px;font-weight:650;display:block}
.lkn-sum span{font-size:11.5px;color:var(--soft)}
.lkn-scroll{overflow-x:auto}
.lkn table{border-collapse:collapse;width:100%;margin:0;font-size:12px;table-layout:fixed;border:0}
.lkn th,.lkn td{text-align:left!important;padding:2px 8px 2px 0!important;border:0!important;
white-space:nowrap;overflow:hidden;text-overflow:ellipsis;vertical-align:baseline;background:transparent}
.lkn tr{background:transparent!important}
.lkn th{font-weight:500;font-size:11px;color:var(--soft)}
.lkn td{font-family:var(--mono);font-variant-numeric:tabular-nums}
.lkn col.p{width:6.6em}.lkn col.i{width:4.4em}.lkn col.u{width:5.6em}
.lkn td .t{display:inline-block}
.lkn td .d{color:var(--soft)}
.lkn td.in b{font-weight:700}
.lkn-hold{border-top:1px solid var(--line);margin-top:8px;padding-top:7px;font-size:12px}
.lkn summary:focus-visible,.lkn-hold input:focus-visible,.lkn-hold button:focus-visible{outline:2px solid var(--focus);outline-offset:2px}
.lkn-gauges{display:grid;grid-template-columns:repeat(3,minmax(0,1fr));gap:4px 14px;margin:6px 0 9px}
.lkn-gauge span{display:block;font-size:11px;color:var(--soft)}
.lkn-bar{height:7px;border:1px solid var(--soft);border-radius:4px;margin-top:3px;overflow:hidden}
.lkn-bar i{display:block;height:100%;background:var(--own);transition:width .4s}
.lkn-bar.none{border-style:dashed}
.lkn-caps{display:grid;grid-template-columns:repeat(auto-fill,minmax(128px,1fr));gap:3px;margin:5px 0 8px;padding:0}
.lkn-caps li{list-style:none;font:10.5px/1.5 var(--mono);padding:0 5px;border:1px solid var(--line);border-radius:4px;
color:var(--soft);white-space:nowrap;overflow:hidden;text-overflow:ellipsis}
.lkn-caps li.held{background:var(--own);border-color:var(--own);color:var(--ink)}
.lkn-caps li.gone{text-decoration:line-through;border-style:dashed;border-color:var(--soft)}
.lkn-ask{display:flex;gap:7px;align-items:center;margin-top:6px;flex-wrap:wrap}
.lkn-ask input{font:12px var(--mono);width:11em;margin-left:6px;padding:2px 6px;border:1px solid var(--soft);border-radius:5px;background:var(--back);color:var(--fg)}
.lkn-ask button{font:inherit;font-size:12px;padding:2px 10px;border:1px solid var(--soft);border-radius:5px;background:transparent;color:var(--fg);cursor:pointer}
.lkn-verdict{margin-top:5px;min-height:1.4em}
.lkn-verdict b.yes{color:#00694d}.lkn-verdict b.no{color:#a63c00}
:is(body[data-jp-theme-light="false"],body.vscode-dark) .lkn-verdict b.yes{color:#5fd3ae}:is(body[data-jp-theme-light="false"],body.vscode-dark) .lkn-verdict b.no{color:#ff9f66}
.lkn-chip{font:10.5px var(--jp-ui-font-family,system-ui,sans-serif);border:1px solid var(--vscode-charts-lines,var(--jp-border-color1,#b6bcc4));color:var(--soft);
border-radius:8px;padding:0 6px;margin-left:8px;white-space:nowrap}
.lkn-say{margin-top:10px;color:var(--soft);font-size:12.5px;min-height:2.9em;border-top:1px solid var(--line);padding-top:7px}
.lkn-say b{color:var(--fg)}
.lkn-warn{${WARNING};margin-bottom:10px}
.lkn-sr{${UNSEEN}}
@keyframes lkn-turn{0%{transform:rotateX(0)}50%{transform:rotateX(90deg)}50.1%{transform:rotateX(-90deg)}100%{transform:rotateX(0)}}
@keyframes lkn-ring{0%,60%{box-shadow:0 0 0 2px var(--back),0 0 0 4.5px var(--fg)}100%{box-shadow:0 0 0 2px transparent,0 0 0 4.5px transparent}}
.lkn-tile.turn{animation:lkn-turn .55s ease-in-out}
.lkn-tile.ring{animation:lkn-ring 3.2s ease-out}
@media (prefers-reduced-motion:reduce){.lkn-tile.turn{animation:none}.lkn svg>g{transition:none}}
`;

// Returns the members of the namespace with this kind and inode, as one phrase per owner.
function membersOf(state, kind, inode) {
  const members = [];
  const hosts = state.host.processes.filter((p) => p.namespaces[kind] === inode).length;
  if (state.host.namespaces[kind] === inode || hosts) members.push("the host");
  for (const group of state.groups) {
    const count = group.processes.filter((p) => p.namespaces[kind] === inode).length;
    if (count) members.push(`${group.kind} ${group.name} (${count} process${count === 1 ? "" : "es"})`);
  }
  return members;
}

function sentence(state, kind, inode) {
  const members = membersOf(state, kind, inode);
  return [
    h("b", {}, `${kind} ${inode}`),
    ` · ${state.kinds[kind]}. `,
    h("span", {}, `Members: ${members.join(", ") || "none"}.`),
  ];
}

function render({ model, el }) {
  let chosen = ""; // the key of the process that the reader chose
  let shownCase = ""; // the key of the container, pod or task on the map, or "all"
  let pinned = null; // "kind:inode" chosen with a click or the keyboard
  let before = new Map();
  const typed = new Map(); // the text typed into each group's query field
  const root = h("section", { class: "lkn", "aria-label": "Namespaces view" });
  const say = h("div", { class: "lkn-say" });
  const spoken = h("div", { class: "lkn-sr", "aria-live": "polite" });
  const live = h("span");
  const warning = h("div", { class: "lkn-warn", role: "status" });
  const map = s("svg", { role: "group", "aria-label": "Namespaces and their processes" });
  const sees = s("svg", { role: "img" });
  const hosts = h("select", {
    class: "lk-needs-kernel",
    "aria-label": "Host",
    onchange: () => model.send({ type: "host", name: hosts.value }),
  });
  const cases = h("select", { "aria-label": "Shown on the map", onchange: () => showCase(cases.value) });
  const showAll = h("button", { type: "button", onclick: () => showCase("all") });
  const cards = h("div");
  const details = h(
    "details",
    { ontoggle: () => drawDetails() },
    h("summary", {}, "Details: inode numbers, limits, capabilities and seccomp"),
    cards,
    say,
  );
  root.append(
    h(
      "div",
      { class: "lkn-main" },
      h(
        "div",
        { class: "lkn-head" },
        h("div", { class: "lkn-title" }, live, "Namespaces"),
        h("div", { class: "lkn-hint" }, "Choose a process to see the system as it does."),
        hosts,
        cases,
        showAll,
      ),
      warning,
      h("div", { class: "lkn-map" }, map),
      h("div", { class: "lkn-sees" }, sees),
    ),
    details,
    spoken,
  );
  el.replaceChildren(styleElement(CSS), root);

  function choose(event) {
    const key = event.target.closest("[role=button]")?.dataset.key;
    if (!key || (event.type === "keydown" && ![" ", "Enter"].includes(event.key))) return;
    event.preventDefault();
    event.stopPropagation(); // suppress the notebook's shortcuts
    chosen = key;
    drawScene();
    spoken.textContent = sees.getAttribute("aria-label");
  }
  map.addEventListener("click", choose);
  map.addEventListener("keydown", choose);

  function showCase(key) {
    shownCase = key;
    drawScene();
    cases.focus();
  }

  // Replacing the options would close an open list, so it happens only when they change.
  function offer(select, options, value) {
    const signature = JSON.stringify(options);
    if (select.signature !== signature)
      select.replaceChildren(...options.map(([key, text]) => h("option", { value: key }, text)));
    select.signature = signature;
    if (select.value !== value) select.value = value;
  }

  function drawScene() {
    const { scene, groups, host, hosts: summaries } = model.get("state");
    if (shownCase !== "all" && !scene.cases.some(({ key }) => key === shownCase))
      shownCase = scene.cases.length ? scene.opening : "";
    const { parts, comparisons } = scene;
    const { map: placements, height, first } = scene.cases.find(({ key }) => key === shownCase) ?? scene;
    const current = placements.some(([key]) => key === chosen) ? chosen : first;
    offer(
      hosts,
      summaries.map(([name, summary]) => [name, summary ? `${name}: ${summary}` : name]),
      host.name,
    );
    offer(cases, [...scene.cases.map(({ key, title }) => [key, title]), ["all", "Everything"]], shownCase);
    hosts.hidden = summaries.length < 2;
    cases.hidden = scene.cases.length < 2;
    const showsEverything = scene.cases.some(({ key, names }) => key === shownCase && names.length === groups.length);
    showAll.hidden = cases.hidden || shownCase === "all" || showsEverything;
    showAll.textContent = `Show all ${scene.cases.filter(({ key }) => key !== "recent").length}`;
    map.setAttribute("viewBox", `0 0 940 ${height}`);
    placeParts(map, parts, placements);
    for (const group of map.children) {
      if (group.dataset.key in comparisons)
        populateElement(
          group,
          { role: "button", tabindex: 0, "aria-pressed": String(group.dataset.key === current) },
          [],
        );
    }
    const comparison = comparisons[current];
    sees.parentNode.hidden = !comparison;
    if (!comparison) return;
    populateElement(sees, { viewBox: `0 0 940 ${comparison.height}`, "aria-label": comparison.label }, []);
    placeParts(sees, parts, [[current, comparison.part, 0, 0]]);
  }

  function pick(key) {
    const state = model.get("state");
    root.classList.toggle("pick", Boolean(key));
    for (const tile of root.querySelectorAll(".lkn-tile")) tile.classList.toggle("same", tile.dataset.ns === key);
    if (key) {
      const [kind, inode] = key.split(":");
      say.replaceChildren(...sentence(state, kind, Number(inode)));
    } else {
      say.replaceChildren(
        "Point at a tile, or move to it with the Tab key, to highlight the same namespace everywhere and list its members.",
      );
    }
  }

  function tile(state, key, t) {
    const isPrivate = t.state !== "host";
    const ns = `${t.kind}:${t.inode}`;
    const changed = before.has(key) && before.get(key) !== t.inode;
    const node = h(
      "button",
      {
        class: `lkn-tile${isPrivate ? " own" : ""}${changed ? " turn" : ""}`,
        "data-ns": ns,
        "data-key": key,
        "aria-pressed": String(pinned === ns),
        "aria-label": `${t.kind}, ${state.kinds[t.kind]}: ${t.word || "the host’s"}, inode ${t.inode}`,
        style: isPrivate ? { "--own": t.colour, "--ink": t.ink } : {},
        onmouseenter: () => pick(ns),
        onmouseleave: () => pick(pinned),
        onfocus: () => pick(ns),
        onblur: () => pick(pinned),
        onclick: () => {
          pinned = pinned === ns ? null : ns;
          pick(pinned);
        },
      },
      h("b", {}, t.kind),
      t.word ? h("em", {}, t.word) : null,
      h("span", { class: "ino" }, String(t.inode)),
    );
    if (changed) {
      node.addEventListener(
        "animationend",
        () => {
          node.classList.remove("turn");
          node.classList.add("ring");
        },
        { once: true },
      );
      if (matchMedia("(prefers-reduced-motion:reduce)").matches) node.classList.add("ring");
    }
    return node;
  }

  function table(processes, { inside }) {
    const row = (p) =>
      h(
        "tr",
        {},
        h("td", {}, String(p.pid)),
        inside
          ? h("td", { class: "in" }, p.inside === null ? h("span", { class: "d" }, "–") : h("b", {}, String(p.inside)))
          : null,
        h("td", {}, p.user),
        h(
          "td",
          { title: p.command },
          p.depth ? h("span", { class: "d t", style: { "padding-left": `${(p.depth - 1) * 14}px` } }, "└\u00a0") : null,
          p.command,
          p.differs.length
            ? h(
                "span",
                {
                  class: "lkn-chip",
                  title: inside
                    ? "this process is in other namespaces of these kinds than the tiles above show"
                    : "this process is outside the lab’s host, on the machine itself",
                },
                inside ? `≠ ${p.differs.join(", ")}` : `machine’s ${p.differs.join(", ")}`,
              )
            : null,
        ),
      );
    return h(
      "div",
      { class: "lkn-scroll" },
      h(
        "table",
        {},
        h(
          "colgroup",
          {},
          h("col", { class: "p" }),
          inside ? h("col", { class: "i" }) : null,
          h("col", { class: "u" }),
          h("col"),
        ),
        h(
          "thead",
          {},
          h(
            "tr",
            {},
            h("th", { scope: "col" }, inside ? "PID outside" : "PID"),
            inside ? h("th", { scope: "col" }, "inside") : null,
            h("th", { scope: "col" }, "user"),
            h("th", { scope: "col" }, "command"),
          ),
        ),
        h("tbody", {}, processes.map(row)),
      ),
    );
  }

  function gauge(g) {
    return h(
      "div",
      { class: "lkn-gauge" },
      h("span", {}, g.name),
      g.text,
      h(
        "div",
        { class: `lkn-bar${g.share === null ? " none" : ""}`, role: "presentation" },
        g.share === null ? null : h("i", { style: { width: `${Math.max(1, g.share * 100)}%` } }),
      ),
      g.note ? h("span", {}, g.note) : null,
    );
  }

  function confinement(group) {
    const c = group.confinement;
    if (!c) return null;
    const ask = () => {
      const call = (typed.get(group.id) || "").trim();
      if (call) model.send({ type: "verdict", group: group.id, call });
    };
    const answer = model.get("verdict") || {};
    const isForGroup = answer.group === group.id;
    const question =
      group.kind === "box" || model.get("state").host.is_node
        ? null
        : [
            h(
              "div",
              { class: "lkn-ask" },
              h(
                "label",
                {},
                "system call ",
                h("input", {
                  type: "text",
                  spellcheck: "false",
                  placeholder: "mount",
                  value: typed.get(group.id) || "",
                  "data-key": `${group.id}/ask`,
                  oninput: (e) => typed.set(group.id, e.target.value),
                  onkeydown: (e) => {
                    e.stopPropagation();
                    if (e.key === "Enter") ask();
                  },
                }),
              ),
              h("button", { type: "button", "data-key": `${group.id}/go`, onclick: ask }, "What happens?"),
            ),
            h(
              "div",
              { class: "lkn-verdict", role: "status" },
              !isForGroup
                ? null
                : [
                    answer.allowed === null
                      ? null
                      : h("b", { class: answer.allowed ? "yes" : "no" }, answer.allowed ? "✔ " : "✘ "),
                    answer.text,
                  ],
            ),
          ];
    return h(
      "div",
      { class: "lkn-hold", style: { "--ink": group.ink } },
      h(
        "b",
        {},
        `${c.held} of ${c.capabilities.length} capabilities · ${c.filtered ? "seccomp filter" : "no seccomp filter"}`,
      ),
      c.gauges.length
        ? h("div", { class: "lkn-gauges" }, c.gauges.map(gauge))
        : h("p", {}, "No cgroup: no accounting and no limits."),
      h(
        "ul",
        { class: "lkn-caps", "aria-label": "capabilities" },
        c.capabilities.map((capability) =>
          h(
            "li",
            {
              class: capability.state === "held" ? "held" : capability.state === "dropped" ? "gone" : "",
              title: `CAP_${capability.name}: ${capability.state}`,
            },
            capability.name,
          ),
        ),
      ),
      h("div", {}, `${c.seccomp}; ${c.privileges}.`),
      h("div", {}, `${c.identity}; ${c.closed}.`),
      question,
    );
  }

  function byOwner(state) {
    const tiles = Object.entries(state.host.namespaces).map(([kind, inode]) =>
      tile(state, `host/${kind}`, { kind, inode, state: "host", word: "" }),
    );
    const host = h(
      "div",
      { class: "lkn-card host", role: "group", "aria-label": `host ${state.host.name}` },
      h(
        "div",
        { class: "lkn-name" },
        h("b", {}, `host ${state.host.name}`),
        h("span", { class: "r" }, state.others ? `and ${state.others} other processes of this machine` : ""),
      ),
      h("div", { class: "lkn-tiles" }, tiles),
      table(state.host.processes, { inside: false }),
    );
    const groups = state.groups.map((group) =>
      h(
        "div",
        {
          class: "lkn-card mine",
          role: "group",
          "aria-label": `${group.kind} ${group.name}`,
          style: { "--own": group.colour },
        },
        h(
          "div",
          { class: "lkn-name" },
          h("b", {}, group.name),
          h("span", {}, group.pod ? `container of pod ${group.pod}` : group.kind),
          h("span", { class: "r", title: group.image }, group.image),
        ),
        h(
          "div",
          { class: "lkn-tiles" },
          group.tiles.map((t) => tile(state, `${group.id}/${t.kind}`, t)),
          h("div", { class: "lkn-sum" }, h("b", {}, `${group.own} of ${group.tiles.length}`), h("span", {}, "its own")),
        ),
        table(group.processes, { inside: true }),
        confinement(group),
      ),
    );
    return [host, h("div", { class: "lkn-grid" }, groups)];
  }

  function announce(state) {
    const now = new Map();
    const changes = [];
    for (const group of state.groups)
      for (const t of group.tiles) {
        const key = `${group.id}/${t.kind}`;
        now.set(key, t.inode);
        if (before.has(key) && before.get(key) !== t.inode)
          changes.push(`${group.kind} ${group.name}: ${t.kind} is now ${t.word}`);
      }
    for (const [kind, inode] of Object.entries(state.host.namespaces)) now.set(`host/${kind}`, inode);
    if (changes.length) spoken.textContent = changes.join(". ");
    before = now;
  }

  function draw() {
    const state = model.get("state");
    if (!state.host) return;
    populateElement(
      live,
      { class: `lkn-live${state.error ? " off" : ""}`, title: state.error ? "not live" : "live" },
      [],
    );
    warning.textContent = state.error ? `Not live: ${state.error}` : "";
    warning.hidden = !state.error;
    drawScene();
    drawDetails();
    announce(state);
  }

  function drawDetails() {
    if (!details.open) return cards.replaceChildren();
    const active = root.getRootNode().activeElement;
    const focused = active && cards.contains(active) ? active.dataset.key : null;
    cards.replaceChildren(...byOwner(model.get("state")));
    if (focused) {
      const focusTarget = root.querySelector(`[data-key="${CSS_escape(focused)}"]`);
      focusTarget?.focus();
      if (focusTarget?.setSelectionRange)
        focusTarget.setSelectionRange(focusTarget.value.length, focusTarget.value.length);
    }
    pick(focused ? root.querySelector(`[data-key="${CSS_escape(focused)}"]`)?.dataset.ns : pinned);
  }

  const CSS_escape = (text) => text.replace(/["\\]/g, "\\$&");
  draw();
  return whileVisible(model, el, { state: draw, verdict: draw });
}

export default { render };
