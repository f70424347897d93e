/* See repair.h. segment_store_repair.c knows what is missing and proves what comes. */
#include "storage/repair.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/storage_rpc.h"
#include "net/rpc_peers.h"

#define LOOK_MS     1000u
#define PAUSE_MS    20u   /* with the pieces: some 12 MB a second */
#define AGAIN_MS    2000u /* something here has to end first, or nobody is there */
#define DEADLINE_MS 5000u
#define PIECE_BYTES KIB(256)

struct repair {
    struct repair_options options;
    struct env *env;
    struct rpc_peers *peers;
    struct segment_store_missing missing;
    uint8_t replica; /* that is asked */
    bool is_asked;   /* one of them was */
    struct rpc_call call;
    uint8_t request[64];
    uint8_t *blocks;
    struct segment_store_repair put;
    struct env_timer timer;
    bool is_calling, is_putting, is_closing;
    void (*closed)(void *context);
    void *closed_context;
};

static void ask(struct repair *repair);
static void on_peers_closed(void *context);

static void on_timer(struct env_timer *timer)
{
    struct repair *repair = CONTAINER_OF(timer, struct repair, timer);

    segment_store_copy_begin(repair->options.store);
    if (!segment_store_repair_next(repair->options.store, &repair->missing)) {
        env_timer_after_ms(repair->env, &repair->timer, LOOK_MS, on_timer);
        return;
    }
    repair->replica = 0;
    repair->is_asked = repair->missing.is_away = repair->missing.is_hole = false;
    ask(repair);
}

static void later(struct repair *repair, uint64_t wait_ms)
{
    segment_store_repair_later(repair->options.store, repair->missing.id, wait_ms);
    env_timer_after_ms(repair->env, &repair->timer, PAUSE_MS, on_timer);
}

static void on_put(struct segment_store_repair *put)
{
    struct repair *repair = (struct repair *)put->context;

    repair->is_putting = false;
    mem_free(repair->env->mem, repair->blocks);
    repair->blocks = NULL;
    if (repair->is_closing) {
        rpc_peers_close(repair->peers, on_peers_closed, repair);
    } else if (put->status == STATUS_OK) {
        env_timer_after_ms(repair->env, &repair->timer, PAUSE_MS, on_timer);
    } else if (put->status == STATUS_CORRUPT || put->status == STATUS_CONFLICT) {
        repair->missing.is_hole = true;
        repair->replica++;
        ask(repair);
    } else {
        later(repair, AGAIN_MS);
    }
}

static void put(struct repair *repair, struct bytes blocks)
{
    repair->is_putting = true;
    repair->blocks = (uint8_t *)mem_realloc(repair->env->mem, NULL, blocks.size_bytes);
    memcpy(repair->blocks, blocks.base, blocks.size_bytes);
    repair->put = (struct segment_store_repair){ .what = repair->missing,
        .blocks = bytes_make(repair->blocks, blocks.size_bytes),
        .done = on_put,
        .context = repair };
    segment_store_repair(repair->options.store, &repair->put);
}

/* Any other answer says nothing about what it has: it is as good as away. */
static bool has_it_not(enum status status)
{
    return status == STATUS_OK || status == STATUS_AGAIN || status == STATUS_NOT_FOUND ||
           status == STATUS_CORRUPT;
}

static void on_call(struct rpc_call *call)
{
    struct repair *repair = (struct repair *)call->context;
    struct reader in = { call->answer };
    struct storage_read_result result;

    repair->is_calling = false;
    if (call->status == STATUS_OK && storage_read_result_decode(&in, &result) == STATUS_OK &&
        result.blocks.size_bytes > 0) {
        put(repair, result.blocks);
    } else {
        repair->missing.is_away |= !has_it_not(call->status);
        repair->missing.is_hole |= call->status != STATUS_AGAIN;
        repair->replica++;
        ask(repair);
    }
}

static bool is_there(struct repair *repair, struct uuid node)
{
    if (uuid_equal(node, repair->options.node))
        return false;
    bool is_up = rpc_peers_is_up(repair->peers, node);
    repair->missing.is_away |= !is_up && !rpc_peers_is_removed(repair->peers, node) &&
                               (repair->missing.given_up >> repair->replica & 1) == 0;
    return is_up;
}

/* The next replica that is there. */
static void ask(struct repair *repair)
{
    const struct segment_store_missing *missing = &repair->missing;
    const struct storage_read_request request = { missing->id, missing->index,
        missing->end == missing->index + 1 ? 1 : PIECE_BYTES };
    struct writer out = writer_make(repair->request, sizeof(repair->request));

    while (repair->replica < missing->replica_count &&
           !is_there(repair, missing->replicas[repair->replica]))
        repair->replica++;
    if (repair->replica == missing->replica_count && !repair->is_asked && missing->is_away) {
        later(repair, AGAIN_MS); /* that says nothing about what they have */
        return;
    }
    if (repair->replica == missing->replica_count) {
        segment_store_repair_in_vain(repair->options.store, missing);
        env_timer_after_ms(repair->env, &repair->timer, PAUSE_MS, on_timer);
        return;
    }
    storage_read_encode(&out, &request);
    ASSERT(!out.failed);
    repair->is_calling = repair->is_asked = true;
    repair->call = (struct rpc_call){ .method = STORAGE_READ,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(repair->env) + DEADLINE_MS * 1000000ull,
        .done = on_call,
        .context = repair };
    rpc_peers_call(repair->peers, missing->replicas[repair->replica], &repair->call);
}

/* ---- life ------------------------------------------------------------------------------------ */

struct repair *repair_create(const struct repair_options *options)
{
    struct repair *repair = (struct repair *)mem_alloc(options->env->mem, sizeof(struct repair));
    const struct rpc_peers_options peers = { .env = options->env,
        .role = TLS_ROLE_STORAGE,
        .tls = options->tls,
        .cluster = options->cluster };

    repair->options = *options;
    repair->env = options->env;
    repair->peers = rpc_peers_create(&peers);
    env_timer_after_ms(repair->env, &repair->timer, LOOK_MS, on_timer);
    return repair;
}

void repair_on_node(struct repair *repair, const struct meta_node *row)
{
    struct env_address address;

    if (repair->is_closing || row->role != META_ROLE_STORAGE ||
        uuid_equal(row->uuid, repair->options.node))
        return;
    if (text_parse_address(row->rpc, address.host, sizeof(address.host), &address.port) ==
        STATUS_OK)
        rpc_peers_node(repair->peers, row->uuid, &address);
    if (row->state == META_NODE_REMOVED)
        rpc_peers_remove(repair->peers, row->uuid);
}

static void on_peers_closed(void *context)
{
    struct repair *repair = (struct repair *)context;
    void (*closed)(void *) = repair->closed;
    void *closed_context = repair->closed_context;

    mem_free(repair->env->mem, repair);
    closed(closed_context);
}

void repair_close(struct repair *repair, void (*closed)(void *context), void *context)
{
    ASSERT(!repair->is_closing);
    repair->is_closing = true;
    repair->closed = closed;
    repair->closed_context = context;
    env_timer_stop(repair->env, &repair->timer);
    if (repair->is_calling)
        rpc_peers_cancel(repair->peers, &repair->call);
    if (!repair->is_putting)
        rpc_peers_close(repair->peers, on_peers_closed, repair);
}
