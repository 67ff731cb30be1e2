#pragma once
#include <stddef.h>
#include <stdint.h>
/*
 * The functions that the daemon calls for the few operations that are unsafe in Python.
 *
 * Every function returns a negative errno on failure and zero or more on success. Nothing here
 * keeps state between calls. (cffi reads this file: no preprocessor lines but those that start
 * in the first column, no inline functions.)
 */

/*
 * Starts the program open at descriptor `program` in a session of its own, without copying the
 * caller's page tables (CLONE_VM|CLONE_VFORK), so that it costs the same in a large process.
 * fds[i] becomes descriptor 3+i of the child; 0, 1 and 2 are /dev/null; everything else is
 * closed. *pid receives the process id.
 */
int lk_spawn(int program, char *const argv[], char *const envp[], const int *fds, size_t fd_count,
             int *pid);

/*
 * Returns a descriptor for an anonymous, sealed copy of the file at `path`. No process, however
 * privileged, can modify a program executed from it.
 */
int lk_sealed_copy(const char *path);

/* Makes this process the subreaper that adopts its orphaned descendants (prctl(2)). */
int lk_become_subreaper(void);

/* The bits of `flags` that select the output of lk_log_frames. */
enum { LK_FRAMES_STDOUT = 1, LK_FRAMES_STDERR = 2, LK_FRAMES_RAW = 4, LK_FRAMES_TIMES = 8 };

/*
 * Converts the complete lines of `block`, part of a json-file log, to Docker's log stream: frames
 * with an 8-byte header, or raw text with LK_FRAMES_RAW. LK_FRAMES_TIMES adds timestamps. `out`
 * holds `size` bytes, which always suffices, and must not be `block`. Returns the bytes written.
 * *taken receives the bytes consumed: all of them, or those before the first line whose keys or key
 * order differ from what log.c writes.
 */
size_t lk_log_frames(const char *block, size_t size, char *out, int flags, size_t *taken);
