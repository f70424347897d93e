/* Lines: form, escapes, bounds, ring. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"

static struct mem mem;
static struct log *event_log;
static char last[4096];
static size_t last_bytes;
static unsigned line_count;

static void keep(
    UNUSED void *context, UNUSED enum log_level level, const char *line, size_t size_bytes)
{
    cr_assert_lt(size_bytes, sizeof(last));
    cr_assert_eq(strlen(line), size_bytes); /* terminated, and no NUL inside */
    memcpy(last, line, size_bytes + 1);
    last_bytes = size_bytes;
    line_count++;
}

static uint64_t wall_ms(UNUSED void *context)
{
    return 1795663578123u;
}

static void start(enum log_level level)
{
    struct log_options options = { level, keep, wall_ms, NULL };

    mem_init(&mem, 0);
    event_log = log_create(&mem, &options);
}

static void stop(void)
{
    log_destroy(event_log);
    mem_deinit(&mem);
}

#define AT "2026-11-26T03:26:18.123Z "

Test(log, one_line_an_event)
{
    start(LOG_INFO);
    log_event(event_log, LOG_INFO, "segment.sealed", "shard=%d len=%d", 3, 17);
    cr_expect_str_eq(last, AT "INFO segment.sealed shard=3 len=17\n");
    log_event(event_log, LOG_ERROR, "disk.failed", "%s", "");
    cr_expect_str_eq(last, AT "ERROR disk.failed\n");
    log_event(event_log, LOG_DEBUG, "poll.parked", "n=%d", 1); /* below the level */
    log_event(NULL, LOG_ERROR, "nobody.listens", "n=%d", 1);
    cr_expect_eq(line_count, 2);
    cr_expect_eq(log_count(event_log, LOG_INFO), 1);
    cr_expect_eq(log_count(event_log, LOG_ERROR), 1);
    cr_expect_eq(log_count(event_log, LOG_DEBUG), 0);
    stop();
}

/* Goal: foreign text can make neither a second line nor a terminal's escape sequence. */
Test(log, foreign_text_is_escaped)
{
    static const struct {
        const char *value;
        const char *expected;
    } rows[] = {
        { "a\nb", "a\\nb" }, { "a\r\x1B[31m", "a\\x0d\\x1b[31m" }, { "\x7F", "\\x7f" },
        { "gr\xC3\xBC\xC3\x9F \xF0\x9F\x8C\x8A", "gr\xC3\xBC\xC3\x9F \xF0\x9F\x8C\x8A" },
        { "\xC2\x9B"
          "31m",
            "\\xc2\\x9b31m" },                 /* CSI in one character */
        { "\xE2\x80\xA8", "\\xe2\\x80\\xa8" }, /* line separator */
        { "\xFF\xC3", "\\xff\\xc3" },          /* no UTF-8 */
    };

    start(LOG_DEBUG);
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        char expected[256];

        log_event(event_log, LOG_WARN, "name.refused", "name=%s", rows[i].value);
        (void)snprintf(
            expected, sizeof(expected), AT "WARN name.refused name=%s\n", rows[i].expected);
        cr_expect_str_eq(last, expected);
    }
    stop();
}

Test(log, a_line_is_bounded)
{
    static char text[5000];

    start(LOG_DEBUG);
    for (size_t size_bytes = 1900; size_bytes < 2100; size_bytes++) {
        memset(text, 'x', size_bytes);
        text[size_bytes] = '\0';
        log_event(event_log, LOG_WARN, "long.text", "text=%s", text);
        cr_assert_lt(last_bytes, 2048);
        cr_assert_eq(last[last_bytes - 1], '\n');
        bool is_whole = strstr(last, "...\n") == NULL;
        cr_assert_eq(is_whole, size_bytes <= 1998); /* 2043 with the rest */
        if (is_whole)
            cr_assert_eq(last_bytes, strlen(AT "WARN long.text text=\n") + size_bytes);
        else
            cr_assert_eq(last_bytes, 2047);
    }
    memset(text, '\x01', sizeof(text) - 1); /* grows fourfold */
    log_event(event_log, LOG_WARN, "long.text", "text=%s", text);
    cr_expect_lt(last_bytes, 2048);
    cr_expect_str_eq(last + last_bytes - 8, "\\x01...\n");
    stop();
}
