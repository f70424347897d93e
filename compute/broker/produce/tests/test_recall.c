/* Recall handles: what comes back is what went out; every changed letter, another instance, an
 * unknown key and a receipt are refused. */
#include "compute/broker/produce/recall.h"

#include <criterion/criterion.h>

#include "compute/broker/consume/receipt.h"
#include "net/proto/backup.h"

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

Test(recall, a_restored_key_takes_old_handles_and_no_old_receipts)
{
    const struct meta_receipt_key before[2] = { { 1, { 1 } }, { 0, { 0 } } };
    const struct meta_receipt_key once[2] = { { 1, { 2 } }, { BACKUP_KEY_ID, { 1 } } };
    const struct meta_receipt_key twice[2] = { { 1, { 3 } }, { BACKUP_KEY_ID, { 1 } } };
    const struct meta_receipt_key other[2] = { { 1, { 4 } }, { BACKUP_KEY_ID, { 5 } } };
    const struct instance_id restored = { 9 };
    struct recall made = { .instance = { 5 } }, read;
    struct receipt receipt = { .instance = made.instance };
    char text[RECALL_TEXT_BYTES];

    recall_encode(&made, before, text);
    cr_expect_eq(recall_decode(bytes_from_text(text), restored, once, &read), STATUS_OK);
    cr_expect_eq(recall_decode(bytes_from_text(text), made.instance, other, &read), STATUS_DENIED);
    recall_encode(&made, once, text);
    cr_expect_eq(recall_decode(bytes_from_text(text), restored, twice, &read), STATUS_OK);
    cr_expect_eq(recall_decode(bytes_from_text(text), made.instance, before, &read), STATUS_DENIED);
    receipt_encode(NULL, &receipt, before, text);
    cr_expect_eq(
        receipt_decode(NULL, bytes_from_text(text), made.instance, once, &receipt), STATUS_DENIED);
}
