/* One call at a time: READ, APPEND, READ ... until a quorum has the whole tail. */
#include "compute/shard/log/log_copy.h"

#include "base/assert.h"

#define DEADLINE_MS 2000u
#define READ_BYTES  (1u << 20)

static void copy_next(struct log_copy *op);

static void finish(struct log_copy *op, enum status status, uint8_t failed)
{
    op->is_done = true;
    op->status = status;
    op->failed = failed;
    op->done(op);
}

static void call_start(struct log_copy *op, uint8_t replica, uint16_t method, struct bytes payload,
    void (*done)(struct rpc_call *call))
{
    op->is_inflight = true;
    op->call = (struct rpc_call){ .method = method,
        .payload = payload,
        .deadline_ns = env_now_ns(op->env) + DEADLINE_MS * 1000000ull,
        .done = done,
        .context = op };
    rpc_peers_call(op->link->peers, op->segment.replicas[replica], &op->call);
}

/* ---- append ------------------------------------------------------------------------------------
 */

static enum status append_result(const struct rpc_call *call, struct storage_append_result *out)
{
    struct reader in = { call->answer };
    uint16_t count;

    TRY(call->status);
    TRY(storage_parts_decode_begin(&in, &count));
    if (count != 1)
        return STATUS_INVALID;
    TRY(storage_append_result_decode(&in, out));
    return out->status;
}

static void on_append(struct rpc_call *call)
{
    struct log_copy *op = (struct log_copy *)call->context;
    struct storage_fence_result *reply = &op->recover->replies[op->target].result;
    struct storage_append_result result = { .status = STATUS_INVALID };
    enum status status = append_result(call, &result);

    op->is_inflight = false;
    if (status == STATUS_OK &&
        (result.health != STORAGE_CLEAN || result.durable_length < op->at + op->sent_count))
        status = STATUS_GAP;
    if (status != STATUS_OK) {
        finish(op, status, op->target);
        return;
    }
    op->at += op->sent_count;
    op->chain = op->sent_chain;
    if (op->at >= op->length) {
        reply->durable_length = op->at;
        reply->chain = op->chain;
        reply->suspect_length = u64_max(reply->suspect_length, op->at);
    }
    copy_next(op);
}

/* The whole blocks of an answer up to the length, checked: they go on as they came. */
static enum status blocks_take(struct log_copy *op, struct bytes answer, struct bytes *out)
{
    struct reader in = { answer };
    struct storage_read_result result;

    TRY(storage_read_result_decode(&in, &result));
    struct bytes rest = result.blocks;
    op->sent_count = 0;
    op->sent_chain = op->chain;
    while (op->sent_count < result.count && op->at + op->sent_count < op->length) {
        struct block_header header;
        size_t block_bytes;

        TRY(block_verify(rest, &header, &block_bytes));
        op->sent_chain = block_chain(op->sent_chain, &header);
        if (header.index != op->at + op->sent_count || header.chain != op->sent_chain ||
            !segment_equal(header.segment, op->segment.id))
            return STATUS_CORRUPT;
        op->sent_count++;
        rest = bytes_make(rest.base + block_bytes, rest.size_bytes - block_bytes);
    }
    *out = bytes_make(result.blocks.base, (size_t)(rest.base - result.blocks.base));
    return op->sent_count > 0 ? STATUS_OK : STATUS_CORRUPT;
}

static void append_start(struct log_copy *op, struct bytes blocks)
{
    size_t space_bytes = STORAGE_APPEND_PART_BYTES + blocks.size_bytes;
    uint8_t *payload = (uint8_t *)mem_alloc(op->env->mem, space_bytes);
    struct writer out = writer_make(payload, space_bytes);
    struct storage_append_part part = { .segment = op->segment.id,
        .owner = op->owner,
        .epoch = op->epoch,
        .first = op->at,
        .count = op->sent_count,
        .base = op->segment.base,
        .chain_prev = op->chain,
        .replica_count = op->segment.replica_count,
        .blocks = blocks };

    memcpy(part.replicas, op->segment.replicas, sizeof(part.replicas));
    storage_parts_encode_begin(&out, 1);
    storage_append_encode_part(&out, &part);
    ASSERT(!out.failed);
    op->copied_bytes += blocks.size_bytes;
    call_start(op, op->target, STORAGE_APPEND, writer_slice(&out), on_append);
    mem_free(op->env->mem, payload); /* it was copied out */
}

/* ---- read --------------------------------------------------------------------------------------
 */

static void on_read(struct rpc_call *call)
{
    struct log_copy *op = (struct log_copy *)call->context;
    enum status status = call->status;
    struct bytes blocks = BYTES_NONE;

    op->is_inflight = false;
    if (status == STATUS_OK)
        status = blocks_take(op, call->answer, &blocks);
    if (status != STATUS_OK)
        finish(op, status, op->source);
    else
        append_start(op, blocks);
}

static void read_start(struct log_copy *op)
{
    const struct storage_read_request request = {
        .segment = op->segment.id, .index = op->at, .bytes_max = READ_BYTES
    };
    struct writer out = writer_make(op->request, sizeof(op->request));

    storage_read_encode(&out, &request);
    ASSERT(!out.failed);
    call_start(op, op->source, STORAGE_READ, writer_slice(&out), on_read);
}

/* ---- who gets what -----------------------------------------------------------------------------
 */

/* False: all that have space have it. */
static bool choose_target(struct log_copy *op)
{
    for (uint8_t i = 0; i < op->segment.replica_count; i++) {
        const struct log_recover_reply *reply = &op->recover->replies[i];

        if (log_recover_is_target(reply, op->length)) {
            op->target = i;
            op->at = reply->result.durable_length;
            op->chain = reply->result.chain;
            return true;
        }
    }
    return false;
}

static void copy_next(struct log_copy *op)
{
    if (op->at < op->length || choose_target(op))
        read_start(op);
    else
        finish(op, STATUS_OK, 0);
}

void log_copy_submit(struct log_copy *op)
{
    bool has_source = false;

    op->is_done = op->is_inflight = false;
    op->copied_bytes = 0;
    for (uint8_t i = 0; i < op->segment.replica_count; i++) {
        const struct log_recover_reply *reply = &op->recover->replies[i];

        if (reply->is_there && reply->result.durable_length >= op->length && !has_source) {
            op->source = i;
            has_source = true;
        }
    }
    ASSERT(has_source);
    bool has_target = choose_target(op);
    ASSERT(has_target);
    read_start(op);
}

void log_copy_cancel(struct log_copy *op)
{
    if (op->is_inflight)
        rpc_peers_cancel(op->link->peers, &op->call);
    op->is_inflight = false;
    op->is_done = true;
}
