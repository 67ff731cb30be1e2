// The learner's place and the lesson's buttons, beside JupyterLab's menus while the course panel is folded. There they
// take no height from the lesson, and stay in sight when a terminal's tab covers it.

/** @import { Course } from "./course.js" */
/** @import { Lesson } from "./types.js" */

import { element, redraw, text } from "./elements.js";
import { examStatus } from "./exam.js";
import { lessonButtons, shortMarkText, stateButtons } from "./panel_view.js";
import { indexOfCell, partAt } from "./place.js";

/** @param {Lesson} lesson */
function placeIn({ parts, check }, notebook, cellId) {
  if (!parts || !notebook?.content.widgets) return check ? shortMarkText(check) : "";
  const part = partAt(notebook, parts, indexOfCell(notebook, cellId));
  // As in lessons/tutor/banner.py.
  const listed = part.is_skipped ? parts : parts.filter(({ is_skipped }) => !is_skipped);
  const total = listed.at(-1) === parts[listed.length - 1] ? ` of ${listed.length}` : "";
  return `Part ${parts.indexOf(part) + 1}${total}${part.is_done ? " ✓" : ""}`;
}

// Returns the buttons that stand for the panel's lists. If there is a choice, they unfold the panel there.
/** @param {Course} course */
function listButtons({ lab }, act, showPanel) {
  const make = (label, title, click) => element("button.lkp-button", { click, title, "data-key": label }, label);
  const rows = lab?.groups.flatMap((group) => group.rows) ?? [];
  const [first, second] = rows.flatMap(({ name, pages }) => pages.map((page) => ({ name, page })));
  return [
    Object.keys(lab?.files ?? {}).length > 0 && make("Files", "List the lesson's files", () => showPanel("files")),
    first && !second && make("Page", first.page.open, act("page", first.name, first.page)),
    second && make("Page", "Choose one of the lab's web pages", () => showPanel("lab")),
  ];
}

/** @param {Course} course */
export function drawLessonBar(node, course, notebook, level, act, showPanel) {
  const { lesson, outline } = course;
  if (!lesson) return redraw(node);
  const place = examStatus(lesson) || placeIn(lesson, notebook, outline.places[lesson.path]);
  const attributes = { click: () => showPanel(), title: "Show the course panel (Alt+Shift+L)", "data-key": "place" };
  const label = [text("span", lesson.title), " ", place && text("strong", place)];
  const [own, ofState] = [lessonButtons(lesson, act), stateButtons(lesson, course.lab, level, act)];
  const buttons = lesson.kind === "exam" ? [...ofState, ...own] : [...own, ...ofState];
  redraw(node, element("button.lkp-link", attributes, label), buttons, listButtons(course, act, showPanel));
}
