/* See seal_row.h. Receipt keys are sealed as they lie in the row: twice an id and its key. A
 * user's old secret follows its current one, after a zero byte. */
#include "meta/security/seal_row.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/hmac.h"

#define PURPOSE_BYTES (32 + NAME_BYTES_MAX)

static_assert(NAME_BYTES_MAX + SEAL_OVERHEAD_BYTES + SEAL_PERMIT_BYTES <= META_SEALED_BYTES_MAX,
    "any secret fits");

/* By what a command knows of the row before it is applied. Only a move changes that. */
static struct bytes purpose_of(const struct meta_row *row, uint8_t bytes[PURPOSE_BYTES])
{
    struct writer out = writer_make(bytes, PURPOSE_BYTES);

    if (row->table == META_TABLE_USER) {
        writer_bytes(&out, BYTES_LITERAL("user/"));
        writer_u64_le(&out, row->user.instance.value);
        writer_bytes(&out, row->user.access_key);
    } else {
        writer_bytes(&out, BYTES_LITERAL("receipts/"));
        writer_bytes(&out, row->instance.name);
    }
    ASSERT(!out.failed);
    return writer_slice(&out);
}

void seal_row_wrap(struct env *env, const struct seal_key *key, struct meta_row *row,
    struct seal_row_scratch *scratch)
{
    struct writer out = writer_make(scratch->bytes, sizeof(scratch->bytes));
    uint8_t purpose[PURPOSE_BYTES], bytes[NAME_BYTES_MAX];
    struct writer plain = writer_make(bytes, sizeof(bytes));

    if (!meta_row_has_secrets(row))
        return;
    if (row->table == META_TABLE_USER)
        writer_bytes(&plain, row->user.secret_key);
    else
        writer_copy(&plain, row->instance.receipt_keys, sizeof(row->instance.receipt_keys));
    if (row->table == META_TABLE_USER && row->user.old_secret_key.size_bytes > 0 &&
        seal_row_has_space(&row->user)) {
        writer_u8(&plain, 0);
        writer_bytes(&plain, row->user.old_secret_key);
    }
    ASSERT(!plain.failed);
    seal_wrap(env, key, purpose_of(row, purpose), writer_slice(&plain), &out);
    explicit_bzero(bytes, sizeof(bytes));
    ASSERT(!out.failed);
    meta_row_set_sealed(row, writer_slice(&out));
}

/* Makes a moved user what it was when its secret was sealed. It then borrows from `scratch`. */
static MUST_USE enum status undo_move(
    const struct seal_key *key, struct meta_user *user, struct seal_row_scratch *scratch)
{
    uint64_t origin = seal_origin(user->sealed, user->instance.value);
    struct writer out = writer_make(scratch->bytes, sizeof(scratch->bytes));

    seal_permit_make(key, origin, user->instance.value, &out);
    if (!hmac_equal(out.base, seal_permit_of(user->sealed).base, SEAL_PERMIT_BYTES))
        return STATUS_CORRUPT;
    out = writer_make(scratch->bytes, sizeof(scratch->bytes));
    seal_permit_set(user->sealed, BYTES_NONE, &out);
    user->sealed = writer_slice(&out);
    user->instance.value = origin;
    return STATUS_OK;
}

static void split_secrets(struct bytes plain, struct meta_user *user)
{
    size_t size_bytes = strnlen((const char *)plain.base, plain.size_bytes);

    user->secret_key = bytes_make(plain.base, size_bytes);
    if (size_bytes < plain.size_bytes && user->old_until_ms != 0)
        user->old_secret_key = bytes_after(plain, size_bytes + 1);
}

enum status seal_row_unwrap(
    const struct seal_file *file, struct meta_row *row, struct seal_row_scratch *scratch)
{
    struct writer out = writer_make(scratch->bytes, NAME_BYTES_MAX);
    struct bytes sealed = meta_row_sealed(row);
    uint8_t purpose[PURPOSE_BYTES];

    if (sealed.size_bytes == 0)
        return STATUS_OK;
    const struct seal_key *key = seal_file_find(file, seal_fingerprint(sealed));
    if (key == NULL)
        return STATUS_DENIED;
    struct meta_row original = *row;
    struct seal_row_scratch unmoved;

    if (row->table == META_TABLE_USER && seal_permit_of(sealed).size_bytes > 0)
        TRY(undo_move(key, &original.user, &unmoved));
    if (seal_unwrap(key, purpose_of(&original, purpose), meta_row_sealed(&original), &out) !=
            STATUS_OK ||
        (row->table == META_TABLE_INSTANCE && out.used_bytes != sizeof(row->instance.receipt_keys)))
        return STATUS_CORRUPT;
    meta_row_hide_secrets(row);
    if (row->table == META_TABLE_USER)
        split_secrets(writer_slice(&out), &row->user);
    else
        memcpy(row->instance.receipt_keys, out.base, out.used_bytes);
    return STATUS_OK;
}
