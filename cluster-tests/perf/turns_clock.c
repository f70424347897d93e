/* Preloaded into a compute node by cluster-tests/perf/turns. It measures the processor time that
 * the main thread spends between two waits for events, which is one turn of the loop. Processor
 * time does not count the pauses that other programs cause, so a busy machine gives the same
 * figures. Each turn of a millisecond or more is appended to the file TIDE_TURNS_FILE, in
 * microseconds. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define EXPORTED     __attribute__((visibility("default")))
#define NOTED_US_MIN 1000u

static thread_local uint64_t turn_began_us;

static uint64_t thread_us(void)
{
    struct timespec now = { 0 };

    (void)syscall(SYS_clock_gettime, CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000u + (uint64_t)now.tv_nsec / 1000u;
}

static void note_turn(void)
{
    uint64_t turn_us = thread_us() - turn_began_us;

    if (turn_began_us == 0 || turn_us < NOTED_US_MIN ||
        strcmp(program_invocation_short_name, "tidemq-compute") != 0)
        return;
    const char *path = secure_getenv("TIDE_TURNS_FILE");
    int file = path == NULL ? -1 : open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    if (file < 0)
        return;
    (void)dprintf(file, "%llu\n", (unsigned long long)turn_us);
    (void)close(file);
}

EXPORTED int epoll_pwait(
    int epoll, struct epoll_event *events, int count, int timeout_ms, const sigset_t *mask)
{
    note_turn();
    long result = syscall(SYS_epoll_pwait, epoll, events, count, timeout_ms, mask, _NSIG / 8);
    turn_began_us = thread_us();
    return (int)result;
}

EXPORTED int epoll_wait(int epoll, struct epoll_event *events, int count, int timeout_ms)
{
    return epoll_pwait(epoll, events, count, timeout_ms, NULL);
}
