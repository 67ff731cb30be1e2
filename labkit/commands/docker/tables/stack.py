"""The command tables for `docker stack`. Flag names, types and defaults are Docker's."""

# ruff: noqa: E501 - help texts are wrapped when printed

from __future__ import annotations

from labkit.commands.grammar.tree import Command, Group

STACK_GROUP = Group("stack", "Manage Swarm applications defined in Compose files")

_FILES = (
    '-c, --compose-file strings | Compose file, or "-" for stdin; later files override '
    "earlier ones\n"
)
_FORMAT = "--format string | Output format: 'table', 'json', or a Go template for each row\n"
_FILTER = "-f, --filter filter | Show only entries that match name=value\n"

STACK_COMMANDS = (
    Command("stack config", "[OPTIONS]", "Print the merged Compose files",
            "stack.deploy:config", (0, 0), flags=_FILES + """
    --skip-interpolation | Do not substitute environment variables
"""),
    Command("stack deploy", "[OPTIONS] STACK", "Create or update a stack",
            "stack.deploy:deploy", (1, 1), spellings=("stack up",), flags=_FILES + """
-d, --detach               | Do not wait for the tasks to start (default true)
    --prune                | Remove services that are no longer in the files
-q, --quiet                | Do not show the progress of the tasks
    --resolve-image string | When to resolve image tags to digests: always, changed or never (default "always")
    --with-registry-auth   | Send your registry credentials to the nodes
"""),
    Command("stack ls", "[OPTIONS]", "List the deployed stacks", "stack.listing:stacks", (0, 0),
            spellings=("stack list",), flags=_FORMAT),
    Command("stack ps", "[OPTIONS] STACK", "List the tasks of a stack", "stack.listing:tasks",
            (1, 1), flags=_FILTER + _FORMAT + """
    --no-resolve    | Show IDs instead of names
    --no-trunc      | Show long values in full
-q, --quiet         | Print only task IDs
"""),
    Command("stack rm", "[OPTIONS] STACK [STACK...]", "Remove stacks", "stack.deploy:remove",
            (1, None), spellings=("stack remove", "stack down"), flags="""
-d, --detach | Do not wait for the tasks to stop (default true)
"""),
    Command("stack services", "[OPTIONS] STACK", "List the services of a stack",
            "stack.listing:services", (1, 1), flags=_FILTER + _FORMAT + """
-q, --quiet         | Print only IDs
"""),
)  # fmt: skip
