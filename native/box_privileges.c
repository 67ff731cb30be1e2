/* The box primitives that drop privileges: ids, capabilities and system calls. */
#include "box.h"

#include <errno.h>
#include <grp.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

void box_op_setuid(struct box *box, const struct box_request *request, struct box_reply *reply) {
    (void)box;
    const uid_t uid = (uid_t)box_number(request, 0, -1);
    struct box_step *step = box_begin(reply, "change user", "setresuid", "%u", uid);
    (void)box_end(reply, step, setresuid(uid, uid, uid));
    (void)prctl(PR_SET_DUMPABLE, 1); /* keep owning our /proc files, for the views */
}

void box_op_setgid(struct box *box, const struct box_request *request, struct box_reply *reply) {
    (void)box;
    const gid_t gid = (gid_t)box_number(request, 0, -1);
    struct box_step *step = box_begin(reply, "change group", "setresgid", "%u", gid);
    (void)box_end(reply, step, setresgid(gid, gid, gid));
    (void)prctl(PR_SET_DUMPABLE, 1);
}

void box_op_setgroups(struct box *box, const struct box_request *request, struct box_reply *reply) {
    (void)box;
    gid_t groups[32];
    size_t count = 0;
    for (; count < 32 && count + 1 < request->count; count++)
        groups[count] = (gid_t)box_number(request, count, 0);
    struct box_step *step = box_begin(reply, "set groups", "setgroups", "%zu groups", count);
    (void)box_end(reply, step, setgroups(count, groups));
}

/* capabilities: the mask to keep */
void box_op_capabilities(struct box *box, const struct box_request *request,
                         struct box_reply *reply) {
    (void)box;
    const uint64_t keep = strtoull(box_argument(request, 0), NULL, 0);
    struct box_step *step = box_begin(reply, "bound capabilities", "prctl",
                                      "PR_CAPBSET_DROP of all but %#llx", (unsigned long long)keep);
    long rc = 0;
    /* PR_CAPBSET_READ fails past the kernel's last capability. The bounding set goes first because
     * dropping from it needs CAP_SETPCAP, which capset may remove. */
    for (int bit = 0; bit < 64 && rc == 0 && prctl(PR_CAPBSET_READ, bit, 0, 0, 0) >= 0; bit++)
        if (!(keep >> bit & 1))
            rc = prctl(PR_CAPBSET_DROP, bit, 0, 0, 0);
    if (box_end(reply, step, rc) < 0)
        return;
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct data[2] = {{0}};
    step = box_begin(reply, "drop capabilities", "capset", "%#llx", (unsigned long long)keep);
    rc = syscall(SYS_capget, &header, data);
    for (int half = 0; half < 2; half++) {
        const uint32_t mask = (uint32_t)(keep >> (32 * half));
        data[half].permitted &= mask;
        data[half].effective = data[half].permitted;
        data[half].inheritable = 0;
    }
    (void)box_end(reply, step, rc < 0 ? rc : syscall(SYS_capset, &header, data));
    (void)prctl(PR_SET_DUMPABLE, 1);
}

void box_op_no_new_privs(struct box *box, const struct box_request *request,
                         struct box_reply *reply) {
    (void)box;
    (void)request;
    struct box_step *step =
        box_begin(reply, "give up gaining privileges", "prctl", "PR_SET_NO_NEW_PRIVS");
    (void)box_end(reply, step, prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0));
}

/* seccomp: a classic BPF program */
void box_op_seccomp(struct box *box, const struct box_request *request, struct box_reply *reply) {
    (void)box;
    const struct box_field *code = request->count > 1 ? &request->field[1] : NULL;
    const size_t count = code != NULL ? code->size / sizeof(struct sock_filter) : 0;
    struct sock_filter *copy = count > 0 && count <= BPF_MAXINSNS ? malloc(code->size) : NULL;
    struct box_step *step = box_begin(reply, "filter system calls", "seccomp",
                                      "SECCOMP_SET_MODE_FILTER, %zu instructions", count);
    long rc = -1;
    errno = EINVAL;
    if (copy != NULL) {
        memcpy(copy, code->text, code->size);
        const struct sock_fprog program = {.len = (unsigned short)count, .filter = copy};
        rc = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, 0, &program);
        free(copy);
    }
    (void)box_end(reply, step, rc);
}
