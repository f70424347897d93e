/* Goal: blocks leave in small items, no faster than the caller and the node allow, and a stop does
 * not wait for them. Method: a real node over the simulated network. */
#include <criterion/criterion.h>

#include "net/proto/disk.h"
#include "storage/tests/node_fixture.h"
#include "storage/tests/segment_store_fixture.h"

#define PAYLOAD_BYTES 500000u

struct puller {
    struct rpc_call call;
    uint8_t bytes[FIXTURE_BYTES_MAX];
    size_t got_bytes;
    bool is_done;
};

static const struct fixture_append what = {
    .segment = { { 1 }, 1, 1 }, .count = 1, .block_bytes = PAYLOAD_BYTES
};

static void on_item(struct rpc_call *call, struct bytes bytes)
{
    struct puller *puller = CONTAINER_OF(call, struct puller, call);
    struct disk_pull_item item;

    cr_assert_eq(disk_pull_item_decode(bytes, &item), STATUS_OK);
    cr_assert_leq(item.part.size_bytes, KIB(16));
    memcpy(puller->bytes + puller->got_bytes, item.part.base, item.part.size_bytes);
    puller->got_bytes += item.part.size_bytes;
}

static void on_done(struct rpc_call *call)
{
    CONTAINER_OF(call, struct puller, call)->is_done = true;
}

static void pull(struct node_fixture *fixture, struct puller *puller, uint64_t index, uint64_t rate)
{
    uint8_t bytes[DISK_REQUEST_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    disk_pull_encode(&out, &(struct disk_pull){ { what.segment, index, 1 }, rate });
    puller->got_bytes = 0;
    puller->is_done = false;
    puller->call = (struct rpc_call){ .method = DISK_PULL,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(fixture->client_env) + 5000000000u,
        .on_item = on_item,
        .done = on_done };
    rpc_peers_call(fixture->client, fixture_node_uuid, &puller->call);
}

static uint64_t wait_ms(struct node_fixture *fixture, const struct puller *puller)
{
    uint64_t ms = 0;

    for (; !puller->is_done; ms++)
        node_fixture_run_ms(fixture, 1);
    return ms;
}

Test(pull_service, keeps_to_both_rates)
{
    static struct node_fixture fixture;
    static struct puller pullers[2];
    static uint8_t block[FIXTURE_BYTES_MAX];

    node_fixture_open(&fixture, 1);
    fixture.config.repair_rate = MIB(4);
    fixture.config.volume_bytes = fixture.config.first_volume_bytes = MIB(4);
    cr_assert(node_fixture_start(&fixture));
    struct segment_store_fixture store = { .world = fixture.world,
        .node = fixture.storage_machine,
        .env = fixture.storage_env,
        .store = storage_node_store(fixture.node) };
    cr_assert_eq(segment_store_fixture_append(&store, &what).status, STATUS_OK);
    node_fixture_call(&fixture, DISK_PULL, BYTES_LITERAL("no request"));
    cr_assert_eq(fixture.call_status, STATUS_INVALID);
    pull(&fixture, &pullers[0], 1, MIB(1));
    (void)wait_ms(&fixture, &pullers[0]);
    cr_assert_eq(pullers[0].call.status, STATUS_AGAIN);

    pull(&fixture, &pullers[0], 0, MIB(1));
    uint64_t ms = wait_ms(&fixture, &pullers[0]);
    cr_expect(ms >= 450 && ms <= 550, "%llu", (unsigned long long)ms);
    cr_assert_eq(pullers[0].got_bytes, fixture_block(&what, 0, block));
    cr_assert_arr_eq(pullers[0].bytes, block, pullers[0].got_bytes);

    pull(&fixture, &pullers[0], 0, MIB(100));
    pull(&fixture, &pullers[1], 0, MIB(100));
    ms = wait_ms(&fixture, &pullers[0]);
    ms += wait_ms(&fixture, &pullers[1]);
    cr_expect(ms >= 225 && ms <= 300, "%llu", (unsigned long long)ms);

    pull(&fixture, &pullers[0], 0, MIB(1));
    node_fixture_run_ms(&fixture, 100);
    node_fixture_stop(&fixture);
    (void)wait_ms(&fixture, &pullers[0]);
    cr_expect_neq(pullers[0].call.status, STATUS_OK);
    node_fixture_free(&fixture);
}
