/* Goal: the parser classifies every form of argument. Method: a line is parsed, and what the parser
 * returned is written in a notation that the test compares. Only --count and -n take values. */
#include <criterion/criterion.h>

#include "base/config/flags.h"
#include "base/text.h"

#define LINE_BYTES 256

static void describe(const char *line, bool has_terminator, char *out)
{
    char copy[LINE_BYTES], *argv[16], *rest = copy;
    struct flags flags = { .argv = argv, .has_terminator = has_terminator };
    struct flags_argument argument;

    cr_assert(text_copy(copy, sizeof(copy), bytes_from_text(line)));
    while (rest != NULL)
        argv[flags.argc++] = strsep(&rest, " ");
    out[0] = 0;
    while (flags_next(&flags, &argument)) {
        const char *kind = argument.is_flag ? "unknown" : "operand", *text = argument.text;
        size_t used = strlen(out);

        if (flags_match(&argument, "count", 'n')) {
            text = flags_take_value(&flags, &argument);
            kind = text != NULL ? "count" : "missing";
        } else if (flags_match_switch(&argument, "yes", 0)) {
            kind = "switch";
        }
        cr_assert(text_format(out + used, LINE_BYTES - used, "%s(%s)", kind, text ? text : ""));
    }
}

Test(flags, forms)
{
    static const struct {
        const char *line;
        bool has_terminator;
        const char *expected;
    } rows[] = {
        { "--count 1 --count=2 -n 3", true, "count(1)count(2)count(3)" },
        { "--count= --count=a=b", true, "count()count(a=b)" },
        { "--count --yes -n -1 -n -- --yes", true, "count(--yes)count(-1)count(--)switch(--yes)" },
        { "a --count", true, "operand(a)missing()" },
        { "-  count", true, "operand(-)operand()operand(count)" },
        { "--yes --yes=true -y", true, "switch(--yes)unknown(--yes=true)unknown(-y)" },
        { "--cou --counts --n", true, "unknown(--cou)unknown(--counts)unknown(--n)" },
        { "-n3 -n=3 -count --=1", true, "unknown(-n3)unknown(-n=3)unknown(-count)unknown(--=1)" },
        { "-- --yes -- -n", true, "operand(--yes)operand(--)operand(-n)" },
        { "a --", true, "operand(a)" },
        { "-- --yes", false, "unknown(--)switch(--yes)" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        char found[LINE_BYTES];

        describe(rows[i].line, rows[i].has_terminator, found);
        cr_expect_str_eq(found, rows[i].expected, "%s: %s", rows[i].line, found);
    }
}
