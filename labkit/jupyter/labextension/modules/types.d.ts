// Declarations for the type check. Browsers never load this file.

// What course_outline.py sends.

export interface Outline {
  root: string;
  revision: string;
  title: string;
  is_preview: boolean;
  has_instructor: boolean;
  protocol: number;
  route: string;
  has_exercises: boolean; // on the route
  ends_with_choice: boolean;
  routes: { name: string; title: string; about: string; chapters: string[] }[];
  sections: Section[];
  places: Record<string, string>;
  pages: { title: string; path: string }[];
  project: Project | null;
  practice: Lesson & { due_questions: number; due_drills: number; topics: { name: string; result: string }[] };
  exam: Lesson;
}

export interface Section {
  title: string;
  release: string;
  due: string;
  is_past_due: boolean;
  chapters: Chapter[];
  exercises: Lesson[];
}

export interface Lesson {
  kind: "chapter" | "exercise" | "drill" | "exam" | "project" | "playground";
  title: string;
  path: string;
  is_inherited?: boolean; // labkit's, so the author's course has no file for it
  parts?: Part[];
  exercise?: Lesson;
  check?: Mark | null;
  required?: Mark | null; // the last check, without optional levels
  handin?: Mark | null;
  has_drill?: boolean;
  attempt?: ExamAttempt | null;
  is_poll?: boolean; // of the project's pages
  has_report?: boolean;
  other_paths?: string[]; // of an exercise that was renamed, copied or updated; or the playground, with a drill
  listed?: Lesson; // the outline's entry, if this is one of those
}

export interface Chapter extends Lesson {
  number: string;
  parts: Part[];
}

export interface Part {
  title: string;
  minutes: number;
  cell: string;
  progress: number;
  is_done: boolean;
  is_next: boolean;
  is_optional: boolean;
  is_skipped: boolean; // by the route
}

// The current project, whose `path` is that of the overview. project_state.py sends it.
export interface Project extends Lesson {
  folder: string;
  key: string; // stands for the folder
  revision: string;
  is_new: boolean; // the poll has yet to be created
  is_gone: boolean;
  reported_ms: number;
  done: number;
  total: number;
  next: number;
  milestones: Milestone[];
}

export interface Milestone extends Lesson {
  number: number;
  subject: string;
  chapter: string; // the one that it follows
  minutes: number;
  is_done: boolean;
  is_exempt: boolean;
  is_on_route: boolean;
  is_listed: boolean;
  is_next: boolean; // before the part that is next
}

export interface ExamAttempt {
  tasks: { is_visited: boolean }[];
  open: number; // or 0
  seconds_left: number; // when this was sent
  is_finished: boolean;
  score: string;
}

export interface Mark {
  score: number;
  max: number;
  is_outdated?: boolean; // the checks were corrected after they gave it
}

// What workloads.py sends.

export interface Lab {
  name?: string;
  state: "new" | "stopped" | "busy" | "running" | "unknown";
  message?: string;
  paths?: { home: string; run: string };
  terminal?: string;
  has_begun?: boolean;
  incidents?: string[]; // the names of those that have been started
  checked_ms?: number; // when the page's milestone was last checked
  files?: Record<string, number>; // from lesson_files.py
  task?: { key: string; folder: string } | null; // where `files` are, if an exam's task gives them
  groups: { title: string; command: string; rows: Workload[]; note: string }[];
}

export interface Workload {
  name: string;
  state: string;
  health: string;
  detail: string;
  commands: { log?: string; shell?: string; view?: string; explain?: string };
  pages: { port: number; open: string; why: string }[];
}

// What terminal.js inherits from Lumino's Panel. With an untyped base class, any misspelt member would pass.
export interface LuminoPanel {
  node: HTMLElement;
  isDisposed: boolean;
  addClass(name: string): void;
  removeClass(name: string): void;
  addWidget(widget: object): void;
  dispose(): void;
}

declare global {
  interface Window {
    _JUPYTERLAB?: Record<string, object>;
  }
}
