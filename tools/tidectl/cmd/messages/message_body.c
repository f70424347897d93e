/* See message_body.h. */
#include "tools/tidectl/cmd/messages/message_body.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "net/proto/limits.h"
#include "tools/admin/admin_limit.h"

#define SILENCE_MS   1000
#define DEFAULT_BODY "hello"
#define INPUT_NAME   "standard input"

static int refuse_size(const char *what)
{
    return tool_fail(ADMIN_USAGE, what, NULL, "the body is larger than the limit of 4MiB");
}

static struct bytes body_of_text(struct admin *admin, const char *text)
{
    size_t size_bytes = strlen(text);
    void *body = mem_alloc(admin->mem, size_bytes + 1);

    memcpy(body, text, size_bytes + 1);
    return bytes_make(body, size_bytes);
}

static int body_of_size(struct admin *admin, uint64_t size_bytes, struct bytes *out)
{
    if (size_bytes > BODY_BYTES_MAX)
        return refuse_size("--size");
    uint8_t *body = (uint8_t *)mem_alloc(admin->mem, size_bytes + 1);
    for (uint64_t i = 0; i < size_bytes; i++)
        body[i] = (uint8_t)('a' + i % 26);
    *out = bytes_make(body, size_bytes);
    return ADMIN_DONE;
}

/* True if a read would not block. `until_ns` may be UINT64_MAX. */
static bool wait_readable(struct admin *admin, int input, uint64_t until_ns)
{
    struct pollfd watched = { .fd = input, .events = POLLIN };

    for (;;) {
        uint64_t left_ns = until_ns - u64_min(env_now_ns(admin->env), until_ns);
        int count = poll(&watched, 1, (int)u64_min(left_ns / 1000000u, INT32_MAX));

        if (count >= 0 || errno != EINTR)
            return count != 0;
    }
}

/* Reads to the end of the input. `body` has one byte more than a body may have. */
static int read_all(struct admin *admin, int input, const char *what, uint8_t *body, size_t *used)
{
    while (*used <= BODY_BYTES_MAX) {
        if (!wait_readable(admin, input, admin_limit_end_ns(admin)))
            return tool_fail(ADMIN_FAILED, what, NULL,
                "the input did not end within --timeout, so nothing was sent");
        ssize_t count = read(input, body + *used, BODY_BYTES_MAX + 1 - *used);
        if (count == 0)
            return ADMIN_DONE;
        if (count < 0 && errno != EINTR && errno != EAGAIN)
            return tool_fail(ADMIN_USAGE, what, NULL, "cannot read the body: %s", strerror(errno));
        *used += count > 0 ? (size_t)count : 0;
    }
    return refuse_size(what);
}

static int body_of_descriptor(struct admin *admin, int input, const char *what, struct bytes *out)
{
    uint8_t *body = (uint8_t *)mem_alloc(admin->mem, BODY_BYTES_MAX + 1);
    size_t size_bytes = 0;
    int code = read_all(admin, input, what, body, &size_bytes);

    if (code == ADMIN_DONE)
        *out = bytes_make(body, size_bytes);
    else
        mem_free(admin->mem, body);
    return code;
}

/* If standard input was closed at the start, its number now belongs to the event loop. An inherited
 * descriptor never has FD_CLOEXEC, and those of the loop always have it. */
static bool is_inherited(int input)
{
    return fcntl(input, F_GETFD) == 0;
}

static int body_of_file(struct admin *admin, const char *path, int input, struct bytes *out)
{
    if (strcmp(path, "-") == 0)
        return is_inherited(input) ? body_of_descriptor(admin, input, INPUT_NAME, out)
                                   : tool_fail(ADMIN_USAGE, INPUT_NAME, NULL,
                                         "cannot read the body: the input is closed");
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return tool_fail(ADMIN_USAGE, path, NULL, "cannot read the body: %s", strerror(errno));
    int code = body_of_descriptor(admin, file, path, out);
    (void)close(file);
    return code;
}

/* Is standard input meant as the body, although the command line does not say so? */
static bool is_offered(struct admin *admin, int input)
{
    struct stat found;

    if (!is_inherited(input) || fstat(input, &found) != 0 ||
        (fcntl(input, F_GETFL) & O_ACCMODE) == O_WRONLY)
        return false;
    if (S_ISREG(found.st_mode))
        return lseek(input, 0, SEEK_CUR) == 0;
    if (!S_ISFIFO(found.st_mode) && !S_ISSOCK(found.st_mode))
        return false;
    if (wait_readable(admin, input, env_now_ns(admin->env) + SILENCE_MS * UINT64_C(1000000)))
        return true;
    admin_limit_extend(admin, SILENCE_MS); /* or an idle pipe would use up a short --timeout */
    return false;
}

int message_body_get(
    struct admin *admin, const struct admin_args *args, int input, struct bytes *out)
{
    const char *word = args->word_count > 1 ? args->words[1] : NULL;
    const char *path = admin_args_text(args, "file", NULL);
    bool has_size = admin_args_has(args, "size");
    struct bytes body = BYTES_NONE;

    if ((word != NULL) + (path != NULL) + has_size > 1)
        return tool_fail(
            ADMIN_USAGE, "message send", NULL, "give only one of BODY, --file and --size");
    if (has_size)
        return body_of_size(admin, admin_args_number(args, "size", 0), out);
    if (path != NULL || (word != NULL && strcmp(word, "-") == 0))
        return body_of_file(admin, path != NULL ? path : word, input, out);
    if (word == NULL && is_offered(admin, input)) {
        int code = body_of_descriptor(admin, input, INPUT_NAME, &body);

        if (code != ADMIN_DONE)
            return code;
    }
    if (body.size_bytes == 0) {
        mem_free(admin->mem, (void *)(uintptr_t)body.base);
        body = body_of_text(admin, word != NULL ? word : DEFAULT_BODY);
    }
    *out = body;
    return ADMIN_DONE;
}
