/* Mounts of lab directories at fixed paths that leave the machine's file systems unchanged. */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "anchor.h"

enum { MAX_REBUILT = 8 };

/* The directories already covered by our tmpfs, in which missing entries may be created. */
struct rebuilt {
    dev_t device[MAX_REBUILT];
    size_t count;
};

static bool is_rebuilt(const struct rebuilt *rebuilt, const struct stat *file_stat) {
    for (size_t i = 0; i < rebuilt->count; i++)
        if (rebuilt->device[i] == file_stat->st_dev)
            return true;
    return false;
}

/* Recreates one entry of the covered directory `old` in `new_dir`. An entry that cannot be
 * bind-mounted (such as another user's socket under a user namespace) is skipped. */
static void rebind_entry(int old, int new_dir, const char *name) {
    struct stat file_stat;
    char source[PATH_MAX], target[PATH_MAX];
    if (fstatat(old, name, &file_stat, AT_SYMLINK_NOFOLLOW) < 0)
        return;
    if (S_ISLNK(file_stat.st_mode)) {
        char text[PATH_MAX];
        const ssize_t length = readlinkat(old, name, text, sizeof text - 1);
        if (length > 0) {
            text[length] = '\0';
            (void)!symlinkat(text, new_dir, name);
        }
        return;
    }
    snprintf(source, sizeof source, "/proc/self/fd/%d/%s", old, name);
    snprintf(target, sizeof target, "/proc/self/fd/%d/%s", new_dir, name);
    if (S_ISDIR(file_stat.st_mode)) {
        if (mkdirat(new_dir, name, 0755) < 0)
            return;
    } else {
        LK_FD mountpoint_fd = openat(new_dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
        if (mountpoint_fd < 0)
            return;
    }
    if (mount(source, target, NULL, MS_BIND | MS_REC, NULL) < 0)
        (void)unlinkat(new_dir, name, S_ISDIR(file_stat.st_mode) ? AT_REMOVEDIR : 0);
}

/* Covers `path` with a tmpfs holding the same entries, but for `except`. */
static int rebuild(const char *path, const char *except, struct rebuilt *rebuilt,
                   struct lk_error *error) {
    struct stat file_stat;
    LK_FD old = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (old < 0 || fstat(old, &file_stat) < 0)
        return lk_fail(error, "open folder of the host's view", "%s", path);
    if (rebuilt->count == MAX_REBUILT)
        return lk_fail_with(error, E2BIG, "build the host's view", "%s", path);
    char data[64];
    snprintf(data, sizeof data, "mode=%o,size=64m", (unsigned)(file_stat.st_mode & 07777));
    if (mount("labkit-view", path, "tmpfs", MS_NOSUID | MS_NODEV, data) < 0)
        return lk_fail(error, "mount tmpfs for the host's view", "%s", path);
    LK_FD new_dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (new_dir < 0 || fstat(new_dir, &file_stat) < 0)
        return lk_fail(error, "open the host's view", "%s", path);
    rebuilt->device[rebuilt->count++] = file_stat.st_dev;
    DIR *entries = fdopendir(dup(old));
    if (entries == NULL)
        return lk_fail(error, "list folder of the host's view", "%s", path);
    for (const struct dirent *entry; (entry = readdir(entries)) != NULL;) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        if (except == NULL || strcmp(entry->d_name, except) != 0)
            rebind_entry(old, new_dir, entry->d_name);
    }
    closedir(entries);
    return 0;
}

/*
 * Resolves the parent directory of `target`, creating missing ancestors on our tmpfs. `force`
 * covers the parent even if the target exists, because a link must replace it and cannot be
 * bind-mounted.
 */
static int prepare_parent(const char *target, bool force, char parent[PATH_MAX],
                          struct rebuilt *rebuilt, struct lk_error *error) {
    char target_path[PATH_MAX], missing[PATH_MAX] = "";
    snprintf(target_path, sizeof target_path, "%s", target);
    char *slash = strrchr(target_path, '/');
    if (slash == NULL || slash == target_path)
        return lk_fail_with(error, EINVAL, "build the host's view", "%s", target);
    const char *leaf = target + (slash - target_path) + 1;
    *slash = '\0';
    while (realpath(target_path, parent) == NULL) {
        if (errno != ENOENT || (slash = strrchr(target_path, '/')) == NULL || slash == target_path)
            return lk_fail(error, "resolve in the host's view", "%s", target_path);
        char longer[PATH_MAX];
        if (snprintf(longer, sizeof longer, "/%s%s", slash + 1, missing) >= (int)sizeof longer)
            return lk_fail_with(error, ENAMETOOLONG, "resolve in the host's view", "%s", target);
        memcpy(missing, longer, sizeof missing);
        *slash = '\0';
    }
    struct stat file_stat;
    if (stat(parent, &file_stat) < 0)
        return lk_fail(error, "look at folder of the host's view", "%s", parent);
    char full[PATH_MAX];
    /* The precisions leave room for a name of NAME_MAX (255) bytes, so the result always fits. */
    snprintf(full, sizeof full, "%.*s/%.255s", PATH_MAX - 300, parent, leaf);
    struct stat existing;
    const bool there = missing[0] == '\0' && lstat(full, &existing) == 0;
    if (is_rebuilt(rebuilt, &file_stat)) {
        if (force && there)
            (void)unlink(full);
    } else if (!there || force) {
        const int rc = rebuild(parent, missing[0] == '\0' ? leaf : NULL, rebuilt, error);
        if (rc < 0)
            return rc;
    }
    for (char *component = missing; *component != '\0';) {
        char *end = strchr(component + 1, '/');
        const size_t size = end != NULL ? (size_t)(end - component) : strlen(component);
        if (strlen(parent) + size >= PATH_MAX)
            return lk_fail_with(error, ENAMETOOLONG, "make in the host's view", "%s", target);
        strncat(parent, component, size);
        if (mkdir(parent, 0755) < 0 && errno != EEXIST)
            return lk_fail(error, "make in the host's view", "%s", parent);
        component += size;
    }
    return 0;
}

static int mount_view(const struct lk_view *view, struct rebuilt *rebuilt, struct lk_error *error) {
    const bool link = strcmp(view->kind, "link") == 0;
    char path[PATH_MAX];
    int rc = prepare_parent(view->target, link, path, rebuilt, error);
    if (rc < 0)
        return rc;
    const char *leaf = strrchr(view->target, '/');
    if (strlen(path) + strlen(leaf) >= PATH_MAX)
        return lk_fail_with(error, ENAMETOOLONG, "build the host's view", "%s", view->target);
    strcat(path, leaf);
    if (link) {
        if (symlink(view->source, path) < 0)
            return lk_fail(error, "link in the host's view", "%s", path);
        return 0;
    }
    if (mkdir(path, 0755) < 0 && errno != EEXIST)
        return lk_fail(error, "make in the host's view", "%s", path);
    struct lk_fd_path source;
    if (mount(lk_fd_path(&source, view->source_fd), path, NULL, MS_BIND | MS_REC, NULL) < 0)
        return lk_fail(error, "bind into the host's view", "%s", path);
    return 0;
}

int lk_show_views(struct lk_view *views, size_t count, struct lk_error *error) {
    struct rebuilt rebuilt = {.count = 0};
    for (size_t i = 0; i < count; i++) {
        const int rc = mount_view(&views[i], &rebuilt, error);
        if (views[i].source_fd >= 0)
            close(views[i].source_fd);
        views[i].source_fd = -1;
        if (rc < 0)
            return rc;
    }
    return 0;
}
