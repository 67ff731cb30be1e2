/* Probes for the kernel features that a lab host needs. Their effects end with this process. */
#include <fcntl.h>
#include <limits.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>

#include "anchor.h"
#include "hostroot.h"

/* Prints a probe's name and errno (0 is success). Its effects end with this process. */
static int attempt(const char *name, int rc) {
    printf("%s %d\n", name, rc < 0 ? errno : 0);
    return rc;
}

static int write_text(const char *path, const char *text) {
    LK_FD file = open(path, O_WRONLY | O_CLOEXEC);
    if (file < 0)
        return -1;
    return write(file, text, strlen(text)) < 0 ? -1 : 0;
}

/* Checks that the kernel replies to a query for nftables tables, which also loads the module. */
static int probe_nftables(void) {
    LK_FD sock = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER);
    struct {
        struct nlmsghdr header;
        struct nfgenmsg family;
    } request = {
        .header = {.nlmsg_len = sizeof request,
                   /* The high byte selects the subsystem (linux/netfilter/nfnetlink.h). */
                   .nlmsg_type = NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETTABLE,
                   .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP},
    };
    char answer[4096] __attribute__((aligned(NLMSG_ALIGNTO)));
    if (sock < 0 || send(sock, &request, sizeof request, 0) < 0)
        return -1;
    if (recv(sock, answer, sizeof answer, 0) < (ssize_t)sizeof(struct nlmsghdr))
        return -1;
    const struct nlmsghdr *header = (const struct nlmsghdr *)answer;
    if (header->nlmsg_type != NLMSG_ERROR)
        return 0;
    const struct nlmsgerr *error = NLMSG_DATA(header);
    errno = -error->error;
    return error->error == 0 ? 0 : -1;
}

/* Tries to mount an overlay with its upper layer under `folder`, then removes what it created. */
static int try_overlay(const char *folder, bool user) {
    char base[PATH_MAX], options[PATH_MAX];
    if (snprintf(base, sizeof base, "%s/.labkit-probe-XXXXXX", folder) >= PATH_MAX / 4) {
        errno = ENAMETOOLONG;
        return -1;
    }
    if (mkdtemp(base) == NULL)
        return -1;
    LK_FD at = open(base, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    static const char *const parts[] = {"l", "u", "w", "m"};
    for (size_t i = 0; i < 4; i++)
        (void)!mkdirat(at, parts[i], 0700);
    snprintf(options, sizeof options, "lowerdir=l,upperdir=u,workdir=w%s",
             user ? ",userxattr" : "");
    int rc = at < 0 || fchdir(at) < 0 ? -1 : mount("probe", "m", "overlay", 0, options);
    const int reason = errno;
    if (rc == 0)
        (void)umount2("m", 0);
    /* overlayfs creates these in its work directory and leaves them after the unmount. */
    (void)unlinkat(at, "w/work", AT_REMOVEDIR);
    (void)unlinkat(at, "w/index", AT_REMOVEDIR);
    for (size_t i = 0; i < 4; i++)
        (void)unlinkat(at, parts[i], AT_REMOVEDIR);
    (void)!chdir("/");
    (void)rmdir(base);
    errno = reason;
    return rc;
}

int lk_anchor_probe(int argc, char **argv) {
    const bool user = argc > 2 && strcmp(argv[2], "machine") != 0;
    char map[64];
    const uid_t uid = geteuid();
    const gid_t gid = getegid();
    if (user) {
        if (attempt("user", setns(atoi(argv[2]), CLONE_NEWUSER)) < 0)
            return 0;
        snprintf(map, sizeof map, "0 %u 1", uid);
        (void)attempt("uid_map", write_text("/proc/self/uid_map", map));
        /* Required before an unprivileged write to gid_map (user_namespaces(7)). */
        (void)write_text("/proc/self/setgroups", "deny");
        snprintf(map, sizeof map, "0 %u 1", gid);
        (void)attempt("gid_map", write_text("/proc/self/gid_map", map));
    }
    if (attempt("mnt", unshare(CLONE_NEWNS)) < 0)
        return 0;
    if (attempt("net", unshare(CLONE_NEWNET)) == 0)
        (void)attempt("nftables", probe_nftables());
    (void)attempt("uts", unshare(CLONE_NEWUTS));
    (void)attempt("ipc", unshare(CLONE_NEWIPC));
    (void)attempt("cgroup", unshare(CLONE_NEWCGROUP));
    struct lk_error error = {0};
    if (attempt("private", lk_own_root(MS_PRIVATE, &error)) < 0)
        return 0;
    if (argc > 3)
        (void)attempt("overlay_home", try_overlay(argv[3], user));
    if (attempt("tmpfs", mount("probe", "/tmp", "tmpfs", 0, "size=1m")) == 0) {
        (void)attempt("overlay", try_overlay("/tmp", user));
        LK_FD node = -1;
        /* 1:3 is the null device. It is also opened, since a node can exist and yet be unusable. */
        const int mknod_result = mknod("/tmp/null", S_IFCHR | 0666, makedev(1, 3));
        if (mknod_result == 0)
            node = open("/tmp/null", O_RDWR | O_CLOEXEC);
        (void)attempt("mknod", mknod_result < 0 ? mknod_result : node);
    }
    fflush(stdout);
    if (attempt("pid", unshare(CLONE_NEWPID)) == 0) {
        fflush(stdout);
        /* Only a child enters the new PID namespace, and procfs shows that of whoever mounts it. */
        const pid_t child = fork();
        if (child == 0) {
            (void)attempt("proc",
                          mount("proc", "/proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC, NULL));
            fflush(stdout);
            _exit(0);
        }
        if (child > 0)
            (void)waitpid(child, NULL, 0);
    }
    fflush(stdout);
    return 0;
}
