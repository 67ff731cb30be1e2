#include "descriptors.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>

static int adopt_descriptor(int from, int to, const struct lk_spec *spec) {
    struct stat file_stat;
    if (dup2(from, to) < 0)
        return -1;
    /* Change the owner of our pipes and of inherited files, but never of a host device node. */
    if (spec->is_detached && (fstat(to, &file_stat) < 0 ||
                              !(S_ISFIFO(file_stat.st_mode) || S_ISSOCK(file_stat.st_mode))))
        return 0;
    /* The container's user may reopen /dev/stdout, so that user must own it. */
    if (fchown(to, spec->basics.uid, (gid_t)-1) < 0 && errno != EPERM && errno != EINVAL)
        return -1;
    return 0;
}

int lk_connect_stdio(const struct lk_child *child, struct lk_tty *tty, struct lk_error *error) {
    const struct lk_spec *spec = child->spec;
    /* Only a session leader can take a controlling terminal. EPERM: this process already leads a
     * process group (setsid(2)). */
    if (setsid() < 0 && errno != EPERM)
        return lk_fail(error, "connect stdio", "new session");
    if (tty->slave >= 0) {
        if (lk_send_fd(child->sync, (char[]){LK_SYNC_TTY}, 1, tty->master, 0) < 0)
            return lk_fail(error, "connect stdio", "hand over the terminal");
        for (int fd = 0; fd < 3; fd++)
            if (adopt_descriptor(tty->slave, fd, spec) < 0)
                return lk_fail(error, "connect stdio", "descriptor %d", fd);
        if (ioctl(0, TIOCSCTTY, 0) < 0)
            return lk_fail(error, "connect stdio", "controlling terminal");
        return 0;
    }
    if (child->input >= 0) {
        if (adopt_descriptor(child->input, 0, spec) < 0)
            return lk_fail(error, "connect stdio", "descriptor 0");
    } else {
        /* Use the container's /dev/null. If the image has none, the shim's remains at 0. */
        LK_FD null = open("/dev/null", O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
        struct stat file_stat;
        if (null >= 0 && fstat(null, &file_stat) == 0 && S_ISCHR(file_stat.st_mode) &&
            dup2(null, 0) < 0)
            return lk_fail(error, "connect stdio", "descriptor 0");
    }
    if ((child->output >= 0 && adopt_descriptor(child->output, 1, spec) < 0) ||
        (child->errors >= 0 && adopt_descriptor(child->errors, 2, spec) < 0))
        return lk_fail(error, "connect stdio", "descriptors 1 and 2");
    return 0;
}

/* Moves the preserved descriptors to 3 and above. The sender of the spec has already moved them out
 * of that range. */
int lk_keep_descriptors(const struct lk_spec *spec, struct lk_error *error) {
    for (size_t i = 0; i < spec->kept_count; i++)
        if (dup2(spec->kept[i], 3 + (int)i) < 0)
            return lk_fail(error, "keep descriptors", "descriptor %zu", 3 + i);
    return 0;
}
