// Draws the packets view and the overlay view. Python provides all text (state.py) and draws the path
// (picture.py); this module handles packet selection and moves the packet with the controls of steps.js.

const CSS = `
.lkpk{${THEME};--lost:#D55E00;padding:4px 2px 8px}
.lkpk *{box-sizing:border-box}
.lkpk-head{display:flex;flex-wrap:wrap;align-items:center;gap:4px 12px;margin:2px 0 8px}
.lkpk-title{font-size:16px;font-weight:650;display:flex;align-items:center;gap:9px;overflow-wrap:anywhere}
.lkpk-live{width:9px;height:9px;border-radius:50%;border:2px solid var(--soft);flex:none}
.lkpk-live.on{background:#009E73;border-color:#009E73}
.lkpk-facts{color:var(--soft);font-size:12.5px;display:flex;gap:4px 14px;flex-wrap:wrap;margin-left:auto}
.lkpk button{font:inherit;font-size:12.5px;font-weight:600;color:var(--fg);background:var(--back);border:1px solid var(--soft);border-radius:7px;padding:3px 12px;cursor:pointer}
.lkpk button:focus-visible,.lkpk-list:focus-visible,.lkpk-steps:focus-visible{outline:2.5px solid var(--focus);outline-offset:1px}
.lkpk-list{max-height:148px;overflow:auto;border:1px solid var(--line);border-radius:9px;padding:3px 0;margin-bottom:10px;background:var(--back)}
.lkpk-one{display:grid;grid-template-columns:5.6em minmax(0,1fr) auto;gap:0 10px;padding:1px 10px;cursor:pointer;font:12px/1.6 var(--mono);border-left:3px solid transparent}
.lkpk-one span{white-space:nowrap;overflow:hidden;text-overflow:ellipsis}
.lkpk-one .t,.lkpk-one .m{color:var(--soft)}.lkpk-one .m{font-family:var(--jp-ui-font-family,system-ui,sans-serif)}
.lkpk-one.lost .m{color:var(--lost);font-weight:600}
.lkpk-one[aria-selected=true]{background:var(--panel);border-left-color:var(--focus);font-weight:650}
.lkpk-what{font-size:14px;font-weight:650;overflow-wrap:anywhere}
.lkpk-end{margin:1px 0 6px}.lkpk-end.lost{color:var(--lost);font-weight:600}
.lkpk-way svg{--fg:inherit;display:block;width:100%;max-width:940px;height:auto}
.lkpk-way .lkpk-pk{transition:transform .38s ease-in-out}
@media (prefers-reduced-motion:reduce){.lkpk-way .lkpk-pk{transition:none}}
.lkpk-scroll{overflow-x:auto}
.lkpk-table{max-height:230px;overflow:auto;position:relative}
.lkpk-table thead{position:sticky;top:0;background:var(--back)}
.lkpk-list:has(~.lkpk-table){max-height:86px}
.lkpk table.lkpk-steps{border-collapse:separate;border-spacing:0 3px;width:100%;min-width:760px;font-size:12px;margin:0}
.lkpk-steps th{color:var(--soft);font-weight:400;text-align:left!important;padding:0 8px!important;background:none!important;border:0!important}
.lkpk-steps tbody tr{cursor:pointer;background:var(--panel)!important}
.lkpk-steps td{padding:3px 8px!important;text-align:left!important;border:solid var(--line);border-width:1px 0;white-space:nowrap;vertical-align:top;color:var(--fg)}
.lkpk-steps td:first-child{border-left-width:1px;border-radius:7px 0 0 7px;font-weight:650}.lkpk-steps td:last-child{border-right-width:1px;border-radius:0 7px 7px 0}
.lkpk-steps td.h{font-family:var(--mono);font-size:11.5px}
.lkpk-steps tr[aria-current] td{border-color:var(--focus);border-width:2px 0}.lkpk-steps tr[aria-current] td:first-child{border-left-width:2px}.lkpk-steps tr[aria-current] td:last-child{border-right-width:2px}
.lkpk-steps tr.lost td{border-color:var(--lost)}.lkpk-steps tr.lost td:first-child{color:var(--lost)}
.lkpk-steps tr.turn{background:none!important;cursor:default}.lkpk-steps tr.turn td{border:0;font-weight:650;padding-top:8px!important}
.lkpk mark{background:#E69F00;color:#111;border-radius:4px;padding:0 4px;margin:0 -4px}
.lkpk-old{display:block;color:var(--soft);text-decoration:line-through}
.lkpk-steps tr.rules{background:none!important;cursor:default}.lkpk-steps tr.rules td{border:0;white-space:normal;padding-top:0!important}
.lkpk-rules{list-style:none;margin:0!important;padding:0!important;font-size:12px}
.lkpk-rules li{margin:0 0 3px;display:grid;grid-template-columns:6.6em minmax(0,1fr);gap:0 8px}.lkpk-rules b{font-weight:400;color:var(--soft)}.lkpk-rules code{font:11px var(--mono)!important;background:none!important;padding:0!important;color:var(--soft)!important;overflow-wrap:anywhere}
.lkpk-rules .drop b,.lkpk-rules .drop code{color:inherit!important}
.lkpk-rules li.drop{color:var(--lost);font-weight:600}
.lkpk-ladder{cursor:pointer}.lkpk-ladder svg{--fg:inherit;display:block;width:100%;min-width:760px;max-width:940px;height:auto}
.lkpk-ladder:focus-visible{outline:2.5px solid var(--focus);outline-offset:1px}
.lkpk-ladder g[aria-current]>rect:first-child{stroke:var(--focus);stroke-width:3}
.lkpk .lk-stage>g{transition:transform .6s ease-in-out,opacity .5s}
.lkpk .lk-stage>[data-key=outer]{transition-delay:.35s}
.lkpk .lk-stage>[data-key=halo]{transition:none}
@media (prefers-reduced-motion:reduce){.lkpk .lk-stage>g{transition:none!important}}
.lkpk-overlay{max-width:940px}.lkpk-overlay .lkpk-say{font-size:14.5px;min-height:3.1em}
.lkpk summary{cursor:pointer;width:fit-content;padding:3px 0}
.lkpk-warn{${WARNING}}
.lkpk-none{color:var(--soft);padding:10px 2px}
`;
const FIELDS = [
  ["mac", "Ethernet"],
  ["source", "from"],
  ["target", "to"],
  ["ttl", "TTL"],
];
const MARKS = { lost: "✗ lost", rewritten: "⇄ rewritten" };

function render({ model, el }) {
  const view = newId();
  const isOverlay = model.get("state").is_overlay;
  const root = h("section", {
    class: isOverlay ? "lkpk lkpk-overlay" : "lkpk",
    "aria-label": isOverlay ? "Overlay view" : "Packets view",
  });
  el.replaceChildren(styleElement(CSS + STEPS_CSS), root);
  let step = 0;
  let renderedKey = ""; // the recording and packet whose steps are shown

  const journey = () => model.get("state").journey;

  const steps = stepFrame({
    label: "step along the way",
    at: () => step,
    last: () => (journey()?.steps.length ?? 1) - 1,
    go: (to) => {
      step = to;
      show();
    },
    say: h("div", { class: "lks-say lkpk-say" }),
    ...(isOverlay && { stepMs: 3000, looks: { back: { text: "◀ Back" }, next: { text: "Next ▶" } } }),
  });
  // The overlay view opens on its scene; the packet list and the headers of all steps are details.
  const stage = s("svg", {
    class: "lk-stage",
    role: "img",
    tabindex: "0",
    "data-key": "stage",
    "aria-label": "the packet and its position; arrow keys move it",
    onkeydown: steps.keys,
  });
  const details = h("details");
  const summary = h(
    "summary",
    { "data-key": "details" },
    "All packets, the headers at every step, and the forwarding tables",
  );

  // Updates only the elements that change between steps.
  function show() {
    const route = journey();
    if (!route) return;
    const now = route.steps[step];
    const station = route.stations[now.at];
    const packet = root.querySelector(".lkpk-pk");
    if (packet) {
      packet.style.transform = `translate(${route.places[now.at]}px,0)`;
      packet.firstChild.setAttribute("d", now.way === "back" ? "M7 -30v15l-13 -7.5z" : "M-7 -30v15l13 -7.5z");
    }
    for (const row of root.querySelectorAll("[data-step]")) {
      if (Number(row.dataset.step) === step) row.setAttribute("aria-current", "step");
      else row.removeAttribute("aria-current");
    }
    // Only the table scrolls to the current step; scrollIntoView would move the notebook too.
    const box = root.querySelector(".lkpk-table");
    if (box) box.scrollTop = (box.querySelector("[aria-current]")?.offsetTop ?? 0) - box.clientHeight / 3;
    if (isOverlay) placeParts(stage, route.scene.parts, route.scene.steps[step]);
    steps.tell(isOverlay ? now.say : `${station.owner}, ${station.name}: ${now.say}`);
  }

  // In the table, a step is a row.
  function keys(event) {
    const act = {
      ArrowDown: () => steps.step(1),
      ArrowUp: () => steps.step(-1),
      Enter: () => steps.play(!steps.isPlaying),
    }[event.key];
    if (!act) {
      steps.keys(event);
      return;
    }
    act();
    event.preventDefault();
    event.stopPropagation();
  }

  const choose = (id) => {
    steps.play(false);
    model.send({ type: "choose", id });
  };

  function list(state) {
    const move = (event) => {
      const now = state.packets.findIndex((entry) => entry.id === state.chosen);
      const to = { ArrowDown: now + 1, ArrowUp: now - 1, Home: 0, End: state.packets.length - 1 }[event.key];
      if (to === undefined) return;
      event.preventDefault();
      event.stopPropagation();
      const entry = state.packets[Math.max(0, Math.min(state.packets.length - 1, to))];
      if (entry && entry.id !== state.chosen) choose(entry.id);
    };
    return h(
      "div",
      {
        class: "lkpk-list",
        role: "listbox",
        tabindex: "0",
        "data-key": "list",
        "aria-label": "packets",
        "aria-activedescendant": `${view}-${state.chosen}`,
        onkeydown: move,
      },
      state.more
        ? h(
            "div",
            { class: "lkpk-one" },
            h("span"),
            h("span", { class: "t" }, `${state.more} earlier ones are not listed`),
          )
        : null,
      state.packets.map((entry) =>
        h(
          "div",
          {
            class: `lkpk-one ${entry.mark}`,
            role: "option",
            id: `${view}-${entry.id}`,
            "data-id": String(entry.id),
            "aria-selected": String(entry.id === state.chosen),
            onclick: () => choose(entry.id),
          },
          h("span", { class: "t" }, entry.time),
          h("span", { title: entry.summary }, entry.summary),
          h("span", { class: "m" }, MARKS[entry.mark] ?? ""),
        ),
      ),
    );
  }

  // Returns a drawing made in Python, in the page's colours.
  function picture(text) {
    const drawn = themed(text, root);
    if (!drawn) return h("span");
    for (const extra of drawn.querySelectorAll("title,desc,svg>rect[width='100%']")) extra.remove();
    return drawn;
  }

  function way(route) {
    const drawn = picture(route.svg);
    drawn.append(
      s("g", { class: "lkpk-pk" }, s("path", { fill: "#0072B2", stroke: "var(--fg)", transform: "translate(0,62)" })),
    );
    return h("div", { class: "lkpk-way", "aria-hidden": "true" }, drawn);
  }

  // Shows the headers at every step of the overlay view.
  function ladder(route) {
    const jump = (event) => {
      const row = event.target.closest("[data-step]");
      if (row) steps.jump(Number(row.dataset.step));
    };
    return h(
      "div",
      {
        class: "lkpk-scroll lkpk-ladder",
        tabindex: "0",
        "data-key": "steps",
        role: "group",
        "aria-label": "headers at each step; arrow keys move the packet",
        onkeydown: keys,
        onclick: jump,
      },
      picture(route.ladder),
    );
  }

  function cell(hop, key) {
    const value = hop.headers[key];
    const name = hop.headers[`${key}_name`];
    if (!(key in hop.changed) || !value) return h("td", { class: "h", title: name || null }, value);
    return h(
      "td",
      { class: "h", title: name || null },
      h("mark", {}, value),
      h("span", { class: "lkpk-old", "aria-label": `was ${hop.changed[key]}` }, hop.changed[key]),
    );
  }

  function table(route) {
    const rows = [];
    route.steps.forEach((hop, number) => {
      if (number && hop.way !== route.steps[number - 1].way)
        rows.push(h("tr", { class: "turn" }, h("td", { colspan: "7" }, `The answer: ${route.answer}`)));
      const station = route.stations[hop.at];
      rows.push(
        h(
          "tr",
          { "data-step": String(number), class: hop.lost ? "lost" : null, onclick: () => steps.jump(number) },
          h("td", {}, hop.lost ? "✗" : String(number + 1)),
          h("td", {}, h("b", {}, station.owner), ` ${station.name}`),
          FIELDS.map(([key]) => cell(hop, key)),
        ),
      );
      if (hop.rules.length)
        rows.push(
          h(
            "tr",
            { class: `rules${hop.lost ? " lost" : ""}` },
            h("td"),
            h(
              "td",
              { colspan: "5" },
              h(
                "ul",
                { class: "lkpk-rules", "aria-label": "rules it met" },
                hop.rules.map((rule) =>
                  h(
                    "li",
                    { class: rule.verdict === "drop" ? "drop" : null },
                    h("b", {}, rule.chain),
                    h("span", {}, rule.meaning, rule.meaning ? h("br") : null, h("code", {}, rule.text)),
                  ),
                ),
              ),
            ),
          ),
        );
    });
    return h(
      "div",
      { class: "lkpk-table" },
      h(
        "table",
        {
          class: "lkpk-steps",
          tabindex: "0",
          "data-key": "steps",
          "aria-label": "headers at each step; arrow keys move the packet",
          onkeydown: keys,
        },
        h(
          "thead",
          {},
          h(
            "tr",
            {},
            h("th", {}, "step"),
            h("th", {}, "where"),
            FIELDS.map(([, title]) => h("th", { scope: "col" }, title)),
          ),
        ),
        h("tbody", {}, rows),
      ),
    );
  }

  function body(state, route) {
    const outcome = h("div", { class: `lkpk-end${route.lost ? " lost" : ""}` }, route.outcome);
    if (!isOverlay)
      return [
        list(state),
        h("div", { class: "lkpk-what" }, route.summary),
        outcome,
        way(route),
        steps.bar,
        table(route),
      ];
    stage.setAttribute("viewBox", route.scene.box);
    details.replaceChildren(summary, list(state), ...(route.lost ? [] : [outcome]), ladder(route));
    return [...(route.lost ? [outcome] : []), stage, steps.bar, details];
  }

  function draw() {
    const state = model.get("state");
    if (!state.packets) return;
    const route = state.journey;
    const key = `${state.id} ${state.chosen}`;
    if (key !== renderedKey) {
      step = 0;
      steps.play(false);
    }
    renderedKey = key;
    if (route) step = Math.min(step, route.steps.length - 1);
    const active = root.getRootNode().activeElement;
    const focused = active && root.contains(active) ? active.dataset.key : null;
    const scroll = root.querySelector(".lkpk-list")?.scrollTop ?? 0;
    root.replaceChildren(
      h(
        "div",
        { class: "lkpk-head" },
        h("div", { class: "lkpk-title" }, h("span", { class: `lkpk-live${state.running ? " on" : ""}` }), state.title),
        h(
          "button",
          {
            type: "button",
            class: "lk-needs-kernel",
            "data-key": "record",
            onclick: () => model.send({ type: state.running ? "stop" : "record" }),
          },
          state.running ? "■ Stop" : "● Record again",
        ),
        h(
          "div",
          { class: "lkpk-facts", role: "status" },
          state.facts.map((fact) => h("span", {}, fact)),
        ),
      ),
      ...(state.error ? [h("div", { class: "lkpk-warn", role: "status" }, `Not live: ${state.error}`)] : []),
      ...(route
        ? body(state, route)
        : [
            h(
              "div",
              { class: "lkpk-none" },
              state.running ? "Nothing has passed yet: let a container send something." : "No packets were captured.",
            ),
          ]),
    );
    show(); // before layout is forced, or the packet would slide in from the left
    const listed = root.querySelector(".lkpk-list");
    if (listed) {
      listed.scrollTop = scroll;
      listed.querySelector("[aria-selected=true]")?.scrollIntoView?.({ block: "nearest", container: "nearest" });
    }
    if (focused) root.querySelector(`[data-key="${focused}"]`)?.focus({ preventScroll: true });
  }

  const unthemed = onTheme(draw);
  draw();
  const gone = whileVisible(model, el, { state: draw });
  return () => {
    steps.play(false);
    unthemed();
    gone();
  };
}

export default { render };
