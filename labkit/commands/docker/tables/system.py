"""The command tables for `docker system`, `context`, `inspect` and `version`.

See `grammar.flags` for the format of a flag table.
"""

# ruff: noqa: E501 - help texts are wrapped when printed

from __future__ import annotations

from labkit.commands.grammar.tree import Command


def _context_help(summary: str, subcommand: str) -> str:
    return f"""{summary}

--docker describes the engine as comma-separated KEY=VALUE pairs:

    host              address of the engine, such as tcp://10.0.0.5:2376
    ca, cert, key     TLS files: CA certificate, client certificate, client key
    skip-tls-verify   true accepts any certificate (for testing only)
    from              existing context to copy these settings from

Example:

    docker context {subcommand} office --docker host=tcp://10.0.0.5:2376,ca=ca.pem,cert=me.pem,key=me.key"""


SYSTEM_COMMANDS = (
    Command(
        "system df",
        "[OPTIONS]",
        "Show the disk space used by images, containers and volumes",
        "system.df:disk_usage",
        operands=(0, 0),
        flags="""
    --format string | Output format:
                    | 'table':            a table with column headers (default)
                    | 'table TEMPLATE':   a table from a Go template, such as 'table {{.Name}}\t{{.Status}}'
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
-v, --verbose       | List each image, container and volume separately
""",
    ),
    Command(
        "system events",
        "[OPTIONS]",
        "Stream the engine's events as they happen",
        "system.events:events",
        operands=(0, 0),
        spellings=("events",),
        flags="""
-f, --filter filter | Show only matching entries, such as name=web or label=course
    --format string | Output format:
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
    --since string  | Show events after this time, or 10m for the last ten minutes
    --until string  | Show events until this time, or 10m for ten minutes ago
""",
    ),
    Command(
        "system info",
        "[OPTIONS]",
        "Show the engine's configuration and features",
        "system.engine_info:info",
        operands=(0, 0),
        spellings=("info",),
        flags="""
-f, --format string | Output format:
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
""",
    ),
    Command(
        "system prune",
        "[OPTIONS]",
        "Remove unused containers, networks and images",
        "system.prune:system",
        operands=(0, 0),
        flags="""
-a, --all           | Remove every image that no container uses, even if tagged
    --filter filter | Remove only matching objects, such as label=course=docker
-f, --force         | Do not ask for confirmation
    --volumes       | Also remove unused anonymous volumes
""",
    ),
    Command(
        "inspect",
        "[OPTIONS] NAME|ID [NAME|ID...]",
        "Show the full details of any object, by name or ID",
        "system.inspect:any_object",
        operands=(1, None),
        completes="object",
        flags="""
-f, --format string | Output format:
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
-s, --size          | For containers: also show the disk space used by their files
    --type string   | Search only this type: container, image, network, volume …
""",
    ),
    Command(
        "version",
        "[OPTIONS]",
        "Show the versions of client and engine",
        "system.engine_info:version",
        operands=(0, 0),
        flags="""
-f, --format string | Output format:
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
""",
    ),
    Command(
        "context create",
        "[OPTIONS] CONTEXT",
        _context_help("Save an engine connection under a name", "create"),
        "context.store:create",
        operands=(1, 1),
        flags="""
    --description string     | Free text that describes the context
    --docker stringToString  | Connection settings, such as host=tcp://10.0.0.5:2375 (default [])
    --from string            | Copy the settings of this context
""",
    ),
    Command(
        "context export",
        "[OPTIONS] CONTEXT [FILE|-]",
        "Write a context to a file, or to standard output for -.",
        "context.store:export",
        operands=(1, 2),
        completes="context",
    ),
    Command(
        "context import",
        "CONTEXT FILE|-",
        "Import a context from an exported file",
        "context.store:import_context",
        operands=(2, 2),
    ),
    Command(
        "context rm",
        "CONTEXT [CONTEXT...]",
        "Delete contexts",
        "context.store:remove",
        operands=(1, None),
        spellings=("context remove",),
        completes="context",
        flags="""
-f, --force | Remove the context even if it is in use
""",
    ),
    Command(
        "context update",
        "[OPTIONS] CONTEXT",
        _context_help("Change a context", "update"),
        "context.store:update",
        operands=(1, 1),
        completes="context",
        flags="""
    --description string    | Free text that describes the context
    --docker stringToString | Connection settings, such as host=tcp://10.0.0.5:2375 (default [])
""",
    ),
    Command(
        "context ls",
        "[OPTIONS]",
        "List the saved contexts",
        "context.commands:listing",
        operands=(0, 0),
        spellings=("context list",),
        flags="""
    --format string | Output format:
                    | 'table':            a table with column headers (default)
                    | 'table TEMPLATE':   a table from a Go template, such as 'table {{.Name}}\t{{.Status}}'
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
-q, --quiet         | Print only names, for use in other commands
""",
    ),
    Command(
        "context show",
        "",
        "Show which context is in use",
        "context.commands:show_current",
        operands=(0, 0),
    ),
    Command(
        "context use",
        "CONTEXT",
        "Use another context from now on",
        "context.commands:use",
        operands=(1, 1),
        completes="context",
    ),
    Command(
        "context inspect",
        "[OPTIONS] [CONTEXT] [CONTEXT...]",
        "Show the full details of contexts",
        "context.commands:inspect",
        operands=(0, None),
        completes="context",
        flags="""
-f, --format string | Output format:
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
""",
    ),
)
