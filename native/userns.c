/* Creates a user namespace, prints `r`, and holds the namespace until stdin closes. The parent
 * writes its id maps and opens it. On failure, the exit status is the errno.
 *
 * Every user namespace of an ordinary user's lab starts here. Where AppArmor restricts them,
 * `labkit setup` grants the right to a copy of this program. That copy outlives updates of labkit,
 * so the protocol must not change, and the program must do nothing else. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <errno.h>
#include <sched.h>
#include <unistd.h>

int main(void) {
    char byte;
    if (unshare(CLONE_NEWUSER) < 0 || write(STDOUT_FILENO, "r", 1) != 1 ||
        read(STDIN_FILENO, &byte, 1) < 0)
        return errno;
    return 0;
}
