/* Goal: the largest cursor survives its text, and a damaged text is refused.
 * Method: cursors made by hand. */
#include "tools/admin/messages/tail_cursor.h"

#include <criterion/criterion.h>

Test(tail_cursor, survives_its_text)
{
    static struct tail_cursor cursor, back;
    char text[TAIL_CURSOR_TEXT_BYTES];

    cursor.topic.value = UINT64_MAX;
    cursor.shard_count = SHARDS_PER_INSTANCE_MAX;
    for (uint32_t i = 0; i < cursor.shard_count; i++) {
        cursor.positions[i] = UINT64_MAX - i;
        cursor.numbers[i] = UINT32_MAX - i;
    }
    tail_cursor_format(&cursor, text);
    cr_assert_eq(tail_cursor_parse(bytes_from_text(text), &back), STATUS_OK);
    cr_expect(back.topic.value == UINT64_MAX && back.shard_count == cursor.shard_count);
    cr_expect_arr_eq(back.positions, cursor.positions, sizeof(cursor.positions));
    cr_expect_arr_eq(back.numbers, cursor.numbers, sizeof(cursor.numbers));
    for (size_t size_bytes = 0; size_bytes < strlen(text); size_bytes += 97)
        cr_expect_neq(tail_cursor_parse(bytes_make(text, size_bytes), &back), STATUS_OK);
    cr_expect_neq(tail_cursor_parse(BYTES_LITERAL("newest"), &back), STATUS_OK);
}
