"""`python -m tests.tools.rootless.confine COMMAND...`: run a command as in an ordinary container.

Root starts it, on x86-64. The command has Docker's default capabilities, and a seccomp filter
refuses namespaces and mounts. Unlike a container, it still sees this machine's files and processes.
"""

import errno
import os
import sys

from labkit.base.linux.syscalls import install_seccomp_filter

CAPABILITIES = (
    "audit_write", "chown", "dac_override", "fowner", "fsetid", "kill", "mknod",
    "net_bind_service", "net_raw", "setfcap", "setgid", "setpcap", "setuid", "sys_chroot",
)  # fmt: skip
LOAD, IF_EQUAL, IF_ANY_BIT, RETURN = 0x20, 0x15, 0x45, 0x06
FAIL, ALLOW = 0x50000, 0x7FFF0000
CLONE, MOUNT, UNSHARE, SETNS, CLONE3 = 56, 165, 272, 308, 435
NEW_NAMESPACES = 0x7E020000
NO_NAMESPACES = (
    (LOAD, 0, 0, 0),
    (IF_EQUAL, 8, 0, CLONE3),
    (IF_EQUAL, 6, 0, UNSHARE),
    (IF_EQUAL, 5, 0, SETNS),
    (IF_EQUAL, 4, 0, MOUNT),
    (IF_EQUAL, 0, 2, CLONE),
    (LOAD, 0, 0, 16),
    (IF_ANY_BIT, 1, 0, NEW_NAMESPACES),
    (RETURN, 0, 0, ALLOW),
    (RETURN, 0, 0, FAIL | errno.EPERM),
    (RETURN, 0, 0, FAIL | errno.ENOSYS),
)

if __name__ == "__main__":
    install_seccomp_filter(NO_NAMESPACES)
    bounding_set = ",+".join(("-all", *CAPABILITIES))
    os.execvp("setpriv", ["setpriv", f"--bounding-set={bounding_set}", *sys.argv[1:]])
