"""The command tables for networks and volumes.

See `grammar.flags` for the format of a flag table.
"""

# ruff: noqa: E501 - help texts are wrapped when printed

from __future__ import annotations

from labkit.commands.grammar.tree import Command

RESOURCE_COMMANDS = (
    Command(
        "network connect",
        "[OPTIONS] NETWORK CONTAINER",
        "Connect a container to an additional network",
        "network:connect",
        operands=(2, 2),
        completes="network",
        flags="""
    --alias strings         | Additional DNS name for the container on the network
    --driver-opt strings    | Option for the network driver, as name=value
    --gw-priority int       | The network with the highest priority provides the default gateway
    --ip string             | IPv4 address of the container, such as 172.30.0.5
    --ip6 string            | IPv6 address of the container, such as 2001:db8::5
    --link list             | Reach another container by an alias, such as db:database; prefer a network's DNS names
    --link-local-ip strings | Additional link-local address for the container
""",
    ),
    Command(
        "network create",
        "[OPTIONS] NETWORK",
        "Create a network for containers",
        "network:create",
        operands=(1, 1),
        flags="""
    --attachable         | Allow standalone containers on this swarm network
    --aux-address map    | Reserve an address for another device, such as router=10.0.0.2 (default map[])
    --config-from string | Copy the settings of this configuration-only network
    --config-only        | Only store settings, for use with --config-from
-d, --driver string      | Network driver: bridge, macvlan, ipvlan or overlay (default "bridge")
    --gateway strings    | Gateway address of the subnet, such as 10.0.0.1
    --ingress            | Create the ingress network, which carries a swarm's published ports
    --internal           | Block external traffic: containers reach only each other
    --ip-range strings   | Assign addresses only from this range, such as 10.0.0.128/25
    --ipam-driver string | Driver that assigns IP addresses (IPAM) (default "default")
    --ipam-opt map       | Option for the IPAM driver, as name=value (default map[])
    --ipv4               | Give containers IPv4 addresses (default true)
    --ipv6               | Give containers IPv6 addresses
    --label list         | Add a label to the network, such as course=docker
-o, --opt map            | Option for the driver, as name=value (default map[])
    --scope string       | Scope of the network: local (one host) or swarm
    --subnet strings     | Subnet of the network, such as 10.0.0.0/24; 0.0.0.0/24 is any free /24
""",
    ),
    Command(
        "network disconnect",
        "[OPTIONS] NETWORK CONTAINER",
        "Detach a container from a network",
        "network:disconnect",
        operands=(2, 2),
        completes="network",
        flags="""
-f, --force | Disconnect even if the container no longer exists
""",
    ),
    Command(
        "network inspect",
        "[OPTIONS] NETWORK [NETWORK...]",
        "Show the full details of networks",
        "system.inspect:networks",
        operands=(1, None),
        completes="network",
        flags="""
-f, --format string | Output format:
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
-v, --verbose       | Include details for troubleshooting
""",
    ),
    Command(
        "network ls",
        "[OPTIONS]",
        "List the engine's networks",
        "network:list_networks",
        operands=(0, 0),
        spellings=("network list",),
        flags="""
-f, --filter filter | Show only matching networks, such as driver=bridge or name=shop
    --format string | Output format:
                    | 'table':            a table with column headers (default)
                    | 'table TEMPLATE':   a table from a Go template, such as 'table {{.Name}}\t{{.Status}}'
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
    --no-trunc      | Show long values in full
-q, --quiet         | Print only IDs, for use in other commands
""",
    ),
    Command(
        "network prune",
        "[OPTIONS]",
        "Remove networks that no container uses",
        "system.prune:networks",
        operands=(0, 0),
        flags="""
    --filter filter | Remove only matching entries, such as until=24h or label=course
-f, --force         | Do not ask for confirmation
""",
    ),
    Command(
        "network rm",
        "NETWORK [NETWORK...]",
        "Remove networks",
        "network:remove",
        operands=(1, None),
        spellings=("network remove",),
        completes="network",
        flags="""
-f, --force | Do not fail if the network does not exist
""",
    ),
    Command(
        "volume create",
        "[OPTIONS] [VOLUME]",
        "Create a volume, whose data outlives containers",
        "volume:create",
        operands=(0, 1),
        flags="""
    --availability string     | For cluster volumes: active, pause or drain (default "active")
-d, --driver string           | Volume driver; local stores the files on this host (default "local")
    --group string            | For cluster volumes: the group it belongs to
    --label list              | Add a label to the volume, such as course=docker
!   --name string             | Name of the volume
    --limit-bytes bytes       | For cluster volumes: maximum size
-o, --opt map                 | Option for the driver, as name=value (default map[])
    --required-bytes bytes    | For cluster volumes: minimum size
    --scope string            | For cluster volumes: used by one node (single) or several (multi) (default "single")
    --secret map              | For cluster volumes: secrets that its driver needs (default map[])
    --sharing string          | For cluster volumes: sharing mode: none, readonly, onewriter or all (default "none")
    --topology-preferred list | For cluster volumes: preferred location
    --topology-required list  | For cluster volumes: location that must have access
    --type string             | For cluster volumes: a file system (mount) or a raw device (block) (default "block")
""",
    ),
    Command(
        "volume inspect",
        "[OPTIONS] VOLUME [VOLUME...]",
        "Show the full details of volumes",
        "system.inspect:volumes",
        operands=(1, None),
        completes="volume",
        flags="""
-f, --format string | Output format:
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
""",
    ),
    Command(
        "volume ls",
        "[OPTIONS]",
        "List the engine's volumes",
        "volume:list_volumes",
        operands=(0, 0),
        spellings=("volume list",),
        flags="""
    --cluster       | Show only cluster volumes, with their own columns
-f, --filter filter | Show only matching volumes, such as dangling=true for unused ones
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
        "volume prune",
        "[OPTIONS]",
        "Remove volumes that no container uses",
        "system.prune:volumes",
        operands=(0, 0),
        flags="""
-a, --all           | Also remove named volumes
    --filter filter | Remove only matching volumes, such as label=course
-f, --force         | Do not ask for confirmation
""",
    ),
    Command(
        "volume update",
        "[OPTIONS] [VOLUME]",
        "Change a cluster volume",
        "volume:update",
        operands=(1, 1),
        completes="volume",
        flags="""
    --availability string | For cluster volumes: active, pause or drain (default "active")
""",
    ),
    Command(
        "volume rm",
        "[OPTIONS] VOLUME [VOLUME...]",
        "Remove volumes that no container uses.",
        "volume:remove",
        operands=(1, None),
        spellings=("volume remove",),
        completes="volume",
        flags="""
-f, --force | Do not fail if the volume does not exist
""",
    ),
)
