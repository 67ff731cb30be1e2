"""The environment for a git command that works on a repository of labkit's choice."""

from __future__ import annotations

from labkit.base.variables import ENVIRONMENT

_REPOSITORY_VARIABLES = frozenset(
    {
        "GIT_ALTERNATE_OBJECT_DIRECTORIES",
        "GIT_COMMON_DIR",
        "GIT_CONFIG",
        "GIT_DIR",
        "GIT_GRAFT_FILE",
        "GIT_IMPLICIT_WORK_TREE",
        "GIT_INDEX_FILE",
        "GIT_NAMESPACE",
        "GIT_OBJECT_DIRECTORY",
        "GIT_PREFIX",
        "GIT_QUARANTINE_PATH",
        "GIT_SHALLOW_FILE",
        "GIT_WORK_TREE",
    }
)


def git_environment() -> dict[str, str]:
    """Return this process's environment without the variables that select a repository.

    Git sets them for its hooks, where `git init` would otherwise change the hook's own repository.
    """
    return {name: value for name, value in ENVIRONMENT.items() if name not in _REPOSITORY_VARIABLES}
