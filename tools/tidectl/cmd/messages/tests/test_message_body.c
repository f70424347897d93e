/* Goal: the body is what was given, byte for byte, and input that belongs to a script stays unread.
 * Method: real pipes and files as standard input. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "net/proto/limits.h"
#include "tools/admin/tests/args_fixture.h"
#include "tools/tidectl/cmd/messages/message_body.h"

#define BINARY     BYTES_LITERAL("order\0\xff\r\n")
#define WORDS(...) ((const char *const[]){ "topic", __VA_ARGS__ })

static const struct admin_flag flags[] = {
    ADMIN_FLAG(SIZE, "size", "SIZE", ""),
    ADMIN_FLAG(TEXT, "file", "PATH", ""),
    { 0 },
};

static struct admin admin;
static char path[] = "/tmp/tidectl-XXXXXX";
static int file;

static void setup(void)
{
    const struct env_uv_options options = { .log_level = LOG_ERROR };

    cr_assert_eq(env_uv_create(&options, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    file = mkstemp(path);
    cr_assert_eq(pwrite(file, BINARY.base, BINARY.size_bytes, 0), (ssize_t)BINARY.size_bytes);
}

static void teardown(void)
{
    (void)unlink(path);
    env_uv_destroy(admin.env); /* asserts that no memory is left */
}

TestSuite(message_body, .init = setup, .fini = teardown);

/* The reading end of a pipe that holds `content` and is closed. */
static int pipe_of(struct bytes content)
{
    int ends[2];

    cr_assert_eq(pipe(ends), 0);
    cr_assert_eq(write(ends[1], content.base, content.size_bytes), (ssize_t)content.size_bytes);
    cr_assert_eq(close(ends[1]), 0);
    return ends[0];
}

static int get(const char *const *words, int input, struct bytes *out)
{
    struct admin_args args;
    int count = 0;

    while (words[count] != NULL)
        count++;
    args_from(&args, flags, NULL, count, (const char *const *)words);
    return message_body_get(&admin, &args, input, out);
}

static bool gives(const char *const *words, int input, struct bytes wanted)
{
    struct bytes body = BYTES_NONE;
    bool is_same = get(words, input, &body) == ADMIN_DONE && bytes_equal(body, wanted);

    mem_free(admin.mem, (void *)body.base);
    return is_same;
}

Test(message_body, comes_from_a_pipe_or_a_file)
{
    cr_expect(gives(WORDS(NULL), pipe_of(BINARY), BINARY));
    cr_expect(gives(WORDS("-", NULL), pipe_of(BINARY), BINARY));
    cr_expect(gives(WORDS("--file", "-", NULL), pipe_of(BINARY), BINARY));
    cr_expect(gives(WORDS("--file", path, NULL), pipe_of(BYTES_LITERAL("other")), BINARY));
    cr_expect(gives(WORDS(NULL), file, BINARY));
}

Test(message_body, an_empty_one_is_not_replaced_if_it_was_asked_for)
{
    cr_expect(gives(WORDS("-", NULL), pipe_of(BYTES_LITERAL("")), BYTES_LITERAL("")));
    cr_expect(gives(WORDS("", NULL), file, BYTES_LITERAL("")));
    cr_expect(gives(WORDS("--size", "0", NULL), file, BYTES_LITERAL("")));
}

Test(message_body, the_input_of_a_loop_stays_unread)
{
    int input = pipe_of(BINARY);

    cr_expect(gives(WORDS("text", NULL), input, BYTES_LITERAL("text")));
    cr_expect(gives(WORDS("--size", "3", NULL), input, BYTES_LITERAL("abc")));
    cr_expect(gives(WORDS("-", NULL), input, BINARY), "all of it is still there");
    cr_assert_eq(lseek(file, 2, SEEK_SET), 2);
    cr_expect(gives(WORDS(NULL), file, BYTES_LITERAL("hello")));
    cr_expect_eq(lseek(file, 0, SEEK_CUR), 2);
}

Test(message_body, without_input_it_is_the_default)
{
    int silent[2], own = pipe_of(BINARY);

    cr_assert_eq(pipe(silent), 0);
    cr_assert_eq(fcntl(own, F_SETFD, FD_CLOEXEC), 0);
    cr_expect(gives(WORDS(NULL), silent[0], BYTES_LITERAL("hello")));
    cr_expect(gives(WORDS(NULL), pipe_of(BYTES_LITERAL("")), BYTES_LITERAL("hello")));
    cr_expect(gives(WORDS(NULL), open("/dev/zero", O_RDONLY), BYTES_LITERAL("hello")));
    cr_expect(gives(WORDS(NULL), own, BYTES_LITERAL("hello")), "a pipe of the event loop");
}

Test(message_body, refusals)
{
    struct bytes body = BYTES_NONE;
    int endless[2];

    cr_expect_eq(get(WORDS("text", "--file", path, NULL), file, &body), ADMIN_USAGE);
    cr_expect_eq(get(WORDS("-", "--size", "1", NULL), file, &body), ADMIN_USAGE);
    cr_expect_eq(get(WORDS("--file", "/nonexistent/body", NULL), file, &body), ADMIN_USAGE);
    cr_expect_eq(get(WORDS("--file", "/tmp", NULL), file, &body), ADMIN_USAGE);
    cr_assert_eq(ftruncate(file, BODY_BYTES_MAX + 1), 0);
    cr_expect_eq(get(WORDS(NULL), file, &body), ADMIN_USAGE);
    cr_assert_eq(ftruncate(file, BODY_BYTES_MAX), 0);
    cr_assert_eq(get(WORDS("--file", path, NULL), file, &body), ADMIN_DONE);
    cr_expect_eq(body.size_bytes, BODY_BYTES_MAX);
    mem_free(admin.mem, (void *)body.base);

    cr_assert_eq(pipe(endless), 0);
    cr_assert_eq(write(endless[1], "half", 4), 4);
    admin.end_ns = env_now_ns(admin.env);
    cr_expect_eq(get(WORDS(NULL), endless[0], &body), ADMIN_FAILED, "no part of a body is sent");
}
