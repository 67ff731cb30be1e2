"""The command tables for `docker run` and `docker create`.

See `grammar.flags` for the format of a flag table.
"""

# ruff: noqa: E501 - help texts are wrapped when printed

from __future__ import annotations

from labkit.commands.grammar.tree import Command

_COMMON_FLAGS = """
    --add-host list                  | Add an entry to /etc/hosts, such as db:10.0.0.5
    --annotation map                 | Annotation for the OCI runtime, as name=value (default map[])
-a, --attach list                    | Attach only this stream: stdin, stdout or stderr
    --blkio-weight uint16            | Relative disk I/O weight, from 10 to 1000; 0 disables it (default 0)
    --blkio-weight-device list       | Relative I/O weight on one disk, such as /dev/sda:200 (default [])
    --cap-add list                   | Grant a Linux capability, such as NET_ADMIN
    --cap-drop list                  | Remove a Linux capability, such as CHOWN, or ALL
    --cgroup-parent string           | Parent of the container's cgroup
    --cgroupns string                | Cgroup namespace: private (sees only its own cgroup) or host
    --cidfile string                 | Write the container's ID to this file
    --cpu-count int                  | Number of CPUs (Windows only)
    --cpu-percent int                | CPU limit in percent (Windows only)
    --cpu-period int                 | CPU scheduler period in microseconds; --cpus is simpler
    --cpu-quota int                  | CPU time allowed per scheduler period, in microseconds
    --cpu-rt-period int              | Real-time scheduler period in microseconds
    --cpu-rt-runtime int             | Real-time CPU time allowed per period, in microseconds
-c, --cpu-shares int                 | Relative CPU weight when CPUs are busy; normally 1024
    --cpus decimal                   | CPU limit as a number of CPUs, such as 1.5
    --cpuset-cpus string             | Run only on these CPUs, such as 0-3 or 0,2
    --cpuset-mems string             | Use memory only from these NUMA nodes, such as 0,1
    --device list                    | Give the container access to a host device, such as /dev/fuse
    --device-cgroup-rule list        | Allow devices by cgroup rule, such as 'c 10:229 rwm'
    --device-read-bps list           | Limit bytes read per second from a disk, such as /dev/sda:1mb (default [])
    --device-read-iops list          | Limit reads per second from a disk, such as /dev/sda:100 (default [])
    --device-write-bps list          | Limit bytes written per second to a disk, such as /dev/sda:1mb (default [])
    --device-write-iops list         | Limit writes per second to a disk, such as /dev/sda:100 (default [])
    --disable-content-trust          | Do not verify the image's signature (default true)
    --dns list                       | DNS server to use, such as 9.9.9.9
    --dns-option list                | DNS resolver option, such as ndots:1
    --dns-search list                | DNS search domain to append to short names
!   --dns-opt list                   | = --dns-option
    --domainname string              | Domain name of the container
    --entrypoint string              | Run this program instead of the image's ENTRYPOINT
-e, --env list                       | Set an environment variable, such as MODE=test; NAME alone copies your value
    --env-file list                  | Read environment variables from a file, one NAME=value per line
    --expose list                    | Declare a port that the container listens on; use -p to publish it
    --gpus gpu-request               | GPUs to use: a number, or all
    --group-add list                 | Additional group for the container's user
    --health-cmd string              | Health check command; exit code 0 means healthy
    --health-interval duration       | Time between health checks, such as 30s (default 0s)
    --health-retries int             | Failed checks in a row before the container is unhealthy
    --health-start-interval duration | Time between health checks during start-up, such as 2s (default 0s)
    --health-start-period duration   | Start-up time during which failed checks do not count, such as 1m (default 0s)
    --health-timeout duration        | Timeout of one health check, such as 5s (default 0s)
    --help                           | Show this help
-h, --hostname string                | Host name of the container
    --init                           | Run a small init process that forwards signals and reaps zombies
-i, --interactive                    | Keep standard input open for typed or piped input
    --io-maxbandwidth bytes          | Limit bytes per second on the system disk (Windows only)
    --io-maxiops uint                | Limit operations per second on the system disk (Windows only)
    --ip string                      | IPv4 address of the container, such as 172.30.0.5
    --ip6 string                     | IPv6 address of the container, such as 2001:db8::5
    --ipc string                     | IPC namespace (shared memory): private, shareable, host or container:NAME
    --isolation string               | Isolation technology; Linux supports only the default
    --kernel-memory bytes            | Ignored: Linux no longer has this limit
-l, --label list                     | Add a label to the container, such as course=docker
    --label-file list                | Read labels from a file, one per line
    --link list                      | Reach another container by an alias, such as db:database; prefer a network's DNS names
    --link-local-ip list             | Additional link-local address for the container
    --log-driver string              | Logging driver: json-file, local, none, syslog or journald
    --log-opt list                   | Option for the logging driver, such as max-size=10m
    --mac-address string             | MAC address of the container, such as 02:42:ac:11:00:05
-m, --memory bytes                   | Memory limit, such as 512m; above it the kernel kills a process
    --memory-reservation bytes       | Soft memory limit, enforced when the host is low on memory
    --memory-swap bytes              | Limit on memory plus swap, such as 1g; -1 for unlimited swap
    --memory-swappiness int          | How readily the kernel swaps out the container's memory, from 0 to 100 (default -1)
    --mount mount                    | Add a mount, such as type=bind,src=/data,dst=/data,readonly
    --name string                    | Name of the container
!   --net network                    | = --network
!   --net-alias list                 | = --network-alias
    --network network                | Network to join: a name, none, host or container:NAME
    --network-alias list             | Additional DNS name for the container on the network
    --no-healthcheck                 | Disable the image's health check
    --oom-kill-disable               | Do not kill the container when it runs out of memory
    --oom-score-adj int              | Priority for the out-of-memory killer, from -1000 (never killed) to 1000 (killed first)
    --pid string                     | Share a PID namespace: host or container:NAME
    --pids-limit int                 | Maximum number of processes; -1 for unlimited
    --platform string                | Platform of the image, such as linux/arm64
    --privileged                     | Grant almost all privileges of the host's root user (dangerous)
-p, --publish list                   | Forward a host port to a container port, such as 8080:80
-P, --publish-all                    | Publish every exposed port on a free host port
    --pull string                    | When to pull the image: always, missing or never (default "missing")
-q, --quiet                          | Do not show progress while pulling the image
    --read-only                      | Make the root file system read-only; volumes stay writable
    --restart string                 | Restart policy: no, on-failure[:retries], always or unless-stopped (default "no")
    --rm                             | Remove the container and its anonymous volumes when it exits
    --runtime string                 | OCI runtime, such as runc or crun if installed
    --security-opt list              | Security option, such as seccomp=unconfined or no-new-privileges
    --shm-size bytes                 | Size of the shared memory in /dev/shm, such as 256m
    --stop-signal string             | Signal that stops the container, such as INT
    --stop-timeout int               | Seconds to wait for the container to exit before killing it
    --storage-opt list               | Option for the storage driver, such as size=1g
    --sysctl map                     | Set a kernel parameter in the container, such as net.core.somaxconn=512 (default map[])
    --tmpfs list                     | Mount an in-memory directory, such as /tmp:size=64m
-t, --tty                            | Allocate a terminal, which shells and editors need; usually -it
    --ulimit ulimit                  | Per-process resource limit, such as nofile=1024:2048 (default [])
    --use-api-socket                 | Mount the Docker socket, without your credentials; this gives control of the host
-u, --user string                    | User to run as, such as ana, 1000 or 1000:100
    --userns string                  | User namespace; host disables the daemon's user ID remapping
    --uts string                     | UTS namespace; host shares the host's name
-v, --volume list                    | Mount a directory or volume, such as ./site:/srv:ro or data:/var/lib/db
    --volume-driver string           | Driver for the container's volumes
    --volumes-from list              | Mount the volumes of another container, such as db or db:ro
-w, --workdir string                 | Directory in the container where the command starts
"""

RUN_COMMANDS = (
    Command(
        "container run",
        "[OPTIONS] IMAGE [COMMAND] [ARG...]",
        "Create a container from an image and start it",
        "container.run:run",
        operands=(1, None),
        spellings=("run",),
        interspersed=False,
        completes="image",
        flags=f"""{_COMMON_FLAGS}
-d, --detach                         | Run the container in the background and print its ID
    --detach-keys string             | Keys that detach and leave the container running, such as ctrl-x
    --sig-proxy                      | Forward signals to the container's process (default true)
""",
    ),
    Command(
        "container create",
        "[OPTIONS] IMAGE [COMMAND] [ARG...]",
        "Create a container without starting it",
        "container.run:create",
        operands=(1, None),
        spellings=("create",),
        interspersed=False,
        completes="image",
        flags=_COMMON_FLAGS,
    ),
)
