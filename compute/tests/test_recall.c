/* Recall handles: what comes back is what went out; every changed letter, another instance, an
 * unknown key and a receipt are refused. */
#include "compute/recall.h"

#include <criterion/criterion.h>

#include "compute/receipt.h"

static const struct meta_receipt_key keys[2] = { { 7, { 1, 2, 3 } }, { 6, { 9, 9 } } };

Test(recall, handles)
{
    const struct meta_receipt_key rotated[2] = { { 8, { 4 } }, keys[0] };
    const struct meta_receipt_key others[2] = { { 7, { 5 } }, { 0, { 0 } } };
    struct recall made = { { 5 }, { 101 }, 3, UINT64_MAX, 1800000000000, 42, "" }, read;
    char text[RECALL_TEXT_BYTES];

    memset(made.message_id, 'A', NAME_BYTES_MAX);
    recall_encode(&made, keys, text);
    cr_assert_eq(recall_decode(bytes_from_text(text), made.instance, rotated, &read), STATUS_OK);
    cr_expect(read.topic.value == 101 && read.shard == 3 && read.timer == UINT64_MAX);
    cr_expect(read.due_ms == made.due_ms && read.key == 42);
    cr_expect_str_eq(read.message_id, made.message_id);
    cr_expect_eq(recall_decode(bytes_from_text(text), made.instance, others, &read), STATUS_DENIED);
    cr_expect_eq(recall_decode(bytes_from_text(text), (struct instance_id){ 6 }, keys, &read),
        STATUS_DENIED);
    for (size_t i = 0; text[i + 1] != 0; i++) {
        char letter = text[i];

        cr_assert_neq(recall_decode(bytes_make(text, i), made.instance, keys, &read), STATUS_OK);
        text[i] = letter == 'x' ? 'y' : 'x';
        cr_assert_neq(recall_decode(bytes_from_text(text), made.instance, keys, &read), STATUS_OK);
        text[i] = letter;
    }
    receipt_encode(NULL, &(struct receipt){ .instance = made.instance }, keys, text);
    cr_expect_eq(recall_decode(bytes_from_text(text), made.instance, keys, &read), STATUS_INVALID);
}
