/* See fsm_logout.h. */
#include "meta/state/logins/fsm_logout.h"

#include "base/checksum.h"
#include "meta/state/fsm_call.h"

#define KEPT_MS   86400000u /* after the expiry, which a node judges by its own clock */
#define SWEPT_MAX 8u

struct ended {
    uint64_t floor_ms;
    struct {
        uint64_t expires_ms, mark;
    } tokens[FSM_LOGOUT_TOKENS_MAX + 1];
    uint32_t count;
};

uint64_t fsm_logout_login(struct bytes name)
{
    return checksum_xxh3_seeded(name, 0) >> 2;
}

static MUST_USE enum status decode(struct bytes item, struct ended *out)
{
    struct reader in = { item };

    TRY(reader_u64_le(&in, &out->floor_ms));
    for (out->count = 0; reader_left(&in) > 0 && out->count < FSM_LOGOUT_TOKENS_MAX; out->count++) {
        TRY(reader_u64_le(&in, &out->tokens[out->count].expires_ms));
        TRY(reader_u64_le(&in, &out->tokens[out->count].mark));
    }
    return STATUS_OK;
}

static MUST_USE enum status load(
    struct store *store, struct arena *arena, uint64_t login, struct ended *out)
{
    struct bytes item;
    enum status status = store_item_get(store, arena, STORE_KIND_LOGOUTS, login, &item);

    out->floor_ms = out->count = 0;
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    return decode(item, out) == STATUS_OK ? STATUS_OK : STATUS_CORRUPT;
}

static bool has_ended(const struct ended *ended, const struct logout *token)
{
    for (uint32_t i = 0; i < ended->count; i++) {
        if (ended->tokens[i].mark == token->mark)
            return true;
    }
    return token->expires_ms <= ended->floor_ms;
}

enum status fsm_logout_check(struct store *store, struct arena *arena, const struct logout *token)
{
    struct ended ended;

    TRY(load(store, arena, token->login, &ended));
    return has_ended(&ended, token) ? STATUS_UNAUTHENTICATED : STATUS_OK;
}

struct sweep {
    uint64_t time_ms, logins[SWEPT_MAX];
    uint32_t count;
};

static bool sweep_visit(void *context, uint64_t login, struct bytes item)
{
    struct sweep *sweep = (struct sweep *)context;
    struct ended ended;

    if (decode(item, &ended) == STATUS_OK && ended.count > 0 && sweep->time_ms > KEPT_MS &&
        ended.tokens[0].expires_ms < sweep->time_ms - KEPT_MS)
        sweep->logins[sweep->count++] = login;
    return sweep->count < SWEPT_MAX;
}

/* Each logout removes more expired items than it adds. */
static MUST_USE enum status sweep_some(struct fsm_call *call)
{
    struct sweep sweep = { .time_ms = call->command->time_ms };

    TRY(store_item_each(call->store, &(struct bill_keys){ STORE_KIND_LOGOUTS, 0, UINT64_MAX },
        sweep_visit, &sweep));
    for (uint32_t i = 0; i < sweep.count; i++)
        TRY(store_item_put(call->store, STORE_KIND_LOGOUTS, sweep.logins[i], BYTES_NONE));
    return STATUS_OK;
}

enum status fsm_logout(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    struct logout token;
    struct ended ended;

    if (reader_copy(&in, &token, sizeof(token)) != STATUS_OK || token.login > INT64_MAX / 2)
        return fsm_call_refuse(call, STATUS_INVALID, "no token is named");
    call->is_read = true;
    TRY(sweep_some(call));
    TRY(load(call->store, call->arena, token.login, &ended));
    if (has_ended(&ended, &token))
        return STATUS_OK;
    uint32_t at = ended.count++;
    for (; at > 0 && ended.tokens[at - 1].expires_ms < token.expires_ms; at--)
        ended.tokens[at] = ended.tokens[at - 1];
    ended.tokens[at].expires_ms = token.expires_ms;
    ended.tokens[at].mark = token.mark;
    if (ended.count > FSM_LOGOUT_TOKENS_MAX)
        ended.floor_ms = ended.tokens[--ended.count].expires_ms;
    return store_item_put(call->store, STORE_KIND_LOGOUTS, token.login,
        bytes_make(&ended, offsetof(struct ended, tokens) + ended.count * sizeof(ended.tokens[0])));
}
