// Gives all programs of a machine a wall clock of their own. Linux has no namespace for that clock.
//
// libfaketime leaves `statx` alone, so after a jump of five weeks each new file would look five weeks old.
// Here a file has the time that the clock showed when it was written.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

// From a time of the host on, the clock is this far ahead of it. `mod.rs` appends these to `/etc/clock`.
struct step {
    int64_t from_ns;
    int64_t ahead_s;
};

// One page. What lies beyond the end of the file reads as zero.
#define STEPS_MAX 256

static const volatile struct step *steps;
static int (*host_clock_gettime)(clockid_t, struct timespec *);
static int (*host_statx)(int, const char *, int, unsigned, struct statx *);
static int (*host_futimens)(int, const struct timespec[2]);

__attribute__((constructor)) static void start(void) {
    host_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    host_statx = dlsym(RTLD_NEXT, "statx");
    host_futimens = dlsym(RTLD_NEXT, "futimens");

    // The timers of systemd are those of the kernel. It keeps the clock of the host, and so does its journal.
    if (getpid() == 1 || strncmp(program_invocation_short_name, "systemd", 7) == 0) return;
    int file = open("/etc/clock", O_RDONLY | O_CLOEXEC);
    if (file < 0) return;
    void *mapped = mmap(NULL, STEPS_MAX * sizeof *steps, PROT_READ, MAP_SHARED, file, 0);
    if (mapped != MAP_FAILED) steps = mapped;
    close(file);
}

// How far the clock was ahead at a time of the host.
static int64_t ahead_s(int64_t seconds, int64_t nanoseconds) {
    int64_t ahead = 0;
    for (int at = 0; steps && at < STEPS_MAX && steps[at].from_ns != 0; at++) {
        if (steps[at].from_ns <= (__int128)seconds * 1000000000 + nanoseconds) ahead = steps[at].ahead_s;
    }
    return ahead;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    // The constructor of another library may come first.
    if (!host_clock_gettime) start();
    int result = host_clock_gettime(clock, now);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        now->tv_sec += ahead_s(now->tv_sec, now->tv_nsec);
    }
    return result;
}

int gettimeofday(struct timeval *now, void *zone) {
    struct timespec exact;
    int result = clock_gettime(CLOCK_REALTIME, &exact);
    TIMESPEC_TO_TIMEVAL(now, &exact);
    return result;
}

time_t time(time_t *now) {
    struct timespec exact;
    clock_gettime(CLOCK_REALTIME, &exact);
    if (now) *now = exact.tv_sec;
    return exact.tv_sec;
}

int statx(int dir, const char *path, int flags, unsigned mask, struct statx *found) {
    int result = host_statx(dir, path, flags, mask, found);
    if (result == 0) found->stx_mtime.tv_sec += ahead_s(found->stx_mtime.tv_sec, found->stx_mtime.tv_nsec);
    return result;
}

// Stores the times of the host, from which `statx` computes those of the machine again.
int futimens(int file, const struct timespec times[2]) {
    if (!times) return host_futimens(file, times);
    struct timespec now, of_host[2] = {times[0], times[1]};
    host_clock_gettime(CLOCK_REALTIME, &now);
    of_host[1].tv_sec -= ahead_s(now.tv_sec, now.tv_nsec);
    return host_futimens(file, of_host);
}
