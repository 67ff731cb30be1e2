/*
 * The anchor: one small process per lab host that holds its namespaces and does nothing else.
 *
 *   anchor hold HOSTNAME READY_FD USERNS_FD|machine [bind SOURCE TARGET | link SOURCE TARGET]...
 *   anchor enter PIDFD KINDS CWD PROGRAM [ARGUMENT]...
 *   anchor probe USERNS_FD|machine [FOLDER]
 *
 * USERNS_FD is a new user namespace without id maps, from userns.c.
 *
 * `hold` mounts lab directories at fixed paths (the lab's data at /var/lib/docker) without creating
 * anything on the machine's file systems: if a mount point is missing, the nearest existing
 * directory is covered by a tmpfs into which each of its entries is bind-mounted. Mounts are slaves
 * of the machine's, so they never propagate back to it.
 *
 * Messages on READY_FD (a socket): `u` requests id maps, and any byte is the reply; `r` reports
 * readiness; `e` NUMBER NUL TEXT reports a failure.
 */
#include <fcntl.h>
#include <grp.h>
#include <net/if.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>

#include "anchor.h"
#include "applets.h"
#include "hostroot.h"

static int bring_lo_up(struct lk_error *error) {
    LK_FD sock = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct ifreq request = {.ifr_name = "lo"};
    if (sock < 0 || ioctl(sock, SIOCGIFFLAGS, &request) < 0)
        return lk_fail(error, "bring up lo", "lo");
    request.ifr_flags |= IFF_UP;
    if (ioctl(sock, SIOCSIFFLAGS, &request) < 0)
        return lk_fail(error, "bring up lo", "lo");
    return 0;
}

/* Mounts a new sysfs, so that /sys/class/net lists the lab host's interfaces; cgroups stay visible.
 * If the kernel refuses, the machine's /sys remains, and only that listing differs. */
static void mount_new_sysfs(void) {
    static const char *const submounts[] = {"fs/cgroup", "fs/bpf", "kernel/security"};
    LK_FD old = open("/sys", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (old < 0 || mount("sysfs", "/sys", "sysfs", MS_NOSUID | MS_NODEV | MS_NOEXEC, NULL) < 0)
        return;
    for (size_t i = 0; i < sizeof submounts / sizeof submounts[0]; i++) {
        char source[64], target[64];
        snprintf(source, sizeof source, "/proc/self/fd/%d/%s", old, submounts[i]);
        snprintf(target, sizeof target, "/sys/%s", submounts[i]);
        (void)!mount(source, target, NULL, MS_BIND | MS_REC, NULL);
    }
}

/* Enters a new user namespace. The peer on `ready` writes its id maps. */
static int enter_new_user_namespace(int userns, int ready, struct lk_error *error) {
    if (setns(userns, CLONE_NEWUSER) < 0)
        return lk_fail(error, "enter a user namespace", "setns(CLONE_NEWUSER)");
    close(userns);
    char answer;
    if (write(ready, "u", 1) != 1 || read(ready, &answer, 1) != 1)
        return lk_fail_with(error, EPIPE, "map ids", "the daemon went away");
    if (setresgid(0, 0, 0) < 0 || setresuid(0, 0, 0) < 0)
        return lk_fail(error, "become root of the user namespace", "setresuid(0)");
    /* Refused where the map is a single id; the groups then stay as they are. */
    (void)!setgroups(0, NULL);
    /* Changing ids makes a process undumpable and gives its /proc files to root; undo that. */
    (void)prctl(PR_SET_DUMPABLE, 1);
    return 0;
}

static int build_host(const char *node, int ready, int userns, struct lk_view *views, size_t count,
                      struct lk_error *error) {
    int rc = userns >= 0 ? enter_new_user_namespace(userns, ready, error) : 0;
    if (rc < 0)
        return rc;
    for (size_t i = 0; i < count; i++) {
        if (strcmp(views[i].kind, "bind") != 0)
            continue;
        views[i].source_fd = open(views[i].source, O_PATH | O_DIRECTORY | O_CLOEXEC);
        if (views[i].source_fd < 0)
            return lk_fail(error, "open for the host's view", "%s", views[i].source);
    }
    if (unshare(CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWUTS) < 0)
        return lk_fail(error, "make the host's namespaces", "unshare(mnt, net, uts)");
    rc = lk_own_root(MS_SLAVE, error);
    if (rc < 0)
        return rc;
    /* Descriptors opened before belong to the old mount namespace, whose mounts cannot be bound
     * into this one: open the same paths again. */
    for (size_t i = 0; i < count; i++) {
        if (views[i].source_fd < 0)
            continue;
        close(views[i].source_fd);
        views[i].source_fd = open(views[i].source, O_PATH | O_DIRECTORY | O_CLOEXEC);
        if (views[i].source_fd < 0)
            return lk_fail(error, "open for the host's view", "%s", views[i].source);
    }
    if (sethostname(node, strlen(node)) < 0)
        return lk_fail(error, "name the host", "%s", node);
    rc = bring_lo_up(error);
    if (rc < 0)
        return rc;
    mount_new_sysfs();
    return lk_show_views(views, count, error);
}

static void report(int ready, const struct lk_error *error) {
    char text[LK_STEP_NAME + LK_DETAIL + 16];
    const int length =
        snprintf(text, sizeof text, "e%d%c%s: %s", error->number, 0, error->step, error->detail);
    (void)!write(ready, text, (size_t)length);
}

/* Clears the arguments so that ps shows only the program name. The strings are contiguous. */
static void clear_arguments(int argc, char **argv) {
    /* main() passes each applet argv + 1, so argv[-1] is the program's name. */
    char *const past_name = argv[-1] + strlen(argv[-1]);
    memset(past_name, 0, (size_t)(argv[argc - 1] + strlen(argv[argc - 1]) - past_name));
    (void)prctl(PR_SET_NAME, "labkit-anchor");
}

/* Reports that the lab host is ready, and holds its namespaces until the anchor is killed. */
static _Noreturn void wait_until_killed(int argc, char **argv, int ready) {
    clear_arguments(argc, argv);
    signal(SIGINT, SIG_IGN);
    signal(SIGHUP, SIG_IGN);
    signal(SIGPIPE, SIG_IGN);
    (void)!write(ready, "r", 1);
    close(ready);
    for (;;)
        pause();
}

static int hold(int argc, char **argv) {
    if (argc < 5)
        return 125;
    /* HOST_NAME_MAX is 64 on Linux (gethostname(2)). */
    char node[65];
    snprintf(node, sizeof node, "%s", argv[2]);
    const int ready = atoi(argv[3]);
    const int userns = strcmp(argv[4], "machine") == 0 ? -1 : atoi(argv[4]);
    struct lk_view views[LK_VIEWS_MAX];
    size_t count = 0;
    for (int i = 5; i + 2 < argc && count < LK_VIEWS_MAX; i += 3)
        views[count++] = (struct lk_view){argv[i], argv[i + 1], argv[i + 2], -1};
    (void)fcntl(ready, F_SETFD, FD_CLOEXEC);
    (void)!chdir("/");
    struct lk_error error = {0};
    if (build_host(node, ready, userns, views, count, &error) < 0) {
        report(ready, &error);
        return 1;
    }
    wait_until_killed(argc, argv, ready);
}

/* Replaces an anchor that was killed. The daemon's descriptors keep the namespaces and their
 * contents alive, but entering them by pid requires a process. */
static int rejoin(int argc, char **argv) {
    if (argc < 6)
        return 125;
    char node[65];
    snprintf(node, sizeof node, "%s", argv[2]);
    const int ready = atoi(argv[3]);
    struct lk_error error = {0};
    int rc = 0;
    (void)fcntl(ready, F_SETFD, FD_CLOEXEC);
    if (setns(atoi(argv[5]), CLONE_NEWNET) < 0 || setns(atoi(argv[4]), CLONE_NEWNS) < 0)
        rc = lk_fail(&error, "enter the host's namespaces again", "setns(mnt, net)");
    else if (unshare(CLONE_NEWUTS) < 0 || sethostname(node, strlen(node)) < 0)
        rc = lk_fail(&error, "name the host", "%s", node);
    if (rc < 0) {
        report(ready, &error);
        return 1;
    }
    close(atoi(argv[4]));
    close(atoi(argv[5]));
    wait_until_killed(argc, argv, ready);
}

static int enter(int argc, char **argv) {
    if (argc < 6)
        return 125;
    const int target = atoi(argv[2]);
    const int kinds = atoi(argv[3]);
    if (setns(target, kinds) < 0) {
        fprintf(stderr, "labkit host: cannot enter the lab host: %s\n", strerror(errno));
        return 125;
    }
    close(target);
    if (kinds & CLONE_NEWUSER) {
        if (setresgid(0, 0, 0) < 0 || setresuid(0, 0, 0) < 0) {
            fprintf(stderr, "labkit host: cannot become root of the lab: %s\n", strerror(errno));
            return 125;
        }
        (void)prctl(PR_SET_DUMPABLE, 1);
    }
    if (chdir(argv[4]) < 0 && chdir("/") < 0)
        return 125;
    execvp(argv[5], argv + 5);
    const int reason = errno;
    if (reason == ENOENT)
        fprintf(stderr, "%s: command not found\n", argv[5]);
    else
        fprintf(stderr, "%s: %s\n", argv[5], strerror(reason));
    /* A shell's statuses for "not found" and "cannot execute"; 125 is our own failure, as in
     * env(1). */
    return reason == ENOENT ? 127 : 126;
}

int lk_anchor_main(int argc, char **argv) {
    const char *command = argc > 1 ? argv[1] : "";
    if (strcmp(command, "hold") == 0)
        return hold(argc, argv);
    if (strcmp(command, "rejoin") == 0)
        return rejoin(argc, argv);
    if (strcmp(command, "enter") == 0)
        return enter(argc, argv);
    if (strcmp(command, "probe") == 0)
        return lk_anchor_probe(argc, argv);
    fprintf(stderr, "labkit-shim anchor: unknown word %s\n", command);
    return 125;
}
