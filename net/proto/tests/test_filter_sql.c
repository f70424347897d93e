/* Goal: every operator and typing rule of RocketMQ's SQL92 is a row here, and so is all that is
 * refused. Method: one message; each row is judged on it as a sender has it and as a log has it.
 * A row's value is told from three questions: E, NOT (E), and (E) OR TRUE, which only a failed
 * conversion makes false. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "net/proto/filter.h"

#define PROPERTY(key, value)                                                                       \
    { { (const uint8_t *)(key), sizeof(key) - 1 }, { (const uint8_t *)(value), sizeof(value) - 1 } }

enum truth { NO, YES, UNKNOWN, FAILS };

static const struct record_property properties[] = { PROPERTY("s", "hello"), PROPERTY("n", "7"),
    PROPERTY("m", "10"), PROPERTY("minus", "-3"), PROPERTY("plus", "+7"), PROPERTY("f", "2.5"),
    PROPERTY("e", "1e3"), PROPERTY("big", "9223372036854775807"),
    PROPERTY("huge", "9223372036854775808"), PROPERTY("yes", "True"), PROPERTY("no", "false"),
    PROPERTY("empty", ""), PROPERTY("quote", "it's"), PROPERTY("$a_1", "x"), PROPERTY("like", "x"),
    PROPERTY("blank", " 7 "), PROPERTY("nan", "NaN"), PROPERTY("city", "K\xc3\xb6ln"),
    PROPERTY("line", "\t2.5\r\n"), PROPERTY("float", "2.5f"), PROPERTY("twice", "2.5dD"),
    PROPERTY("zeros", "007") };
static const struct bytes keys[] = { { (const uint8_t *)"k1", 2 }, { (const uint8_t *)"k2", 2 } };
static const struct record_message message = { .has_tag = true,
    .tag = { (const uint8_t *)"red", 3 },
    .keys = keys,
    .key_count = ARRAY_COUNT(keys),
    .properties = properties,
    .property_count = ARRAY_COUNT(properties) };

static struct mem mem;
static struct arena arena;
static char sentence[FILTER_SENTENCE_BYTES];

static void set_up(void)
{
    mem_init(&mem, 0);
    arena_init(&arena, &mem, MIB(16));
}

static void tear_down(void)
{
    arena_deinit(&arena);
    mem_deinit(&mem);
}

TestSuite(filter_sql, .init = set_up, .fini = tear_down);

static bool matches(const char *text, const struct record_message *sent)
{
    const struct filter_sql *sql;
    struct record_message stored;
    struct record_frame frame;
    uint8_t space[1024];
    struct writer out = writer_make(space, sizeof(space));

    cr_assert_eq(filter_sql_compile(bytes_from_text(text), &arena, &sql, sentence), STATUS_OK,
        "%s: %s", text, sentence);
    record_message_encode(&out, sent);
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(record_next(&in, &frame), STATUS_OK);
    cr_assert_eq(record_message_peek(frame.body, &stored), STATUS_OK);
    const struct filter filter = { .sql = sql };
    bool is_match = filter_matches(&filter, sent);
    cr_assert_eq(filter_matches(&filter, &stored), is_match, "%s", text);
    /* Without any budget it pauses behind each comparison, and has to come to the same result. */
    enum filter_verdict verdict = FILTER_PAUSED;
    struct filter_memo memo;
    filter_memo_clear(&memo, &filter);
    for (uint32_t i = 0; i <= FILTER_SQL_TERMS_MAX && verdict == FILTER_PAUSED; i++)
        verdict = filter_test(&filter, &stored, &(int64_t){ 0 }, &memo);
    cr_assert_eq(verdict, is_match ? FILTER_MATCH : FILTER_MISS, "%s", text);
    return is_match;
}

static enum truth truth_of(const char *text, const struct record_message *sent)
{
    char other[256];

    if (matches(text, sent))
        return YES;
    cr_assert(text_format(other, sizeof(other), "NOT (%s)", text));
    if (matches(other, sent))
        return NO;
    cr_assert(text_format(other, sizeof(other), "(%s) OR TRUE", text));
    return matches(other, sent) ? UNKNOWN : FAILS;
}

static const struct {
    const char *text;
    enum truth truth;
} rows[] = {
    // clang-format off
    /* literals, names, keywords, comments */
    { "TRUE", YES }, { "false", NO }, { "NULL", UNKNOWN }, { "$a_1 = 'x'", YES },
    { "S = 'hello'", UNKNOWN }, { "n iS nOt NuLl aNd s In ('hello')", YES }, { "like = 'x'", YES },
    { "quote = 'it''s'", YES }, { "empty = ''", YES }, { "city = 'K\xc3\xb6ln'", YES },
    { "n = 7L", YES }, { "n = 7l", YES }, { "n > 0", YES }, { "big = 9223372036854775807", YES },
    { "big > 9223372036854775806", YES }, { "f = 2.5", YES }, { "f > .5", YES }, { "f < 3.", YES },
    { "f = 25E-1", YES }, { "f = 0.25e+1", YES }, { "n = 7 -- seven", YES },
    { "n -- seven\n= 7", YES }, { "n /* a * b **/ =\t7\r\n\f", YES }, { "s = '--'", NO },
    /* = and <> */
    { "s = 'hello'", YES }, { "s = 'Hello'", NO }, { "'hello' = s", YES }, { "s <> 'hello'", NO },
    { "s <> 'x'", YES }, { "n = '07'", NO }, { "n = plus", NO }, { "s = s", YES }, { "1 = 1.0", YES },
    { "(n = 7) = TRUE", YES }, { "(n = 7) = 1", NO },
    /* a property becomes the number or Boolean that it is compared with */
    { "n = 7", YES }, { "7 = n", YES }, { "n <> 7", NO }, { "plus = 7", YES }, { "n = 7.0", YES },
    { "e = 1000.0", YES }, { "blank = 7.0", YES }, { "blank = 7", FAILS }, { "s = 7", FAILS },
    { "s <> 7", FAILS }, { "7 = s", FAILS }, { "s > 1.5", FAILS }, { "empty = 0", FAILS },
    { "empty = 0.0", FAILS }, { "f > 2", FAILS }, { "huge > 0", FAILS }, { "huge > 0.0", YES },
    { "nan > 0.0", FAILS }, { "yes = TRUE", YES }, { "TRUE = yes", YES }, { "no = FALSE", YES },
    { "s = FALSE", YES }, { "s = TRUE", NO }, { "yes", NO }, { "none", UNKNOWN },
    { "line = 2.5", YES }, { "float = 2.5", YES }, { "twice = 2.5", FAILS }, { "zeros = 7", YES },
    /* order */
    { "n > 6", YES }, { "n > 7", NO }, { "n >= 7", YES }, { "n >= 8", NO }, { "n < 8", YES },
    { "n < 7", NO }, { "n <= 7", YES }, { "n <= 6", NO }, { "8 > n", YES }, { "m > n", YES },
    { "f < n", YES }, { "s > n", FAILS }, { "n > s", FAILS },
    /* signs */
    { "minus = -3", YES }, { "minus < -2.5", YES }, { "n = +7", YES }, { "n = - -7", YES },
    { "-n = -7", UNKNOWN },
    /* BETWEEN */
    { "n BETWEEN 7 AND 9", YES }, { "n BETWEEN 1 AND 7", YES }, { "n BETWEEN 8 AND 9", NO },
    { "n BETWEEN 1 AND 6", NO }, { "f BETWEEN 2.0 AND 3.0", YES }, { "n BETWEEN minus AND m", YES },
    { "minus BETWEEN -5 AND -1", YES }, { "n NOT BETWEEN 7 AND 9", NO },
    { "n NOT BETWEEN 8 AND 9", YES }, { "s BETWEEN 1 AND 2", FAILS },
    { "n BETWEEN none AND 9", UNKNOWN }, { "n BETWEEN none AND 6", NO },
    { "n BETWEEN 1 AND 9 AND s = 'x'", NO },
    /* IN */
    { "s IN ('a', 'hello')", YES }, { "s IN ('a')", NO }, { "s NOT IN ('a', 'b')", YES },
    { "s NOT IN ('a', 'b', 'hello')", NO }, { "n IN ('7')", YES }, { "n IN ('7.0')", NO },
    /* parts of strings */
    { "s CONTAINS 'ell'", YES }, { "s CONTAINS 'elo'", NO }, { "s NOT CONTAINS 'ell'", NO },
    { "s NOT CONTAINS 'x'", YES }, { "s STARTSWITH 'he'", YES }, { "s STARTSWITH 'el'", NO },
    { "s NOT STARTSWITH 'he'", NO }, { "s NOT STARTSWITH 'hello!'", YES },
    { "s ENDSWITH 'lo'", YES }, { "s ENDSWITH 'll'", NO }, { "s NOT ENDSWITH 'lo'", NO },
    { "s NOT ENDSWITH 'x'", YES }, { "s CONTAINS ''", NO }, { "s NOT CONTAINS ''", NO },
    /* what is missing */
    { "none IS NULL", YES }, { "none IS NOT NULL", NO }, { "s IS NULL", NO },
    { "empty IS NOT NULL", YES }, { "none = 'x'", UNKNOWN }, { "none <> 'x'", UNKNOWN },
    { "none = 1", UNKNOWN }, { "none = TRUE", UNKNOWN }, { "none > 1", UNKNOWN },
    { "1 > none", UNKNOWN }, { "none BETWEEN 1 AND 2", UNKNOWN },
    { "none NOT BETWEEN 1 AND 2", UNKNOWN }, { "none IN ('a')", UNKNOWN },
    { "none NOT IN ('a')", UNKNOWN }, { "none CONTAINS 'a'", NO }, { "none NOT CONTAINS 'a'", NO },
    { "s = none", NO }, { "none = neither", YES },
    /* three values */
    { "TRUE AND TRUE", YES }, { "TRUE AND FALSE", NO }, { "TRUE AND NULL", UNKNOWN },
    { "NULL AND FALSE", NO }, { "FALSE AND NULL", NO }, { "NULL AND NULL", UNKNOWN },
    { "FALSE OR FALSE", NO }, { "FALSE OR TRUE", YES }, { "NULL OR TRUE", YES },
    { "TRUE OR NULL", YES }, { "FALSE OR NULL", UNKNOWN }, { "NULL OR FALSE", UNKNOWN },
    { "NOT TRUE", NO }, { "NOT FALSE", YES }, { "NOT NULL", UNKNOWN }, { "NOT NOT TRUE", YES },
    /* a failure ends it, unless it was decided before */
    { "s = 1 OR TRUE", FAILS }, { "TRUE OR s = 1", YES }, { "FALSE AND s = 1", NO },
    { "NULL AND s = 1", FAILS }, { "(s = 1) IS NULL", FAILS },
    /* what binds tighter */
    { "TRUE OR TRUE AND FALSE", YES }, { "(TRUE OR TRUE) AND FALSE", NO },
    { "FALSE AND FALSE = FALSE", NO }, { "TRUE = n > 6", YES }, { "NOT FALSE AND FALSE", NO },
    { "NOT (s = 'x')", YES }, { "NOT s = 'x'", FAILS },
    /* the tag and the keys */
    { "TAGS = 'red'", YES }, { "TAGS IS NOT NULL AND TAGS IN ('blue', 'red')", YES },
    { "tags = 'red'", UNKNOWN }, { "KEYS = 'k1 k2'", YES }, { "KEYS = 'k1'", NO },
    { "KEYS CONTAINS 'k2' AND KEYS STARTSWITH 'k1'", YES },
    // clang-format on
};

Test(filter_sql, rows)
{
    for (unsigned i = 0; i < ARRAY_COUNT(rows); i++) {
        char line[256];

        cr_assert(text_format(line, sizeof(line), "%s\n", rows[i].text)); /* ends a comment */
        cr_expect_eq(truth_of(line, &message), rows[i].truth, "%s", rows[i].text);
        cr_expect_eq(matches(rows[i].text, &message), rows[i].truth == YES, "%s", rows[i].text);
    }
    cr_assert(
        matches("TAGS IS NULL AND KEYS IS NULL AND s IS NULL", &(struct record_message){ 0 }));
}

Test(filter_sql, the_id_and_the_message_group_have_their_classic_names)
{
    struct record_message sent = message;

    sent.message_id = BYTES_LITERAL("id");
    cr_expect(matches("UNIQ_KEY = 'id' AND __SHARDINGKEY IS NULL", &sent));
    sent.message_group = BYTES_LITERAL("g");
    sent.has_message_group = true;
    cr_expect(matches("__SHARDINGKEY = 'g'", &sent));
}

static void refused(struct bytes text, const char *words)
{
    const struct filter_sql *sql = NULL;

    cr_expect_eq(filter_sql_compile(text, &arena, &sql, sentence), STATUS_INVALID, "%.40s",
        (const char *)text.base);
    cr_expect(strstr(sentence, words) != NULL, "%.40s: %s", (const char *)text.base, sentence);
    cr_expect(text_is_utf8(bytes_from_text(sentence)));
    cr_expect_null(sql);
}

Test(filter_sql, refusals_say_what_to_do)
{
    static const char *const cases[][2] = { { "", "write TRUE" }, { " ", "missing at the end" },
        { "a =", "missing at the end" }, { "(a = 1", "missing at the end" },
        { "a = 1)", "at byte 6 ()): this cannot stand here" }, { "a = 1 b", "cannot stand" },
        { "a LIKE 'x%'", "at byte 3 (LIKE): there is no LIKE" }, { "a not like 'x'", "no LIKE" },
        { "a + 1 > 2", "no arithmetic" }, { "a > 2 -1", "no arithmetic" },
        { "a * 2 > 1", "no arithmetic" }, { "a / 2 > 1", "no arithmetic" },
        { "a % 2 = 1", "no arithmetic" }, { "upper(a) = 'X'", "no functions" },
        { "a != 1", "write <>" }, { "a == 1", "write =" }, { "a || b", "type TAG" },
        { "a = \"x\"", "single quotes" }, { "a = 'x", "no closing quote" },
        { "a = 1 /* x", "has no end" }, { "a.b = 1", "no meaning" },
        { "\xc3\xa4 = 1", "no meaning" }, { "a = 1 '\xc3\xa4'", "cannot stand" },
        { "a = 007", "leading 0" }, { "a = 9223372036854775808", "64 bits" },
        { "a = 1e999", "too large" }, { "a > 'x'", "compare numbers" },
        { "'1' <= a", "compare numbers" }, { "a > TRUE", "compare numbers" },
        { "a < NULL", "compare numbers" }, { "1 < a < 3", "compare numbers" },
        { "a BETWEEN 1 AND 'b'", "compare numbers" }, { "a BETWEEN 2 AND 1", "lower number first" },
        { "a = NULL", "IS NULL" }, { "NULL <> a", "IS NULL" }, { "TRUE = 1", "TRUE and FALSE" },
        { "a IN (1)", "strings only" }, { "a IN ('a', 2)", "strings only" },
        { "a IN ()", "cannot stand" }, { "'a' IN ('a')", "IN must follow" },
        { "a CONTAINS b", "cannot stand" }, { "7", "a condition" },
        { "'a' OR TRUE", "a condition" }, { "TRUE AND -a", "a condition" },
        { "NOT 1", "a condition" } };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++)
        refused(bytes_from_text(cases[i][0]), cases[i][1]);
    refused(BYTES_LITERAL("a = 1\0"), "no meaning");
}

/* `before` and `behind` so many times around `middle`. */
static const char *repeated(const char *before, const char *middle, const char *behind, int count)
{
    size_t size_bytes = (strlen(before) + strlen(behind)) * (size_t)count + strlen(middle) + 1;
    char *text = (char *)arena_alloc(&arena, size_bytes), *end = text;

    for (int i = 0; i < 2 * count + 1; i++)
        end = stpcpy(end, i < count ? before : i == count ? middle : behind);
    return text;
}

Test(filter_sql, limits)
{
    cr_assert(matches(repeated("(", "n = 7", ")", FILTER_SQL_DEPTH_MAX), &message));
    cr_assert(matches(repeated("FALSE OR TRUE AND (", "TRUE", ")", 32), &message));
    refused(bytes_from_text(repeated("(", "n = 7", ")", FILTER_SQL_DEPTH_MAX + 1)), "nested");
    refused(bytes_from_text(repeated("(", "n = 7", ")", 1000)), "nested");
    refused(bytes_from_text(repeated("NOT ", "TRUE", "", 100)), "nested");
    refused(bytes_from_text(repeated("NOT ", "TRUE", "", 1000)), "nested");
    refused(bytes_from_text(repeated("", "a", " IS NULL", 1000)), "nested");
    cr_assert(matches(repeated("n = 1 OR ", "n = 7", "", 600), &message));
    refused(bytes_from_text(repeated("n = 1 OR ", "n = 7", "", 700)), "more than 2048");
    cr_assert(matches(repeated(" ", "TRUE", "", FILTER_SQL_BYTES_MAX - 4), &message));
    refused(bytes_from_text(repeated(" ", "TRUE", "", FILTER_SQL_BYTES_MAX - 3)), "longer than");
    refused(bytes_from_text(repeated("n = 1 OR ", "TRUE", "", 7300)), "longer than");
}

Test(filter_sql, without_memory)
{
    const struct filter_sql *sql;
    enum status status = STATUS_OVERLOAD;

    for (size_t limit_bytes = 0; status != STATUS_OK; limit_bytes += 16) {
        struct arena small;

        arena_init(&small, &mem, limit_bytes);
        status = filter_sql_compile(
            BYTES_LITERAL("a IN ('it''s') OR NOT b AND c BETWEEN 1 AND 2"), &small, &sql, sentence);
        cr_assert(status == STATUS_OVERLOAD || (status == STATUS_OK && limit_bytes > 0));
        arena_deinit(&small);
    }
}

Test(filter_sql, travels_and_is_checked_again)
{
    struct filter filter = { .tags = keys, .tag_count = 2 }, found;
    uint8_t space[64];
    struct writer out = writer_make(space, sizeof(space));

    filter_encode(&out, &filter); /* tags alone are what they were before format 10 */
    cr_assert(bytes_equal(writer_slice(&out), BYTES_LITERAL("\2\0\2\0k1\2\0k2")));
    filter = (struct filter){ 0 };
    cr_assert_eq(
        filter_sql_compile(BYTES_LITERAL("n>6"), &arena, &filter.sql, sentence), STATUS_OK);
    out = writer_make(space, sizeof(space));
    filter_encode(&out, &filter);
    struct bytes encoded = writer_slice(&out);
    cr_assert(bytes_equal(encoded, BYTES_LITERAL("\xff\xff\2\3\0n>6")));
    cr_assert_leq(encoded.size_bytes, filter_bytes(&filter));
    cr_assert_eq(filter_decode(&(struct reader){ encoded }, &arena, &found), STATUS_OK);
    cr_assert(filter_matches(&found, &message));
    cr_assert(!filter_matches(&found, &(struct record_message){ 0 }));
    for (size_t cut = 0; cut < encoded.size_bytes; cut++)
        cr_assert_neq(filter_decode(&(struct reader){ { space, cut } }, &arena, &found), STATUS_OK);
    space[6] = '*';
    cr_assert_eq(filter_decode(&(struct reader){ encoded }, &arena, &found), STATUS_INVALID);
    space[2] = 0x80;
    cr_assert_eq(filter_decode(&(struct reader){ encoded }, &arena, &found), STATUS_INVALID);
}

Test(filter_sql, priority_and_a_lite_client_travel)
{
    const struct filter filter = { .is_by_priority = true, .priority_min = 5, .lite_client = 9 };
    uint8_t space[64];
    struct writer out = writer_make(space, filter_bytes(&filter));
    struct filter found;

    filter_encode(&out, &filter);
    cr_assert(bytes_equal(writer_slice(&out), BYTES_LITERAL("\xff\xff\x0c\5\0\x09\0\0\0\0\0\0\0")));
    cr_assert_eq(filter_decode(&(struct reader){ writer_slice(&out) }, &arena, &found), STATUS_OK);
    cr_assert(found.is_by_priority && found.priority_min == 5 && found.lite_client == 9);
}

Test(filter_sql, one_expensive_message_takes_many_budgets)
{
    static const uint8_t text[12000] = { 0 };
    const struct record_property property = { BYTES_LITERAL("s"), bytes_make(text, sizeof(text)) };
    const struct record_message large = { .properties = &property, .property_count = 1 };
    enum filter_verdict verdict = FILTER_PAUSED;
    struct filter filter = { 0 };
    struct filter_memo memo;
    uint32_t call_count = 0;

    cr_assert_eq(
        filter_sql_compile(bytes_from_text(repeated("s CONTAINS 'x' OR ", "TRUE", "", 500)), &arena,
            &filter.sql, sentence),
        STATUS_OK);
    cr_assert_eq(filter_test(&filter, &large, &(int64_t){ 500000 }, NULL), FILTER_PAUSED);
    filter_memo_clear(&memo, &filter);
    for (; verdict == FILTER_PAUSED; call_count++) {
        int64_t budget = 500000;

        verdict = filter_test(&filter, &large, &budget, &memo);
        cr_assert_gt(budget, -5000);
    }
    cr_assert_eq(verdict, FILTER_MATCH);
    cr_assert_eq(call_count, 50);
}

static void expect_described(const struct filter *filter, size_t size_bytes, const char *wanted)
{
    uint8_t encoded[256], text[64];
    struct writer bytes = writer_make(encoded, sizeof(encoded)),
                  out = writer_make(text, size_bytes);

    filter_encode(&bytes, filter);
    cr_assert_eq(filter_describe(writer_slice(&bytes), &out), filter->sql != NULL);
    cr_assert(bytes_equal_text(writer_slice(&out), wanted), "%s", wanted);
}

Test(filter_sql, ids_and_descriptions)
{
    const struct bytes tags[] = { BYTES_LITERAL("a"), BYTES_LITERAL("b\xc3\xa4rchen"),
        BYTES_LITERAL("a") };
    const struct filter all = { .is_by_priority = true }, one = { .tags = tags, .tag_count = 1 },
                        two = { .tags = tags, .tag_count = 2 };
    struct filter sql = { 0 };

    cr_assert_eq(filter_sql_compile(BYTES_LITERAL("a"), &arena, &sql.sql, sentence), STATUS_OK);
    cr_assert_eq(filter_id(&all), 0);
    cr_assert_eq(filter_id(&one), UINT64_C(0xe6c632b61e964e1f), "logs have it");
    cr_assert_eq(filter_id(&two), filter_id(&(struct filter){ .tags = tags + 1, .tag_count = 2 }));
    cr_assert_neq(filter_id(&sql), filter_id(&one));
    expect_described(&(struct filter){ 0 }, 64, "*");
    expect_described(&sql, 64, "a");
    expect_described(&two, 64, "a || b\xc3\xa4rchen");
    expect_described(&two, 10, "a || b...");
}
