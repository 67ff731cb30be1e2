"""The command tables for builds and registry logins.

See `grammar.flags` for the format of a flag table.
"""

# ruff: noqa: E501 - help texts are wrapped when printed

from __future__ import annotations

from labkit.commands.grammar.tree import Command

BUILD_COMMANDS = (
    Command(
        "image build",
        "[OPTIONS] PATH | URL | -",
        "Build an image using the instructions in a Dockerfile",
        "image.buildx:build",
        operands=(1, 1),
        spellings=("build", "builder build", "buildx build", "buildx b"),
        flags="""
    --add-host list         | Add an entry to /etc/hosts, such as db:10.0.0.5
    --build-arg list        | Set the value of a Dockerfile ARG, such as VERSION=3
    --build-context list    | Another context for COPY --from or FROM: NAME=DIRECTORY or NAME=docker-image://IMAGE
    --cache-from strings    | Images to use as a build cache
!   --cache-to list         | Cache to export; only type=inline
!   --call string           | What to do: build or check (default "build")
    --cgroup-parent string  | Parent cgroup for the processes of RUN steps
    --check                 | Only run the build checks; exit with 1 if any warns
    --compress              | Compress the build context before sending it
    --cpu-period int        | CPU scheduler period in microseconds; --cpus is simpler
    --cpu-quota int         | CPU time allowed per scheduler period, in microseconds
-c, --cpu-shares int        | Relative CPU weight when CPUs are busy; normally 1024
    --cpuset-cpus string    | Run only on these CPUs, such as 0-3 or 0,2
    --cpuset-mems string    | Use memory only from these NUMA nodes, such as 0,1
    --disable-content-trust | Do not verify the image's signature (default true)
-f, --file string           | Path of the Dockerfile, if it is not PATH/Dockerfile
    --force-rm              | Remove intermediate containers even if the build fails
    --iidfile string        | Write the new image's ID to this file
    --isolation string      | Isolation technology; Linux supports only the default
    --label list            | Add a label to the image, such as course=docker
    --load                  | Keep the image in the engine, which is the default without --output
-m, --memory bytes          | Memory limit, such as 512m; above it the kernel kills a process
    --memory-swap bytes     | Limit on memory plus swap, such as 1g; -1 for unlimited swap
    --network string        | Network for RUN steps: default, none, host or a name (default "default")
    --no-cache              | Run every step again instead of using the cache
    --no-cache-filter strings | Run the steps of these stages again
-o, --output list           | Destination of the result: DIRECTORY, or type=local|tar|docker|oci,dest=PATH
    --platform string       | Platform of the image, such as linux/arm64
    --progress string       | Form of the progress: auto, plain, tty, quiet or none (default "auto")
!   --provenance string     | Only false: the lab makes no attestations
    --pull                  | Check the registry for a newer base image first
    --push                  | Push the image's tags to their registries
-q, --quiet                 | Print only the ID of the finished image
    --rm                    | Remove intermediate containers when the build succeeds (default true)
!   --sbom string           | Only false: the lab makes no attestations
    --secret list           | Secret for RUN steps that is stored in no layer, such as id=token,src=token.txt
    --security-opt strings  | Security option, such as seccomp=unconfined
    --shm-size bytes        | Size of the shared memory in /dev/shm, such as 256m
!   --ssh list              | Not supported
    --squash                | Merge all new layers into one
-t, --tag list              | Name and tag for the image, such as shop:1.2
    --target string         | Stop after this stage of the Dockerfile
    --ulimit ulimit         | Per-process resource limit, such as nofile=1024:2048 (default [])
""",
    ),
    Command(
        "builder prune",
        "",
        "Remove unused build cache entries",
        "image.build:prune",
        operands=(0, 0),
        spellings=("buildx prune",),
        flags="""
-a, --all                | Also remove cache entries whose layers an image still has
    --filter filter      | Remove only matching entries, such as until=24h
-f, --force              | Do not ask for confirmation
    --keep-storage bytes | Amount of cache to keep, such as 1GB
""",
    ),
    Command(
        "login",
        "[OPTIONS] [SERVER]",
        "Log in to a registry\n\nThe default SERVER is Docker Hub.",
        "registry.login:login",
        operands=(0, 1),
        flags="""
-p, --password string | Password or access token; other users can see it in the process list
    --password-stdin  | Read the password or access token from standard input
-u, --username string | User name of the registry account
""",
    ),
    Command(
        "logout",
        "[SERVER]",
        "Delete the stored credentials of a registry\n\nThe default SERVER is Docker Hub.",
        "registry.login:logout",
        operands=(0, 1),
    ),
)
