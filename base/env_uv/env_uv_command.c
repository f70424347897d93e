/* See env_uv_command.h. It uses posix_spawn(), because libuv forks, and a fork is unsafe while
 * direct reads are in flight. Programs run rarely, so a timer polls for their output and exit. */
#include "base/env_uv/env_uv_command.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/env_uv/env_uv_private.h"

#define POLL_MS 10u
#define KILLED_POLLS                                                                               \
    100u /* A program that has changed its user cannot be killed, and is left alone. */

struct backend {
    struct env_command command;
    struct env *env;  /* borrowed */
    const char *data; /* borrowed */
};

struct run {
    struct env_timer timer;
    struct env *env;
    struct env_command_request *request;
    pid_t pid; /* 0: it was not started */
    int output;
    uint32_t killed_count; /* polls since the kill */
};
static_assert(sizeof(struct run) <= ENV_REQ_IMPL_BYTES, "a run lives in impl");

static struct run *run_of(struct env_command_request *request)
{
    return (struct run *)(void *)request->req.impl;
}

static void run_fail(struct run *run, enum status status)
{
    if (run->request->req.status == STATUS_OK)
        run->request->req.status = status;
    if (run->pid != 0)
        (void)kill(-run->pid, SIGKILL);
}

static void run_read(struct run *run)
{
    struct env_command_request *request = run->request;
    struct env_req *req = &request->req;
    ssize_t got = 1;

    while (got > 0 && req->result < request->output_bytes) {
        got = read(run->output, request->output + req->result, request->output_bytes - req->result);
        req->result += got > 0 ? (uint64_t)got : 0;
    }
}

static void on_poll(struct env_timer *timer)
{
    struct run *run = CONTAINER_OF(timer, struct run, timer);
    struct env_req *req = &run->request->req;
    int code = 0;

    if (run->pid != 0) {
        pid_t ended = waitpid(run->pid, &code, WNOHANG);

        run_read(run);
        if (ended != 0)
            run->pid = 0;
        if (req->result == run->request->output_bytes)
            run_fail(run, STATUS_TOO_LARGE);
        run->killed_count += req->status != STATUS_OK;
        if (ended == 0 && run->killed_count < KILLED_POLLS) {
            env_timer_after_ms(run->env, timer, POLL_MS, on_poll);
            return;
        }
        if (ended < 0 || !WIFEXITED(code) || WEXITSTATUS(code) != 0)
            run_fail(run, STATUS_IO);
        (void)close(run->output);
    }
    req->cb(req);
}

/* The program gets a process group of its own, so that a kill reaches its children. */
static pid_t spawn(char *const *words, int output)
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t all, none;
    pid_t pid = 0;

    sigfillset(&all);
    sigemptyset(&none);
    posix_spawn_file_actions_init(&actions);
    posix_spawnattr_init(&attributes);
    int failure =
        posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO) |
        posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0) |
        posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0) |
        posix_spawnattr_setsigdefault(&attributes, &all) |
        posix_spawnattr_setsigmask(&attributes, &none) |
        posix_spawnattr_setflags(
            &attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK);
    if (failure != 0 || posix_spawnp(&pid, words[0], &actions, &attributes, words, environ) != 0)
        pid = 0;
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    return pid;
}

static void op_submit(struct env_command *command, struct env_command_request *request)
{
    struct run *run = run_of(request);
    int ends[2];

    *run = (struct run){ .env = CONTAINER_OF(command, struct backend, command)->env,
        .request = request };
    if (pipe2(ends, O_CLOEXEC) == 0) {
        run->output = ends[0];
        if (fcntl(ends[0], F_SETFL, O_NONBLOCK) == 0)
            run->pid = spawn(request->words, ends[1]);
        (void)close(ends[1]);
        if (run->pid == 0)
            (void)close(ends[0]);
    }
    if (run->pid == 0)
        run_fail(run, STATUS_NOT_FOUND);
    env_timer_after_ms(run->env, &run->timer, POLL_MS, on_poll);
}

static void op_cancel(UNUSED struct env_command *command, struct env_command_request *request)
{
    run_fail(run_of(request), STATUS_CANCELLED);
}

static bool is_same_file(const struct stat *a, const struct stat *b)
{
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino;
}

/* Clients decide much of what the data directory holds. */
static bool op_may_name(struct env_command *command, struct env_file *file, const char *path)
{
    const char *data = CONTAINER_OF(command, struct backend, command)->data;
    struct stat opened, found, folder;
    char real[PATH_MAX];

    if (fstat(env_uv_file_descriptor(file), &opened) != 0 ||
        (opened.st_uid != 0 && opened.st_uid != geteuid()) || (opened.st_mode & S_IWOTH) != 0)
        return false;
    if (data == NULL)
        return true;
    if (realpath(path, real) == NULL || stat(real, &found) != 0 || !is_same_file(&opened, &found) ||
        stat(data, &folder) != 0)
        return false;
    for (char *slash; (slash = strrchr(real, '/')) != NULL;) {
        *slash = 0;
        if (stat(real[0] != 0 ? real : "/", &found) != 0 || is_same_file(&found, &folder))
            return false;
    }
    return true;
}

void env_uv_command_start(struct env *env, const char *data)
{
    struct backend *backend = (struct backend *)mem_alloc(env->mem, sizeof(*backend));

    *backend = (struct backend){ { op_submit, op_cancel, op_may_name }, env, data };
    env->command = &backend->command;
}

void env_uv_command_stop(struct env *env)
{
    mem_free(env->mem, CONTAINER_OF(env->command, struct backend, command));
    env->command = NULL;
}
