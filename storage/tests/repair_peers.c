/* See repair_peers.h. */
#include "storage/tests/repair_peers.h"

#include <criterion/criterion.h>

#include "net/proto/disk.h"
#include "net/rpc/rpc_peers.h"

#define ANSWER_BYTES_MAX KIB(16)
#define PART_BYTES       200u

struct repair_peers peers;

static uint32_t peer_of(struct uuid node)
{
    return node.bytes[0] == 8 ? 0 : 1;
}

struct rpc_peers *rpc_peers_create(const struct rpc_peers_options *options)
{
    memset(&peers, 0, sizeof(peers)); /* of a node that is gone */
    peers.env = options->env;
    peers.answer_ms = 2;
    return (struct rpc_peers *)(void *)&peers;
}

void rpc_peers_node(
    UNUSED struct rpc_peers *client, struct uuid node, UNUSED const struct env_address *address)
{
    peers.is_up[peer_of(node)] = true;
}

bool rpc_peers_is_up(UNUSED const struct rpc_peers *client, struct uuid node)
{
    return peers.is_up[peer_of(node)];
}

bool rpc_peers_is_removed(UNUSED const struct rpc_peers *client, UNUSED struct uuid node)
{
    return false;
}

void rpc_peers_remove(UNUSED struct rpc_peers *client, struct uuid node)
{
    peers.is_up[peer_of(node)] = false;
}

static void stream(struct rpc_call *call, struct bytes blocks, int total_error)
{
    uint8_t bytes[DISK_PULL_ITEM_BYTES + PART_BYTES];

    for (size_t at = 0; at < blocks.size_bytes; at += PART_BYTES) {
        const struct disk_pull_item item = { .total_bytes =
                                                 (uint32_t)((int)blocks.size_bytes + total_error),
            .part = bytes_make(blocks.base + at, u64_min(blocks.size_bytes - at, PART_BYTES)) };
        struct writer out = writer_make(bytes, sizeof(bytes));

        disk_pull_item_encode(&out, &item);
        call->on_item(call, writer_slice(&out));
    }
}

static void on_answer(struct env_timer *timer)
{
    static uint8_t blocks[ANSWER_BYTES_MAX], answer[ANSWER_BYTES_MAX];
    struct peers_call *own = CONTAINER_OF(timer, struct peers_call, timer);
    struct rpc_call *call = own->call;
    struct storage_read_result result = { .count = 3 };
    struct fixture_append what = *peers.what;
    struct writer out = writer_make(answer, sizeof(answer));
    size_t used = 0;

    own->call = NULL;
    what.segment = own->request.segment;
    what.segment.seq += peers.is_other[own->peer];
    for (uint64_t i = 0; i < result.count; i++)
        used += fixture_block(&what, own->request.index + i, blocks + used);
    result.blocks = bytes_make(blocks, used);
    call->status = peers.status[own->peer];
    if (call->method == STORAGE_READ)
        storage_read_result_encode(&out, &result);
    else if (call->status == STATUS_OK)
        stream(call, result.blocks, peers.total_error[own->peer]);
    cr_assert_not(out.failed);
    call->answer = writer_slice(&out);
    call->done(call);
}

void rpc_peers_call(UNUSED struct rpc_peers *client, struct uuid node, struct rpc_call *call)
{
    uint32_t at = 0;

    while (peers.calls[at].call != NULL)
        cr_assert_lt(++at, PEERS_CALLS_MAX);
    struct peers_call *own = &peers.calls[at];
    cr_assert_eq(storage_read_decode(&(struct reader){ call->payload }, &own->request), STATUS_OK);
    own->call = call;
    own->peer = peer_of(node);
    peers.call_count++;
    peers.asked_count[own->peer]++;
    peers.most_at_once = (uint32_t)u64_max(peers.most_at_once, at + 1);
    env_timer_after_ms(peers.env, &own->timer, peers.answer_ms, on_answer);
}

void rpc_peers_cancel(UNUSED struct rpc_peers *client, struct rpc_call *call)
{
    uint32_t at = 0;

    while (peers.calls[at].call != call)
        cr_assert_lt(++at, PEERS_CALLS_MAX);
    peers.calls[at].call = NULL;
    env_timer_stop(peers.env, &peers.calls[at].timer);
}

static void on_closed(UNUSED struct env_timer *timer)
{
    peers.closed(peers.closed_context);
}

void rpc_peers_close(UNUSED struct rpc_peers *client, void (*closed)(void *context), void *context)
{
    peers.closed = closed;
    peers.closed_context = context;
    env_timer_after_ms(peers.env, &peers.timer, 1, on_closed);
}
