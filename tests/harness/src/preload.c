// A library for LD_PRELOAD that makes calls slow or lets them fail, shifts the time of day, and
// notes syncs. preload.rs gives the compiler SYNC_MS, and the names of the files SWITCHES and NOTES.

#define _GNU_SOURCE
#include <assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netdb.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { SLOW_DNS, FAILING_DNS, JITTER, FAILING_SYNCS, STUCK_LOG, HUNG_DISK, SICK_DISK, SWITCH_COUNT };

// A byte for each variant of `Switch`, and the error of the clock.
struct switches {
  char is_on[8];
  int64_t clock_error_s;
};
static_assert(SWITCH_COUNT <= 8, "each switch has a byte");

static const struct switches all_off;
static const volatile struct switches *switches = &all_off;
#define IS_ON(name) switches->is_on[name]

static int notes = -1;
static __typeof__(clock_gettime) *next_clock;

__attribute__((constructor)) static void open_files(void) {
  int file = open(SWITCHES, O_RDONLY | O_CLOEXEC);
  switches = mmap(NULL, sizeof all_off, PROT_READ, MAP_SHARED, file, 0);
  close(file);
  notes = open(NOTES, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  next_clock = dlsym(RTLD_NEXT, "clock_gettime");
  srandom(getpid());
}

// An allocator may ask for the time before the constructor has run.
int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = next_clock ? next_clock(clock, time) : syscall(SYS_clock_gettime, clock, time);
  if (clock == CLOCK_REALTIME) {
    time->tv_sec += switches->clock_error_s;
  }
  return result;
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
  long lot = IS_ON(JITTER) ? random() % 1000 : 1000;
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
  if (IS_ON(JITTER) && random() % 500 == 0) {
    sleep_until(after(random() % 1000000));
  }
  return result;
}

static int sync_slowly(int (*next)(int), int file) {
  while (IS_ON(HUNG_DISK)) {
    sleep_until(after(10000));
  }
  char link[32], path[PATH_MAX] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  // Only the bytes from before the call are certain to be durable after it.
  struct stat before;
  int is_known = fstat(file, &before) == 0 && readlink(link, path, sizeof path - 1) > 0;
  if (IS_ON(FAILING_SYNCS) && is_known && !strstr(path, "__quorum")) {
    errno = EIO;
    return -1;
  }
  struct timespec end = after((IS_ON(SICK_DISK) ? 2000 : SYNC_MS) * 1000L);
  int result = next(file);
  if (result == 0 && is_known && 0 <= notes) {
    dprintf(notes, "%ju %jd %s\n", (uintmax_t)before.st_ino, (intmax_t)before.st_size, path);
  }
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
  while (IS_ON(STUCK_LOG) && is_log(file)) {
    sleep_until(after(10000));
  }
  return next(file, from, size);
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **result) {
  FIND_NEXT(getaddrinfo);
  if (IS_ON(FAILING_DNS)) {
    return EAI_AGAIN;
  }
  if (IS_ON(SLOW_DNS)) {
    sleep_until(after(1200000));
  }
  return next(host, service, hints, result);
}
