// The instructor's page is plain links and forms. This adds keys, dropping, sorting, search and live progress.

const POLL_MS = 1500;

/** @returns {HTMLElement[]} */
function all(selector, root = /** @type {ParentNode} */ (document)) {
  return [...root.querySelectorAll(selector)];
}

/** Press the element whose `data-key` was typed. In a field, keys are text, and Escape leaves it. */
function pressKey(event) {
  if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing) return;
  const field = event.target.closest("textarea, select, input:not([type=checkbox], [type=file])");
  if (field && event.key === "Escape") field.blur();
  // A field for points takes no letters, so they remain keys there.
  if (field && !(field.matches(".points") && /^[a-z]$/i.test(event.key))) return;
  const target = all("[data-key]").find((element) => element.dataset.key === event.key.toLowerCase());
  if (!target) return;
  event.preventDefault();
  if (event.repeat) return; // a key that is held down must not decide the following cases
  if (target.matches("input:not([type=checkbox])")) target.focus();
  else target.click();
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

function acceptDrops() {
  const form = document.querySelector("form.drop");
  const input = form?.querySelector("[type=file]");
  if (!(form instanceof HTMLFormElement && input instanceof HTMLInputElement)) return;
  const send = () => {
    if (!input.files?.length) return;
    form.modified.value = [...input.files].map((file) => file.lastModified).join(" ");
    form.setAttribute("aria-busy", "true");
    form.submit();
  };
  input.addEventListener("change", send);
  addEventListener("pageshow", () => form.removeAttribute("aria-busy"));
  addEventListener("dragover", (event) => {
    if (!event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault();
    document.body.classList.add("is-dragging");
  });
  addEventListener("dragleave", () => document.body.classList.remove("is-dragging"));
  addEventListener("drop", (event) => {
    if (!event.dataTransfer?.files.length) return;
    event.preventDefault();
    document.body.classList.remove("is-dragging");
    input.files = event.dataTransfer.files;
    send();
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

/** Replace the elements that match `selector` by those of a newer version of the page. */
function update(html, selector) {
  const page = new DOMParser().parseFromString(html, "text/html");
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
  let pause = POLL_MS;
  while (document.querySelector(".run progress")) {
    await new Promise((resolve) => setTimeout(resolve, pause));
    const start = performance.now();
    const response = await fetch(document.body.dataset.address ?? "").catch(() => null);
    if (!response?.ok) {
      for (const line of all(".run .step")) line.textContent = "labkit does not answer. Start it again to go on.";
      continue;
    }
    if (response.redirected) return location.assign(response.url); // the first case has come
    const sorted = all("th[aria-sort]")[0];
    update(await response.text(), "[data-live]");
    if (sorted?.isConnected) sortBy(sorted, sorted.getAttribute("aria-sort"));
    search();
    // In a large class, asking must not take the time from grading.
    pause = Math.max(POLL_MS, 10 * (performance.now() - start));
  }
}

const previews = new WeakMap();

/** Show whose marks a form would change, while it is filled in. */
async function preview(form) {
  const body = new URLSearchParams([...new FormData(form)].map(([key, value]) => [key, String(value)]));
  body.set("preview", "yes");
  previews.set(form, body);
  const html = await (await fetch(form.getAttribute("action") ?? "", { method: "POST", body })).text();
  if (previews.get(form) === body) update(html, `#${form.dataset.previews}`);
}

/** Show another tab of a student's work, and keep what is typed above it. */
async function swap(link) {
  update(await (await fetch(link.href)).text(), "#work");
  history.replaceState(null, "", link.href);
  all("#work [aria-current]")[0]?.focus({ preventScroll: true });
}

function click(event) {
  const heading = event.target.closest(".sortable th:has(button)");
  if (heading) sortBy(heading, heading.getAttribute("aria-sort") === "ascending" ? "descending" : "ascending");
  const link = event.target.closest("a[data-swaps]");
  if (link && !(event.ctrlKey || event.metaKey || event.shiftKey)) {
    event.preventDefault();
    swap(link);
  }
  // A download leaves the page as it is, which then does not yet show that it was made.
  const download = event.target.closest("[data-downloads]");
  if (download) setTimeout(preview, POLL_MS, download.form);
}

addEventListener("keydown", leaveComment);
addEventListener("keydown", openOnlyMatch);
addEventListener("keydown", pressKey);
addEventListener("click", click);
addEventListener("input", ({ target }) => {
  if (!(target instanceof HTMLInputElement || target instanceof HTMLSelectElement)) return;
  if (target.type === "search") search();
  else if (target.form?.dataset.previews) preview(target.form);
});
// A refused form is shown at the address that took it. Reloading must not send it again.
history.replaceState(null, "", (document.body.dataset.address ?? "") + location.hash);
for (const list of all(".queue")) {
  const current = all("[aria-current]", list)[0];
  if (current) list.scrollTop = current.offsetTop - list.clientHeight / 2;
}
acceptDrops();
follow();
