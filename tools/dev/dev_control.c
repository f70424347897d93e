/* The control socket, its lock, and the caller's side of it; see dev_supervisor.h. */
#include "tools/dev/dev_supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "base/text.h"

#define SOCKET_NAME "control.sock"

/* Returns a socket that listens on control.sock or is connected to it; or -1, with errno set. */
static int socket_open(const char *dir, bool is_listening)
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    const struct sockaddr *any = (const struct sockaddr *)&address;
    int folder = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);

    if (folder < 0)
        return -1;
    (void)text_format(
        address.sun_path, sizeof(address.sun_path), "/proc/self/fd/%d/" SOCKET_NAME, folder);
    int made = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool is_good = made >= 0 && (is_listening ? bind : connect)(made, any, sizeof(address)) == 0;
    if (is_good && is_listening)
        is_good = fchmodat(folder, SOCKET_NAME, 0600, 0) == 0 && listen(made, 16) == 0;
    int code = errno;
    if (!is_good && made >= 0)
        (void)close(made);
    (void)close(folder);
    errno = code;
    return is_good ? made : -1;
}

int dev_control_listen(const char *dir)
{
    dev_control_unlink(dir); /* of a supervisor that was killed: we hold the lock */
    return socket_open(dir, true);
}

void dev_control_unlink(const char *dir)
{
    char path[DEV_PATH_BYTES];

    if (text_format(path, sizeof(path), "%s/" SOCKET_NAME, dir))
        (void)unlink(path);
}

static uint64_t clock_ms(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_BOOTTIME, &now);
    return (uint64_t)now.tv_sec * 1000u + (uint64_t)now.tv_nsec / 1000000u;
}

bool dev_control_read_line(int connection, uint64_t timeout_ms, char *out, size_t out_bytes)
{
    uint64_t until_ms = clock_ms() + timeout_ms;
    size_t used = 0;

    while (used + 1 < out_bytes) {
        struct pollfd watched = { connection, POLLIN, 0 };
        uint64_t now = clock_ms();

        if (now >= until_ms || poll(&watched, 1, (int)(until_ms - now)) <= 0)
            return false;
        ssize_t got = read(connection, out + used, out_bytes - 1 - used);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return false;
        char *end = (char *)memchr(out + used, '\n', (size_t)got);
        used += (size_t)got;
        if (end != NULL) {
            *end = 0;
            return true;
        }
    }
    return false;
}

static bool line_write(int connection, const char *line)
{
    struct bytes parts[] = { bytes_from_text(line), BYTES_LITERAL("\n") };

    for (unsigned i = 0; i < ARRAY_COUNT(parts); i++) {
        while (parts[i].size_bytes > 0) {
            ssize_t sent = send(connection, parts[i].base, parts[i].size_bytes, MSG_NOSIGNAL);

            if (sent <= 0)
                return false;
            parts[i].base += sent;
            parts[i].size_bytes -= (size_t)sent;
        }
    }
    return true;
}

void dev_control_answer(int connection, const char *line)
{
    (void)line_write(connection, line); /* who left does not hear it */
    (void)close(connection);
}

int dev_control_signal(const char *name)
{
    static const struct {
        const char *name;
        int signal;
    } known[] = { { "KILL", SIGKILL }, { "TERM", SIGTERM }, { "STOP", SIGSTOP },
        { "CONT", SIGCONT } };

    if (name != NULL && strncmp(name, "SIG", 3) == 0)
        name += 3;
    for (unsigned i = 0; name != NULL && i < ARRAY_COUNT(known); i++) {
        if (strcmp(known[i].name, name) == 0)
            return known[i].signal;
    }
    return 0;
}

/* ---- the caller's side ----------------------------------------------------------------------- */

bool dev_supervisor_lock(const char *dir, int *lock, int *pid)
{
    char path[DEV_PATH_BYTES], answer[DEV_CONTROL_BYTES];

    *pid = 0;
    if (!text_format(path, sizeof(path), "%s/tidemq.lock", dir))
        return false;
    *lock = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600); /* it is emptied */
    if (*lock < 0)
        return false;
    if (flock(*lock, LOCK_EX | LOCK_NB) == 0) {
        if (ftruncate(*lock, 0) == 0)
            (void)dprintf(*lock, "%d\n", (int)getpid());
        return true;
    }
    ssize_t got = pread(*lock, answer, sizeof(answer) - 1, 0);
    if (got > 0) {
        answer[got] = 0;
        *pid = (int)strtol(answer, NULL, 10);
    }
    (void)close(*lock);
    *lock = -1;
    return false;
}

enum status dev_supervisor_ask(
    const char *dir, const char *order, uint64_t timeout_ms, char *answer)
{
    int connection = socket_open(dir, false);

    if (connection < 0)
        return STATUS_UNAVAILABLE;
    bool is_answered = line_write(connection, order) &&
                       dev_control_read_line(connection, timeout_ms, answer, DEV_CONTROL_BYTES);
    (void)close(connection);
    return is_answered ? STATUS_OK : STATUS_TIMEOUT;
}

struct json_value *dev_supervisor_answer(
    const char *dir, const char *order, uint64_t timeout_ms, enum status *status)
{
    char answer[DEV_CONTROL_BYTES], error[JSON_ERROR_BYTES];
    struct json_value *object = NULL;
    enum status found = dev_supervisor_ask(dir, order, timeout_ms, answer);

    if (found == STATUS_OK)
        found = json_parse(bytes_from_text(answer), &object, error);
    if (status != NULL)
        *status = found;
    return object;
}
