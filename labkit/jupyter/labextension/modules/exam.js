// The practice exam in the course panel: its clock, its score and its tasks. exam_outline.py sends the state.

/** @import { ExamAttempt, Lesson } from "./types.js" */

import { element, text } from "./elements.js";

export const EXAM_RULES =
  "You get 16 Kubernetes tasks and 120 minutes, without hints. The clock also runs while your computer sleeps.";

const deadlines = new WeakMap();

/** @param {Lesson} lesson */
export const isExamRunning = ({ attempt }) => attempt?.is_finished === false;

/** @param {ExamAttempt} attempt */
function msLeft(attempt) {
  if (!deadlines.has(attempt)) deadlines.set(attempt, Date.now() + 1000 * attempt.seconds_left);
  return deadlines.get(attempt) - Date.now();
}

// Returns the time that is left, or the score.
/** @param {Lesson} exam */
export function examStatus({ attempt }) {
  if (!attempt) return "";
  if (attempt.is_finished) return attempt.score ? `Score: ${attempt.score}` : "Finished";
  const minutes = Math.ceil(msLeft(attempt) / 60_000);
  return minutes > 0 ? `${minutes} min left` : "Time is up";
}

// Returns how long `examStatus` stays as it is, or 0 if its clock does not run.
/** @param {Lesson} exam */
export function msUntilNextMinute({ attempt }) {
  const left = attempt && !attempt.is_finished ? msLeft(attempt) : 0;
  return left > 0 ? (left % 60_000) + 1 : 0;
}

/** @param {Lesson} exam */
export const nextTask = ({ attempt }) => (attempt ? (attempt.open % attempt.tasks.length) + 1 : 1);

/** @param {ExamAttempt} attempt */
export function taskButtons({ tasks, open }, act) {
  const buttons = tasks.map(({ is_visited }, index) => {
    const number = index + 1;
    const attributes = {
      click: act("examTask", number),
      "data-key": `task ${number}`,
      "aria-label": `Task ${number}${is_visited ? ", visited" : ""}`,
      "aria-current": number === open,
    };
    return element(is_visited ? "button.lkp-button.lkp-visited" : "button.lkp-button", attributes, String(number));
  });
  return text("div.lkp-tasks", buttons);
}
