"""The command tables for containers: names, operands and flags.

See `grammar.flags` for the format of a flag table.
"""

# ruff: noqa: E501 - help texts are wrapped when printed

from __future__ import annotations

from labkit.commands.grammar.tree import Command

CONTAINER_COMMANDS = (
    Command(
        "container attach",
        "[OPTIONS] CONTAINER",
        "Connect to a running container's input and output",
        "container.run:attach",
        operands=(1, 1),
        spellings=("attach",),
        completes="container",
        flags="""
    --detach-keys string | Keys that detach and leave the container running, such as ctrl-x
    --no-stdin           | Show output only; do not attach standard input
    --sig-proxy          | Forward signals to the container's process (default true)
""",
    ),
    Command(
        "container commit",
        "[OPTIONS] CONTAINER [REPOSITORY[:TAG]]",
        "Save a container's current files as a new image",
        "image.manage:commit",
        operands=(1, 2),
        spellings=("commit",),
        completes="container",
        flags="""
-a, --author string  | Author of the image, such as "Ana <ana@example.org>"
-c, --change list    | Apply a Dockerfile instruction to the image, such as 'CMD ["sh"]'
-m, --message string | Message that describes the change
-p, --pause          | Pause the container during the commit (default true)
""",
    ),
    Command(
        "container cp",
        "[OPTIONS] CONTAINER:SRC_PATH DEST_PATH|-\n\tdocker cp [OPTIONS] SRC_PATH|- "
        "CONTAINER:DEST_PATH",
        """Copy files into a container or out of it

Example: `docker cp site web:/srv`. With - as the local path,
a tar archive is read from standard input or written to
standard output.""",
        "container.cp:copy",
        operands=(2, 2),
        spellings=("cp",),
        completes="container",
        flags="""
-a, --archive     | Preserve the owner and group of each file
-L, --follow-link | Copy the target of a symbolic link, not the link
-q, --quiet       | Do not show progress; implied when there is no terminal
""",
    ),
    Command(
        "container diff",
        "CONTAINER",
        "List files that differ from the image",
        "container.manage:diff",
        operands=(1, 1),
        spellings=("diff",),
        completes="container",
    ),
    Command(
        "container exec",
        "[OPTIONS] CONTAINER COMMAND [ARG...]",
        "Run an additional command in a running container",
        "container.exec:execute",
        operands=(2, None),
        spellings=("exec",),
        interspersed=False,
        completes="container",
        flags="""
-d, --detach             | Run the command in the background
    --detach-keys string | Keys that detach and leave the container running, such as ctrl-x
-e, --env list           | Set an environment variable, such as MODE=test; NAME alone copies your value
    --env-file list      | Read environment variables from a file, one NAME=value per line
-i, --interactive        | Keep standard input open for typed or piped input
    --privileged         | Grant almost all privileges of the host's root user (dangerous)
-t, --tty                | Allocate a terminal, which shells and editors need; usually -it
-u, --user string        | User to run as, such as ana, 1000 or 1000:100
-w, --workdir string     | Directory in the container where the command starts
""",
    ),
    Command(
        "container export",
        "[OPTIONS] CONTAINER",
        "Write a container's files to a tar archive",
        "image.archive:export",
        operands=(1, 1),
        spellings=("export",),
        completes="container",
        flags="""
-o, --output string | Write to this file instead of standard output
""",
    ),
    Command(
        "container inspect",
        "[OPTIONS] CONTAINER [CONTAINER...]",
        "Show the full details of containers",
        "system.inspect:containers",
        operands=(1, None),
        completes="container",
        flags="""
-f, --format string | Output format:
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
-s, --size          | Also show the disk space used by each container's files
""",
    ),
    Command(
        "container kill",
        "[OPTIONS] CONTAINER [CONTAINER...]",
        "Kill containers immediately, or send them a signal",
        "container.manage:kill",
        operands=(1, None),
        spellings=("kill",),
        completes="container",
        flags="""
-s, --signal string | Signal to send, such as HUP or 9
""",
    ),
    Command(
        "container logs",
        "[OPTIONS] CONTAINER",
        "Show what a container has printed",
        "container.logs:logs",
        operands=(1, 1),
        spellings=("logs",),
        completes="container",
        flags="""
    --details      | Also show the labels and variables that the log options select
-f, --follow       | Keep printing new log lines
    --since string | Show lines after this time, or 10m for the last ten minutes
-n, --tail string  | Show only this many lines from the end (default "all")
-t, --timestamps   | Prefix each line with its timestamp
    --until string | Show lines before this time, or 10m for ten minutes ago
""",
    ),
    Command(
        "container ls",
        "[OPTIONS]",
        "List containers; running ones unless -a is given",
        "container.ls:list_containers",
        operands=(0, 0),
        spellings=(
            "container list",
            "container ps",
            "ps",
        ),
        flags="""
-a, --all           | Include containers that are not running
-f, --filter filter | Show only matching entries, such as name=web or label=course
    --format string | Output format:
                    | 'table':            a table with column headers (default)
                    | 'table TEMPLATE':   a table from a Go template, such as 'table {{.Name}}\t{{.Status}}'
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
-n, --last int      | Show only this many of the newest containers, running or not (default -1)
-l, --latest        | Show only the newest container, running or not
    --no-trunc      | Show long values in full
-q, --quiet         | Print only IDs, for use in other commands
-s, --size          | Also show the disk space used by each container's files
""",
    ),
    Command(
        "container pause",
        "CONTAINER [CONTAINER...]",
        "Suspend all processes of containers",
        "container.manage:pause",
        operands=(1, None),
        spellings=("pause",),
        completes="container",
    ),
    Command(
        "container port",
        "CONTAINER [PRIVATE_PORT[/PROTO]]",
        "List the published ports of a container",
        "container.manage:port",
        operands=(1, 2),
        spellings=("port",),
        completes="container",
    ),
    Command(
        "container prune",
        "[OPTIONS]",
        "Remove every container that is not running",
        "system.prune:containers",
        operands=(0, 0),
        flags="""
    --filter filter | Remove only matching entries, such as until=24h or label=course
-f, --force         | Do not ask for confirmation
""",
    ),
    Command(
        "container rename",
        "CONTAINER NEW_NAME",
        "Give a container another name",
        "container.manage:rename",
        operands=(2, 2),
        spellings=("rename",),
        completes="container",
    ),
    Command(
        "container restart",
        "[OPTIONS] CONTAINER [CONTAINER...]",
        "Stop containers and start them again",
        "container.manage:restart",
        operands=(1, None),
        spellings=("restart",),
        completes="container",
        flags="""
-s, --signal string | Signal to send, such as HUP or 9
!   --time int      | = --timeout (deprecated)
-t, --timeout int   | Seconds to wait for the container to exit before killing it
""",
    ),
    Command(
        "container rm",
        "[OPTIONS] CONTAINER [CONTAINER...]",
        "Remove containers",
        "container.manage:remove",
        operands=(1, None),
        spellings=(
            "container remove",
            "rm",
        ),
        completes="container",
        flags="""
-f, --force   | Kill and remove a container that is still running
-l, --link    | Remove a link between containers, not the container
-v, --volumes | Also remove the container's anonymous volumes
""",
    ),
    Command(
        "container start",
        "[OPTIONS] CONTAINER [CONTAINER...]",
        "Start stopped containers",
        "container.run:start",
        operands=(1, None),
        spellings=("start",),
        completes="container",
        flags="""
-a, --attach                | Show the container's output and wait until it exits
    --checkpoint string     | Resume the container from this checkpoint
    --checkpoint-dir string | Directory that holds the checkpoints
    --detach-keys string    | Keys that detach and leave the container running, such as ctrl-x
-i, --interactive           | Attach standard input to the container
""",
    ),
    Command(
        "container stats",
        "[OPTIONS] [CONTAINER...]",
        "Watch the CPU, memory and network usage of containers",
        "container.stats:stats",
        operands=(0, None),
        spellings=("stats",),
        completes="container",
        flags="""
-a, --all           | Include containers that are not running
    --format string | Output format:
                    | 'table':            a table with column headers (default)
                    | 'table TEMPLATE':   a table from a Go template, such as 'table {{.Name}}\t{{.Status}}'
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
    --no-stream     | Show one sample and exit
    --no-trunc      | Show long values in full
""",
    ),
    Command(
        "container stop",
        "[OPTIONS] CONTAINER [CONTAINER...]",
        "Stop containers, killing them after a timeout",
        "container.manage:stop",
        operands=(1, None),
        spellings=("stop",),
        completes="container",
        flags="""
-s, --signal string | Signal to send, such as HUP or 9
!   --time int      | = --timeout (deprecated)
-t, --timeout int   | Seconds to wait for the container to exit before killing it
""",
    ),
    Command(
        "container top",
        "CONTAINER [ps OPTIONS]",
        "List the processes of a container",
        "container.manage:top",
        operands=(1, None),
        spellings=("top",),
        interspersed=False,
        completes="container",
    ),
    Command(
        "container unpause",
        "CONTAINER [CONTAINER...]",
        "Resume paused containers",
        "container.manage:unpause",
        operands=(1, None),
        spellings=("unpause",),
        completes="container",
    ),
    Command(
        "container update",
        "[OPTIONS] CONTAINER [CONTAINER...]",
        "Change the resource limits of containers",
        "container.manage:update",
        operands=(1, None),
        spellings=("update",),
        completes="container",
        flags="""
    --blkio-weight uint16      | Relative disk I/O weight, from 10 to 1000; 0 disables it (default 0)
    --cpu-period int           | CPU scheduler period in microseconds; --cpus is simpler
    --cpu-quota int            | CPU time allowed per scheduler period, in microseconds
    --cpu-rt-period int        | Real-time scheduler period in microseconds
    --cpu-rt-runtime int       | Real-time CPU time allowed per period, in microseconds
-c, --cpu-shares int           | Relative CPU weight when CPUs are busy; normally 1024
    --cpus decimal             | CPU limit as a number of CPUs, such as 1.5
    --cpuset-cpus string       | Run only on these CPUs, such as 0-3 or 0,2
    --cpuset-mems string       | Use memory only from these NUMA nodes, such as 0,1
-m, --memory bytes             | Memory limit, such as 512m; above it the kernel kills a process
    --memory-reservation bytes | Soft memory limit, enforced when the host is low on memory
    --memory-swap bytes        | Limit on memory plus swap, such as 1g; -1 for unlimited swap
    --pids-limit int           | Maximum number of processes; -1 for unlimited
    --restart string           | Restart policy: no, on-failure[:retries], always or unless-stopped
""",
    ),
    Command(
        "container wait",
        "CONTAINER [CONTAINER...]",
        "Wait until containers exit, and print their exit codes",
        "container.manage:wait",
        operands=(1, None),
        spellings=("wait",),
        completes="container",
    ),
)
