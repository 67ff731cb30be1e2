#include "child.h"

#include <fcntl.h>
#include <linux/keyctl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "descriptors.h"
#include "devices.h"
#include "identity.h"
#include "namespaces.h"
#include "path.h"
#include "program.h"
#include "remap.h"
#include "rootfs.h"

static bool has_flag(const struct lk_spec *spec, uint32_t flag) {
    return (spec->basics.flags & flag) != 0;
}
static bool creates_namespace(const struct lk_spec *spec, uint64_t kind) {
    return (spec->basics.clone_flags & kind) != 0;
}

/* Waits for one byte from the shim, and exits if the shim has died. */
static void await(const struct lk_child *child, char expected) {
    char byte = 0;
    ssize_t count;
    do {
        count = recv(child->sync, &byte, 1, 0);
    } while (count < 0 && errno == EINTR);
    if (count != 1 || byte != expected)
        _exit(125);
}

/* Performs all setup that needs the old root. Stores the terminal, if any, in *tty. */
static int build_root(const struct lk_child *child, struct lk_tty *tty, struct lk_error *error) {
    const struct lk_spec *spec = child->spec;
    int status = lk_detach_propagation(spec, child->timeline, error);
    if (status < 0)
        return status;
    (void)umask(0); /* apply the modes below exactly */
    LK_FD root =
        child->trees != NULL ? lk_mount_here(error) : lk_mount_root(spec, child->timeline, error);
    if (root < 0)
        return root;
    /* The shim creates the cgroups concurrently; they are needed from the first cgroup mount on. */
    size_t before = 0;
    while (before < spec->mount_count && spec->mounts[before].kind != LK_MOUNT_CGROUP1 &&
           spec->mounts[before].kind != LK_MOUNT_CGROUP2)
        before++;
    if ((status = lk_make_mounts(spec, root, 0, before, child->trees, child->timeline, error)) <
            0 ||
        (status = lk_enter_groups(child, error)) < 0 ||
        (status = lk_make_mounts(spec, root, before, spec->mount_count, child->trees,
                                 child->timeline, error)) < 0 ||
        (status = lk_make_devices(spec, root, child->timeline, error)) < 0)
        return status;
    if (has_flag(spec, LK_TTY) &&
        (status = lk_open_tty(spec, root, true, tty, child->timeline, error)) < 0)
        return status;
    if (has_flag(spec, LK_STOP_BUILT)) {
        /* The OCI createRuntime hooks run after the mounts exist and before pivot_root. */
        if (lk_send_fd(child->sync, (char[]){LK_SYNC_BUILT}, 1, -1, MSG_NOSIGNAL) < 0)
            return lk_fail(error, "wait for hooks", "shim");
        await(child, LK_SYNC_PROCEED);
    }
    /* Create the working directory if the image lacks it, as `docker run -w /new` does. */
    LK_FD cwd = lk_open_target(root, spec->cwd, LK_WANT_DIR, true, error);
    if (cwd < 0)
        return cwd;
    if ((status = lk_set_sysctls(child, root, error)) < 0 ||
        (status = lk_close_paths(spec, root, child->timeline, error)) < 0)
        return status;
    return lk_enter_root(root, child->timeline, error);
}

/* Joins a new session keyring, so that the container cannot read the daemon's (keyrings(7)). */
static int new_keyring(struct lk_error *error) {
    if (syscall(SYS_keyctl, KEYCTL_JOIN_SESSION_KEYRING, NULL) < 0 && errno != ENOSYS)
        return lk_fail(error, "create session keyring", "keyctl");
    return 0;
}

/* Makes the container die with its shim. A change of credentials clears this setting, so it is
 * applied after the last one. */
static int set_parent_death_signal(const struct lk_child *child, struct lk_error *error) {
    if (child->spec->is_detached)
        return 0;
    struct pollfd shim = {.fd = child->sync, .events = 0};
    if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) < 0)
        return lk_fail(error, "tie life to the shim", "PR_SET_PDEATHSIG");
    /* No signal comes if the shim died before the prctl, so check that its socket is still open. */
    if (poll(&shim, 1, 0) < 0 || shim.revents & (POLLHUP | POLLERR))
        return lk_fail_with(error, EPIPE, "tie life to the shim", "it is gone");
    return 0;
}

/* Waits for the start message on a connection to the start socket. That connection replaces the
 * sync socket, so that the client is notified of the exec or receives the error. */
static int await_start(const struct lk_child *child, struct lk_error *error) {
    for (;;) {
        LK_FD peer = accept4(child->spec->detached.start, NULL, NULL, SOCK_CLOEXEC);
        if (peer < 0 && errno != EINTR && errno != ECONNABORTED)
            return lk_fail(error, "wait for release", "accept");
        char byte = 0;
        if (peer < 0 || recv(peer, &byte, 1, 0) != 1 || byte != LK_SYNC_GO)
            continue;
        if (dup3(peer, child->sync, O_CLOEXEC) < 0)
            return lk_fail(error, "wait for release", "dup3");
        (void)close(child->spec->detached.start);
        return 0;
    }
}

static int hold(const struct lk_child *child, struct lk_error *error) {
    if (lk_send_fd(child->sync, (char[]){LK_SYNC_HELD}, 1, -1, MSG_NOSIGNAL) < 0)
        return lk_fail(error, "wait for release", "shim");
    if (child->spec->is_detached)
        return await_start(child, error);
    await(child, LK_SYNC_GO);
    return 0;
}

static int run(const struct lk_child *child, struct lk_error *error) {
    const struct lk_spec *spec = child->spec;
    struct lk_tty tty = {-1, -1};
    char program[PATH_MAX];
    int status;
    /* No open descriptor may survive exec; stdio is duplicated to 0, 1 and 2 later. */
    if (lk_close_range_on_exec(3) < 0)
        return lk_fail(error, "close descriptors", "close_range");
    /* Close the shim's end of the socket, or the shim's exit would go undetected. */
    (void)close(child->shim_sync);
    if (has_flag(spec, LK_EXEC) && (status = lk_join_cgroups(child, error)) < 0)
        return status;
    if (creates_namespace(spec, CLONE_NEWUSER))
        await(child, LK_SYNC_MAPPED);
    if ((creates_namespace(spec, CLONE_NEWUSER) || lk_is_remapped(spec)) &&
        (setresgid(0, 0, 0) < 0 || setresuid(0, 0, 0) < 0))
        return lk_fail(error, "enter user namespace", "become its root");
    /* Until exec this process holds descriptors of the lab host. Being undumpable keeps the
     * container's processes from opening them through /proc/PID/fd (CVE-2016-9962). */
    (void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
    if ((status = lk_join_namespaces(child, error)) < 0 ||
        (status = lk_enter_network(child, error)) < 0 ||
        (child->trees == NULL &&
         (status = lk_set_oom_score(spec, child->shared->warnings, LK_WARNINGS, child->timeline,
                                    error)) < 0) ||
        (status = lk_name_machine(child, error)) < 0 || (status = new_keyring(error)) < 0)
        return status;
    if (has_flag(spec, LK_EXEC)) {
        if (has_flag(spec, LK_TTY)) {
            LK_FD root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
            if ((status = lk_open_tty(spec, root, false, &tty, child->timeline, error)) < 0)
                return status;
        }
    } else if ((status = build_root(child, &tty, error)) < 0) {
        return status;
    }
    if ((status = lk_connect_stdio(child, &tty, error)) < 0 ||
        (status =
             lk_set_limits(spec, child->shared->warnings, LK_WARNINGS, child->timeline, error)) < 0)
        return status;
    (void)umask(spec->basics.umask);
    if (has_flag(spec, LK_HOLD) && !spec->is_detached && (status = hold(child, error)) < 0)
        return status;
    /* Try chdir as root, then again as the user: either may be the only one with permission. */
    const bool inside = lk_enter_cwd(spec, error) == 0;
    if (!inside && error->number != EACCES)
        return -error->number;
    if ((status = lk_become_user(spec, child->shared->warnings, LK_WARNINGS, child->timeline,
                                 error)) < 0 ||
        (!inside && (status = lk_enter_cwd(spec, error)) < 0) ||
        (!has_flag(spec, LK_INIT) && (status = lk_find_program(spec, program, error)) < 0) ||
        (status = set_parent_death_signal(child, error)) < 0)
        return status;
    /* In an OCI runtime, a missing program must fail `create`, not `start`. */
    if (has_flag(spec, LK_HOLD) && spec->is_detached && (status = hold(child, error)) < 0)
        return status;
    lk_reset_signals();
    if ((status = lk_keep_descriptors(spec, error)) < 0 ||
        (status = lk_set_profile(spec, child->proc, child->timeline, error)) < 0 ||
        (status = lk_drop_privileges(spec, child->timeline, error)) < 0)
        return status;
    return lk_execute(child, program, error);
}

_Noreturn void lk_child_main(const struct lk_child *child) {
    struct lk_error error = {0};
    if (run(child, &error) < 0) {
        child->shared->error = error;
        if (child->spec->is_detached)
            (void)lk_send_fd(child->sync, &error, sizeof error, -1, MSG_NOSIGNAL);
    }
    _exit(125);
}
