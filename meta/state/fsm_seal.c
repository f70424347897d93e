/* See fsm_seal.h. The leader seals; here sealed bytes are only moved, so no key is needed. */
#include "meta/state/fsm_seal.h"

#include "meta/security/seal.h"
#include "meta/state/fsm_call.h"

#define ITEM_KEY   1
#define ITEM_BYTES 9

enum status fsm_seal_read(struct store *store, struct arena *arena, struct fsm_seal *out)
{
    struct reader in;
    struct fsm_seal seal = { 0 };
    enum status status = store_item_get(store, arena, STORE_KIND_SEAL, ITEM_KEY, &in.rest);

    if (status != STATUS_NOT_FOUND) {
        TRY(status);
        if (reader_u8(&in, &seal.phase) != STATUS_OK || seal.phase > FSM_SEAL_COMPLETE ||
            reader_u64_le(&in, &seal.fingerprint) != STATUS_OK)
            return STATUS_CORRUPT;
    }
    *out = seal;
    return STATUS_OK;
}

bool fsm_seal_is_due(const struct meta_row *row, uint64_t fingerprint)
{
    struct bytes sealed = meta_row_sealed(row);

    return meta_row_has_secrets(row) ||
           (sealed.size_bytes > 0 && seal_fingerprint(sealed) != fingerprint);
}

struct search {
    uint64_t fingerprint;
    bool is_found;
};

static bool search_visit(void *context, const struct meta_row *row)
{
    struct search *search = (struct search *)context;

    search->is_found |= fsm_seal_is_due(row, search->fingerprint);
    return !search->is_found;
}

/* The answer to `user create` or `user rotate` is remembered with its secret. It gets the user's
 * sealed one instead: forgetting it would let the command be applied twice. */
static MUST_USE enum status seal_answer(
    struct fsm_call *call, uint64_t fingerprint, uint64_t index, struct bytes remembered)
{
    struct meta_answer answer;
    struct meta_row row, now;
    struct bytes payload = fsm_remembered_payload(remembered);

    if (meta_answer_decode(payload, &answer) != STATUS_OK || answer.row_count != 1)
        return STATUS_OK;
    size_t head_bytes = remembered.size_bytes - reader_left(&answer.rows);
    if (meta_row_decode(&answer.rows, &row) != STATUS_OK || !fsm_seal_is_due(&row, fingerprint))
        return STATUS_OK;
    meta_row_hide_secrets(&row);
    if (row.table == META_TABLE_USER && !row.deleted) {
        enum status status =
            store_get(call->store, call->arena, META_TABLE_USER, row.user.id.value, 0, &now);

        if (status == STATUS_OK)
            row.user.sealed = now.user.sealed;
        else if (status != STATUS_NOT_FOUND)
            return status;
    }
    uint8_t bytes[STORE_ANSWER_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    writer_copy(&out, remembered.base, head_bytes);
    meta_row_encode(&out, &row);
    ASSERT(!out.failed);
    return store_request_replace(call->store, index, writer_slice(&out));
}

static MUST_USE enum status complete(struct fsm_call *call, uint64_t fingerprint)
{
    struct search search = { .fingerprint = fingerprint };
    struct bytes remembered;

    TRY(store_all(call->store, META_TABLE_INSTANCE, search_visit, &search));
    TRY(store_all(call->store, META_TABLE_USER, search_visit, &search));
    if (search.is_found)
        return fsm_call_refuse(call, STATUS_CONFLICT, "not all secrets are sealed yet");
    for (uint64_t index = 0; !BUG(call, answers_stay_plain);) {
        arena_reset(call->arena);
        enum status status = store_request_next(call->store, call->arena, &index, &remembered);
        if (status == STATUS_NOT_FOUND)
            break;
        TRY(status);
        TRY(seal_answer(call, fingerprint, index, remembered));
    }
    return STATUS_OK;
}

enum status fsm_seal_step(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    struct fsm_seal now, next;
    uint64_t seen;
    uint8_t bytes[ITEM_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (reader_u8(&in, &next.phase) != STATUS_OK ||
        reader_u64_le(&in, &next.fingerprint) != STATUS_OK ||
        reader_u64_le(&in, &seen) != STATUS_OK || next.fingerprint == 0 ||
        next.phase > FSM_SEAL_COMPLETE)
        return fsm_call_refuse(call, STATUS_INVALID, "no key is named");
    TRY(fsm_seal_read(call->store, call->arena, &now));
    bool follows = next.phase == FSM_SEAL_ANNOUNCED
                       ? next.fingerprint != now.fingerprint
                       : next.fingerprint == now.fingerprint && next.phase == now.phase + 1;
    if (seen != now.fingerprint || !follows)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the key has changed meanwhile");
    if (next.phase == FSM_SEAL_COMPLETE)
        TRY(complete(call, now.fingerprint));
    writer_u8(&out, next.phase);
    writer_u64_le(&out, next.fingerprint);
    return store_item_put(call->store, STORE_KIND_SEAL, ITEM_KEY, writer_slice(&out));
}

/* A row that was deleted, or given a new secret, since the leader read it stays as it is. */
enum status fsm_seal_rows(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    struct fsm_seal seal;
    struct bytes sealed;
    struct meta_row row;
    uint64_t id;
    uint8_t table;

    TRY(fsm_seal_read(call->store, call->arena, &seal));
    if (seal.phase != FSM_SEAL_IN_FORCE)
        return fsm_call_refuse(call, STATUS_CONFLICT, "no secrets are being sealed");
    while (reader_u8(&in, &table) == STATUS_OK && reader_u64_le(&in, &id) == STATUS_OK &&
           reader_blob(&in, META_SEALED_BYTES_MAX, &sealed) == STATUS_OK) {
        if ((table != META_TABLE_USER && table != META_TABLE_INSTANCE) ||
            seal_fingerprint(sealed) != seal.fingerprint)
            continue;
        enum status status =
            store_get(call->store, call->arena, (enum meta_table)table, id, 0, &row);
        if (status == STATUS_NOT_FOUND)
            continue;
        TRY(status);
        if (!fsm_seal_is_due(&row, seal.fingerprint))
            continue;
        meta_row_set_sealed(&row, sealed);
        TRY(store_put(call->store, &row));
    }
    return STATUS_OK;
}
