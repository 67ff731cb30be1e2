"""The `kubectl api-resources` and `kubectl api-versions` commands."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import OUTPUT
from labkit.commands.kubectl.printers.formats import columns

COMMANDS = (
    Command(
        "api-resources",
        "[flags]",
        "List the resource types that the cluster serves",
        "cmd.api_resources:api_resources",
        flags=OUTPUT
        + """\
    --namespaced | If given, list only namespaced types, or with false the others (default true)
    --api-group string | List only resource types in this API group
    --verbs strings | List only resource types that support all these verbs
    --categories strings | List only resource types in all these categories
    --sort-by string | Sort by name or by kind
    --no-headers | Omit the header row
""",
    ),
    Command(
        "api-versions",
        "",
        "List the API versions that the cluster serves",
        "cmd.api_resources:api_versions",
    ),
)


def api_resources(call: Call) -> int:
    """Run `kubectl api-resources`."""
    flags, sort_by = call.flags, call.flags["sort-by"]
    if sort_by not in ("", "name", "kind"):
        raise CommandError("error: --sort-by accepts only name or kind")
    if flags["output"] not in ("", "name", "wide"):
        raise CommandError(f"error: --output {flags['output']} is not available")
    rows = [["NAME", "SHORTNAMES", "APIVERSION", "NAMESPACED", "KIND", "VERBS", "CATEGORIES"]]
    listed: list[str] = []
    field = {"name": "plural", "kind": "kind"}.get(sort_by, "group")
    for kind in sorted(call.kinds, key=lambda kind: (getattr(kind, field), kind.plural)):
        if (
            kind.full in listed
            or (flags.given("api-group") and kind.group != flags["api-group"])
            or (flags.given("namespaced") and kind.namespaced != flags["namespaced"])
            or not set(flags["verbs"]) <= set(kind.verbs)
            or not set(flags["categories"]) <= set(kind.categories)
        ):
            continue
        listed.append(kind.full)
        names = [kind.plural, ",".join(kind.short), kind.api_version]
        details = [",".join(kind.verbs), ",".join(kind.categories)]
        rows.append([*names, str(kind.namespaced).lower(), kind.kind, *details])
    if flags["output"] == "name":
        call.surface.out("".join(f"{name}\n" for name in listed))
        return 0
    if flags["output"] != "wide":
        rows = [row[:-2] for row in rows]
    call.surface.out(columns(rows[1:] if call.flags["no-headers"] else rows))
    return 0


def api_versions(call: Call) -> int:
    """Run `kubectl api-versions`."""
    call.surface.out(
        "".join(f"{kind}\n" for kind in sorted({kind.api_version for kind in call.kinds}))
    )
    return 0
