// A library for LD_PRELOAD that makes calls slow, or lets them fail. The compiler gets SYNC_MS, and
// in SWITCHES the name of a file with a byte for each variant of `Switch` in slow_calls.rs.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { SLOW_DNS, FAILING_DNS, JITTER, FAILING_SYNCS, STUCK_LOG, HUNG_DISK, SICK_DISK, SWITCH_COUNT };

static const char all_off[SWITCH_COUNT];
static const volatile char *is_on = all_off;

__attribute__((constructor)) static void map_switches(void) {
  int file = open(SWITCHES, O_RDONLY | O_CLOEXEC);
  is_on = mmap(NULL, SWITCH_COUNT, PROT_READ, MAP_SHARED, file, 0);
  close(file);
  srandom(getpid());
}

// Declares `next` as the function that this library hides.
#define FIND_NEXT(name) static __typeof__(name) *next; if (!next) next = dlsym(RTLD_NEXT, #name)

static struct timespec after(long microseconds) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  long long ns = time.tv_nsec + microseconds * 1000LL;
  time.tv_sec += ns / 1000000000;
  time.tv_nsec = ns % 1000000000;
  return time;
}

// It leaves errno unchanged.
static void sleep_until(struct timespec end) {
  while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL) == EINTR) {
  }
}

static void jitter(void) {
  long lot = is_on[JITTER] ? random() % 1000 : 1000;
  if (lot < 60) {
    sleep_until(after(random() % (lot < 3 ? 120000 : 8000)));
  }
}

#define LATE(type, name, parameters, arguments) \
  type name parameters {                        \
    FIND_NEXT(name);                            \
    jitter();                                   \
    type result = next arguments;               \
    jitter();                                   \
    return result;                              \
  }

LATE(int, ftruncate64, (int file, off64_t size), (file, size))
LATE(int, rename, (const char *from, const char *to), (from, to))
LATE(int, unlink, (const char *path), (path))

// Some reads outlast all the syncs with which their segment is deleted.
ssize_t pread64(int file, void *to, size_t size, off64_t at) {
  FIND_NEXT(pread64);
  jitter();
  ssize_t result = next(file, to, size, at);
  if (is_on[JITTER] && random() % 500 == 0) {
    sleep_until(after(random() % 1000000));
  }
  return result;
}

static int sync_slowly(int (*next)(int), int file) {
  while (is_on[HUNG_DISK]) {
    sleep_until(after(10000));
  }
  char link[32], path[PATH_MAX] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  if (is_on[FAILING_SYNCS] && readlink(link, path, sizeof path - 1) > 0 && !strstr(path, "__quorum")) {
    errno = EIO;
    return -1;
  }
  struct timespec end = after((is_on[SICK_DISK] ? 2000 : SYNC_MS) * 1000L);
  int result = next(file);
  sleep_until(end);
  jitter();
  return result;
}

int fsync(int file) { FIND_NEXT(fsync); return sync_slowly(next, file); }
int fdatasync(int file) { FIND_NEXT(fdatasync); return sync_slowly(next, file); }
int syncfs(int file) { FIND_NEXT(syncfs); return sync_slowly(next, file); }

static int is_log(int file) {
  struct stat one, log;
  return !fstat(file, &one) && !fstat(STDERR_FILENO, &log) && one.st_ino == log.st_ino && one.st_dev == log.st_dev;
}

ssize_t write(int file, const void *from, size_t size) {
  FIND_NEXT(write);
  while (is_on[STUCK_LOG] && is_log(file)) {
    sleep_until(after(10000));
  }
  return next(file, from, size);
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **result) {
  FIND_NEXT(getaddrinfo);
  if (is_on[FAILING_DNS]) {
    return EAI_AGAIN;
  }
  if (is_on[SLOW_DNS]) {
    sleep_until(after(1200000));
  }
  return next(host, service, hints, result);
}
