// Draws a Raft trace at any step: servers on a ring, their logs, messages in flight and a Lamport diagram. This module
// has no Raft logic: every state, message and caption comes from the trace that Python sends.

// A healthy swarm sends heartbeats for ever. The animation stops this long after anything else happened.
const REST_AFTER_MS = 10_000;
const RESTING = "No server has changed for a while. Point at the view to watch the messages.";

function render({ model, el }) {
  const view = newId();
  let trace = null,
    at = 0,
    t = 0,
    playing = false,
    follow = false,
    speed = 0.25,
    ticks = false;
  let frame = 0,
    clock = 0,
    activeAt = 0,
    reportedAt = 0,
    isVisible = false,
    drawnAt = -1,
    lamportDrawn = 0;
  let picked = new Set(),
    ringWidth = 520,
    logsWidth = 400;
  const nodeGroups = new Map();

  const root = h("section", { class: "lkr", "aria-label": "Raft view", onpointermove: wake, onfocusin: wake });
  el.replaceChildren(styleElement(CSS + STEPS_CSS + TOUR_CSS), root);
  const state = () => model.get("state");
  const colour = (term) => (term > 0 ? state().colours[(term - 1) % state().colours.length] : "var(--soft)");
  const ink = (term) => (term > 0 ? (LIGHT_TEXT.has(colour(term)) ? "#fff" : "#111") : "var(--back)");
  const messageColour = (message) =>
    state().message_colours[message[0] === "Vote" ? "RequestVote" : messageName(message)] ??
    state().message_colours.other;
  const isLive = () => state().mode === "live";

  // -- fixed parts ------------------------------------------------------------------------------
  const dot = h("span", { class: "lkr-live" });
  const title = h("span", {});
  const warn = h("div", { class: "lkr-warn", role: "status", hidden: true });
  const chooser = h("select", { "aria-label": "Scenario", onchange: () => load() });
  const sizes = h("select", { "aria-label": "Servers", onchange: () => load() });
  const rerunButton = h(
    "button",
    {
      type: "button",
      title: "the same scenario with another random seed",
      onclick: () => load((trace?.meta.seed ?? 1) + 1),
    },
    "Other run",
  );
  const note = h("div", { class: "lkr-note" });
  const say = h("div", { class: "lkr-say" });
  const spoken = h("div", { class: "lkr-sr", "aria-live": "polite" });
  const ring = svg(`0 0 ${ringWidth} ${RING_HEIGHT}`, "Servers");
  ring.innerHTML = '<g class="links"></g><g class="nodes"></g><g class="fly"></g>';
  const logs = svg("0 0 460 240", "Logs");
  const lamport = svg("0 0 900 200", "Lamport diagram: click to go there");
  lamport.setAttribute("class", "lkr-lam");
  const edge = h("button", { type: "button", title: "L: follow the live state", onclick: () => toEdge() }, "● Now");
  const range = h("input", {
    type: "range",
    min: "0",
    max: "0",
    value: "0",
    "aria-label": "Position in the run",
    oninput: () => {
      const position = Number(range.value);
      steps.play(false);
      seek(position);
    },
  });
  const when = h("span", { class: "lkr-when" });
  const pace = h(
    "select",
    {
      "aria-label": "Speed",
      onchange: () => {
        speed = Number(pace.value);
      },
    },
    SPEEDS.map(([value, text]) => h("option", { value: String(value) }, `${text} ×`)),
  );
  const tickBox = h("input", {
    type: "checkbox",
    onchange: () => {
      ticks = tickBox.checked;
    },
  });
  const button = (text, hint, run) => h("button", { type: "button", title: hint, onclick: run }, text);
  const steps = stepFrame({
    label: "Playback",
    name: "lkr-bar",
    say: spoken,
    place: () => "",
    at: () => at,
    last: () => trace?.last ?? 0,
    next: nextCaptionedStep,
    run: move,
    end: () => toEdge(),
    isOver: () => !isLive() && Boolean(trace) && at >= trace.last,
    go: (to) => {
      seek(to);
      updateCaption();
    },
    looks: {
      back: { text: "◀ Step", title: "← one step back" },
      play: { class: "main", title: "Space" },
      next: { text: "Step ▶", title: "→ one step on" },
    },
    arrange: ({ back, play, next }) => [
      button("|◀", "Home: to the beginning", () => steps.jump(0)),
      back,
      play,
      next,
      button("Next election", "E (shift: the one before)", (e) => election(e.shiftKey ? -1 : 1)),
      edge,
      h("label", {}, "speed ", pace),
      h("label", { title: "whether a step also stops at clock ticks and disk writes" }, tickBox, " ticks"),
      range,
      when,
    ],
  });

  const who = h("b", { title: "Shift: several servers. Keys: Tab and Enter" });
  const valueInput = h("input", {
    type: "text",
    value: "hello",
    "aria-label": "What the request writes",
    size: "12",
    onkeydown: (e) => {
      e.stopPropagation();
      if (e.key === "Enter") propose();
    },
  });
  const acts = [
    ["kill", "Stop"],
    ["restart", "Restart"],
    ["pause", "Pause"],
    ["resume", "Resume"],
    ["partition", "Isolate"],
  ].map(([action, text]) => h("button", { type: "button", "data-act": action, onclick: () => act(action) }, text));
  const heal = h("button", { type: "button", "data-act": "heal", onclick: () => send("heal", []) }, "Heal the network");
  const submit = h("button", { type: "button", "data-act": "propose", onclick: () => propose() }, "Submit a request");
  const why = h("span", { class: "why" });
  const done = h("span", { class: "lkr-done", role: "status" });
  const actions = h(
    "div",
    { class: "lkr-act lk-needs-kernel", role: "group", "aria-label": "Faults and requests" },
    who,
    acts,
    heal,
    valueInput,
    submit,
    why,
    done,
  );
  const legend = h("div", { class: "lkr-legend", "aria-hidden": "true" });
  const tour = makeTour({
    intervene: (interventions) => model.send({ type: "intervene", view, interventions }),
    explore: (position) => {
      showTour(false);
      seek(position);
      toTour.focus();
    },
  });
  const toTour = h(
    "button",
    {
      type: "button",
      onclick: () => {
        showTour(true);
        tour.element.querySelector(".lkrt-next").focus();
      },
    },
    "Back to the tour",
  );
  const history = h(
    "details",
    { ontoggle: () => draw(true) },
    h("summary", {}, "Messages over time"),
    h("div", { class: "lkr-history" }, lamport),
  );
  const sizesLabel = h("label", {}, "servers ", sizes);
  const explorer = h(
    "div",
    { onkeydown: keys },
    h(
      "div",
      { class: "lkr-head" },
      h("div", { class: "lkr-title" }, dot, title),
      toTour,
      h("span", { class: "lkr-head lk-needs-kernel" }, chooser, sizesLabel, rerunButton),
    ),
    warn,
    note,
    h("div", { class: "lkr-main" }, ring, h("div", {}, logs, legend)),
    say,
    steps.bar,
    actions,
    history,
    spoken,
  );
  root.append(explorer);

  function showTour(on) {
    steps.play(false);
    if (on) root.prepend(tour.element);
    else tour.element.remove();
    explorer.hidden = on;
  }

  function svg(box, label) {
    return s("svg", { viewBox: box, role: "group", "aria-label": label });
  }

  // -- position ---------------------------------------------------------------------------------
  function seek(position, time) {
    if (!trace) return;
    at = Math.max(0, Math.min(position, trace.last));
    t = time ?? trace.time(at);
    draw(true);
  }

  // Returns the target of a step: the next event that has a caption, or the current time.
  function nextCaptionedStep(from, by) {
    if (!trace || follow) return trace?.last ?? 0;
    let next = from + by;
    while (next > 0 && next < trace.last && !ticks && !trace.events[next].stop) next += by;
    return next;
  }

  function election(direction) {
    if (!trace) return;
    steps.play(false);
    for (let i = at + direction; i >= 0 && i <= trace.last; i += direction) {
      if (["candidate", "pre_candidate"].includes(trace.events[i].state.role)) {
        seek(i);
        updateCaption();
        return;
      }
    }
    say.textContent = spoken.textContent =
      direction > 0 ? "No election after this moment." : "No election before this moment.";
  }

  function toEdge() {
    follow = isLive();
    if (follow) {
      speed = 1;
      pace.value = "1";
    }
    seek(trace ? trace.last : 0);
    steps.play(follow);
    follow = isLive();
  }

  // Animates the run between steps, moving messages at the selected speed.
  function move(on) {
    playing = on;
    if (!on) follow = false;
    cancelAnimationFrame(frame);
    frame = 0;
    if (on) wake();
    else draw(true);
  }

  function wake() {
    activeAt = performance.now();
    if (frame || !playing) return;
    clock = activeAt;
    frame = requestAnimationFrame(run);
  }

  function onVisibility(visible) {
    isVisible = visible;
    if (visible) wake();
  }

  function run(now) {
    frame = 0;
    if (!isVisible) return;
    if (follow && trace && now - activeAt > REST_AFTER_MS && !root.matches(":hover")) {
      seek(trace.last);
      ring.querySelector(".fly").replaceChildren();
      if (!state().error) say.textContent = RESTING;
      return;
    }
    if (isLive() && !state().error && now - reportedAt > REST_AFTER_MS / 2) {
      reportedAt = now;
      try {
        model.send({ type: "playing" });
      } catch {
        // the kernel has exited, which the next heartbeat reports
      }
    }
    const passed = Math.min(now - clock, 200);
    clock = now;
    if (trace) {
      const end = trace.time(trace.last);
      t += passed * 1e6 * speed;
      if (follow && t < end - 1.5e9) t += passed * 1e6; // catch up with what happened during a rest
      if (follow && (t < end - 5e9 || t > end)) t = t > end ? Math.min(t, end + 1e9) : end - 1e9;
      at = Math.max(at, trace.atTime(t));
      if (!isLive() && t >= end + 4e8 * speed) {
        steps.play(false);
        return;
      }
      draw(false);
    }
    frame = requestAnimationFrame(run);
  }

  function updateCaption() {
    steps.tell(trace?.events[at]?.say ?? "");
  }

  function keys(event) {
    if (event.target.matches("input,select,summary")) return;
    const run = { e: () => election(1), E: () => election(-1), l: () => toEdge() }[event.key];
    const onNode = event.target.closest?.(".lkr-node");
    if (onNode && ["Enter", " "].includes(event.key))
      pick(Number(onNode.dataset.node), event.shiftKey || event.key === " ");
    else if (onNode && isLive() && ["s", "r"].includes(event.key))
      send(event.key === "s" ? "kill" : "restart", [trace.name(Number(onNode.dataset.node))]);
    else if (run) run();
    else {
      steps.keys(event);
      return;
    }
    event.preventDefault();
    event.stopPropagation();
  }

  // -- requests ---------------------------------------------------------------------------------
  function load(seed) {
    done.textContent = "";
    model.send({
      type: "load",
      view,
      name: chooser.value,
      servers: chooser.value === "tour" ? 0 : Number(sizes.value) || 0,
      seed: seed ?? 0,
    });
  }
  function send(action, nodes) {
    done.textContent = "…";
    model.send({ type: "act", view, action, nodes });
  }
  function act(action) {
    send(
      action,
      [...picked].sort((a, b) => a - b).map((node) => trace.name(node)),
    );
  }
  function propose() {
    done.textContent = "Sending the request…";
    model.send({ type: "propose", view, value: valueInput.value });
  }
  function pick(node, also) {
    if (also) {
      if (picked.has(node)) picked.delete(node);
      else picked.add(node);
    } else picked = new Set(picked.has(node) && picked.size === 1 ? [] : [node]);
    chosen();
    draw(true);
  }
  function chosen() {
    const live = isLive();
    const names = trace ? [...picked].sort((a, b) => a - b).map((node) => trace.name(node)) : [];
    who.textContent = names.length ? `${names.join(", ")}:` : live ? "Click a server to" : "";
    for (const control of acts) control.disabled = !names.length;
    for (const control of [...acts, heal, valueInput, submit]) control.hidden = !live;
    why.textContent = live || state().tour ? "" : state().why;
  }

  // -- drawing ----------------------------------------------------------------------------------
  // The pictures are drawn for the available width, not scaled to it, so their text keeps its size in a docked panel.
  function layOut() {
    const width = (root.clientWidth || 944) - 5,
      isStacked = width < 570;
    ringWidth = isStacked ? Math.max(width, 320) : Math.min(500, width - 250, Math.round(width * 0.6));
    logsWidth = isStacked ? ringWidth : width - ringWidth - 10;
    ring.setAttribute("viewBox", `0 0 ${ringWidth} ${RING_HEIGHT}`);
    ring.style.width = `${ringWidth}px`;
    logs.parentNode.style.width = `${logsWidth}px`;
    draw(true);
  }

  const serverRadius = (count) => (count <= 5 ? 46 : count <= 7 ? 38 : 33);

  // Returns the servers' positions: a polygon, stretched to fill the picture.
  function places() {
    const nodes = trace.nodes,
      radius = serverRadius(nodes.length),
      [marginX, marginY] = nodes.length <= 5 ? [68, radius + 26] : [radius + 12, radius + 12];
    const angles = nodes.map((_, number) => (2 * Math.PI * number) / nodes.length);
    const spread = (values, size, margin) => {
      const low = Math.min(...values),
        extent = Math.max(...values) - low;
      return values.map((value) =>
        extent < 0.01 ? size / 2 : margin + ((value - low) / extent) * (size - 2 * margin),
      );
    };
    const xs = spread(angles.map(Math.sin), ringWidth, marginX),
      ys = spread(
        angles.map((angle) => -Math.cos(angle)),
        RING_HEIGHT,
        marginY,
      );
    return new Map(nodes.map((node, number) => [node, [xs[number], ys[number]]]));
  }

  const role = (s) => (!s.up ? "down" : s.paused ? "paused" : s.role.replace("_", "-"));
  const needed = (s) => Math.floor(s.config[0].length / 2) + 1;

  function server(node, s, [x, y], radius) {
    const leads = s.up && s.role === "leader",
      isCandidate = s.up && s.role.endsWith("candidate"),
      isLarge = radius > 40;
    const tint = state().role_colours[!s.up ? "down" : isCandidate ? "candidate" : s.role];
    const text = (dy, size, content, classes = "") =>
      `<text x="${n1(x)}" y="${n1(y + dy)}" font-size="${size}" text-anchor="middle" class="${classes}">${esc(content)}</text>`;
    const circle = (r, attributes) => `<circle cx="${n1(x)}" cy="${n1(y)}" r="${r}" ${attributes}/>`;
    const r = radius + 5;
    let markup =
      circle(radius + 10, 'class="ring"') +
      circle(r + 2, 'fill="var(--back)"') +
      circle(
        leads ? r : radius,
        `fill="${s.up ? `${tint}33` : "none"}" stroke="${tint}" stroke-width="${leads ? 4 : 1.5}"${s.up ? "" : ' stroke-dasharray="5 5"'}`,
      );
    if (s.up && !leads && s.timeout) {
      const remaining = 2 * Math.PI * r * Math.max(0, 1 - s.elapsed / s.timeout);
      markup +=
        circle(r, 'fill="none" stroke="var(--line)" stroke-width="4"') +
        circle(
          r,
          `fill="none" stroke="var(--fg)" stroke-opacity=".75" stroke-width="4" stroke-dasharray="${n1(remaining)} 999" transform="rotate(-90 ${n1(x)} ${n1(y)})"`,
        );
    }
    const name = isLarge ? trace.name(node) : trace.name(node).replace("manager-", "m");
    const sign = !s.up ? "✕ " : leads && !s.paused ? "★ " : "";
    const label = role(s).replace("pre-candidate", "pre-vote");
    markup +=
      text(-10, name.length < 4 ? 17 : 13, name, "b") +
      text(7, isLarge ? 13 : 12, sign + label[0].toUpperCase() + label.slice(1), isLarge ? "b" : "") +
      text(isLarge ? 24 : 21, isLarge ? 13 : 12, `term ${s.term}`);
    const vote = isCandidate
      ? `${s.votes.length} of ${needed(s)} votes`
      : s.up && !leads && s.vote && isLarge
        ? `voted for ${trace.name(s.vote)}`
        : "";
    if (vote) markup += text(isLarge && y < RING_HEIGHT / 4 ? -r - 8 : r + 16, 12, vote, "h");
    if (isLive()) {
      const [px, py] = [x + radius * 0.86, y - radius * 0.86];
      markup +=
        `<g class="lkr-off" data-off="${s.up ? "kill" : "restart"}"><title>${s.up ? "stop" : "restart"} ${esc(trace.name(node))}</title><circle cx="${n1(px)}" cy="${n1(py)}" r="11" fill="var(--back)" stroke="var(--fg)"/>` +
        `<path d="M${n1(px)} ${n1(py - 6)}v5m3 -3.6a4.6 4.6 0 1 1 -6 0" fill="none" stroke="var(--fg)" stroke-width="1.6" stroke-linecap="round"/></g>`;
    }
    return markup;
  }

  function drawServers(where, radius) {
    const layer = ring.querySelector(".nodes");
    for (const [node, place] of where) {
      let group = nodeGroups.get(node);
      if (!group) {
        group = document.createElementNS(SVG, "g");
        group.setAttribute("class", "lkr-node");
        group.setAttribute("tabindex", "0");
        group.setAttribute("role", "button");
        group.dataset.node = node;
        group.addEventListener("click", (event) => {
          const off = event.target.closest(".lkr-off");
          if (off) send(off.dataset.off, [trace.name(node)]);
          else pick(node, event.shiftKey || event.ctrlKey || event.metaKey);
        });
        nodeGroups.set(node, group);
        layer.append(group);
      }
      const s = trace.state(node, at);
      group.setAttribute("aria-pressed", String(picked.has(node)));
      if (!s) {
        group.innerHTML = "";
        continue;
      }
      const description = `${trace.name(node)}: ${role(s)}, term ${s.term}, ${s.vote ? `voted for ${trace.name(s.vote)}` : "no vote"}, committed ${s.commit}, log of ${s.first + s.log.length - 1}`;
      group.setAttribute("aria-label", description);
      const markup = server(node, s, place, radius);
      if (group.dataset.markup !== markup) {
        group.innerHTML = markup;
        group.dataset.markup = markup;
      }
    }
  }

  // During playback every message is drawn long enough to be seen, however fast it was. A message that was never
  // delivered (its receiver is down) is drawn for two ticks.
  function drawFlights(where) {
    const parts = [],
      labels = [],
      minVisibleNs = playing ? (isLive() ? Math.max(0.12, Math.min(0.3, trace.tick / 1e9)) : 0.3) * 1e9 * speed : 0;
    const from = upTo(trace.flights, at, (f) => f.start);
    for (let i = from; i >= 0 && i > from - 400; i--) {
      const f = trace.flights[i],
        a = where.get(f.from),
        b = where.get(f.to);
      if (!a || !b) continue;
      const length = Math.max(trace.unanswered(f, t) ? 2 * trace.tick : f.ended - f.sent, minVisibleNs);
      const flies = playing || length === 2 * trace.tick ? t < f.sent + length : f.end > at;
      const struck = f.lost && f.end === f.start;
      if (!flies && !(struck && f.start === at)) continue;
      let share = length === Infinity ? 1 - 1 / (1 + (t - f.sent) / 2e8) : (t - f.sent) / length;
      if (!(share >= 0)) share = 0;
      if (struck) share = Math.min(share, 0.5) || 0.3;
      const room = Math.min(0.5, (serverRadius(where.size) + 16) / Math.hypot(b[0] - a[0], b[1] - a[1]));
      share = room + (1 - 2 * room) * Math.min(1, share);
      const x = a[0] + share * (b[0] - a[0]),
        y = a[1] + share * (b[1] - a[1]);
      const isLost = f.lost && (struck || share > 0.8);
      const isRoutine = ["heartbeat", "success"].includes(messageName(f.message));
      const isLabelled =
        !(isRoutine && (playing || where.size > 5)) &&
        labels.every(([lx, ly]) => Math.abs(lx - x) > 108 || Math.abs(ly - y) > 24);
      if (isLabelled) labels.push([x, y]);
      const fill = isLost ? "#888888" : messageColour(f.message),
        name = isLost ? "lost" : messageName(f.message),
        half = 4 * name.length + 7,
        degrees = (Math.atan2(b[1] - a[1], b[0] - a[0]) * 180) / Math.PI;
      // A label lies above its arrowhead, or below it where a server is in the way.
      const clearance = (dy) =>
        Math.min(
          ...[...where.values()].map(([sx, sy]) => Math.hypot(Math.max(0, Math.abs(sx - x) - half), sy - y - dy)),
        );
      const top = y + (clearance(-20) >= clearance(20) ? -30 : 10);
      parts.push(
        `<path d="M9 0L-7 8V-8z" fill="${fill}" stroke="var(--back)" transform="translate(${n1(x)} ${n1(y)}) rotate(${n1(degrees)})"/>`,
        !isLabelled
          ? ""
          : `<rect x="${n1(x - half)}" y="${n1(top)}" width="${2 * half}" height="20" rx="7" fill="${fill}"/>` +
              `<text x="${n1(x)}" y="${n1(top + 14)}" font-size="12" text-anchor="middle" class="b" style="fill:${LIGHT_TEXT.has(fill) ? "#fff" : "#111"}">${esc(name)}</text>`,
      );
    }
    const layer = ring.querySelector(".fly");
    layer.innerHTML = parts.join("");
  }

  function drawLinks(where) {
    const parts = [],
      cuts = trace.cutAt(at);
    for (const [first, a] of where)
      for (const [other, b] of where) {
        if (first >= other) continue;
        const line = `M${n1(a[0])} ${n1(a[1])}L${n1(b[0])} ${n1(b[1])}`;
        if (cuts.has(`${first}:${other}`) || cuts.has(`${other}:${first}`))
          parts.push(
            `<path d="${line}" stroke="#D55E00" stroke-width="2" stroke-dasharray="3 7"/>`,
            `<path d="M${n1((a[0] + b[0]) / 2 - 6)} ${n1((a[1] + b[1]) / 2 - 6)}l12 12m0 -12l-12 12" stroke="#D55E00" stroke-width="3.5" stroke-linecap="round"/>`,
          );
        else parts.push(`<path d="${line}" stroke="var(--line)" stroke-width="${where.size <= 5 ? 2 : 0.7}"/>`);
      }
    ring.querySelector(".links").innerHTML = parts.join("");
  }

  function drawLogs() {
    const { box, markup } = logsAt(trace, at, { width: logsWidth, colour, ink });
    logs.setAttribute("viewBox", box);
    logs.innerHTML = markup;
  }

  let span = [0, 1];
  function drawLamport() {
    const diagram = lamportAt(trace, {
      at,
      t,
      colour,
      messageColour,
      marked: !playing,
      horizon: isLive() && follow ? t : trace.time(trace.last),
    });
    span = diagram.span;
    lamport.setAttribute("viewBox", diagram.box);
    lamport.innerHTML = diagram.markup;
  }

  lamport.addEventListener("click", (event) => {
    if (!trace) return;
    const box = lamport.getBoundingClientRect(),
      x = ((event.clientX - box.left) / box.width) * 900;
    const time = span[0] + ((x - LEFT) / (RIGHT - LEFT)) * (span[1] - span[0]);
    steps.play(false);
    seek(trace.atTime(time), Math.max(trace.time(0), Math.min(time, trace.time(trace.last))));
    updateCaption();
  });

  function draw(fullRedraw) {
    if (!trace?.events.length) return;
    const where = places(),
      radius = serverRadius(where.size),
      now = performance.now();
    drawFlights(where);
    if (fullRedraw || at !== drawnAt) {
      drawLinks(where);
      drawServers(where, radius);
      drawLogs();
      note.textContent = trace.caption(at);
      let captionAt = at; // during playback, the latest event that has a caption
      while (playing && captionAt > at - 60 && captionAt > 0 && !trace.events[captionAt].stop) captionAt -= 1;
      const event = trace.events[captionAt];
      if (!playing || event.stop) say.textContent = event.kind === "note" || event.kind === "chaos" ? "" : event.say;
      range.max = String(trace.last);
      range.value = String(at);
      range.setAttribute("aria-valuetext", `step ${at} of ${trace.last}`);
      drawnAt = at;
      steps.update();
    }
    if (history.open && (fullRedraw || now - lamportDrawn > 80)) {
      drawLamport();
      lamportDrawn = now;
    }
    when.textContent = `step ${at} of ${trace.last} · ${(t / 1e9).toFixed(3)} s`;
  }

  function options(select, list, value) {
    select.replaceChildren(
      ...list.map(([key, text]) => h("option", { value: String(key), selected: String(key) === String(value) }, text)),
    );
  }

  function loadTrace(piece) {
    const same = trace?.meta.swarm && trace.meta.swarm === piece.meta.swarm;
    if (!same) {
      nodeGroups.clear();
      ring.querySelector(".nodes").replaceChildren();
      picked = new Set();
    }
    trace = new Trace(piece);
    chosen();
  }

  function updateControls() {
    const s = state(),
      live = isLive();
    dot.classList.toggle("off", !live || Boolean(s.error));
    title.textContent = live ? "Raft: the managers, live" : `Raft: ${s.meta.title}`;
    warn.hidden = !s.error;
    warn.textContent = s.error ? `Not live: ${s.error}` : "";
    options(
      chooser,
      [
        ["", "The running swarm"],
        ["tour", "A guided tour"],
        ...s.scenarios.map((scenario) => [scenario.name, scenario.title]),
      ],
      s.name,
    );
    const sized = s.scenarios.find((scenario) => scenario.name === s.name)?.sizes ?? [s.servers];
    options(
      sizes,
      sized.map((n) => [n, n]),
      s.servers,
    );
    sizesLabel.hidden = rerunButton.hidden = live;
    edge.hidden = !live;
    toTour.hidden = !s.tour;
    legend.replaceChildren(
      ...Object.entries(s.message_colours).map(([name, background]) =>
        h("span", {}, h("i", { style: { background } }), name),
      ),
    );
    chosen();
  }

  function resetView() {
    steps.play(false);
    updateControls();
    if (Boolean(state().tour) !== explorer.hidden) showTour(Boolean(state().tour));
    if (state().tour) tour.load(state().tour, state().tour_step);
    else tour.stop();
    if (isLive()) {
      trace = null;
      model.send({ type: "pull", view });
      return;
    }
    loadTrace(model.get("piece"));
    speed = state().tour ? 0.02 : 0.25;
    pace.value = String(speed);
    seek(state().at || 0);
  }

  let loaded = 0;
  function changed() {
    if (state().load === loaded) {
      updateControls();
      return;
    }
    loaded = state().load;
    resetView();
  }

  function onMessage(content) {
    if (content.type === "said") {
      done.textContent = content.text;
      tour.report(content.text);
      return;
    }
    if (content.type !== "piece" || (content.view && content.view !== view) || !isLive()) return;
    if (content.fresh) {
      const isTrimmed = follow && trace?.events.length > EVENTS_MAX;
      const before = activeAt;
      loadTrace(content);
      toEdge();
      if (isTrimmed) activeAt = before;
      return;
    }
    if (!trace) return;
    const before = trace.nodes.length;
    if (follow && !frame && playing) t = trace.time(trace.last);
    if (!trace.add(content)) {
      model.send({ type: "pull", view });
      return;
    }
    if (trace.nodes.length !== before) draw(true);
    if (content.has_news) wake();
    if (!follow) range.max = String(trace.last);
    if (follow && trace.events.length > EVENTS_MAX) model.send({ type: "pull", view }); // drop the oldest events
  }

  model.on("msg:custom", onMessage);
  pace.value = "0.25";
  layOut();
  changed();
  const resizes = new ResizeObserver(() => requestAnimationFrame(layOut));
  resizes.observe(el);
  const gone = whileVisible(model, el, { state: changed }, onVisibility);
  return () => {
    steps.play(false);
    tour.stop();
    resizes.disconnect();
    model.off("msg:custom", onMessage);
    gone();
  };
}

export default { render };
