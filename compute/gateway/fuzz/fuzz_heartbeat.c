/* Any bytes as the body of a classic heartbeat: no crash and no leak, and a shard accepts each
 * description that is made from it. */
#include "base/assert.h"
#include "compute/gateway/remoting/remoting_heartbeat.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void check_consumer(const struct remoting_heartbeat_consumer *consumer)
{
    struct member_description description;
    struct member_subscription subscription;
    uint32_t count = 0;

    if (consumer->fault != NULL)
        return;
    ASSERT(consumer->description.size_bytes <= MEMBER_DESCRIPTION_BYTES_MAX);
    ASSERT(member_description_decode(consumer->description, &description) == STATUS_OK);
    struct reader in = { description.subscriptions };
    while (member_subscription_next(&in, &subscription) == STATUS_OK)
        count++;
    ASSERT(count == consumer->version_count);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct remoting_heartbeat heartbeat;
    char error[JSON_ERROR_BYTES];
    struct json_value *json;
    struct arena arena;
    struct mem mem;
    const char *why;

    if (json_parse(bytes_make(data, size_bytes), &json, error) != STATUS_OK)
        return 0;
    mem_init(&mem, 0);
    arena_init(&arena, &mem, 1u << 20);
    const struct member_description sender = { .version = 479,
        .namespace_v2 = bytes_make(data, size_bytes % 2 == 0 ? 0 : size_bytes) };
    enum status status = remoting_heartbeat_decode(json, sender, &arena, &heartbeat, &why);
    json_release(json);
    ASSERT((status == STATUS_INVALID) == (why != NULL));
    for (uint32_t i = 0; status == STATUS_OK && i < heartbeat.consumer_count; i++)
        check_consumer(&heartbeat.consumers[i]);
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
