/* See env_uv_supervise.h. One pipe wakes the supervisor. Each byte in it is the number of a signal,
 * or READY_BASE plus the index of a child. A child's standard input has a `struct link`, and then
 * its brief, which may contain secrets. */
#include "base/env_uv/env_uv_supervise.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "base/assert.h"
#include "base/env_uv/env_uv_host.h"
#include "base/text.h"

#define CHILD_VARIABLE "TIDEMQ_SUPERVISED"
#define READY_BASE     128u
#define RESTART_S      2u  /* after it has served */
#define RETRY_S        30u /* after a start that failed */
#define LOOK_MS        250
#define NS_PER_S       UINT64_C(1000000000)

struct link {
    int pipe;
    uint32_t index;
};

struct child {
    pid_t pid;       /* 0: it is not running */
    uint64_t due_ns; /* of its next start; UINT64_MAX: never */
    bool is_ready, has_ended;
    int exit_code; /* of its last run */
};

struct supervisor {
    const struct env_uv_supervise_options *options;
    struct child children[ENV_UV_SUPERVISE_MAX];
    uint32_t told_count; /* of serving children, as the service manager knows it */
    bool is_announced, is_stopping, has_failed_stop;
};

static const int signals[] = { SIGTERM, SIGINT, SIGHUP, SIGCHLD };
static struct link own_link = { -1, 0 }; /* a signal handler needs it */

static void wake(int number)
{
    const uint8_t byte = (uint8_t)number;
    int saved = errno;

    (void)!write(own_link.pipe, &byte, 1);
    errno = saved;
}

bool env_uv_supervise_attach(const char *name, void *brief, size_t brief_bytes)
{
    if (getenv(CHILD_VARIABLE) == NULL)
        return false;
    if (pread(STDIN_FILENO, &own_link, sizeof(own_link), 0) != sizeof(own_link) ||
        pread(STDIN_FILENO, brief, brief_bytes, sizeof(own_link)) != (ssize_t)brief_bytes) {
        (void)fprintf(stderr, "%s: remove " CHILD_VARIABLE " from the environment\n", name);
        exit(1);
    }
    (void)!ftruncate(STDIN_FILENO, 0);
    (void)prctl(PR_SET_NAME, name); /* it would be "exe" */
    (void)unsetenv("NOTIFY_SOCKET");
    return true;
}

void env_uv_supervise_ready(void)
{
    wake((int)(READY_BASE + own_link.index));
}

/* A process group of its own keeps a terminal's Ctrl-C from reaching the child twice. */
static NO_RETURN void child_exec(char **argv, uint32_t index, struct bytes brief, pid_t parent)
{
    const struct link link = { dup(own_link.pipe), index };
    int input = memfd_create("brief", 0);
    sigset_t none;

    for (size_t i = 0; i < ARRAY_COUNT(signals); i++)
        (void)signal(signals[i], signals[i] == SIGHUP ? SIG_IGN : SIG_DFL);
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    if (link.pipe >= 0 && input >= 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 &&
        getppid() == parent && setpgid(0, 0) == 0 &&
        write(input, &link, sizeof(link)) == sizeof(link) &&
        write(input, brief.base, brief.size_bytes) == (ssize_t)brief.size_bytes &&
        dup2(input, STDIN_FILENO) >= 0)
        (void)execv("/proc/self/exe", argv);
    _exit(127);
}

static void child_start(struct supervisor *self, uint32_t index)
{
    const struct env_uv_supervise_options *options = self->options;
    struct bytes brief = options->brief(options->context, index);
    pid_t parent = getpid();
    sigset_t all, before;

    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t pid = fork();
    if (pid == 0)
        child_exec(options->argv, index, brief, parent);
    if (pid > 0) {
        self->children[index].pid = pid;
        (void)fprintf(
            stderr, "%s: process %u started with pid %d\n", options->name, index + 1, (int)pid);
    } else {
        (void)fprintf(
            stderr, "%s: process %u cannot start: %s\n", options->name, index + 1, strerror(errno));
        self->children[index] = (struct child){
            .due_ns = uv_hrtime() + RETRY_S * NS_PER_S, .has_ended = true, .exit_code = 1
        };
    }
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
}

static void child_reap(struct supervisor *self, uint32_t index)
{
    struct child *child = &self->children[index];
    char next[48] = "stays down";
    int status;

    if (child->pid == 0 || waitpid(child->pid, &status, WNOHANG) != child->pid)
        return;
    int code = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    bool is_final = code < 32 && (self->options->final_codes >> code & 1) != 0;
    unsigned pause_s = child->is_ready ? RESTART_S : RETRY_S;

    self->has_failed_stop |= self->is_stopping && child->is_ready && !is_final && code != 0;
    *child = (struct child){ .due_ns = is_final ? UINT64_MAX : uv_hrtime() + pause_s * NS_PER_S,
        .has_ended = true,
        .exit_code = is_final ? code : 1 };
    if (!is_final)
        (void)text_format(next, sizeof(next), "is started again in %u s", pause_s);
    (void)fprintf(stderr, "%s: process %u ended with exit code %d%s%s\n", self->options->name,
        index + 1, code, self->is_stopping ? "" : ", and ", self->is_stopping ? "" : next);
}

static void on_byte(struct supervisor *self, uint8_t byte)
{
    if ((byte == SIGTERM || byte == SIGINT) && !self->is_stopping) {
        self->is_stopping = true;
        env_uv_host_notify("STOPPING=1\nSTATUS=stopping");
    }
    for (uint32_t i = 0; i < self->options->count; i++) {
        struct child *child = &self->children[i];

        if (child->pid != 0 && byte == READY_BASE + i)
            child->is_ready = true;
        else if (child->pid != 0 && byte < READY_BASE && byte != SIGCHLD)
            (void)kill(child->pid, byte);
    }
}

/* The start is over when one child serves, and each of the others serves or has failed. */
static void report(struct supervisor *self)
{
    uint32_t ready_count = 0;
    bool is_settled = true;
    char lines[64];

    for (uint32_t i = 0; i < self->options->count; i++) {
        ready_count += self->children[i].is_ready;
        is_settled &= self->children[i].is_ready || self->children[i].has_ended;
    }
    bool announces = !self->is_announced && is_settled && ready_count > 0;
    if (self->is_stopping || (!announces && ready_count == self->told_count))
        return;
    self->is_announced |= announces;
    self->told_count = ready_count;
    (void)text_format(lines, sizeof(lines), "%sSTATUS=%u of %u processes serve",
        announces ? "READY=1\n" : "", ready_count, self->options->count);
    env_uv_host_notify(lines);
}

static int exit_code_of(const struct supervisor *self)
{
    if (self->is_stopping)
        return self->has_failed_stop;
    for (uint32_t i = 0; i < self->options->count; i++) {
        if (self->children[i].exit_code == 1)
            return 1;
    }
    return self->children[0].exit_code;
}

int env_uv_supervise_run(const struct env_uv_supervise_options *options)
{
    struct supervisor self = { .options = options, .told_count = UINT32_MAX };
    const struct sigaction action = { .sa_handler = wake, .sa_flags = SA_RESTART };
    int ends[2];

    ASSERT(options->count <= ENV_UV_SUPERVISE_MAX);
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0 || setenv(CHILD_VARIABLE, "1", 1) != 0) {
        (void)fprintf(stderr, "%s: no process can start: %s\n", options->name, strerror(errno));
        return 1;
    }
    own_link.pipe = ends[1];
    for (size_t i = 0; i < ARRAY_COUNT(signals); i++)
        (void)sigaction(signals[i], &action, NULL);
    for (;;) {
        bool has_running = false;

        for (uint8_t byte; read(ends[0], &byte, 1) == 1;)
            on_byte(&self, byte);
        for (uint32_t i = 0; i < options->count; i++) {
            const struct child *child = &self.children[i];

            child_reap(&self, i);
            if (child->pid == 0 && !self.is_stopping && child->due_ns <= uv_hrtime())
                child_start(&self, i);
            has_running |= child->pid != 0;
        }
        if (!has_running)
            return exit_code_of(&self);
        report(&self);
        (void)poll(&(struct pollfd){ .fd = ends[0], .events = POLLIN }, 1, LOOK_MS);
    }
}
