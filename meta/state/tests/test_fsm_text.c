/* The rewording of the state machine's refusals. */
#include <criterion/criterion.h>

#include "meta/state/fsm_text.h"

static bool becomes(const char *stored, const char *shown)
{
    char buffer[META_TEXT_BYTES_MAX];

    return bytes_equal_text(fsm_text_reword(bytes_from_text(stored), buffer), shown);
}

/* Goal: only whole phrases are replaced, wherever they are in the text. */
Test(fsm_text, phrases_are_replaced)
{
    cr_expect(becomes("", ""));
    cr_expect(becomes("no such topic", "no such topic"));
    cr_expect(becomes("user a is no admin", "user a is not an admin"));
    cr_expect(becomes("user a is no admi", "user a is no admi"));
    cr_expect(becomes("(type 6, permission 1, 4", "(type PRIORITY, permission read, 4"));
}

/* Goal: a text that would grow beyond the limit is shown as stored, not truncated. */
Test(fsm_text, a_long_text_stays_whole)
{
    static const char phrase[] = " is no admin";
    char stored[META_TEXT_BYTES_MAX];

    memset(stored, 'x', sizeof(stored));
    memcpy(stored + sizeof(stored) - sizeof(phrase), phrase, sizeof(phrase));
    cr_expect(becomes(stored, stored));
}
