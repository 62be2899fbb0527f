/* A library for LD_PRELOAD that makes writes and syncs hang, as a failing disk does. See hanging_disk.py.
 *
 * $HANGING_DIRECTORIES names a file that lists directories, one in each line. A call on a file below one of them waits
 * for as long as the directory is listed, and then proceeds normally. Each line starts with a letter: "w" blocks
 * writes and syncs, and "s" only syncs, as while the page cache has room.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#define POLL_US 100000

static bool is_hanging(int descriptor, bool is_sync) {
    const char *list_path = getenv("HANGING_DIRECTORIES");
    FILE *list = list_path ? fopen(list_path, "re") : NULL;
    if (!list) return false;

    char link[32], path[PATH_MAX] = "", line[PATH_MAX];
    bool is_listed = false;
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, path, sizeof path - 1) > 0) {
        while (!is_listed && fgets(line, sizeof line, list)) {
            const char *directory = line + 1;
            size_t length = strcspn(directory, "\n");
            is_listed = (is_sync || line[0] == 'w') && strncmp(path, directory, length) == 0 && path[length] == '/';
        }
    }
    fclose(list);
    return is_listed;
}

#define WRAP(type, name, parameters, arguments)             \
    type name parameters {                                  \
        static type(*original) parameters;                  \
        int saved_errno = errno;                            \
        if (!original) original = dlsym(RTLD_NEXT, #name);  \
        bool is_sync = strstr(#name, "sync");               \
        while (is_hanging(fd, is_sync)) usleep(POLL_US);    \
        errno = saved_errno;                                \
        return original arguments;                          \
    }

WRAP(ssize_t, write, (int fd, const void *data, size_t size), (fd, data, size))
WRAP(ssize_t, writev, (int fd, const struct iovec *parts, int count), (fd, parts, count))
WRAP(ssize_t, pwrite, (int fd, const void *data, size_t size, off_t offset), (fd, data, size, offset))
WRAP(ssize_t, pwrite64, (int fd, const void *data, size_t size, off64_t offset), (fd, data, size, offset))
WRAP(int, fsync, (int fd), (fd))
WRAP(int, fdatasync, (int fd), (fd))
