"""The command table and global options of `docker compose`, in the notation of `grammar.flags`.

The notation is that of `labkit.commands.grammar.flags`.
"""
# ruff: noqa: E501 - the sentences are wrapped when they are printed

from __future__ import annotations

from labkit.commands.grammar.tree import Command, Tree

_CREATE_FLAGS = """
    --build                 | Build images before creating containers
    --force-recreate        | Recreate containers even if nothing has changed
    --no-build              | Do not build images, even missing ones
    --no-recreate           | Do not recreate existing containers; not with --force-recreate
    --pull string           | When to pull images ("always"|"missing"|"never") (default "policy")
    --quiet-pull            | Pull without showing progress
    --remove-orphans        | Remove containers of services that are no longer in the file
    --scale list            | Run NUMBER containers of a service (SERVICE=NUMBER), overriding the file
-y, --yes                   | Answer yes to all prompts
"""
_TIMEOUT = (
    "-t, --timeout int | Seconds to wait for a container to stop before killing it "
    "(default: its own)\n"
)

LIFE_COMMANDS = (
    Command(
        "up",
        "[OPTIONS] [SERVICE...]",
        "Create and start the services; containers whose configuration changed are recreated",
        "subcommands.up:up",
        completes="compose service",
        flags=_CREATE_FLAGS
        + _TIMEOUT
        + """
    --abort-on-container-exit    | Stop all containers when one exits; not with -d
    --abort-on-container-failure | Stop all containers when one fails; not with -d
    --always-recreate-deps       | Recreate the containers of dependencies too; not with --no-recreate
    --attach list                | Show the output of this service only
    --attach-dependencies        | Show the output of dependencies too
-d, --detach                     | Run the containers in the background
    --exit-code-from string      | Stop all containers when one exits, and return this service's exit code
    --no-attach list             | Do not show the output of this service
    --no-color                   | Show output without colours
    --no-deps                    | Do not start the dependencies of the named services
    --no-log-prefix              | Show output without container names
    --no-start                   | Create the containers without starting them
!   --menu                       | Without effect: there is no interactive menu
-V, --renew-anon-volumes         | Give recreated containers new, empty anonymous volumes
    --timestamps                 | Show a timestamp on each line
    --wait                       | Wait until the services are running or healthy. Implies -d
    --wait-timeout int           | Maximum number of seconds to wait for the services
-w, --watch                      | Sync changed files into the containers, as `watch` does
""",
    ),
    Command(
        "watch",
        "[SERVICE...]",
        "Sync changed files into running services, or rebuild them",
        "subcommands.watch:watch",
        completes="compose service",
        flags="""
    --no-up | Do not start the services first
    --prune | Remove the old image after a rebuild (default true)
!   --quiet | Without effect; accepted for compatibility
""",
    ),
    Command(
        "create",
        "[OPTIONS] [SERVICE...]",
        "Create the containers without starting them",
        "subcommands.up:create",
        completes="compose service",
        flags=_CREATE_FLAGS,
    ),
    Command(
        "down",
        "[OPTIONS] [SERVICES]",
        "Stop and remove the project's containers and networks; volumes are kept",
        "subcommands.down:down",
        completes="compose service",
        flags=_TIMEOUT
        + """
    --remove-orphans | Remove containers of services that are no longer in the file
    --rmi string     | Remove images too: "local" (those without an `image:` name) or "all"
-v, --volumes        | Remove the project's named and anonymous volumes, with their data
""",
    ),
    Command(
        "scale",
        "[SERVICE=REPLICAS...]",
        "Change the number of containers of a service",
        "subcommands.up:scale",
        operands=(1, None),
        completes="compose service",
        flags="    --no-deps | Do not start the dependencies of the named services",
    ),
    Command(
        "start",
        "[SERVICE...]",
        "Start stopped containers",
        "subcommands.lifecycle:start",
        completes="compose service",
        flags="""
    --wait             | Wait until the services are running or healthy
    --wait-timeout int | Maximum number of seconds to wait for the services
""",
    ),
    Command(
        "stop",
        "[OPTIONS] [SERVICE...]",
        "Stop containers without removing them",
        "subcommands.lifecycle:stop",
        completes="compose service",
        flags=_TIMEOUT,
    ),
    Command(
        "restart",
        "[OPTIONS] [SERVICE...]",
        "Stop containers and start them again",
        "subcommands.lifecycle:restart",
        completes="compose service",
        flags=_TIMEOUT + "    --no-deps | Do not restart services that depend on the named ones",
    ),
    Command(
        "kill",
        "[OPTIONS] [SERVICE...]",
        "Kill containers immediately, without a graceful shutdown",
        "subcommands.lifecycle:kill",
        completes="compose service",
        flags="""
    --remove-orphans | Also kill containers of services that are no longer in the file
-s, --signal string  | The signal to send (default "SIGKILL")
""",
    ),
    Command(
        "pause",
        "[SERVICE...]",
        "Pause all processes of the services",
        "subcommands.lifecycle:pause",
        completes="compose service",
    ),
    Command(
        "unpause",
        "[SERVICE...]",
        "Resume paused services",
        "subcommands.lifecycle:unpause",
        completes="compose service",
    ),
    Command(
        "rm",
        "[OPTIONS] [SERVICE...]",
        "Remove stopped containers\n\nAnonymous volumes are kept unless -v is given. Data "
        "outside volumes is lost.",
        "subcommands.lifecycle:remove",
        completes="compose service",
        flags="""
-f, --force   | Do not ask for confirmation
-s, --stop    | Stop the containers first
-v, --volumes | Remove the containers' anonymous volumes too
""",
    ),
    Command(
        "wait",
        "SERVICE [SERVICE...] [OPTIONS]",
        "Wait until the services' containers have exited",
        "subcommands.lifecycle:wait",
        operands=(1, None),
        completes="compose service",
        flags="    --down-project | Run `down` on the project afterwards",
    ),
)

_INDEX = "    --index int | Number of the replica, if the service has several"
_LIST_FLAGS = """
    --format string | Output format: "table" or "json" (default "table")
-q, --quiet         | Print only names or ids
"""

USE_COMMANDS = (
    Command(
        "ps",
        "[OPTIONS] [SERVICE...]",
        "List the project's containers and their status",
        "subcommands.listing:ps",
        completes="compose service",
        flags="""
-a, --all           | Include stopped containers and those created by `run`
    --filter string | Filter the containers: status=STATE
    --format string | Output format: "table", "json", "table TEMPLATE" or a Go template (default "table")
    --no-trunc      | Do not truncate the output
    --orphans       | Include containers of services that are no longer in the file (default true)
-q, --quiet         | Print only container ids
    --services      | Print only service names
    --status list   | Filter by state: created, running, paused, restarting, removing, exited, dead
""",
    ),
    Command(
        "logs",
        "[OPTIONS] [SERVICE...]",
        "Show the output of the services",
        "subcommands.logs:logs",
        completes="compose service",
        flags=f"""
-f, --follow        | Keep printing new output
{_INDEX}
    --no-color      | Show output without colours
    --no-log-prefix | Show output without container names
    --since string  | Show output since a time (2013-01-02T13:23:37Z) or a duration ago (42m)
-n, --tail string   | Number of last lines to show for each container (default "all")
-t, --timestamps    | Show a timestamp on each line
    --until string  | Show output before a time (2013-01-02T13:23:37Z) or a duration ago (42m)
""",
    ),
    Command(
        "exec",
        "[OPTIONS] SERVICE COMMAND [ARGS...]",
        "Run a command in a running container",
        "subcommands.exec_run:execute",
        operands=(2, None),
        interspersed=False,
        completes="compose service",
        flags=f"""
-d, --detach         | Run the command in the background
-e, --env list       | Set an environment variable
{_INDEX}
!-i, --interactive   | Keep stdin open (default true)
-T, --no-tty         | Do not allocate a TTY; by default one is allocated on a terminal
!   --no-TTY         | Alias of --no-tty
    --privileged     | Give the process all privileges
!-t, --tty           | Allocate a TTY (default true)
-u, --user string    | Run the command as this user: NAME or UID[:GID]
-w, --workdir string | Run the command in this directory
""",
    ),
    Command(
        "run",
        "[OPTIONS] SERVICE [COMMAND] [ARGS...]",
        "Run one command in a new container of a service",
        "subcommands.exec_run:run",
        operands=(1, None),
        interspersed=False,
        completes="compose service",
        flags="""
    --build             | Build the image first
    --cap-add list      | Add a Linux capability, such as NET_ADMIN
    --cap-drop list     | Drop a Linux capability, or ALL
-d, --detach            | Run the container in the background and print its id
    --entrypoint string | Override the image's entrypoint
-e, --env list          | Set an environment variable
    --env-from-file list | Read environment variables from a file
-i, --interactive       | Keep stdin open (default true)
-l, --label list        | Add a label
    --name string       | Give the container a name
-T, --no-tty            | Do not allocate a TTY; by default one is allocated on a terminal
!   --no-TTY            | Alias of --no-tty
    --no-deps           | Do not start the service's dependencies
-p, --publish list      | Publish a port
    --pull string       | When to pull images ("always"|"missing"|"never") (default "policy")
-q, --quiet             | Do not show progress for networks, volumes and images
!   --quiet-build       | Alias of --quiet
    --quiet-pull        | Pull without showing progress
    --remove-orphans    | Remove containers of services that are no longer in the file
    --rm                | Remove the container when it exits
-P, --service-ports     | Publish the ports of the service
!-t, --tty              | Allocate a TTY (default true)
    --use-aliases       | Give the container the service's network aliases
-u, --user string       | Run the command as this user
-v, --volume list       | Mount a volume or a directory
-w, --workdir string    | Run the command in this directory
""",
    ),
    Command(
        "commit",
        "[OPTIONS] SERVICE [REPOSITORY[:TAG]]",
        "Create an image from a container's changes",
        "subcommands.exec_run:commit",
        operands=(1, 2),
        completes="compose service",
        flags=f"""
-a, --author string  | Author of the image
-c, --change list    | Apply a Dockerfile instruction to the image
{_INDEX}
-m, --message string | Commit message
-p, --pause          | Pause the container during the commit (default true)
""",
    ),
    Command(
        "export",
        "[OPTIONS] SERVICE",
        "Write the files of a container into a tar archive",
        "subcommands.exec_run:export",
        operands=(1, 1),
        completes="compose service",
        flags=f"""
{_INDEX}
-o, --output string | Write the archive to a file instead of standard output
""",
    ),
    Command(
        "attach",
        "[OPTIONS] SERVICE",
        "Attach to the input and output of a service's running container",
        "subcommands.exec_run:attach",
        operands=(1, 1),
        completes="compose service",
        flags=f"""
    --detach-keys string | Key sequence that detaches from the container
{_INDEX}
    --no-stdin           | Do not attach standard input
    --sig-proxy          | Forward signals to the process (default true)
""",
    ),
    Command(
        "cp",
        "[OPTIONS] SERVICE:SRC_PATH DEST_PATH|-\n\tdocker compose cp [OPTIONS] SRC_PATH|- "
        "SERVICE:DEST_PATH",
        "Copy files into a service's container, or out of it",
        "subcommands.exec_run:copy",
        operands=(2, 2),
        flags=f"""
    --all         | Include containers created by `run`
-a, --archive     | Keep the owner and group of the files
-L, --follow-link | Follow a symbolic link in the source path
{_INDEX}
""",
    ),
    Command(
        "top",
        "[SERVICES...]",
        "Show the processes running in the containers",
        "subcommands.listing:top",
        completes="compose service",
    ),
    Command(
        "port",
        "[OPTIONS] SERVICE [PRIVATE_PORT]",
        "Print the host address of a service's published ports",
        "subcommands.listing:port",
        operands=(1, 2),
        completes="compose service",
        flags=_INDEX + '\n    --protocol string | Protocol of the port: tcp or udp (default "tcp")',
    ),
    Command(
        "events",
        "[OPTIONS] [SERVICE...]",
        "Stream the events of the project's containers",
        "subcommands.status:events",
        completes="compose service",
        flags="""
    --json         | Print one JSON object per event
    --since string | Show events since this time
    --until string | Stop streaming at this time
""",
    ),
    Command(
        "stats",
        "[OPTIONS] [SERVICE]",
        "Show the resource usage of the project's containers",
        "subcommands.status:stats",
        operands=(0, 1),
        completes="compose service",
        flags="""
-a, --all           | Include stopped containers
    --format string | Output format: "table", "json" or a Go template
    --no-stream     | Print one sample and exit
    --no-trunc      | Do not truncate the output
""",
    ),
    Command(
        "images",
        "[OPTIONS] [SERVICE...]",
        "List the images that the containers use",
        "subcommands.listing:images",
        completes="compose service",
        flags=_LIST_FLAGS,
    ),
    Command(
        "volumes",
        "[OPTIONS] [SERVICE...]",
        "List the project's volumes",
        "subcommands.listing:volumes",
        completes="compose service",
        flags=_LIST_FLAGS,
    ),
    Command(
        "ls",
        "[OPTIONS]",
        "List the projects running on this engine",
        "subcommands.listing:ls",
        operands=(0, 0),
        flags=_LIST_FLAGS
        + """
-a, --all         | Include stopped projects
    --filter list | Filter the projects: name=PROJECT
""",
    ),
    Command(
        "config",
        "[OPTIONS] [SERVICE...]",
        "Print the resolved Compose file, with variables and defaults filled in",
        "subcommands.config:config",
        spellings=("convert",),
        completes="compose service",
        flags="""
    --environment    | Print the variables that replace ${NAME} in the file
    --format string  | Output format: "yaml" or "json" (default "yaml")
!   --lock-image-digests | Print only the images, each with its digest
!   --no-consistency | Without effect; accepted for compatibility
!   --no-env-resolution | Without effect; accepted for compatibility
!   --no-normalize   | Without effect; accepted for compatibility
!   --no-path-resolution | Without effect; accepted for compatibility
!   --resolve-image-digests | Pin images to their digests
    --hash string    | Print the hash of a service's configuration; "*" for all
    --images         | Print the names of images
    --networks       | Print the names of networks
    --no-interpolate | Leave ${NAME} as it is written
-o, --output string  | Write the output to a file
    --profiles       | Print the names of profiles
-q, --quiet          | Only validate the file; print nothing but errors
    --services       | Print the names of services
    --variables      | Print the variables that the file uses
    --volumes        | Print the names of volumes
""",
    ),
    Command(
        "alpha viz",
        "[OPTIONS]",
        "Print the services as a graph for Graphviz: … alpha viz | dot -Tsvg",
        "subcommands.viz:viz",
        operands=(0, 0),
        flags="""
    --image                | Show the image of each service
    --indentation-size int | Number of tabs or spaces to indent by (default 1)
    --networks             | Show the networks of each service
    --ports                | Show the ports of each service
    --spaces               | Indent with spaces instead of tabs
""",
    ),
    Command(
        "alpha generate",
        "[OPTIONS] [CONTAINERS...]",
        "Print a Compose file for the named containers, or for all running ones",
        "subcommands.generate:generate",
        completes="container",
        flags="""
    --format string      | Output format: "yaml" or "json" (default "yaml")
    --name string        | Name of the project (default: the current directory's name)
!   --project-dir string | Without effect: redirect the output instead
""",
    ),
    Command(
        "build",
        "[OPTIONS] [SERVICE...]",
        "Build the images of services that have a `build` section",
        "subcommands.build:build",
        completes="compose service",
        flags="""
    --build-arg list    | Set a build-time variable
!   --builder string    | Without effect: there is only one builder
!   --check             | Only check the Dockerfile
!   --compress          | Without effect; accepted for compatibility
!   --force-rm          | Without effect; accepted for compatibility
!   --no-rm             | Without effect; accepted for compatibility
!   --parallel          | Without effect; accepted for compatibility
!   --print             | Print the build as a bake file
!   --progress string   | Without effect; accepted for compatibility
!   --ssh string        | Give the build an SSH agent
-m, --memory bytes      | Memory limit of the build's containers
    --no-cache          | Do not use the build cache
    --pull              | Always pull newer versions of base images
    --push              | Push the images after building
-q, --quiet             | Print only errors
    --with-dependencies | Also build the dependencies of the named services
""",
    ),
    Command(
        "pull",
        "[OPTIONS] [SERVICE...]",
        "Pull the images of the services",
        "subcommands.build:pull",
        completes="compose service",
        flags="""
    --ignore-buildable     | Skip images that can be built
    --ignore-pull-failures | Continue if an image cannot be pulled
    --include-deps         | Also pull the dependencies of the named services
!   --no-parallel          | Without effect; accepted for compatibility
!   --parallel             | Without effect; accepted for compatibility
    --policy string        | Override each service's pull_policy: "missing" or "always"
-q, --quiet                | Pull without showing progress
""",
    ),
    Command(
        "push",
        "[OPTIONS] [SERVICE...]",
        "Push the services' images to their registries",
        "subcommands.build:push",
        completes="compose service",
        flags="""
    --ignore-push-failures | Continue if an image cannot be pushed
    --include-deps         | Also push the dependencies of the named services
-q, --quiet                | Push without showing progress
""",
    ),
    Command(
        "publish",
        "[OPTIONS] REPOSITORY[:TAG]",
        "Publish the Compose file to a registry (not supported)",
        "subcommands.build:publish",
        flags="""
!   --oci-version string       | Without effect; accepted for compatibility
!   --resolve-image-digests    | Without effect; accepted for compatibility
!   --with-env                 | Without effect; accepted for compatibility
!-y, --yes                     | Without effect; accepted for compatibility
""",
    ),
    Command(
        "version",
        "[OPTIONS]",
        "Show the Compose version that labkit is compatible with",
        "subcommands.status:version",
        operands=(0, 0),
        flags="""
-f, --format string | Output format: "pretty" or "json"
    --short         | Print only the version number
""",
    ),
)

COMMANDS = Tree(
    program="docker compose",
    description="Run a multi-container application that is defined in a file",
    commands=(*LIFE_COMMANDS, *USE_COMMANDS),
    groups=(),
    options="""
    --all-resources            | Include networks and volumes that no service uses
    --ansi string              | When to use colours ("never"|"always"|"auto") (default "auto")
    --compatibility            | Name containers as compose v1 did (project_service_1)
    --dry-run                  | Show what would be done, without changing anything
    --env-file list            | Read variables from this file instead of .env
-f, --file list                | Compose files; later files override earlier ones
!   --no-ansi                  | Alias of --ansi never
    --parallel int             | Maximum number of parallel operations, -1 for no limit (default -1)
    --profile list             | Enable the services of a profile
    --progress string          | Progress output (auto, tty, plain, quiet) (default "auto")
    --project-directory string | Base directory for relative paths (default: that of the first file)
-p, --project-name string      | Name of the project
!   --verbose                  | Without effect
-v, --version                  | Show the version
""",
)
