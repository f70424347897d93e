/* Creates and revokes API keys (net/proto/api_key.h). */
#include "meta/state/fsm_call.h"
#include "net/proto/api_key.h"

static bool count_visit(void *context, UNUSED uint64_t key, UNUSED struct bytes item)
{
    ++*(uint32_t *)context;
    return true;
}

enum status fsm_api_key_create(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    uint8_t bytes[API_KEY_ENTRY_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    uint32_t count = 0;
    struct api_key key;
    struct bytes item;

    if (api_key_decode(&in, &key) != STATUS_OK || !api_key_is_name(key.name))
        return fsm_call_refuse(call, STATUS_INVALID, "the API key cannot be read");
    if (key.expires_ms > API_KEY_LIFE_MS_MAX)
        return fsm_call_refuse(
            call, STATUS_INVALID, "an API key expires within 3650 days, or never");
    enum status status =
        store_item_get(call->store, call->arena, STORE_KIND_API_KEY, api_key_item(key.name), &item);
    if (status == STATUS_OK)
        return fsm_call_refuse(
            call, STATUS_EXISTS, "an API key has this name already: choose another one");
    if (status != STATUS_NOT_FOUND)
        return status;
    TRY(store_item_each(call->store, &(struct bill_keys){ STORE_KIND_API_KEY, 0, UINT64_MAX },
        count_visit, &count));
    if (count >= API_KEY_COUNT_MAX)
        return fsm_call_refuse(call, STATUS_TOO_LARGE,
            "the cluster has %u API keys, the limit: revoke some first", count);
    key.created_ms = call->command->time_ms;
    key.expires_ms += key.expires_ms == 0 ? 0 : key.created_ms;
    api_key_encode(&out, &key);
    ASSERT(!out.failed);
    return store_item_put(
        call->store, STORE_KIND_API_KEY, api_key_item(key.name), writer_slice(&out));
}

enum status fsm_api_key_revoke(struct fsm_call *call)
{
    uint64_t key = api_key_item(call->command->payload);
    struct bytes item;
    enum status status = store_item_get(call->store, call->arena, STORE_KIND_API_KEY, key, &item);

    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(
            call, status, "no API key has this name: `tidectl api-key list` shows all");
    TRY(status);
    return store_item_put(call->store, STORE_KIND_API_KEY, key, BYTES_NONE);
}
