/* Evaluations of SQL92 expressions in a second of one core's time. Each begins with the bytes of a
 * stored message with eight properties, as in a receive. --smoke: one short round, so that this
 * file does not rot. --judge: fails below 1,000,000 a second. */
#include <stdio.h>
#include <time.h>

#include "base/assert.h"
#include "net/proto/filter.h"

#define RATE_MIN             1000000
#define PROPERTY(key, value) { BYTES_LITERAL(key), BYTES_LITERAL(value) }

static const char *const expressions[] = { "region = 'Hangzhou'", "price > 30.5",
    "TAGS IS NOT NULL AND TAGS IN ('created', 'paid', 'shipped')",
    "region IS NOT NULL AND price IS NOT NULL AND region = 'Hangzhou' AND price > 30.5",
    "(count BETWEEN 5 AND 9 OR vip = TRUE) AND KEYS CONTAINS '4711' AND user NOT STARTSWITH 't-'" };

static double seconds(void)
{
    struct timespec now;

    ASSERT(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now) == 0);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static double rate_of(const char *text, struct bytes body, struct arena *arena, uint32_t count)
{
    char sentence[FILTER_SENTENCE_BYTES];
    struct filter filter = { 0 };

    ASSERT(filter_sql_compile(bytes_from_text(text), arena, &filter.sql, sentence) == STATUS_OK);
    double begun = seconds();
    for (uint32_t i = 0; i < count; i++) {
        struct record_message message;

        ASSERT(record_message_peek(body, &message) == STATUS_OK);
        ASSERT(filter_matches(&filter, &message));
    }
    return count / (seconds() - begun);
}

int main(int argc, char **argv)
{
    const struct record_property properties[] = { PROPERTY("source", "web"),
        PROPERTY("user", "u-123456"), PROPERTY("currency", "CNY"), PROPERTY("count", "3"),
        PROPERTY("vip", "true"), PROPERTY("channel", "app"), PROPERTY("region", "Hangzhou"),
        PROPERTY("price", "149.90") };
    const struct bytes keys[] = { BYTES_LITERAL("order-4711"), BYTES_LITERAL("u-123456") };
    const char *mode = argc > 1 ? argv[1] : "";
    uint8_t space[512];
    struct writer out = writer_make(space, sizeof(space));
    struct arena arena;
    struct mem mem;
    bool is_slow = false;

    record_message_encode(&out, &(struct record_message){ .has_tag = true,
                                    .tag = BYTES_LITERAL("shipped"),
                                    .keys = keys,
                                    .key_count = ARRAY_COUNT(keys),
                                    .properties = properties,
                                    .property_count = ARRAY_COUNT(properties) });
    mem_init(&mem, 0);
    arena_init(&arena, &mem, MIB(1));
    for (size_t i = 0; i < ARRAY_COUNT(expressions); i++) {
        double rate = rate_of(expressions[i], bytes_after(writer_slice(&out), RECORD_HEADER_BYTES),
            &arena, strcmp(mode, "--smoke") == 0 ? 1000 : 2000000);

        printf("%10.0f a second  %s\n", rate, expressions[i]);
        is_slow |= rate < RATE_MIN;
    }
    arena_deinit(&arena);
    mem_deinit(&mem);
    return is_slow && strcmp(mode, "--judge") == 0;
}
