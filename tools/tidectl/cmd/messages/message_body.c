/* See message_body.h. */
#include "tools/tidectl/cmd/messages/message_body.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "net/proto/limits.h"
#include "tools/tidectl/tool_limit.h"

#define SILENCE_MS   1000
#define DEFAULT_BODY "hello"
#define INPUT_NAME   "standard input"

static int refuse_size(const char *what)
{
    return tool_fail(TOOL_USAGE, what, NULL, "the body is larger than the limit of 4MiB");
}

static struct bytes body_of_text(struct tool *tool, const char *text)
{
    size_t size_bytes = strlen(text);
    void *body = mem_alloc(tool->mem, size_bytes + 1);

    memcpy(body, text, size_bytes + 1);
    return bytes_make(body, size_bytes);
}

static int body_of_size(struct tool *tool, uint64_t size_bytes, struct bytes *out)
{
    if (size_bytes > BODY_BYTES_MAX)
        return refuse_size("--size");
    uint8_t *body = (uint8_t *)mem_alloc(tool->mem, size_bytes + 1);
    for (uint64_t i = 0; i < size_bytes; i++)
        body[i] = (uint8_t)('a' + i % 26);
    *out = bytes_make(body, size_bytes);
    return TOOL_DONE;
}

/* True if a read would not block. `until_ns` may be UINT64_MAX. */
static bool wait_readable(struct tool *tool, int input, uint64_t until_ns)
{
    struct pollfd watched = { .fd = input, .events = POLLIN };

    for (;;) {
        uint64_t left_ns = until_ns - u64_min(env_now_ns(tool->env), until_ns);
        int count = poll(&watched, 1, (int)u64_min(left_ns / 1000000u, INT32_MAX));

        if (count >= 0 || errno != EINTR)
            return count != 0;
    }
}

/* Reads to the end of the input. `body` has one byte more than a body may have. */
static int read_all(struct tool *tool, int input, const char *what, uint8_t *body, size_t *used)
{
    while (*used <= BODY_BYTES_MAX) {
        if (!wait_readable(tool, input, tool_limit_end_ns(tool)))
            return tool_fail(TOOL_FAILED, what, NULL,
                "the input did not end within --timeout, so nothing was sent");
        ssize_t count = read(input, body + *used, BODY_BYTES_MAX + 1 - *used);
        if (count == 0)
            return TOOL_DONE;
        if (count < 0 && errno != EINTR && errno != EAGAIN)
            return tool_fail(TOOL_USAGE, what, NULL, "cannot read the body: %s", strerror(errno));
        *used += count > 0 ? (size_t)count : 0;
    }
    return refuse_size(what);
}

static int body_of_descriptor(struct tool *tool, int input, const char *what, struct bytes *out)
{
    uint8_t *body = (uint8_t *)mem_alloc(tool->mem, BODY_BYTES_MAX + 1);
    size_t size_bytes = 0;
    int code = read_all(tool, input, what, body, &size_bytes);

    if (code == TOOL_DONE)
        *out = bytes_make(body, size_bytes);
    else
        mem_free(tool->mem, body);
    return code;
}

/* If standard input was closed at the start, its number now belongs to the event loop. An inherited
 * descriptor never has FD_CLOEXEC, and those of the loop always have it. */
static bool is_inherited(int input)
{
    return fcntl(input, F_GETFD) == 0;
}

static int body_of_file(struct tool *tool, const char *path, int input, struct bytes *out)
{
    if (strcmp(path, "-") == 0)
        return is_inherited(input) ? body_of_descriptor(tool, input, INPUT_NAME, out)
                                   : tool_fail(TOOL_USAGE, INPUT_NAME, NULL,
                                         "cannot read the body: the input is closed");
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return tool_fail(TOOL_USAGE, path, NULL, "cannot read the body: %s", strerror(errno));
    int code = body_of_descriptor(tool, file, path, out);
    (void)close(file);
    return code;
}

/* Is standard input meant as the body, although the command line does not say so? */
static bool is_offered(struct tool *tool, int input)
{
    struct stat found;

    if (!is_inherited(input) || fstat(input, &found) != 0 ||
        (fcntl(input, F_GETFL) & O_ACCMODE) == O_WRONLY)
        return false;
    if (S_ISREG(found.st_mode))
        return lseek(input, 0, SEEK_CUR) == 0;
    if (!S_ISFIFO(found.st_mode) && !S_ISSOCK(found.st_mode))
        return false;
    if (wait_readable(tool, input, env_now_ns(tool->env) + SILENCE_MS * UINT64_C(1000000)))
        return true;
    tool_limit_extend(tool, SILENCE_MS); /* or an idle pipe would use up a short --timeout */
    return false;
}

int message_body_get(struct tool *tool, const struct tool_args *args, int input, struct bytes *out)
{
    const char *word = args->word_count > 1 ? args->words[1] : NULL;
    const char *path = tool_args_text(args, "file", NULL);
    bool has_size = tool_args_has(args, "size");
    struct bytes body = BYTES_NONE;

    if ((word != NULL) + (path != NULL) + has_size > 1)
        return tool_fail(
            TOOL_USAGE, "message send", NULL, "give only one of BODY, --file and --size");
    if (has_size)
        return body_of_size(tool, tool_args_number(args, "size", 0), out);
    if (path != NULL || (word != NULL && strcmp(word, "-") == 0))
        return body_of_file(tool, path != NULL ? path : word, input, out);
    if (word == NULL && is_offered(tool, input)) {
        int code = body_of_descriptor(tool, input, INPUT_NAME, &body);

        if (code != TOOL_DONE)
            return code;
    }
    if (body.size_bytes == 0) {
        mem_free(tool->mem, (void *)(uintptr_t)body.base);
        body = body_of_text(tool, word != NULL ? word : DEFAULT_BODY);
    }
    *out = body;
    return TOOL_DONE;
}
