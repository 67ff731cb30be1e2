// The instructor's page is plain links and forms. This adds keys, dropping, sorting, search and live progress.
// It also loads each next page in place, because a browser loses the keys that are typed while it navigates.

const POLL_MS = 1500;
const FIELD = "textarea, select, input:not([type=checkbox], [type=file])";

/** @returns {HTMLElement[]} */
function all(selector, root = /** @type {ParentNode} */ (document)) {
  return [...root.querySelectorAll(selector)];
}

/** Return the element whose `data-key` is `key`, unless that key is text in the field that has the focus. */
function keyed(key) {
  const field = document.activeElement?.closest(FIELD);
  // A field for points takes no letters, so they remain keys there.
  if (field && !(field.matches(".points") && /^[a-z]$/i.test(key))) return undefined;
  return all("[data-key]").find((element) => element.dataset.key === key.toLowerCase());
}

function press(target) {
  if (target.matches(FIELD)) target.focus();
  else target.click();
}

/** Press the element whose `data-key` was typed. Escape leaves a field. */
function pressKey(event) {
  if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing || all("dialog[open]").length) return;
  if (event.key === "Escape") event.target.closest(FIELD)?.blur();
  const target = keyed(event.key);
  if (!target) return;
  event.preventDefault();
  if (!event.repeat) press(target); // a key that is held down must not decide the following cases
}

/** @type {string[] | null} The keys typed since the next page began to load, or null if none is loading. */
let earlyKeys = null;

function hold(keys) {
  earlyKeys = keys;
  all("main")[0].ariaBusy = keys && "true";
}

function holdKey(event) {
  if (!earlyKeys || event.ctrlKey || event.metaKey || event.altKey) return;
  if (/^(Shift|AltGraph|CapsLock|F\d+)$/.test(event.key)) return;
  event.preventDefault();
  event.stopPropagation();
  if (!event.repeat) earlyKeys.push(event.key);
}

/** Hold text that comes without a plain key: pasted, composed, or from a keyboard on the screen. */
function holdText(event) {
  if (!earlyKeys) return;
  event.preventDefault();
  earlyKeys.push(...(event.inputType === "insertText" ? event.data : ["Unidentified"]));
}

/** Use a key that was typed before this page appeared, and return true, unless the key could decide something. */
function useEarlyKey(key) {
  const target = keyed(key);
  const field = all(`:is(${FIELD}):focus`)[0];
  if (target?.matches(`a, ${FIELD}`)) press(target);
  else if (target || key === "Tab") return false;
  else if (!field)
    return true; // it means nothing on this page
  else if (key === "Escape") field.blur();
  // Unlike `setRangeText`, these commands also work in a field of type number.
  else if (key === "Backspace") document.execCommand("delete");
  else return [...key].length === 1 && document.execCommand("insertText", false, key);
  return true;
}

function useEarlyKeys() {
  const keys = earlyKeys ?? [];
  hold(null);
  const isRefused = all(".notice.refused").length > 0; // the keys were meant for the page after this form
  while (keys.length && !earlyKeys) {
    if (!isRefused && useEarlyKey(keys.shift())) continue;
    if (document.activeElement instanceof HTMLInputElement) document.activeElement.select();
    return interrupt("You typed before this page appeared. Nothing on it was saved, so check it before you go on.");
  }
  if (earlyKeys) hold(keys); // a key has followed a link, and the rest are for that page
}

/** Show a message that takes all keys until it is closed, so that the rest of an entry does not count as a whole one. */
function interrupt(message) {
  const dialog = Object.assign(document.createElement("dialog"), { role: "alertdialog", ariaLabel: message });
  const button = Object.assign(document.createElement("button"), { textContent: "Close (Esc)" });
  dialog.append(Object.assign(document.createElement("p"), { textContent: message }), button);
  button.addEventListener("click", () => dialog.close());
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  dialog.tabIndex = -1;
  dialog.focus(); // on the button, the entry's own Enter would close it
}

/** Enter in a comment decides nothing, unless points were typed. It saves one student's comment. */
function leaveComment(event) {
  if (event.key !== "Enter" || !event.target.matches("[data-leaves]") || event.target.form.points.value) return;
  event.preventDefault();
  const field = event.target;
  field.blur();
  if (field.value !== field.defaultValue) all("button[value=comment]", field.form)[0]?.click();
}

/** Enter in the search opens the student, once only one is left. */
function openOnlyMatch(event) {
  if (event.key !== "Enter" || !event.target.matches("[type=search]")) return;
  const rows = all(".sortable tbody tr:not([hidden])");
  if (rows.length === 1) all("th a", rows[0])[0]?.click();
}

function sendFiles(input) {
  if (!input.files.length) return;
  input.form.modified.value = [...input.files].map((file) => file.lastModified).join(" ");
  input.form.setAttribute("aria-busy", "true");
  input.form.submit();
}

function acceptDrops() {
  const chooser = "form.drop [type=file]";
  addEventListener("change", ({ target }) => {
    if (target instanceof Element && target.matches(chooser)) sendFiles(target);
  });
  addEventListener("pageshow", () => all("form.drop")[0]?.removeAttribute("aria-busy"));
  addEventListener("dragover", (event) => {
    if (!all(chooser).length || !event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault();
    document.body.classList.add("is-dragging");
  });
  addEventListener("dragleave", () => document.body.classList.remove("is-dragging"));
  addEventListener("drop", (event) => {
    const input = document.querySelector(chooser);
    if (!(input instanceof HTMLInputElement && event.dataTransfer?.files.length)) return;
    event.preventDefault();
    document.body.classList.remove("is-dragging");
    input.files = event.dataTransfer.files;
    sendFiles(input);
  });
}

/** Sort a table by a heading's column. Cells without a number come last in a column of numbers. */
function sortBy(heading, direction) {
  const table = heading.closest("table");
  for (const other of all("th[aria-sort]", table)) other.removeAttribute("aria-sort");
  heading.setAttribute("aria-sort", direction);
  const sign = direction === "ascending" ? 1 : -1;
  const isNumeric = heading.matches(".number");
  const { compare } = new Intl.Collator(undefined, { numeric: true });
  const rows = [...table.tBodies[0].rows].map((row) => {
    const text = row.cells[heading.cellIndex].textContent.trim();
    return { row, text, value: Number.parseFloat(text) };
  });
  rows.sort((a, b) => {
    if (!isNumeric) return sign * compare(a.text, b.text);
    return Number(Number.isNaN(a.value)) - Number(Number.isNaN(b.value)) || sign * (a.value - b.value) || 0;
  });
  table.tBodies[0].replaceChildren(...rows.map(({ row }) => row));
}

function folded(text) {
  return text.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase();
}

function search() {
  const input = document.querySelector("input[type=search]");
  if (!(input instanceof HTMLInputElement)) return;
  const words = folded(input.value).split(/\s+/);
  const rows = all(".sortable tbody tr");
  for (const row of rows) {
    const text = folded(row.textContent);
    row.hidden = !words.every((word) => text.includes(word));
  }
  const count = rows.filter((row) => !row.hidden).length;
  for (const output of all("#matches")) output.textContent = input.value ? `${count} of ${rows.length}` : "";
}

function parse(html) {
  return new DOMParser().parseFromString(html, "text/html");
}

function fieldsOf(form, submitter = null) {
  return new URLSearchParams([...new FormData(form, submitter)].map(([key, value]) => [key, String(value)]));
}

/** Replace the elements that match `selector` by those of a newer version of the page. */
function update(html, selector) {
  const page = parse(html);
  for (const element of all(selector)) {
    const newer = page.getElementById(element.id);
    if (!newer || newer.isEqualNode(element)) continue;
    const focused = element.contains(document.activeElement) ? document.activeElement?.getAttribute("href") : null;
    element.replaceChildren(...newer.childNodes);
    all("a", element)
      .find((link) => focused && link.getAttribute("href") === focused)
      ?.focus({ preventScroll: true });
  }
  return page;
}

/** While a class is graded, keep the counts, the bar and the lists current. */
async function follow() {
  const main = all("main")[0];
  let pause = POLL_MS;
  while (document.querySelector(".run progress")) {
    await new Promise((resolve) => setTimeout(resolve, pause));
    const start = performance.now();
    const response = await fetch(document.body.dataset.address ?? "").catch(() => null);
    const html = await response?.text();
    if (!main.isConnected) return; // the next page follows for itself
    if (earlyKeys) continue;
    if (!response?.ok) {
      for (const line of all(".run .step")) line.textContent = "labkit does not answer. Start it again to go on.";
      continue;
    }
    if (response.redirected) return go(response.url); // the first case has come
    const sorted = all("th[aria-sort]")[0];
    update(html, "[data-live]");
    if (sorted?.isConnected) sortBy(sorted, sorted.getAttribute("aria-sort"));
    search();
    // In a large class, asking must not take the time from grading.
    pause = Math.max(POLL_MS, 10 * (performance.now() - start));
  }
}

const previews = new WeakMap();

/** Show whose marks a form would change, while it is filled in. */
async function preview(form) {
  if (!form.isConnected) return;
  const body = fieldsOf(form);
  body.set("preview", "yes");
  previews.set(form, body);
  const html = await (await fetch(form.getAttribute("action") ?? "", { method: "POST", body })).text();
  if (form.isConnected && previews.get(form) === body) update(html, `#${form.dataset.previews}`);
}

/** Show another tab of a student's work, and keep what is typed above it. */
async function swap(link) {
  const main = all("main")[0];
  const html = await (await fetch(link.href)).text();
  if (!main.isConnected) return;
  update(html, "#work");
  shownAddress = link.pathname + link.search;
  history.replaceState(null, "", link.href);
  all("#work [aria-current]")[0]?.focus({ preventScroll: true });
}

/** A screen reader announces only a page that the browser has loaded. It reads this for the others. */
const announcement = Object.assign(document.createElement("div"), { className: "unseen", ariaLive: "polite" });
let shownAddress = "";
let loading = new AbortController();

/** Load a page in place, or send a form's `fields`. `scroll` is given for a page from the browser's history. */
async function go(address, fields, scroll) {
  loading.abort();
  loading = new AbortController();
  const { signal } = loading;
  hold([]);
  const page = await fetch(address, { method: fields ? "POST" : "GET", body: fields, signal })
    .then(async (response) => parse(await response.text()))
    .catch(() => null);
  if (signal.aborted) return;
  if (!page?.body.dataset.address) {
    hold(null);
    if (!fields) return location.assign(address); // a report or an error, which the browser shows
    if (!page) return interrupt("labkit does not answer, so this may not be saved. Start it again to go on.");
    return interrupt(
      all("p:not(:has(a))", page)
        .map((line) => line.textContent)
        .join(" ") || page.title,
    );
  }
  const target = page.body.dataset.address + new URL(address, location.href).hash;
  if (scroll === undefined && target !== shownAddress + location.hash) {
    history.replaceState(scrollY, "");
    history.pushState(null, "", target);
  }
  show(page);
  scrollTo(0, scroll ?? 0);
  if (scroll === undefined) document.getElementById(location.hash.slice(1))?.scrollIntoView();
  all("[autofocus]")[0]?.focus();
  // Until the page is painted, keys are still early.
  await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
  if (!signal.aborted) useEarlyKeys();
}

function show(page) {
  for (const element of all("body > *")) if (element !== announcement) element.remove();
  document.title = page.title;
  document.body.dataset.address = page.body.dataset.address;
  all("main", page)[0].ariaBusy = "true"; // until the early keys are used
  document.body.prepend(...page.body.children);
  for (const heading of all("main h1").slice(0, 1)) {
    heading.tabIndex = -1;
    heading.focus({ preventScroll: true });
  }
  announcement.textContent = [...all(".notice[role=status] > div > b"), ...all("main h1")]
    .map((element) => element.textContent)
    .join(" ");
  enter();
}

/** Set up the page that has just appeared. */
function enter() {
  shownAddress = document.body.dataset.address ?? "";
  // A refused form is shown at the address that took it. Reloading must not send it again.
  history.replaceState(null, "", shownAddress + location.hash);
  for (const list of all(".queue")) {
    const current = all("[aria-current]", list)[0];
    if (current) list.scrollTop = current.offsetTop - list.clientHeight / 2;
  }
  follow();
}

function submit(event) {
  const form = event.target;
  if (event.submitter?.name === "export") return; // the browser saves the file, and the page stays
  event.preventDefault();
  go(form.getAttribute("action") ?? shownAddress, fieldsOf(form, event.submitter));
}

function click(event) {
  const heading = event.target.closest(".sortable th:has(button)");
  if (heading) sortBy(heading, heading.getAttribute("aria-sort") === "ascending" ? "descending" : "ascending");
  const link = event.target.closest("a[href]:not([target], [download])");
  const isAnchor = link?.hash && link.pathname + link.search === shownAddress;
  if (
    link?.origin === location.origin &&
    !(isAnchor || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey)
  ) {
    event.preventDefault();
    if (link.matches("[data-swaps]")) swap(link);
    else go(link.href);
  }
  // A download leaves the page as it is, which then does not yet show that it was made.
  const download = event.target.closest("[data-downloads]");
  if (download) setTimeout(preview, POLL_MS, download.form);
}

addEventListener("keydown", holdKey, { capture: true });
addEventListener("beforeinput", holdText);
addEventListener("keydown", leaveComment);
addEventListener("keydown", openOnlyMatch);
addEventListener("keydown", pressKey);
addEventListener("click", click);
addEventListener("submit", submit);
addEventListener("popstate", ({ state }) => {
  // A link to an anchor of this page causes the event too.
  if (earlyKeys || location.pathname + location.search !== shownAddress) go(location.href, undefined, state ?? 0);
});
addEventListener("input", ({ target }) => {
  if (!(target instanceof HTMLInputElement || target instanceof HTMLSelectElement)) return;
  if (target.type === "search") search();
  else if (target.form?.dataset.previews) preview(target.form);
});
document.body.append(announcement);
acceptDrops();
enter();
