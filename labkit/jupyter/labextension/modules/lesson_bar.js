// The learner's place and the main buttons, beside JupyterLab's menus while the course panel is folded. There they
// take no height from the lesson, and stay in sight when a terminal's tab covers it.

/** @import { Course } from "./course.js" */
/** @import { Lesson } from "./types.js" */

import { element, redraw, text } from "./elements.js";
import { lessonButtons, shortMarkText } from "./panel_view.js";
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

/** @param {Course} course */
export function drawLessonBar(node, course, notebook, act, showPanel) {
  const { lesson, outline } = course;
  if (!lesson) return redraw(node);
  const place = placeIn(lesson, notebook, outline.places[lesson.path]);
  const attributes = { click: showPanel, title: "Show the course panel (Alt+Shift+L)", "data-key": "place" };
  const label = [text("span", lesson.title), " ", place && text("strong", place)];
  redraw(node, element("button.lkp-link", attributes, label), lessonButtons(lesson, act, "again"));
}
