# Each case has the Pod `p` with the container `c`, the ConfigMap `settings` and the Secret `safe`.
#
#   container, init, pod   fields of `c`, of an init container and of the Pod's spec. `run` is a shell
#                          script, in which `idle [SECONDS]` waits and `serve [ADDRESS]` serves HTTP
#   volume                 the source of a volume at /v
#   claim, service         fields of the claim `data`; of the Service `web`, which adds the Pod `client`
#
#   until PATTERN          wait for a later row of `get pods`: READY STATUS RESTARTS
#   event PATTERN          wait for an event
#   sleep SECONDS          rows are compared up to the last `until` or `sleep`
#   recreate               replace the Pod by one with the changes under `second`
#   ARGS [=> PATTERN]      run kubectl, again until its output matches. NS is the namespace
#
# A state that is compared lasts five seconds, so that a busy kubelet sees it. Slow cases come first.

# -- updates
config-update:
  volume: &settings {configMap: {name: settings}}
  container:
    envFrom: [{configMapRef: {name: settings}}]
    volumeMounts: [{name: v, mountPath: /v}, {name: v, mountPath: /one, subPath: color}]
  steps: [until 1/1, 'patch configmap settings -p ''{"data": {"color": "blue"}}''', annotate pod p sync=now,
          exec p -- cat /v/color => blue, exec p -- cat /one, exec p -- printenv color]

# -- restarts
crash:
  container: {run: echo corrupt; idle 5; exit 3}
  steps:
    - until (Error|BackOff) 1
    - logs p
    - until Running 2
    - &last get pod p -o 'jsonpath={.status.phase} {..lastState.terminated.reason} {..lastState.terminated.exitCode}'
    - logs p --previous
command-ends:
  container: {run: idle 5}
  steps: [until Running 2, *last]
out-of-memory:
  container: &hungry {run: idle 5; exec dd if=/dev/zero of=/dev/null bs=100M, resources: {limits: {memory: 32Mi}}}
  steps: [until Running 2, *last]
crash-on-failure:
  pod: {restartPolicy: OnFailure}
  container: {run: idle 5; exit 1}
  steps: [until Running 2, *last]
init-crash:
  init: {run: echo no database; idle 5; exit 1}
  steps: ['until Init:0/1 2', *last, logs p -c c]
init-out-of-memory:
  init: *hungry
  steps: ['until Init:0/1 2', *last]
second-container-crash:
  pod: {containers: [{name: d, run: idle 8; exit 1}]}
  steps: [until Running 1]
second-container-ends:
  pod: {containers: [{name: d, run: idle 8}]}
  steps: [until Running 1]
sidecar-crash:
  init: {restartPolicy: Always, run: idle 20; exit 1}
  steps: [until 2/2 Running 1]
command-as-one-word:
  container: {command: [sleep 100]}
  steps: [until 2$, *last, logs p]
args-without-command:
  container: {command: null, args: [web]}
  steps: [until 2$, *last]
script-not-executable:
  volume: *settings
  container: {command: [/v/script]}
  steps: [until 2$, *last]
read-only-root:
  container: {run: idle 5; touch /tmp/x, securityContext: {readOnlyRootFilesystem: true}}
  steps: [until Running 1, logs p --previous]
restart-keeps-empty-dir:
  volume: {emptyDir: {}}
  container: {run: echo x >>/v/n; echo x >>/tmp/n; idle}
  steps: [until 1/1, exec p -- sh -c '(sleep 2; kill 1) >/dev/null 2>&1 &', until Running 1, sleep 2, exec p -- wc -l /v/n /tmp/n]

# -- hooks
post-start-fails:
  container: {lifecycle: {postStart: {exec: {command: [sh, -c, sleep 1; exit 1]}}}}
  steps: [until 1$]
post-start-slow:
  container: {lifecycle: {postStart: {sleep: {seconds: 12}}}}
  steps: [event Started, sleep 2, &phase 'get pod p -o jsonpath={.status.phase}', logs p, until 1/1]
pre-stop-fails:
  container: {lifecycle: {preStop: {exec: {command: ["false"]}}}}
  steps: [until 1/1, delete pod p, sleep 1]
pre-stop-keeps-serving:
  container: {run: serve, lifecycle: {preStop: {sleep: {seconds: 10}}}}
  steps: [until 1/1, delete pod p --wait=false, until Terminating, 'exec p -- wget -qO- 127.0.0.1:8080', until 0/1]
ignores-sigterm:
  pod: {terminationGracePeriodSeconds: 5}
  container: {command: [sleep, 1d]}
  steps: [until 1/1, delete pod p, sleep 1]

# -- probes
slow-start-survives:
  container: {run: idle 22; serve, livenessProbe: {tcpSocket: {port: 8080}}}
  steps: [until 1/1, sleep 35]
liveness-wrong-port:
  container: {run: serve, livenessProbe: {tcpSocket: {port: 81}, periodSeconds: 3}}
  steps: [until Running 2]
liveness-hang:
  container: {run: serve, livenessProbe: {httpGet: {port: 8080}, periodSeconds: 3, initialDelaySeconds: 3}}
  steps: [until 1/1, sleep 2, exec p -- killall -STOP httpd, until 1/1 Running 1]
liveness-never-restarts:
  pod: {restartPolicy: Never, terminationGracePeriodSeconds: 2}
  container: {command: [sleep, 1d], livenessProbe: {exec: {command: [cat, /healthy]}, periodSeconds: 3, timeoutSeconds: 9}}
  steps: [until Error, sleep 4, &state "get pod p -o 'jsonpath={.status.phase} {..state.terminated.reason} {..state.terminated.exitCode}' => Failed|Succeeded"]
liveness-without-curl:
  container: {livenessProbe: &curl {exec: {command: [curl, localhost]}, periodSeconds: 3, timeoutSeconds: 9}}
  steps: [event Unhealthy, sleep 12]
liveness-shell-without-curl:
  container: {livenessProbe: {exec: {command: [sh, -c, curl localhost]}, periodSeconds: 3, timeoutSeconds: 9}}
  steps: [until 1/1 Running 1]
liveness-unknown-port-name:
  container: {run: serve, livenessProbe: {httpGet: {port: http}, periodSeconds: 2}}
  steps: [event Unhealthy, sleep 10]
liveness-exec-timeout:
  container: {livenessProbe: {exec: {command: [sleep, "5"]}, periodSeconds: 4, timeoutSeconds: 2, failureThreshold: 2}}
  steps: [until 1/1 Running 1]
readiness-without-curl:
  container: {readinessProbe: *curl}
  steps: [event Unhealthy, sleep 3]
readiness-wrong-path:
  service: {}
  container: {run: serve, readinessProbe: {httpGet: {path: /ready, port: 8080}, periodSeconds: 2, initialDelaySeconds: 3}}
  steps: [event 404, sleep 3, &refused exec client -- wget -T 3 -qO- web => refused]
readiness-wrong-port:
  container: {run: serve, ports: [{name: http, containerPort: 80}], readinessProbe: {httpGet: {port: http}, periodSeconds: 2}}
  steps: [event Unhealthy, sleep 8]
readiness-lost-and-regained:
  container: {run: serve, readinessProbe: {httpGet: {port: 8080}, periodSeconds: 2, initialDelaySeconds: 5, timeoutSeconds: 9}}
  steps: [until 1/1, exec p -- rm /tmp/index.html, until 0/1, exec p -- touch /tmp/index.html, until 1/1]
startup-protects:
  container:
    run: idle 10; serve
    startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 2, failureThreshold: 30}
    livenessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
  steps: [until 1/1, sleep 3]
startup-too-short:
  container: {startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 3}}
  steps: [until Running 1]
startup-without-curl:
  container: {startupProbe: *curl}
  steps: [event Unhealthy, sleep 12]

# -- Pods that end
completes:
  pod: &never {restartPolicy: Never}
  container: {run: idle 5; echo done}
  steps: [until Completed, *state, logs p, exec p -- true, logs p --previous, 'get pod p -o jsonpath={.status.podIP}']
job-reads-wrong-path:
  pod: *never
  container: {run: idle 5; cat /input, terminationMessagePolicy: FallbackToLogsOnError}
  steps: [until Error, *state, 'get pod p -o jsonpath={..terminated.message}']
out-of-memory-once:
  pod: *never
  container: *hungry
  steps: [until OOMKilled, *state]
start-error-once:
  pod: *never
  container: {command: [nothing]}
  steps: [until StartError, *state]
init-fails-once:
  pod: *never
  init: {run: idle 5; exit 2}
  steps: ['until Init:Error', *state]
sidecar-ends-with-job:
  pod: *never
  init: {restartPolicy: Always, run: trap 'sleep 5; exit 0' TERM; idle}
  container: {run: idle 5}
  steps: [until 0/2 Completed, *state]
plain-sidecar-blocks-job:
  pod: {restartPolicy: Never, containers: [{name: d}]}
  container: {run: idle 8}
  steps: [until NotReady, *phase]

# -- Pods that do not start
image-tag:
  container: {image: "busybox:lastest"}
  steps: [until ImagePullBackOff, logs p, 'set image pod/p c=busybox:1.38', until 1/1]
image-never-pulled:
  container: {image: "shob:1", imagePullPolicy: Never}
  steps: [until ErrImageNeverPull, logs p]
image-name-invalid:
  container: {image: "Shop:1"}
  steps: [until InvalidImageName]
secret-missing:
  container: {env: [{name: A, valueFrom: {secretKeyRef: {name: other, key: a}}}]}
  steps: [until ConfigError, logs p, create secret generic other --from-literal a=b, until 1/1]
secret-key-missing:
  container: {env: [{name: A, valueFrom: {secretKeyRef: {name: safe, key: TOKEN}}}]}
  steps: [until ConfigError, &waiting 'get pod p -o jsonpath={..waiting.message}', exec p -- true]
config-map-missing:
  volume: {configMap: {name: other}}
  steps: [event FailedMount, sleep 2, logs p, create configmap other, until 1/1]
config-key-missing:
  volume: {configMap: {name: settings, items: [{key: colour, path: a}]}}
  steps: [event non-existent, sleep 2]
run-as-non-root:
  pod: {securityContext: {runAsNonRoot: true}}
  steps: [until ConfigError, *waiting]
init-waits:
  init: {run: echo waiting; idle}
  steps: [event Started, sleep 4, logs p -c init => ^waiting, logs p -c c, *phase]
claim-missing:
  volume: &claim {persistentVolumeClaim: {claimName: data}}
  steps: [event FailedScheduling, sleep 1]
storage-class-missing:
  claim: {storageClassName: fast}
  volume: *claim
  steps: [event unbound, sleep 1]
node-selector:
  pod: {nodeSelector: {pool: large}}
  steps: [event FailedScheduling, sleep 1, logs p]
cpu-request:
  container: {resources: {requests: {cpu: 2000}}}
  steps: [event FailedScheduling, sleep 1]
scheduler-missing:
  pod: {schedulerName: other}
  steps: [sleep 3]
service-account-missing:
  pod: {serviceAccountName: orders}
  steps: [get pods]

# -- files and the environment
claim-fs-group:
  claim: {}
  volume: *claim
  pod: &group {securityContext: {runAsUser: 1000, fsGroup: 2000}}
  steps: [until 1/1, &write "exec p -- sh -c 'touch /v/new; stat -c \"%n %u:%g %a\" /v /v/*'"]
claim-fs-group-old-files:
  claim: {}
  volume: *claim
  second: {pod: *group}
  steps: [until 1/1, exec p -- sh -c 'cd /v; chmod 755 .; umask 77; mkdir d; touch f; ln -s f l', recreate, until Pending, until 1/1, *write]
claim-without-fs-group:
  claim: {}
  volume: *claim
  pod: &user {securityContext: {runAsUser: 1000}}
  steps: [until 1/1, exec p -- touch /v/new]
empty-dir-fs-group:
  volume: {emptyDir: {}}
  pod: *group
  steps: [until 1/1, *write, exec p -- id -G]
config-files:
  volume: *settings
  steps: [until 1/1, *write, &modes "exec p -- sh -c 'stat -Lc \"%n %u:%g %a\" /v /v/..data /v/*'"]
secret-mode-without-group:
  volume: &private {secret: {secretName: safe, defaultMode: 0400}}
  pod: *user
  steps: [until 1/1, *modes, exec p -- cat /v/token]
secret-mode-with-group:
  volume: *private
  pod: *group
  steps: [until 1/1, *modes, exec p -- cat /v/token, "exec p -- stat -Lc '%u:%g %a' /var/run/secrets/kubernetes.io/serviceaccount/token"]
environment:
  container:
    env: [{name: A, value: $(B)}, {name: B, valueFrom: {fieldRef: {fieldPath: metadata.name}}}, {name: C, value: $(B) $B}]
  steps: [until 1/1, exec p -- sh -c 'env | grep -vi proxy | sort', exec p -- cat /etc/hosts, exec p -- sort /etc/resolv.conf]
hardened:
  container: {securityContext: {capabilities: {drop: [ALL]}, allowPrivilegeEscalation: false}}
  steps: [until 1/1, exec p -- grep -E 'CapEff|NoNewPrivs' /proc/1/status, exec p -- chown 5 /tmp]
default-privileges:
  steps: [until 1/1, exec p -- grep CapEff /proc/1/status, 'exec p -- grep Seccomp: /proc/1/status']

# -- what a client sees
service-answers:
  service: {}
  container: &server {run: serve}
  steps: [until 1/1, &hello exec client -- wget -T 3 -qO- web => hello, exec p -- wget -T 3 -qO- web => hello]
service-lacks-port:
  service: {}
  container: *server
  steps: [until 1/1, *hello, 'exec client -- wget -T 3 -qO- web:8080']
service-wrong-namespace:
  service: {}
  container: *server
  steps: [until 1/1, *hello, exec client -- wget -T 3 -qO- web.default.svc.cluster.local.]
service-wrong-selector:
  service: {selector: {app: other}}
  container: *server
  steps: [until 1/1, sleep 3, *refused]
service-wrong-target-port:
  service: {ports: [{port: 80, targetPort: 81}]}
  container: *server
  steps: [until 1/1, sleep 3, *refused]
service-unknown-port-name:
  service: {ports: [{port: 80, targetPort: http}]}
  container: *server
  steps: [until 1/1, sleep 3, *refused]
loopback-bind:
  service: {}
  container: {run: "serve 127.0.0.1:8080"}
  steps: [until 1/1, sleep 3, *refused, 'exec p -- wget -qO- 127.0.0.1:8080']
headless-service:
  service: {clusterIP: None}
  container: *server
  steps: [until 1/1, sleep 3, 'exec client -- wget -T 3 -qO- web:8080 => hello', *refused]

# -- from public reports
public-empty-dir-limit:  # https://github.com/kubernetes/kubernetes/issues/116986
  volume: {emptyDir: {sizeLimit: 1Mi}}
  container: {run: idle 5; dd if=/dev/zero of=/v/f bs=1M count=3; idle}
  steps: [until 1/1, event Evicted, until 0/1, sleep 4, "get pod p -o 'jsonpath={.status.phase} {.status.reason}'"]
public-sub-path-wrong-key:  # https://github.com/kubernetes/kubernetes/issues/126186
  volume: *settings
  container: {volumeMounts: [{name: v, mountPath: /etc/app.conf, subPath: colour}]}
  steps: [until 1/1, exec p -- stat -c %F /etc/app.conf]
public-directory-over-file:  # https://github.com/kubernetes/kubernetes/issues/61545
  pod: *never
  volume: *settings
  container: {volumeMounts: [{name: v, mountPath: /etc/group, subPath: colour}]}
  steps: [until StartError, *state]
public-volume-hides-program:  # https://github.com/kubernetes/kubernetes/issues/44815
  pod: *never
  volume: *settings
  container: {command: [/bin/sh], volumeMounts: [{name: v, mountPath: /bin}]}
  steps: [until StartError, *state]
public-readiness-while-terminating:  # https://github.com/kubernetes/kubernetes/issues/110309
  container:
    run: trap 'rm /tmp/index.html; sleep 12; exit' TERM; serve
    readinessProbe: {httpGet: {port: 8080}, periodSeconds: 2, initialDelaySeconds: 5, failureThreshold: 2}
  steps: [until 1/1, delete pod p --wait=false, until 0/1]
public-pre-stop-after-liveness:  # https://github.com/kubernetes/kubernetes/issues/124791
  container:
    livenessProbe: {tcpSocket: {port: 81}, periodSeconds: 3}
    lifecycle: {preStop: {exec: {command: [sh, -c, echo hook >/proc/1/fd/1; sleep 5]}}}
  steps: [until 1/1 Running 1, logs p --previous]
public-child-out-of-memory:  # https://github.com/kubernetes/kubernetes/issues/131530
  pod: *never
  container: {run: idle 5; dd if=/dev/zero of=/dev/null bs=100M; idle 3, resources: {limits: {memory: 32Mi}}}
  steps: [until 1/1, until 0/1, *state]
public-tiny-memory-limit:  # https://github.com/luksa/kubernetes-in-action/issues/17
  container: {resources: {limits: {memory: 100Ki}}}
  steps: [event Failed, sleep 3]
public-sub-path-fs-group:  # https://github.com/kubernetes/kubernetes/issues/95945
  claim: {}
  volume: *claim
  pod: *group
  container: {volumeMounts: [{name: v, mountPath: /v, subPath: logs/test}]}
  steps: [until 1/1, *write]
public-on-root-mismatch:  # https://github.com/nebius/soperator/pull/2066
  claim: {}
  volume: *claim
  pod: *group
  second: {pod: {securityContext: {runAsUser: 1000, fsGroup: 2000, fsGroupChangePolicy: OnRootMismatch}}}
  steps: [until 1/1, exec p -- sh -c 'umask 77; touch /v/key', recreate, until Pending, until 1/1, exec p -- stat -c %g:%a /v/key]
public-script-without-shebang:  # https://github.com/opencontainers/runc/issues/1773
  pod: *never
  volume: {configMap: {name: settings, defaultMode: 0555}}
  container: {command: [/v/color], readinessProbe: {tcpSocket: {port: 81}, initialDelaySeconds: 60}}
  steps: [*state, logs p]
public-https-probe:  # https://github.com/cloudposse/docs/issues/161
  container:
    run: nc -ll -p 8080 -e sh -c 'echo HTTP/1.1 400 Bad Request; sleep 1' & idle
    readinessProbe: {httpGet: {port: 8080, scheme: HTTPS}, periodSeconds: 3, initialDelaySeconds: 3, timeoutSeconds: 9}
  steps: [event Unhealthy, sleep 1]
public-variable-in-probe:  # https://github.com/kubernetes/kubernetes/issues/40846
  container:
    env: [{name: A, value: a}, {name: B, valueFrom: {secretKeyRef: {name: safe, key: token}}}]
    readinessProbe: {exec: {command: [cat, /$(A)-$(B)-$A]}, periodSeconds: 3, timeoutSeconds: 9}
  steps: [event Unhealthy, sleep 3]
public-sidecar-image-change:  # https://github.com/kubernetes/website/pull/47024
  init: {restartPolicy: Always}
  steps: [until 2/2, 'set image pod/p init=docker.io/library/busybox:1.38', sleep 12]
public-restart-beside-sidecar:  # https://github.com/kubernetes/kubernetes/pull/136969
  init: {restartPolicy: Always, run: serve, startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 2, initialDelaySeconds: 3}}
  container: {run: idle 6; exit 1}
  steps: [until 2/2 Running 1]
