// The dashboard's script, which dashboard.py puts into dashboard.html.

// Within a notebook the page is light, and the notebook's theme darkens the frame.
if (window !== window.top) document.documentElement.style.colorScheme = "light";
// The token stays in this page's memory. Everything that comes from the cluster is put in as text.
let token = "";
let kind = "pods";
const $ = (id) => /** @type {HTMLElement & { value: string }} */ (document.getElementById(id));
const KINDS = {
  pods: [
    "api/v1",
    ["Name", "Status", "Restarts", "Node"],
    (o) => [
      o.metadata.name,
      o.metadata.deletionTimestamp ? "Terminating" : o.status.reason || held(o) || o.status.phase,
      (o.status.containerStatuses || []).reduce((n, c) => n + c.restartCount, 0),
      o.spec.nodeName || "",
    ],
  ],
  deployments: [
    "apis/apps/v1",
    ["Name", "Ready", "Images"],
    (o) => [o.metadata.name, `${o.status.readyReplicas || 0}/${o.spec.replicas}`, images(o)],
  ],
  statefulsets: [
    "apis/apps/v1",
    ["Name", "Ready", "Images"],
    (o) => [o.metadata.name, `${o.status.readyReplicas || 0}/${o.spec.replicas}`, images(o)],
  ],
  services: [
    "api/v1",
    ["Name", "Type", "Address", "Ports"],
    (o) => [o.metadata.name, o.spec.type, o.spec.clusterIP || "", (o.spec.ports || []).map((p) => p.port).join(", ")],
  ],
  configmaps: ["api/v1", ["Name", "Keys"], (o) => [o.metadata.name, Object.keys(o.data || {}).join(", ")]],
  persistentvolumeclaims: [
    "api/v1",
    ["Name", "Status", "Class"],
    (o) => [o.metadata.name, o.status.phase, o.spec.storageClassName || ""],
  ],
  events: [
    "api/v1",
    ["When", "Type", "Reason", "Object", "Message"],
    (o) => [
      o.lastTimestamp || o.eventTime || "",
      o.type,
      o.reason,
      `${o.involvedObject.kind}/${o.involvedObject.name}`,
      o.message,
    ],
  ],
};
// Why a container does not run, as kubectl shows it: a pod that crashes is "Running" by its phase.
const held = (o) =>
  [...(o.status.initContainerStatuses || []), ...(o.status.containerStatuses || [])]
    .map((c) => (c.state.waiting || (c.state.terminated?.exitCode && c.state.terminated))?.reason)
    .find((reason) => reason && reason !== "PodInitializing");
const images = (o) => o.spec.template.spec.containers.map((c) => c.image).join(", ");

async function ask(path, options = {}) {
  const answer = await fetch(`cluster/${path}`, {
    ...options,
    headers: { "X-Token": token, ...(options.headers || {}) },
  });
  const text = await answer.text();
  if (answer.ok) return text;
  let said = text;
  try {
    said = JSON.parse(text).message || text;
  } catch {
    /* not from the API */
  }
  throw new Error(answer.status === 401 ? "This token is not valid, or no longer." : said);
}
function put(tag, text, into) {
  const made = document.createElement(tag);
  if (text !== undefined) made.textContent = text;
  into.append(made);
  return made;
}
const base = () => `${KINDS[kind][0]}/namespaces/${encodeURIComponent($("home").value)}`;
async function guarded(work) {
  $("fault").textContent = "";
  try {
    await work();
  } catch (error) {
    $("fault").textContent = error.message;
  }
}
async function draw() {
  const [, heads, cells] = KINDS[kind],
    found = JSON.parse(await ask(`${base()}/${kind}?limit=500`));
  const table = document.createElement("table");
  const top = put("tr", undefined, put("thead", undefined, table));
  for (const head of heads) put("th", head, top);
  const body = put("tbody", undefined, table);
  if (kind === "events") found.items.reverse();
  for (const item of found.items) {
    const row = put("tr", undefined, body);
    for (const cell of cells(item)) put("td", String(cell), row);
    const last = put("td", undefined, row),
      name = item.metadata.name;
    if (kind === "pods") put("button", "Logs", last).onclick = () => guarded(() => logs(item));
    if (kind === "deployments" || kind === "statefulsets")
      put("button", "Scale", last).onclick = () => guarded(() => scale(name, item.spec.replicas));
  }
  $("list").replaceChildren(
    found.items.length
      ? table
      : Object.assign(document.createElement("p"), { textContent: "Nothing of this kind here." }),
  );
}
async function logs(pod) {
  const name = encodeURIComponent(pod.metadata.name);
  $("more").replaceChildren();
  for (const one of pod.spec.containers) {
    const text = await ask(`${base()}/pods/${name}/log?tailLines=500&container=${encodeURIComponent(one.name)}`);
    put("h2", `${pod.metadata.name}, ${one.name}`, $("more"));
    put("pre", text || "It has written nothing.", $("more"));
  }
}
async function scale(name, now) {
  const wanted = prompt(`How many pods shall ${name} have?`, now);
  if (wanted === null || !/^\d+$/.test(wanted)) return;
  await ask(`${base()}/${kind}/${encodeURIComponent(name)}/scale`, {
    method: "PATCH",
    headers: { "Content-Type": "application/merge-patch+json" },
    body: JSON.stringify({ spec: { replicas: Number(wanted) } }),
  });
  await draw();
}
function choose(name) {
  kind = name;
  for (const one of document.querySelectorAll("nav button"))
    one.setAttribute("aria-current", String(one.textContent === name));
  $("more").replaceChildren();
  return guarded(draw);
}
for (const name of Object.keys(KINDS)) put("button", name, document.querySelector("nav")).onclick = () => choose(name);
$("home").onchange = () => choose(kind);
$("leave").onclick = () => location.reload();
$("door").onsubmit = (event) => {
  event.preventDefault();
  guarded(async () => {
    token = $("token").value.trim();
    const found = JSON.parse(await ask("api/v1/namespaces"));
    for (const one of found.items) put("option", one.metadata.name, $("home"));
    $("home").value = "default";
    $("token").value = "";
    $("door").hidden = true;
    document.querySelector("header")?.removeAttribute("hidden");
    await choose("pods");
    setInterval(() => document.hidden || guarded(draw), 3000);
  });
};
