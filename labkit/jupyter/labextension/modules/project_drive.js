// The project's files as a drive of JupyterLab, because its folder may lie outside the server's root. A path has the
// project's key, so an editor that is still open never saves into another project. project_handlers.py serves it.

/** @import { Outline } from "./types.js" */

const DRIVE = "project";

export const isProjectFile = (path) => path.startsWith(`${DRIVE}:`);

// Returns the path of the current project's folder, with a slash at its end.
/** @param {Outline} outline */
export const projectFolder = ({ root, project }) => driveFolder(root, project?.key);

// The drive also has the given files of the exam's tasks.
export const driveFolder = (root, key) => `${DRIVE}:${root}${key}/`;

export function addProjectDrive(contents, { Drive }) {
  // Checkpoints would litter the learner's repository, which has Git for that.
  class ProjectDrive extends Drive {
    constructor() {
      super({ name: DRIVE, apiEndpoint: "labkit/api/project/files" });
    }

    async listCheckpoints() {
      return [];
    }

    async createCheckpoint() {
      return { id: "", last_modified: "" };
    }

    async getDownloadUrl() {
      throw new Error("This file cannot be downloaded here.");
    }

    async rename() {
      throw new Error("To rename this file, use the terminal.");
    }
  }
  contents.addDrive(new ProjectDrive());
}
