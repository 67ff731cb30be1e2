"""The kinds of findings on containers, Compose projects and swarms. Pods share the first groups."""

from __future__ import annotations

from enum import auto

from labkit.client.diagnosis.findings import Kind


class DockerKind(Kind):
    """What a rule has found."""

    DIFFERENCE = auto()
    """The object is not as it is wanted, whatever the cause (`health`)."""

    # Files and mounts
    MISSING_FILE = auto()
    HIDDEN_BY_MOUNT = auto()
    DIRECTORY_FOR_FILE = auto()
    READ_ONLY = auto()
    ACCESS_DENIED = auto()
    REPLACED_MOUNT_SOURCE = auto()
    NOT_RELOADED = auto()
    UNUSED_FILE = auto()
    VOLUME_FOR_DIRECTORY = auto()
    EMPTY_MOUNT = auto()
    EDITED_IN_CONTAINER = auto()
    UNSAVED_DATA = auto()
    UNUSED_VOLUME = auto()

    # Programs
    LOG_EXCERPT = auto()
    LOGGED_ERROR = auto()
    SKIPPED_INITIALIZATION = auto()
    STAND_IN = auto()
    BUFFERED_OUTPUT = auto()
    OUT_OF_MEMORY = auto()
    PROCESS_LIMIT = auto()
    THROTTLED = auto()
    FAILING_HEALTH_CHECK = auto()
    PAUSED = auto()
    RESTARTED = auto()
    EARLIER_FAILURE = auto()

    # Changes that have not arrived
    OLD_IMAGE = auto()
    CHANGED_SOURCES = auto()
    CHANGED_DOCKERFILE = auto()
    OLD_SETTINGS = auto()
    OLD_VOLUME = auto()
    OLD_STACK = auto()
    ODD_VARIABLE = auto()

    # Containers that do not run
    START_FAILED = auto()
    NOT_STARTED = auto()
    KILLED_WITH_NODE = auto()
    STOPPED = auto()
    STOP_TIMEOUT = auto()
    FAILED = auto()
    """A process has failed, and its output shows why."""
    UNEXPLAINED_EXIT = auto()
    ENDED_AT_ONCE = auto()
    FINISHED = auto()

    # Connections and ports
    BROKEN_CONNECTION = auto()
    DEAD_PORT = auto()
    UNPUBLISHED = auto()
    REPLACED_COMMAND = auto()

    # Compose and Swarm
    NO_CONTAINER = auto()
    ORPHAN = auto()
    NODE_DOWN = auto()
    NODE_UNAVAILABLE = auto()
    LOCKED_MANAGER = auto()
    DEPARTED_MANAGER = auto()
    FAULTY_LINK = auto()
    FAILED_TASK = auto()
    NO_TASKS = auto()
    LOCAL_VOLUME = auto()
