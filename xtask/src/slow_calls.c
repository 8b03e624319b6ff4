// A library for LD_PRELOAD that makes syncs slow, and name lookups slow or fail.
// The compiler gets SYNC_MS. The first letter in the file $STRESS_DNS_FILE is the state of DNS.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { SLOW_LOOKUP_MS = 1200 };

static struct timespec after(long ms) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  long long ns = time.tv_nsec + ms * 1000000LL;
  time.tv_sec += ns / 1000000000;
  time.tv_nsec = ns % 1000000000;
  return time;
}

// It leaves errno unchanged.
static void sleep_until(struct timespec end) {
  while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL) == EINTR) {
  }
}

static int sync_slowly(long call, int file) {
  struct timespec end = after(SYNC_MS);
  int result = (int)syscall(call, file);
  sleep_until(end);
  return result;
}

int fsync(int file) { return sync_slowly(SYS_fsync, file); }
int fdatasync(int file) { return sync_slowly(SYS_fdatasync, file); }
int syncfs(int file) { return sync_slowly(SYS_syncfs, file); }

static char dns_state(void) {
  const char *path = getenv("STRESS_DNS_FILE");
  int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
  if (file < 0) {
    return 0;
  }
  char state;
  ssize_t count = read(file, &state, 1);
  close(file);
  return count == 1 ? state : 0;
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **result) {
  char state = dns_state();
  if (state == 'f') {
    return EAI_AGAIN;
  }
  if (state == 's') {
    sleep_until(after(SLOW_LOOKUP_MS));
  }
  __typeof__(getaddrinfo) *next = dlsym(RTLD_NEXT, "getaddrinfo");
  return next(host, service, hints, result);
}
