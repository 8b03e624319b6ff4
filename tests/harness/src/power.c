/* Preloaded into a broker: appends inode, size and path of each synced file to the file NOTES. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static int notes = -1;

__attribute__((constructor)) static void open_notes(void) {
    notes = open(NOTES, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
}

/* Only the bytes from before the call are certain to be durable after it. */
static int sync_and_note(const char *function, int file) {
    struct stat before;
    char link[32], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    int is_known = fstat(file, &before) == 0 && readlink(link, path, sizeof path - 1) > 0;
    int result = ((int (*)(int))dlsym(RTLD_NEXT, function))(file);
    if (result == 0 && is_known) {
        dprintf(notes, "%ju %jd %s\n", (uintmax_t)before.st_ino, (intmax_t)before.st_size, path);
    }
    return result;
}

int fsync(int file) { return sync_and_note("fsync", file); }
int fdatasync(int file) { return sync_and_note("fdatasync", file); }
