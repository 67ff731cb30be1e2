"""The flag tables of `service create` and `service update`, which share most flags."""

# ruff: noqa: E501 - help texts are wrapped when printed

from __future__ import annotations

_COMMON_FLAGS = """
    --cap-add list                     | Grant Linux capabilities to the tasks
    --cap-drop list                    | Remove Linux capabilities from the tasks
    --credential-spec credential-spec  | Managed service account of the tasks (Windows only)
-d, --detach                           | Return without waiting for the tasks
    --endpoint-mode string             | How the service's name resolves: vip (virtual IP) or dnsrr (task addresses)
    --entrypoint command               | Run this program instead of the image's ENTRYPOINT
    --health-cmd string                | Health check command; exit code 0 means healthy
    --health-interval duration         | Time between health checks
    --health-retries int               | Failed checks in a row before a task is unhealthy
    --health-start-interval duration   | Time between health checks during start-up
    --health-start-period duration     | Start-up time during which failed checks do not count
    --health-timeout duration          | Timeout of one health check
    --hostname string                  | Host name of the tasks; may contain templates such as {{.Task.Slot}}
    --init                             | Run a small init as process 1 of each task
    --isolation string                 | Isolation technology of the tasks (Windows only)
    --limit-cpu decimal                | CPUs that a task may use
    --limit-memory bytes               | Memory that a task may use
    --limit-pids int                   | Processes that a task may have (0: no limit)
    --log-driver string                | Logging driver of the tasks
    --log-opt list                     | Options of the log driver
    --max-concurrent uint              | Number of a job's tasks that run at the same time
    --no-healthcheck                   | Disable the image's health check
    --no-resolve-image                 | Do not ask the registry for the image's digest
    --oom-score-adj int                | Priority for the out-of-memory killer (-1000 to 1000; highest is killed first)
-q, --quiet                            | Do not show the progress of the tasks
    --read-only                        | Make the tasks' root file system read-only
    --replicas uint                    | Desired number of tasks; each task is one container
    --replicas-max-per-node uint       | Maximum number of tasks on one node (0: no limit)
    --reserve-cpu decimal              | CPUs to reserve on a node for each task
    --reserve-memory bytes             | Memory to reserve on a node for each task
    --restart-condition string         | When to replace a task that has exited: none, on-failure or any
    --restart-delay duration           | Delay before a task is replaced
    --restart-max-attempts uint        | Maximum number of restart attempts
    --restart-window duration          | Time window in which restart attempts are counted
    --rollback-delay duration          | Delay between batches of tasks in a rollback
    --rollback-failure-action string   | When a rollback fails: pause or continue
    --rollback-max-failure-ratio float | Fraction of tasks that may fail during a rollback
    --rollback-monitor duration        | How long to monitor each task for failure during a rollback
    --rollback-order string            | Start the new task or stop the old one first in a rollback: start-first or stop-first
    --rollback-parallelism uint        | Number of tasks to roll back at the same time (0: all)
    --stop-grace-period duration       | Time to wait after the stop signal before killing a task
    --stop-signal string               | Signal that stops a task
-t, --tty                              | Give the tasks a terminal
    --update-delay duration            | Delay between batches of tasks in an update
    --update-failure-action string     | When an update fails: pause, continue or rollback
    --update-max-failure-ratio float   | Fraction of tasks that may fail during an update
    --update-monitor duration          | How long to monitor each task for failure during an update
    --update-order string              | Start the new task or stop the old one first in an update: start-first or stop-first
    --update-parallelism uint          | Number of tasks to update at the same time (0: all)
-u, --user string                      | User, or USER:GROUP, of the tasks
    --with-registry-auth               | Send your registry credentials to the nodes for pulling
-w, --workdir string                   | Working directory of the tasks
"""

CREATE_FLAGS = (
    _COMMON_FLAGS
    + """
    --config config          | Give the tasks a config as a file
    --constraint list        | Run only on nodes that match, such as node.labels.disk==ssd
    --container-label list   | Label the tasks' containers
    --dns list               | DNS servers for the tasks
    --dns-option list        | DNS resolver options for the tasks
    --dns-search list        | DNS search domains for the tasks
-e, --env list               | Set an environment variable in the tasks
    --env-file list          | Read environment variables from a file
    --generic-resource list  | Reserve a custom resource, such as gpu=1
    --group list             | Additional groups for the tasks' user
    --host list              | Add an entry to the tasks' /etc/hosts (host:ip)
-l, --label list             | Label the service
    --mode string            | Service mode: replicated, global, replicated-job or global-job (default "replicated")
    --mount mount            | Mount a volume, a directory or a tmpfs into the tasks
    --name string            | Name of the service
    --network network        | Attach the tasks to a network
    --placement-pref pref    | Spread tasks over the values of a label, such as spread=node.labels.rack
-p, --publish port           | Publish a port of the tasks
    --secret secret          | Give the tasks a secret as a file
    --sysctl list            | Kernel parameters of the tasks
    --ulimit ulimit          | Per-process resource limit for the tasks
"""
)

UPDATE_FLAGS = (
    _COMMON_FLAGS
    + """
    --args command              | Arguments of the tasks' program
    --config-add config         | Add a config to the tasks
    --config-rm list            | Remove a config from the tasks
    --constraint-add list       | Add a placement constraint for the tasks
    --constraint-rm list        | Remove a placement constraint from the tasks
    --container-label-add list  | Add or change a label of the containers
    --container-label-rm list   | Remove a label of the containers
    --dns-add list              | Add a DNS server
    --dns-option-add list       | Add a DNS resolver option
    --dns-option-rm list        | Remove a DNS resolver option
    --dns-rm list               | Remove a DNS server
    --dns-search-add list       | Add a search domain
    --dns-search-rm list        | Remove a search domain
    --env-add list              | Set or change an environment variable
    --env-rm list               | Remove an environment variable from the tasks
    --force                     | Replace all tasks, even if nothing has changed
    --generic-resource-add list | Reserve a custom resource, such as gpu=1
    --generic-resource-rm list  | Remove the reservation of a custom resource
    --group-add list            | Add a group to the tasks' user
    --group-rm list             | Remove a group from the tasks' user
    --host-add list             | Add a name to the hosts file (host:ip)
    --host-rm list              | Remove a name from the hosts file (host:ip)
    --image string              | New image for the tasks
    --label-add list            | Add or change a label of the service
    --label-rm list             | Remove a label of the service
    --mount-add mount           | Add or change a mount
    --mount-rm list             | Remove the mount at a path
    --network-add network       | Attach the tasks to an additional network
    --network-rm list           | Detach the tasks from a network
    --placement-pref-add pref   | Add a preference for spreading tasks over nodes
    --placement-pref-rm pref    | Remove a preference for spreading tasks over nodes
    --publish-add port          | Add or change a published port
    --publish-rm port           | Stop publishing a port, matched by its target, protocol and mode
    --rollback                  | Restore the service's previous configuration
    --secret-add secret         | Add a secret to the tasks
    --secret-rm list            | Remove a secret from the tasks
    --sysctl-add list           | Add or change a kernel parameter
    --sysctl-rm list            | Remove a kernel parameter
    --ulimit-add ulimit         | Add or change a per-process resource limit
    --ulimit-rm list            | Remove a per-process resource limit
"""
)
