/* Goal: a table of delay levels is read as operators write it, has one stored form, and is refused
 * if a level would be missing or shifted. Method: tables of texts. */
#include "net/proto/delay_levels.h"

#include <criterion/criterion.h>

#include "base/text.h"

static struct delay_levels levels;
static char why[DELAY_LEVELS_WHY_BYTES];

static bool parse(const char *text)
{
    return delay_levels_parse(bytes_from_text(text), &levels, why);
}

Test(delay_levels, have_one_stored_form)
{
    static const char *const cases[][2] = { { "1s", "1s" }, { " 60s\t120m ,24h\r\n", "1m,2h,1d" },
        { "90s,1s", "90s,1s" }, { "3650d", "3650d" },
        { DELAY_LEVELS_DEFAULT, DELAY_LEVELS_DEFAULT } };
    char text[DELAY_LEVELS_TEXT_BYTES];

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_assert(parse(cases[i][0]), "%s: %s", cases[i][0], why);
        delay_levels_format(&levels, ',', text);
        cr_expect_str_eq(text, cases[i][1]);
    }
    delay_levels_format(NULL, ',', text);
    cr_expect_str_eq(text, DELAY_LEVELS_DEFAULT);
}

Test(delay_levels, name_the_invalid_level)
{
    static const char *const cases[][2] = { { "", "level 1" }, { "1s,,2s", "level 2" },
        { "1s,", "level 2" }, { "1s 2s 3", "level 3" }, { "0s", "level 1" }, { "s", "level 1" },
        { "1ms", "level 1" }, { "-1s", "level 1" }, { "3651d", "level 1" },
        { "4294967297s", "level 1" } };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_assert_not(parse(cases[i][0]), "%s", cases[i][0]);
        cr_expect_not_null(strstr(why, cases[i][1]), "%s: %s", cases[i][0], why);
    }
}

static bool parse_repeated(const char *word, unsigned count)
{
    char text[1024] = "";

    for (unsigned i = 0; i < count; i++)
        (void)text_format(text + strlen(text), sizeof(text) - strlen(text), "%s ", word);
    return parse(text);
}

Test(delay_levels, fit_a_row)
{
    cr_expect(parse_repeated("59s", DELAY_LEVELS_MAX), "%s", why);
    cr_expect_not(parse_repeated("1s", DELAY_LEVELS_MAX + 1));
    cr_expect_not(parse_repeated("101s", DELAY_LEVELS_MAX));
    cr_expect_not_null(strstr(why, "255 characters"));
}

Test(delay_levels, end_at_the_last_level)
{
    cr_assert(parse("2s 1h 3s"));
    cr_expect_eq(delay_levels_ms(&levels, 0), 0);
    cr_expect_eq(delay_levels_ms(&levels, 1), 2000);
    cr_expect_eq(delay_levels_ms(&levels, INT64_MAX), 3000);
    cr_expect_eq(delay_levels_longest_ms(&levels), 3600000);
    cr_expect_eq(delay_levels_ms(NULL, 19), 7200000);
}
