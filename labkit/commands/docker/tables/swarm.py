"""The command tables for Swarm.

Flag names, types and defaults are those of the Docker CLI; the help texts are our own.
"""

# ruff: noqa: E501 - help texts are wrapped when printed

from __future__ import annotations

from labkit.commands.docker.tables.service_flags import CREATE_FLAGS, UPDATE_FLAGS
from labkit.commands.grammar.tree import Command, Group

SWARM_GROUPS = (
    Group("config", "Manage configuration files for services"),
    Group("node", "Manage the nodes of a swarm"),
    Group("secret", "Manage secrets for services"),
    Group("service", "Manage services, which a swarm keeps running"),
    Group("swarm", "Manage the swarm, a cluster of Docker hosts"),
)

_FORMAT = "--format string | Output format: 'table', 'json', or a Go template for each row\n"
_LIST = f"""
-f, --filter filter | Show only entries that match name=value
    {_FORMAT}-q, --quiet         | Print only IDs
"""
_INSPECT = """
-f, --format string | Output format: 'json', or a Go template
    --pretty        | Print readable text instead of JSON
"""
_TASKS = """
-f, --filter filter | Show only entries that match name=value
    --format string | Format each row with a Go template
    --no-resolve    | Show IDs instead of names
    --no-trunc      | Show long values in full
-q, --quiet         | Print only task IDs
"""
_ADDRESSES = """
    --advertise-addr string | Address at which other nodes reach this node (<ip|interface>[:port])
    --availability string   | Whether the node accepts tasks: active, pause or drain (default "active")
    --data-path-addr string | Address for the traffic of overlay networks
    --listen-addr string    | Address on which the manager listens (default "0.0.0.0:2377")
"""
_SETTINGS = """
    --cert-expiry duration          | Lifetime of node certificates (default 2160h0m0s)
    --dispatcher-heartbeat duration | Time between the heartbeats of each node (default 5s)
    --external-ca external-ca       | External certificate authority (not supported in the lab)
    --max-snapshots uint            | Number of old Raft snapshots to keep
    --snapshot-interval uint        | Number of Raft log entries between snapshots (default 10000)
    --task-history-limit int        | Number of finished tasks to keep for each replica (default 5)
"""
_WAIT = """
-d, --detach | Return without waiting for the tasks
"""

SWARM_COMMANDS = (
    Command("service create", "[OPTIONS] IMAGE [COMMAND] [ARG...]", "Create a service",
            "swarm.services:create", (1, None), interspersed=False, completes="image",
            flags=CREATE_FLAGS),
    Command("service inspect", "[OPTIONS] SERVICE [SERVICE...]", "Show the full "
    "details of services",
            "swarm.pretty:services", (1, None), completes="service", flags=_INSPECT),
    Command("service logs", "[OPTIONS] SERVICE|TASK", "Show the logs of a service or task",
            "swarm.logs:logs", (1, 1), completes="service", flags="""
    --details       | Show the attributes of each line
-f, --follow        | Keep printing new log lines
    --no-resolve    | Show IDs instead of names
    --no-task-ids   | Omit task IDs
    --no-trunc      | Show IDs in full
    --raw           | Print only the log text, without task names
    --since string  | Show lines after this time, or 42m for the last 42 minutes
-n, --tail string   | Show only this many lines from the end (default "all")
-t, --timestamps    | Show the time of each line
"""),
    Command("service ls", "[OPTIONS]", "Show services, and how many of "
    "their tasks run", "swarm.services:listing", (0, 0),
            spellings=("service list",), flags=_LIST),
    Command("service ps", "[OPTIONS] SERVICE [SERVICE...]", "List the tasks of services",
            "swarm.tasks:of_services", (1, None), completes="service", flags=_TASKS),
    Command("service rm", "SERVICE [SERVICE...]", "Remove services", "swarm.services:remove",
            (1, None), spellings=("service remove",), completes="service"),
    Command("service rollback", "[OPTIONS] SERVICE", "Restore a service's previous configuration",
            "swarm.services:rollback", (1, 1), completes="service",
            flags=_WAIT + "-q, --quiet | Do not show how the tasks come along\n"),
    Command("service scale", "SERVICE=REPLICAS [SERVICE=REPLICAS...]",
            "Set the number of replicas of services", "swarm.services:scale", (1, None),
            completes="service", flags=_WAIT),
    Command("service update", "[OPTIONS] SERVICE", "Change a service", "swarm.services:update",
            (1, 1), completes="service", flags=UPDATE_FLAGS),

    Command("node demote", "NODE [NODE...]", "Turn managers into workers", "swarm.nodes:demote",
            (1, None), completes="node"),
    Command("node inspect", "[OPTIONS] self|NODE [NODE...]", "Show the full details of nodes",
            "swarm.pretty:nodes", (1, None), completes="node", flags=_INSPECT),
    Command("node ls", "[OPTIONS]", "List the nodes of the swarm", "swarm.nodes:listing", (0, 0),
            spellings=("node list",), flags=_LIST),
    Command("node promote", "NODE [NODE...]", "Turn workers into managers", "swarm.nodes:promote",
            (1, None), completes="node"),
    Command("node ps", "[OPTIONS] [NODE...]", "List the tasks on nodes (by default, this node)",
            "swarm.tasks:of_nodes", (0, None), completes="node", flags=_TASKS),
    Command("node rm", "[OPTIONS] NODE [NODE...]", "Remove nodes from the swarm",
            "swarm.nodes:remove", (1, None), spellings=("node remove",), completes="node",
            flags="-f, --force | Remove the node even if it is still up\n"),
    Command("node update", "[OPTIONS] NODE", "Change a node", "swarm.nodes:update", (1, 1),
            completes="node", flags="""
    --availability string | Whether the node accepts tasks: active, pause or drain
    --label-add list      | Add or change a label (key=value)
    --label-rm list       | Remove a label
    --role string         | Role of the node: worker or manager
"""),

    Command("swarm ca", "[OPTIONS]", "Show or change the swarm's root certificate",
            "swarm.cluster:ca", (0, 0), flags="""
    --ca-cert string       | File with the new root certificate (PEM)
    --ca-key string        | File with the root certificate's private key (PEM)
    --cert-expiry duration | Lifetime of node certificates (default 2160h0m0s)
-d, --detach               | Do not wait until all nodes have new certificates
-q, --quiet                | Ignored: this command shows no progress
    --rotate               | Replace the root certificate; a new one is generated if none is given
"""),
    Command("swarm init", "[OPTIONS]", "Create a swarm with this "
    "host as manager", "swarm.cluster:init", (0, 0),
            flags=_ADDRESSES + _SETTINGS + """
    --autolock                             | Encrypt the Raft logs; a restarted manager must then be unlocked
    --data-path-port uint                  | UDP port for overlay network traffic (1024 to 49151; 0 means 4789)
    --default-addr-pool strings            | Address pools from which overlay networks get their subnets
    --default-addr-pool-mask-length uint   | Prefix length of the subnets taken from the address pools (default 24)
    --force-new-cluster                    | Create a single-manager swarm from this manager's current state
"""),
    Command("swarm join", "[OPTIONS] HOST:PORT", "Make this host a node of a swarm",
            "swarm.cluster:join", (1, 1),
            flags=_ADDRESSES + "--token string | Join token, as shown by docker swarm "
            "join-token\n"),
    Command("swarm join-token", "[OPTIONS] (worker|manager)", "Show the command that adds a node "
    "to the swarm",
            "swarm.cluster:join_token", (1, 1), flags="""
-q, --quiet  | Print only the token
    --rotate | Generate a new token; the old one stops working
"""),
    Command("swarm leave", "[OPTIONS]", "Take this host out of its swarm", "swarm.cluster:leave",
            (0, 0), flags="-f, --force | Leave even as a manager, although the swarm may lose "
            "its quorum\n"),
    Command("swarm unlock", "", "Unlock the manager on this host", "swarm.cluster:unlock", (0, 0)),
    Command("swarm unlock-key", "[OPTIONS]", "Show the key that unlocks managers",
            "swarm.cluster:unlock_key", (0, 0), flags="""
-q, --quiet  | Print only the key
    --rotate | Generate a new unlock key
"""),
    Command("swarm update", "[OPTIONS]", "Change the swarm's settings", "swarm.cluster:update",
            (0, 0), flags=_SETTINGS + """
    --autolock | Whether a restarted manager must be unlocked with a key (true|false)
"""),

    *(
        command
        for kind, source in (("secret", "[file|-]"), ("config", "file|-"))
        for command in (
            Command(f"{kind} create", f"[OPTIONS] {kind.upper()} {source}",
                    f"Store a {kind} from a file or from stdin", f"swarm.secrets_configs:create_{kind}",
                    (1, 2) if kind == "secret" else (2, 2),
                    flags=f"""
-l, --label list             | Label the {kind}
    --template-driver string | Template driver that expands the content
""" + ("-d, --driver string | Driver that stores the secret\n" if kind == "secret" else "")),
            Command(f"{kind} inspect", f"[OPTIONS] {kind.upper()} [{kind.upper()}...]",
                    "Show the full "
                    f"details of {kind}s", f"swarm.pretty:{kind}s", (1, None), completes=kind,
                    flags=_INSPECT),
            Command(f"{kind} ls", "[OPTIONS]", f"List the swarm's {kind}s", f"swarm.secrets_configs:list_{kind}s", (0, 0),
                    spellings=(f"{kind} list",), flags=_LIST),
            Command(f"{kind} rm", f"{kind.upper()} [{kind.upper()}...]", f"Remove {kind}s",
                    f"swarm.secrets_configs:remove_{kind}s", (1, None), spellings=(f"{kind} remove",),
                    completes=kind),
        )
    ),
)  # fmt: skip
