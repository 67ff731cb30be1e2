// The guided tour of the Raft view. Python draws every part (tour.py); this module plays the time between two steps.

const TOUR_CSS = `
.lkrt{max-width:940px}
.lkrt-head{display:flex;align-items:center;gap:10px}
.lkrt-title{font-size:18px;font-weight:650;margin-right:auto}
.lkrt-count,.lkrt-clock{font-variant-numeric:tabular-nums;white-space:nowrap}
.lkrt-count{background:var(--panel);border-radius:12px;padding:2px 10px;font-weight:600}
.lkrt-text{font-size:14.5px;min-height:3em;margin:4px 0 2px}
.lkrt [data-action]{cursor:pointer}.lkrt [data-key^=timer],.lkrt-messages{pointer-events:none}
.lkrt g[data-key]{opacity:1!important}
.lkrt g[data-action^=cut]:hover path:first-of-type{stroke-opacity:.2}
.lkr .lkrt .lks-bar button{font-size:13px;padding:3px 12px}
.lkr .lkrt .lks-bar .lkrt-next{background:#0072B2;border-color:#0072B2;color:#fff;padding:3px 22px}
.lkrt-dots{display:flex;flex-wrap:wrap;margin:0 auto 0 6px}
.lkr .lkrt .lks-bar .lkrt-dots button{width:24px;min-height:24px;padding:6px;border:0;border-radius:50%;background:#8886 content-box}
.lkr .lkrt .lks-bar .lkrt-dots .past{background-color:#2b8fd0}
.lkr .lkrt .lks-bar .lkrt-dots [aria-current]{padding:3px}
.lkrt-try{display:flex;flex-wrap:wrap;align-items:center;gap:5px;border-top:1px solid var(--line);padding-top:7px}
.lkrt-try [aria-disabled=true]{opacity:.45;cursor:default}
`;
// A message's flight of 12 ms is shown slowly. The longer wait before it is compressed.
const SLOW_MS = 13,
  SLOWDOWN = 85,
  WAIT_SLOWDOWN = 22,
  WAIT_MAX_MS = 3500,
  READING_MS = 4500,
  REPLY_TIMEOUT_MS = 10_000;

function makeTour({ intervene, explore }) {
  const calm = matchMedia("(prefers-reduced-motion: reduce)");
  let tour = null,
    step = 0,
    animation = 0,
    autoplay = 0,
    replyTimer = 0;

  const count = h("span", { class: "lkrt-count" });
  const title = h("span", { class: "lkrt-title" });
  const clock = h("span", { class: "lkrt-clock" });
  const text = h("div", { class: "lkrt-text" });
  const links = s("g"),
    scene = s("g"),
    flying = s("g", { class: "lkrt-messages" });
  const stage = s(
    "svg",
    {
      class: "lk-stage",
      role: "img",
      tabindex: "0",
      onclick: (event) => act(event.target.closest("[data-action]")?.dataset.action),
    },
    links,
    flying,
    scene,
  );
  const dots = h("span", { class: "lkrt-dots" });
  const restart = h("button", { type: "button", onclick: () => request([]) }, "Restart tour");
  const actions = h("span", { style: "display:contents" });
  const status = h("span", { role: "status" });
  const controls = stepFrame({
    label: "Tour",
    at: () => step,
    last: () => (tour?.steps.length ?? 1) - 1,
    go,
    run: playOn,
    say: h("div", { class: "lkr-sr" }),
    stepMs: READING_MS,
    looks: { back: { text: "◀ Back" }, next: { text: "Next ▶", class: "lkrt-next" } },
    arrange: ({ back, play, next }, say) => [
      back,
      next,
      play,
      dots,
      restart,
      h("button", { type: "button", onclick: () => explore(tour.steps[step].at) }, "Explore every event"),
      say,
    ],
  });
  stage.addEventListener("keydown", controls.keys);
  const element = h(
    "div",
    { class: "lkrt" },
    h("div", { class: "lkrt-head" }, count, title, clock),
    text,
    stage,
    controls.bar,
    h(
      "div",
      { class: "lkrt-try lk-needs-kernel", role: "group", "aria-label": "Change the run at this step" },
      h("b", {}, "What if…"),
      actions,
      status,
    ),
  );

  function paint(now) {
    const { at } = tour.steps[step];
    const [background, ...foreground] = tour.keyframes.findLast(([event, ms]) => event <= at && ms <= now)[2];
    placeParts(links, tour.parts, [background]);
    placeParts(scene, tour.parts, foreground);
    for (const timer of scene.querySelectorAll("[data-deadline]")) {
      const ring = timer.querySelector(".remaining"),
        remaining = Math.max(0, timer.dataset.deadline - now);
      ring.setAttribute(
        "stroke-dasharray",
        `${(2 * Math.PI * ring.r.baseVal.value * remaining) / timer.dataset.timeout} 999`,
      );
      timer.querySelector("text").textContent = `timeout in ${Math.round(remaining)} ms`;
    }
    const visible = tour.messages.filter(
      (message) => message.event <= at && message.sent_ms <= now && now <= message.visible_until_ms,
    );
    placeParts(
      flying,
      tour.parts,
      visible.map(({ part, sent_ms, arrival_ms, start, end }, number) => {
        const share = (now - sent_ms) / (arrival_ms - sent_ms);
        return [String(number), part, ...start.map((from, axis) => from + share * (end[axis] - from))];
      }),
    );
    clock.textContent = `simulated time ${Math.round(now)} ms`;
  }

  function animate(from, to) {
    const slow = Math.min(SLOW_MS, to - from),
      wait = to - from - slow;
    const waitMs = Math.min(wait * WAIT_SLOWDOWN, WAIT_MAX_MS),
      started = performance.now();
    const next = () => {
      const passed = performance.now() - started;
      const now =
        passed < waitMs ? from + (wait * passed) / waitMs : Math.min(to, from + wait + (passed - waitMs) / SLOWDOWN);
      paint(now);
      stage.setAttribute("aria-busy", String(now < to));
      if (now < to) animation = requestAnimationFrame(next);
      else readThenContinue();
    };
    next();
  }

  function readThenContinue() {
    clearTimeout(autoplay);
    if (!controls.isPlaying || calm.matches) return;
    if (step === tour.steps.length - 1) controls.play(false);
    else autoplay = setTimeout(() => go(step + 1), READING_MS);
  }

  function playOn(on) {
    clearTimeout(autoplay);
    if (on) go(Math.min(step + 1, tour.steps.length - 1));
  }

  function go(to, isNew = false) {
    const current = tour.steps[to],
      from = isNew || to === step + 1 ? (tour.steps[to - 1]?.ms ?? 0) : current.ms;
    step = to;
    count.textContent = `${step + 1} of ${tour.steps.length}`;
    title.textContent = current.title;
    text.textContent = current.text;
    stage.setAttribute("aria-label", current.title);
    [...dots.children].forEach((dot, number) => {
      dot.classList.toggle("past", number <= step);
      if (number === step) dot.setAttribute("aria-current", "step");
      else dot.removeAttribute("aria-current");
    });
    current.actions.forEach(([action, label, applies], number) => {
      // the buttons are reused, to keep the focus
      const button =
        actions.children[number] ??
        actions.appendChild(h("button", { type: "button", onclick: () => act(button.dataset.action) }));
      button.dataset.action = action;
      button.textContent = label;
      button.setAttribute("aria-disabled", String(!applies));
    });
    controls.tell(`${current.title}. ${current.text}`);
    cancelAnimationFrame(animation);
    animate(calm.matches ? current.ms : from, current.ms);
  }

  // An intervention replaces the run after this step, including the interventions made there.
  function act(action) {
    if (!tour.steps[step].actions.some(([name, , applies]) => name === action && applies)) return;
    request([...tour.interventions.filter((earlier) => parseInt(earlier, 10) < step), `${step}:${action}`]);
  }

  function request(interventions) {
    controls.play(false);
    report("Simulating…");
    replyTimer = setTimeout(
      () => report("No reply. Changing the run needs a notebook with an idle kernel."),
      REPLY_TIMEOUT_MS,
    );
    intervene(interventions);
  }

  function report(message) {
    clearTimeout(replyTimer);
    status.textContent = message;
  }

  function load(loaded, firstStep) {
    tour = loaded;
    report("");
    stage.setAttribute("viewBox", tour.box);
    dots.replaceChildren(
      ...tour.steps.map(({ title: name }, number) =>
        h("button", {
          type: "button",
          tabindex: "-1",
          title: name,
          "aria-label": `Step ${number + 1}: ${name}`,
          onclick: () => controls.jump(number),
        }),
      ),
    );
    restart.hidden = !tour.interventions.length;
    go(
      tour.interventions.length
        ? parseInt(tour.interventions.at(-1), 10) + 1
        : Math.min(firstStep, tour.steps.length - 1),
      true,
    );
  }

  function stop() {
    controls.play(false);
    cancelAnimationFrame(animation);
    clearTimeout(replyTimer);
  }

  return { element, load, report, stop };
}
