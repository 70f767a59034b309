/*
 * A library to preload, which moves the time of day of a program by SHIFT seconds. Other clocks stay as they are.
 *
 * Runs, threads, approvals and passes expire, and no setting keeps a thread for more than a year. So the tests open a
 * kept store at a fixed age, whatever today's date is.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <time.h>

typedef int (*reader)(clockid_t, struct timespec *);

static int shift(reader original, clockid_t id, struct timespec *now) {
    int failed = original(id, now);
    if (!failed && id == CLOCK_REALTIME) now->tv_sec += SHIFT;
    return failed;
}

#ifdef __APPLE__
static int shifted(clockid_t id, struct timespec *now) { return shift(clock_gettime, id, now); }

__attribute__((used, section("__DATA,__interpose"))) static const reader replacement[] = {shifted, clock_gettime};
#else
int clock_gettime(clockid_t id, struct timespec *now) {
    static _Atomic(reader) original;
    if (!original) original = (reader)dlsym(RTLD_NEXT, "clock_gettime");
    return shift(original, id, now);
}
#endif
