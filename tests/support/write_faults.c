/* A preloaded library that counts a process's writes below one directory, and fails at one of them.
 *
 * It is below Python, so it also sees SQLite's writes. write_faults.py sets it through a shared file.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static struct {
    int64_t count, fails_at, kills;
    char root[512], failed[512];
} *control;

__attribute__((constructor)) static void attach(void) {
    FILE *file = fopen(getenv("WRITE_FAULTS"), "r+");
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fileno(file), 0);
    fclose(file);
    unsetenv("LD_PRELOAD"); /* containers have another C library */
}

/* Counts a write to `name` in `directory`, or to that descriptor itself. Returns whether it fails. */
static int fails(const char *call, int directory, const char *name, int needs_space) {
    char path[2 * PATH_MAX] = "", link[64] = "/proc/self/cwd";
    int saved = errno;
    if (!control)
        return 0;
    if (*name != '/') {
        if (directory != AT_FDCWD)
            snprintf(link, sizeof link, "/proc/self/fd/%d", directory);
        if (readlink(link, path, PATH_MAX) > 0 && *name)
            strcat(path, "/");
    }
    strncat(path, name, PATH_MAX - 1);
    errno = saved;
    if (strncmp(path, control->root, strlen(control->root)) || strstr(path, "labkitd.log"))
        return 0;
    int64_t number = __atomic_add_fetch(&control->count, 1, __ATOMIC_SEQ_CST);
    if (!control->fails_at || number < control->fails_at)
        return 0;
    if (number == control->fails_at)
        snprintf(control->failed, sizeof control->failed, "%s %.480s", call, path);
    if (control->kills)
        kill(getpid(), SIGKILL);
    if (needs_space)
        errno = ENOSPC;
    return needs_space;
}

/* A call that creates a name fails for lack of space only if the name is free. */
static int creation_fails(const char *call, int directory, const char *name) {
    struct stat status;
    return fstatat(directory, name, &status, AT_SYMLINK_NOFOLLOW) && errno == ENOENT &&
           fails(call, directory, name, 1);
}

#define REAL(call) ((__typeof__(&call))dlsym(RTLD_NEXT, #call))
#define WRAP(type, call, parameters, arguments, has_failed) \
    type call parameters { return (has_failed) ? -1 : REAL(call) arguments; }
#define FILLS(fd) fails(__func__, fd, "", 1)
#define CREATES(at, name) creation_fails(__func__, at, name)
#define MOVES(at, name) fails(__func__, at, name, 1)
#define REMOVES(at, name) (!faccessat(at, name, F_OK, AT_SYMLINK_NOFOLLOW) && fails(__func__, at, name, 0))
typedef const char *Name;

WRAP(ssize_t, write, (int fd, const void *b, size_t n), (fd, b, n), FILLS(fd))
WRAP(ssize_t, writev, (int fd, const struct iovec *v, int n), (fd, v, n), FILLS(fd))
WRAP(ssize_t, pwrite64, (int fd, const void *b, size_t n, off64_t o), (fd, b, n, o), FILLS(fd))
WRAP(ssize_t, sendfile64, (int fd, int in, off64_t *o, size_t n), (fd, in, o, n), FILLS(fd))
WRAP(ssize_t, copy_file_range, (int in, off64_t *i, int fd, off64_t *o, size_t n, unsigned f),
     (in, i, fd, o, n, f), FILLS(fd))
WRAP(int, mkdir, (Name p, mode_t m), (p, m), CREATES(AT_FDCWD, p))
WRAP(int, mkdirat, (int d, Name p, mode_t m), (d, p, m), CREATES(d, p))
WRAP(int, symlink, (Name t, Name p), (t, p), CREATES(AT_FDCWD, p))
WRAP(int, symlinkat, (Name t, int d, Name p), (t, d, p), CREATES(d, p))
WRAP(int, link, (Name t, Name p), (t, p), CREATES(AT_FDCWD, p))
WRAP(int, linkat, (int s, Name t, int d, Name p, int f), (s, t, d, p, f), CREATES(d, p))
WRAP(int, rename, (Name t, Name p), (t, p), MOVES(AT_FDCWD, p))
WRAP(int, renameat, (int s, Name t, int d, Name p), (s, t, d, p), MOVES(d, p))
WRAP(int, chmod, (Name p, mode_t m), (p, m), REMOVES(AT_FDCWD, p))
WRAP(int, unlink, (Name p), (p), REMOVES(AT_FDCWD, p))
WRAP(int, unlinkat, (int d, Name p, int f), (d, p, f), REMOVES(d, p))
WRAP(int, rmdir, (Name p), (p), REMOVES(AT_FDCWD, p))

int posix_fallocate64(int fd, off64_t offset, off64_t length) {
    return FILLS(fd) ? ENOSPC : REAL(posix_fallocate64)(fd, offset, length);
}

#define MODE(flags)                                                                        \
    va_list rest;                                                                          \
    va_start(rest, flags);                                                                 \
    int mode = flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, int) : 0; \
    va_end(rest)

int open64(Name name, int flags, ...) {
    MODE(flags);
    return flags & O_CREAT && CREATES(AT_FDCWD, name) ? -1 : REAL(open64)(name, flags, mode);
}

int openat64(int at, Name name, int flags, ...) {
    MODE(flags);
    return flags & O_CREAT && CREATES(at, name) ? -1 : REAL(openat64)(at, name, flags, mode);
}
