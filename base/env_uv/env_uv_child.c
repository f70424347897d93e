/* See env_uv_child.h. It uses posix_spawn() instead of uv_spawn(), which forks: a fork copies the
 * page tables of the whole node while the loop waits, and libuv does not report CPU time.
 *
 * The input is a file in memory, so that writing it never waits for the child. The output is a
 * pipe. When the pipe ends, a timer looks for the exit, which follows at once. */
#include "base/env_uv/env_uv_child.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/env_uv/env_uv_private.h"
#include "base/text.h"

#define READ_BYTES     (64u << 10) /* in one turn of the loop; a pipe holds no more */
#define REAP_MS_MAX    64u         /* between two looks; the pause doubles from 1 ms */
#define DATA_BYTES_MAX (256u << 20)
#define NICENESS       10

struct process {
    struct env *env;
    struct child *child;
    pid_t pid;
    int pipe;
    void *poll; /* NULL: the pipe is closed, and the exit is awaited */
    struct env_timer deadline, reap_timer;
    uint64_t reap_ms;
    uint8_t *output;
    size_t output_bytes, capacity_bytes;
    enum status verdict; /* why it was killed; OK: it was not */
};

/* ---- the end --------------------------------------------------------------------------------- */

static uint64_t microseconds(struct timeval time)
{
    return (uint64_t)time.tv_sec * 1000000u + (uint64_t)time.tv_usec;
}

static void process_on_reap(struct env_timer *timer)
{
    struct process *process = CONTAINER_OF(timer, struct process, reap_timer);
    struct child *child = process->child;
    struct env *env = process->env;
    struct rusage usage = { 0 };
    int state = 0;

    if (wait4(process->pid, &state, WNOHANG, &usage) == 0) {
        process->reap_ms = u64_min(u64_max(1, process->reap_ms * 2), REAP_MS_MAX);
        env_timer_after_ms(env, timer, process->reap_ms, process_on_reap);
        return;
    }
    env_timer_stop(env, &process->deadline);
    child->status = process->verdict;
    if (child->status == STATUS_OK && !WIFEXITED(state))
        child->status = STATUS_IO;
    child->code = WIFEXITED(state) ? WEXITSTATUS(state) : WTERMSIG(state);
    child->output = bytes_make(process->output, process->output_bytes);
    child->cpu_ms = (microseconds(usage.ru_utime) + microseconds(usage.ru_stime) + 999) / 1000;
    child->impl = NULL;
    child->done(child);
    mem_free(env->mem, process->output);
    mem_free(env->mem, process);
}

static void process_close_pipe(struct process *process)
{
    if (process->poll == NULL)
        return;
    env_poll_stop(process->env, process->poll);
    process->poll = NULL;
    (void)close(process->pipe);
    env_timer_after_ms(process->env, &process->reap_timer, 0, process_on_reap);
}

/* The pid cannot be another process's, because this one has not been reaped. */
static void process_kill(struct process *process, enum status why)
{
    if (process->verdict == STATUS_OK)
        process->verdict = why;
    (void)kill(process->pid, SIGKILL);
    process_close_pipe(process);
}

static void process_on_deadline(struct env_timer *timer)
{
    process_kill(CONTAINER_OF(timer, struct process, deadline), STATUS_TIMEOUT);
}

static void child_kill(struct child *child)
{
    process_kill((struct process *)child->impl, STATUS_CANCELLED);
}

static void process_on_readable(void *context)
{
    struct process *process = (struct process *)context;
    size_t limit_bytes = process->child->output_bytes_max;

    if (process->capacity_bytes - process->output_bytes < READ_BYTES) {
        process->capacity_bytes = u64_min(2 * process->capacity_bytes, limit_bytes) + READ_BYTES;
        process->output =
            (uint8_t *)mem_realloc(process->env->mem, process->output, process->capacity_bytes);
    }
    ssize_t got = read(process->pipe, process->output + process->output_bytes, READ_BYTES);
    if (got > 0)
        process->output_bytes += (size_t)got;
    if (process->output_bytes > limit_bytes)
        process_kill(process, STATUS_TOO_LARGE);
    else if (got == 0)
        process_close_pipe(process);
    else if (got < 0 && errno != EAGAIN && errno != EINTR)
        process_kill(process, STATUS_IO);
}

/* ---- the start ------------------------------------------------------------------------------- */

/* Returns a descriptor at the beginning of the input, or -1 with errno. */
static int input_open(const struct child *child)
{
    int file = memfd_create("input", MFD_CLOEXEC);
    size_t position = 0;

    for (size_t i = 0; file >= 0 && i < CHILD_INPUT_PARTS; i++) {
        struct bytes part = child->input[i];

        if (part.size_bytes > 0 &&
            pwrite(file, part.base, part.size_bytes, (off_t)position) != (ssize_t)part.size_bytes) {
            (void)close(file);
            errno = ENOMEM;
            return -1;
        }
        position += part.size_bytes;
    }
    return file;
}

/* It is looked for at each start, so that a program that was installed later is found. */
static bool path_beside(const char *name, char out[PATH_MAX])
{
    char own[PATH_MAX];
    ssize_t size_bytes = readlink("/proc/self/exe", own, sizeof(own) - 1);

    own[size_bytes > 0 ? size_bytes : 0] = 0;
    const char *slash = strrchr(own, '/');
    return slash != NULL && text_format(out, PATH_MAX, "%.*s/%s", (int)(slash - own), own, name) &&
           access(out, X_OK) == 0;
}

/* Makes the child close all but its standard streams. Returns 0 or an errno. */
static int close_other_descriptors(posix_spawn_file_actions_t *files)
{
#if __GLIBC_PREREQ(2, 34)
    return posix_spawn_file_actions_addclosefrom_np(files, STDERR_FILENO + 1);
#else
    /* glibc ignores a listed descriptor that is closed before the child starts. */
    DIR *folder = opendir("/proc/self/fd");
    const struct dirent *entry;
    int code = 0;

    if (folder == NULL)
        return errno;
    while (code == 0 && (entry = readdir(folder)) != NULL) {
        long descriptor = strtol(entry->d_name, NULL, 10);

        if (descriptor > STDERR_FILENO)
            code = posix_spawn_file_actions_addclose(files, (int)descriptor);
    }
    (void)closedir(folder);
    return code;
#endif
}

/* Returns 0 or an errno. */
static int spawn(const struct child *child, int input, int output, pid_t *pid)
{
    char *const no_environment[] = { NULL };
    char path[PATH_MAX];
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none, all;

    (void)sigemptyset(&none);
    (void)sigfillset(&all);
    (void)posix_spawnattr_init(&attributes);
    (void)posix_spawnattr_setsigmask(&attributes, &none);
    (void)posix_spawnattr_setsigdefault(&attributes, &all);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    (void)posix_spawn_file_actions_init(&files);
    int code = posix_spawn_file_actions_adddup2(&files, input, STDIN_FILENO);
    if (code == 0)
        code = posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
    if (code == 0) /* what users have typed stays out of the node's log */
        code = posix_spawn_file_actions_addopen(&files, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
    if (code == 0) /* libraries open some descriptors without O_CLOEXEC */
        code = close_other_descriptors(&files);
    if (code == 0)
        code = posix_spawnp(pid, path_beside(child->argv[0], path) ? path : child->argv[0], &files,
            &attributes, (char *const *)(uintptr_t)child->argv, no_environment);
    (void)posix_spawn_file_actions_destroy(&files);
    (void)posix_spawnattr_destroy(&attributes);
    return code;
}

static enum status child_start(struct env *env, struct child *child)
{
    int ends[2];
    pid_t pid = 0;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return env_uv_status(errno);
    int input = input_open(child);
    int code = input < 0 ? errno : spawn(child, input, ends[1], &pid);
    if (input >= 0)
        (void)close(input);
    (void)close(ends[1]);
    if (code != 0) {
        (void)close(ends[0]);
        return env_uv_status(code);
    }
    struct process *process = (struct process *)mem_alloc(env->mem, sizeof(*process));
    process->env = env;
    process->child = child;
    process->pid = pid;
    process->pipe = ends[0];
    process->poll = env_poll_start(env, ends[0], process_on_readable, process); /* non-blocking */
    env_timer_after_ms(env, &process->deadline, child->timeout_ms, process_on_deadline);
    child->impl = process;
    return STATUS_OK;
}

struct child_runner env_uv_child_runner(void)
{
    /* If the node's own parent ignores SIGCHLD, the kernel would reap children before wait4(). */
    (void)signal(SIGCHLD, SIG_DFL);
    return (struct child_runner){ child_start, child_kill };
}

/* ---- in the child ---------------------------------------------------------------------------- */

void env_uv_child_begin(void)
{
    static const char first_to_go[] = "1000";
    int score = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC); /* before the seal */

    if (score >= 0) {
        (void)!write(score, first_to_go, sizeof(first_to_go) - 1);
        (void)close(score);
    }
    (void)!nice(NICENESS);
#ifndef TIDE_SLOW_CHECKS /* a sanitizer maps far more */
    /* In a container, the kernel may kill the node too when a child has used up the memory. */
    (void)setrlimit(RLIMIT_DATA, &(struct rlimit){ DATA_BYTES_MAX, DATA_BYTES_MAX });
#endif
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    env_uv_process_seal();
}
