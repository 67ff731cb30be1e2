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
    (obj) => [
      obj.metadata.name,
      obj.metadata.deletionTimestamp ? "Terminating" : obj.status.reason || containerReason(obj) || obj.status.phase,
      (obj.status.containerStatuses || []).reduce((sum, status) => sum + status.restartCount, 0),
      obj.spec.nodeName || "",
    ],
  ],
  deployments: [
    "apis/apps/v1",
    ["Name", "Ready", "Images"],
    (obj) => [obj.metadata.name, `${obj.status.readyReplicas || 0}/${obj.spec.replicas}`, images(obj)],
  ],
  statefulsets: [
    "apis/apps/v1",
    ["Name", "Ready", "Images"],
    (obj) => [obj.metadata.name, `${obj.status.readyReplicas || 0}/${obj.spec.replicas}`, images(obj)],
  ],
  services: [
    "api/v1",
    ["Name", "Type", "Address", "Ports"],
    (obj) => [
      obj.metadata.name,
      obj.spec.type,
      obj.spec.clusterIP || "",
      (obj.spec.ports || []).map((port) => port.port).join(", "),
    ],
  ],
  configmaps: ["api/v1", ["Name", "Keys"], (obj) => [obj.metadata.name, Object.keys(obj.data || {}).join(", ")]],
  persistentvolumeclaims: [
    "api/v1",
    ["Name", "Status", "Class"],
    (obj) => [obj.metadata.name, obj.status.phase, obj.spec.storageClassName || ""],
  ],
  events: [
    "api/v1",
    ["When", "Type", "Reason", "Object", "Message"],
    (obj) => [
      obj.lastTimestamp || obj.eventTime || "",
      obj.type,
      obj.reason,
      `${obj.involvedObject.kind}/${obj.involvedObject.name}`,
      obj.message,
    ],
  ],
};
// Why a container does not run, as kubectl shows it: a pod that crashes is "Running" by its phase.
const containerReason = (obj) =>
  [...(obj.status.initContainerStatuses || []), ...(obj.status.containerStatuses || [])]
    .map(({ state }) => (state.waiting || (state.terminated?.exitCode && state.terminated))?.reason)
    .find((reason) => reason && reason !== "PodInitializing");
const images = (obj) => obj.spec.template.spec.containers.map((container) => container.image).join(", ");

async function request(path, options = {}) {
  const response = await fetch(`cluster/${path}`, {
    ...options,
    headers: { "X-Token": token, ...(options.headers || {}) },
  });
  const text = await response.text();
  if (response.ok) return text;
  let message = text;
  try {
    message = JSON.parse(text).message || text;
  } catch {
    /* not from the API */
  }
  throw new Error(response.status === 401 ? "This token is invalid or has expired." : message);
}
function appendElement(tag, text, parent) {
  const element = document.createElement(tag);
  if (text !== undefined) element.textContent = text;
  parent.append(element);
  return element;
}
const namespacePath = () => `${KINDS[kind][0]}/namespaces/${encodeURIComponent($("namespace").value)}`;
// The periodic refresh has a line of its own, so that it does not erase the error of a button.
async function reportErrors(work) {
  const line = $(work === draw ? "list-error" : "error");
  line.textContent = "";
  try {
    await work();
  } catch (error) {
    line.textContent = error.message;
  }
}
async function draw() {
  const [, headers, cells] = KINDS[kind];
  const list = JSON.parse(await request(`${namespacePath()}/${kind}?limit=500`));
  const table = document.createElement("table");
  const headerRow = appendElement("tr", undefined, appendElement("thead", undefined, table));
  for (const header of headers) appendElement("th", header, headerRow);
  const body = appendElement("tbody", undefined, table);
  if (kind === "events") list.items.reverse();
  for (const item of list.items) {
    const row = appendElement("tr", undefined, body);
    for (const cell of cells(item)) appendElement("td", String(cell), row);
    const actions = appendElement("td", undefined, row);
    const name = item.metadata.name;
    if (kind === "pods") appendElement("button", "Logs", actions).onclick = () => reportErrors(() => showLogs(item));
    if (kind === "deployments" || kind === "statefulsets")
      appendElement("button", "Scale", actions).onclick = () => reportErrors(() => scale(name, item.spec.replicas));
  }
  $("list").replaceChildren(
    list.items.length
      ? table
      : Object.assign(document.createElement("p"), { textContent: "Nothing of this kind here." }),
  );
}
async function showLogs(pod) {
  const name = encodeURIComponent(pod.metadata.name);
  $("logs").replaceChildren();
  for (const container of pod.spec.containers) {
    const text = await request(
      `${namespacePath()}/pods/${name}/log?tailLines=500&container=${encodeURIComponent(container.name)}`,
    );
    appendElement("h2", `${pod.metadata.name}, ${container.name}`, $("logs"));
    appendElement("pre", text || "The log is empty.", $("logs"));
  }
}
async function scale(name, currentReplicas) {
  const replicas = prompt(`How many pods should ${name} have?`, currentReplicas);
  if (replicas === null) return;
  if (!/^\d+$/.test(replicas.trim())) throw new Error(`Cannot scale ${name}: enter a whole number, such as 2.`);
  await request(`${namespacePath()}/${kind}/${encodeURIComponent(name)}/scale`, {
    method: "PATCH",
    headers: { "Content-Type": "application/merge-patch+json" },
    body: JSON.stringify({ spec: { replicas: Number(replicas) } }),
  });
  await draw();
}
function selectKind(name) {
  kind = name;
  for (const button of document.querySelectorAll("nav button"))
    button.setAttribute("aria-current", String(button.textContent === name));
  $("logs").replaceChildren();
  $("error").textContent = "";
  return reportErrors(draw);
}
for (const name of Object.keys(KINDS))
  appendElement("button", name, document.querySelector("nav")).onclick = () => selectKind(name);
$("namespace").onchange = () => selectKind(kind);
$("sign-out").onclick = () => location.reload();
$("sign-in").onsubmit = (event) => {
  event.preventDefault();
  reportErrors(async () => {
    token = $("token").value.trim();
    const list = JSON.parse(await request("api/v1/namespaces"));
    for (const namespace of list.items) appendElement("option", namespace.metadata.name, $("namespace"));
    $("namespace").value = "default";
    $("token").value = "";
    $("sign-in").hidden = true;
    document.querySelector("header")?.removeAttribute("hidden");
    await selectKind("pods");
    setInterval(() => document.hidden || reportErrors(draw), 3000);
  });
};
