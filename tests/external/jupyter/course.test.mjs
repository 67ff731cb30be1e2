import assert from "node:assert/strict";
import { test } from "node:test";

import { Course } from "../../../labkit/jupyter/labextension/modules/course.js";
import { examStatus, msUntilNextMinute, nextTask } from "../../../labkit/jupyter/labextension/modules/exam.js";
import {
  BUTTONS,
  isAvailable,
  correctionNotice,
  isFinished,
  isPracticeOfUse,
  lessonLeftOpen,
  markOf,
  sectionsOnRoute,
  titleWithin,
} from "../../../labkit/jupyter/labextension/modules/panel_view.js";

const CHAPTER = "notebooks/07-volumes.ipynb";
const EXERCISE = "exercises/07-volumes/07-volumes.ipynb";

// Returns a course whose server has a course in each of `roots`, innermost first.
function served(roots) {
  const course = new Course(null, () => {});
  course.request = async (_, path) => {
    const root = roots.find((candidate) => path.startsWith(candidate));
    if (root === undefined) return null;
    const chapter = {
      kind: "chapter",
      path: CHAPTER,
      exercise: { kind: "exercise", path: EXERCISE, other_paths: [EXERCISE.replace(".ipynb", ".new.ipynb")] },
    };
    return { root, places: {}, sections: [{ chapters: [chapter], exercises: [] }] };
  };
  return course;
}

test("the nearest course counts, and it stays for a file outside any course", async () => {
  const course = served(["cs/preview/", "cs/"]);
  for (const [path, root] of [
    ["notes.md", undefined],
    ["cs/course.toml", "cs/"],
    [`cs/preview/${CHAPTER}`, "cs/preview/"],
    ["notes.md", "cs/preview/"],
    [`cs/${CHAPTER}`, "cs/"],
  ]) {
    await course.enter(path);
    assert.equal(course.outline?.root, root, path);
  }
});

test("a late response does not replace the course of the current tab", async () => {
  const course = served(["preview/", ""]);
  await course.enter("");
  await Promise.all([course.enter(`preview/${CHAPTER}`), course.enter(CHAPTER)]);
  assert.equal(course.outline.root, "");
  await Promise.all([course.enter(`preview/${CHAPTER}`), course.reload()]);
  assert.equal(course.outline.root, "preview/");
});

test("the author's course returns when its preview is deleted", async () => {
  const roots = ["preview/", ""];
  const course = served(roots);
  await course.enter("preview/start.md");
  roots.shift();
  await course.reload();
  assert.equal(course.outline.root, "");
});

test("the new edition of an exercise is that exercise, under its own path", async () => {
  const course = served(["cs/"]);
  await course.enter("cs/");
  const path = EXERCISE.replace(".ipynb", ".new.ipynb");
  const listed = course.chapters[0].exercise;
  assert.deepEqual(course.lessonAt(`cs/${path}`), { ...listed, path, listed });
  assert.throws(() => course.requireLesson("cs/mine.new.ipynb"), /No lesson is open/);
});

test("Continue skips the playground and removed lessons, also after a reload", async () => {
  const course = served([""]);
  await course.enter("");
  course.outline.places = { [EXERCISE]: "a", [CHAPTER]: "b", "playground.ipynb": "c", "removed.ipynb": "d" };
  await course.reload();
  assert.equal(course.lastVisited.path, CHAPTER);
});

test("the last lesson is offered beside Continue only if it was left open, and is not where that leads", () => {
  const isOffered = (further, milestones = []) => {
    const lastVisited = { parts: [{ is_done: true, progress: 1 }, further] };
    return Boolean(lessonLeftOpen({ outline: {}, lastVisited, milestones }));
  };
  assert.equal(isOffered({ is_skipped: true, progress: 0 }), false);
  assert.equal(isOffered({ is_skipped: true, progress: 0.5 }), true);
  assert.equal(isOffered({ progress: 0 }), true);
  assert.equal(isOffered({ is_next: true, progress: 0.5 }), false);
  assert.equal(isOffered({ is_next: true, progress: 0.5 }, [{ is_next: true }]), true);
  assert.equal(lessonLeftOpen({ outline: {}, lastVisited: undefined, milestones: [] }), undefined);
});

test("the exam's clock counts from the server's time, and gives way to the score", (t) => {
  t.mock.timers.enable({ apis: ["Date"] });
  const exam = { attempt: { tasks: [{}, {}], open: 2, seconds_left: 90, is_finished: false, score: "" } };
  assert.deepEqual([examStatus(exam), msUntilNextMinute(exam)], ["2 min left", 30_001]);
  t.mock.timers.tick(30_001);
  assert.equal(examStatus(exam), "1 min left");
  t.mock.timers.tick(60_000);
  assert.deepEqual([examStatus(exam), msUntilNextMinute(exam), nextTask(exam)], ["Time is up", 0, 1]);
  assert.equal(examStatus({ attempt: { is_finished: true, score: "62%" } }), "Score: 62%");
});

test("each kind of lesson has its buttons", () => {
  const labels = (lesson) => BUTTONS.filter((button) => isAvailable(button, lesson)).map(({ label }) => label);
  assert.deepEqual(labels(undefined), []);
  assert.deepEqual(labels({ kind: "exercise" }), ["Check", "Hint", "Terminal", "Editor", "Start again", "Hand in"]);
  assert.deepEqual(labels({ kind: "chapter" }), ["Check", "Hint", "Terminal", "Editor", "Start again"]);
  const first = ["Check", "Hint", "Terminal", "Editor", "Solution"];
  assert.deepEqual(labels({ kind: "project", number: 1, is_poll: true }), first);
  assert.deepEqual(labels({ kind: "project", number: 2, is_poll: true }), [...first, "Catch up"]);
  assert.deepEqual(labels({ kind: "project", number: 2, has_report: true }), [...first, "Check all", "Report"]);
  assert.deepEqual(labels({ kind: "project", is_poll: true }), ["Terminal", "Editor", "Check all"]);
  assert.deepEqual(labels({ kind: "drill", has_drill: false }), ["Terminal", "Editor"]);
});

test("Check finishes an exercise only for someone who studies alone", () => {
  const [check, handin] = [12, 8].map((score) => ({ score, max: 12 }));
  assert.equal(isFinished({ check }, { has_instructor: false }), true);
  assert.equal(isFinished({ check }, { has_instructor: true }), false);
  assert.equal(isFinished({ check: handin }, { has_instructor: false }), false);
  assert.equal(markOf({ check, handin }, { has_instructor: false }), check);
  assert.equal(markOf({ check, handin }, { has_instructor: true }), handin);
});

test("a mark from before a correction finishes nothing, until the work is judged again", () => {
  const [inClass, alone] = [true, false].map((has_instructor) => ({ has_instructor }));
  const [old, check] = [true, false].map((is_outdated) => ({ score: 10, max: 10, is_outdated }));
  assert.equal(isFinished({ check, handin: old }, inClass), false);
  assert.match(correctionNotice({ check, handin: old }, inClass), /Hand in again/);
  assert.equal(correctionNotice({ check: old, handin: check }, inClass), null);
  assert.equal(isFinished({ check: old }, alone), false);
  assert.match(correctionNotice({ check: old }, alone), /Run Check again/);
  assert.equal(markOf({ check, handin: old }, alone), check);
  assert.equal(isFinished({ check, handin: old }, alone), true);
});

test("a lesson is finished without its optional parts or levels", () => {
  const alone = { has_instructor: false };
  const parts = [{ is_done: true }, { is_done: false, is_optional: true }];
  assert.equal(isFinished({ parts }, alone), true);
  assert.equal(isFinished({ parts: [...parts, { is_done: false }] }, alone), false);
  const check = { score: 6, max: 10 };
  assert.equal(isFinished({ check, required: { score: 6, max: 6 } }, alone), true);
  assert.equal(isFinished({ check, required: { score: 2, max: 6 } }, alone), false);
});

test("an exercise's row does not repeat its section's title", () => {
  const exercise = { title: "Build it yourself: your own Raft" };
  assert.equal(titleWithin({ title: "Build it yourself" }, exercise), "Your own Raft");
  assert.equal(titleWithin({ title: "Week 3" }, exercise), exercise.title);
});

function workshop() {
  const exercise = { path: EXERCISE };
  const parts = [{ is_next: true }, { is_skipped: true }];
  const chapters = [
    { number: "02", path: "02", parts: [{}] },
    { number: "07", path: CHAPTER, parts, exercise },
    { number: "09", path: "09", parts: [{}] },
  ];
  const routes = [{ name: "workshop", chapters: ["09", "07"] }];
  const sections = [{ chapters, exercises: [{ path: "build" }] }];
  return { chapters, outline: { routes, route: "workshop", sections, has_exercises: false, practice: {} } };
}

test("the panel lists the route in its order, and beside it only what the learner has begun", () => {
  const course = workshop();
  const listed = () => sectionsOnRoute(course)[0];
  const rows = () => listed().chapters.map(({ number, parts, exercise }) => [number, parts.length, Boolean(exercise)]);
  assert.deepEqual(rows(), [
    ["09", 1, false],
    ["07", 1, false],
  ]);
  assert.deepEqual(listed().exercises, []);

  course.chapters[1].parts[1].progress = 0.5;
  course.chapters[1].exercise.check = { score: 0, max: 3 };
  course.lesson = course.chapters[0];
  assert.deepEqual(rows(), [
    ["09", 1, false],
    ["07", 2, true],
    ["02", 1, false],
  ]);
});

test("practice is of use after a chapter of a route with exercises, after the route, or once it is begun", () => {
  const course = workshop();
  assert.equal(isPracticeOfUse({ ...course, lesson: { kind: "project" } }), true);
  course.chapters[2].parts[0].is_done = true;
  assert.equal(isPracticeOfUse(course), false);
  assert.equal(isPracticeOfUse({ ...course, outline: { ...course.outline, has_exercises: true } }), true);
  course.chapters[1].parts[0] = { is_done: true };
  assert.equal(isPracticeOfUse(course), true);
});
