/* One call per replica, asked again each RETRY_MS until it answers; log_recover decides. A tail
 * that stands on too few nodes is copied meanwhile, then it is decided again. */
#include "compute/shard/log/log_fence.h"

#include "base/assert.h"

#define DEADLINE_MS       2000u
#define READ_BYTES        (1u << 20)
#define RETRY_MS          50u
#define THIRD_MS          100u
#define THIRD_LONG_MS     10000u
#define COPY_FAILURES_MAX 20u
#define FULL_MS           500u /* until a replica without space is asked again */

static void fence_step(struct log_fence *op);
static void on_timer(struct env_timer *timer);

static void fence_stop(struct log_fence *op)
{
    env_timer_stop(op->env, &op->timer);
    if (op->is_copying)
        rpc_peers_cancel(op->link->peers, &op->copy.call);
    op->is_copying = false;
    for (uint8_t i = 0; i < op->segment.replica_count; i++) {
        struct log_fence_call *call = &op->calls[i];

        if (call->is_inflight)
            rpc_peers_cancel(op->link->peers, &call->call);
        call->is_inflight = false;
    }
}

static void finish(struct log_fence *op, enum status status)
{
    for (uint8_t i = 0; i < op->segment.replica_count && status == STATUS_OK; i++) {
        if (op->calls[i].is_inflight)
            storage_link_note_silent(op->link, op->segment.replicas[i]);
    }
    fence_stop(op);
    op->is_done = true;
    op->status = status;
    op->done(op);
}

/* The payload is copied. */
static void call_start(struct log_fence *op, struct rpc_call *call, uint8_t replica,
    uint16_t method, struct bytes payload, void (*done)(struct rpc_call *call))
{
    *call = (struct rpc_call){ .method = method,
        .payload = payload,
        .deadline_ns = env_now_ns(op->env) + DEADLINE_MS * 1000000ull,
        .done = done,
        .context = op };
    rpc_peers_call(op->link->peers, op->segment.replicas[replica], call);
}

/* ---- copying the tail ---------------------------------------------------------------------------
 * Quorum at seal: what stands on too few nodes is read from the longest replica and appended, byte
 * for byte, to clean ones that are shorter, one call at a time, under the epoch that fenced them.
 * They take a block only behind the one it is chained to (one history), and nothing once a later
 * epoch has fenced them (fence holds): a copy that is overtaken does nothing. */

static void copy_next(struct log_fence *op);

/* Who failed is asked again: it may be gone, or longer than it said. One that only was not reached
 * is given time before the tail that it alone has is given up. */
static void copy_over(struct log_fence *op, enum status status, uint8_t failed)
{
    op->is_copying = false;
    if (status == STATUS_FENCED || status == STATUS_COLLISION) {
        finish(op, status);
        return;
    }
    bool is_full = status == STATUS_FULL;
    bool is_source = status != STATUS_OK && failed == op->copy.source;
    /* It said that it has them. */
    bool is_untrue = is_source && (status == STATUS_CORRUPT || status == STATUS_AGAIN ||
                                      status == STATUS_NOT_FOUND);
    op->full_count += is_full;
    if (!is_full || (op->full_count & (op->full_count - 1)) == 0)
        LOG_EVENT(op->env,
            is_untrue             ? LOG_ERROR
            : status == STATUS_OK ? LOG_INFO
                                  : LOG_WARN,
            "recovery.copied", "shard=%llu length=%llu bytes=%llu status=%s replica=%u",
            (unsigned long long)op->segment.id.shard.value, (unsigned long long)op->length,
            (unsigned long long)op->copy.copied_bytes, status_name(status), failed);
    if (status == STATUS_OK) {
        fence_step(op);
        return;
    }
    if (is_full) {
        op->recover.replies[failed].is_full = true;
        op->full_until_ns = env_now_ns(op->env) + FULL_MS * UINT64_C(1000000);
    } else {
        bool is_gone = !is_source || is_untrue || ++op->copy_failures >= COPY_FAILURES_MAX;
        op->recover.replies[failed].is_there = !is_gone;
    }
    env_timer_after_ms(op->env, &op->timer, RETRY_MS, on_timer);
}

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
    struct log_fence *op = (struct log_fence *)call->context;
    struct storage_fence_result *reply = &op->recover.replies[op->copy.target].result;
    struct storage_append_result result = { .status = STATUS_INVALID };
    enum status status = append_result(call, &result);

    if (status == STATUS_OK && (result.health != STORAGE_CLEAN ||
                                   result.durable_length < op->copy.at + op->copy.sent_count))
        status = STATUS_GAP;
    if (status != STATUS_OK) {
        copy_over(op, status, op->copy.target);
        return;
    }
    op->copy.at += op->copy.sent_count;
    op->copy.chain = op->copy.sent_chain;
    if (op->copy.at >= op->length) {
        reply->durable_length = op->copy.at;
        reply->chain = op->copy.chain;
        reply->suspect_length = u64_max(reply->suspect_length, op->copy.at);
    }
    copy_next(op);
}

/* The whole blocks of an answer up to the length, checked: they go on as they came. */
static enum status blocks_take(struct log_fence *op, struct bytes answer, struct bytes *out)
{
    struct reader in = { answer };
    struct storage_read_result result;

    TRY(storage_read_result_decode(&in, &result));
    struct bytes rest = result.blocks;
    op->copy.sent_count = 0;
    op->copy.sent_chain = op->copy.chain;
    while (op->copy.sent_count < result.count && op->copy.at + op->copy.sent_count < op->length) {
        struct block_header header;
        size_t block_bytes;

        TRY(block_verify(rest, &header, &block_bytes));
        op->copy.sent_chain = block_chain(op->copy.sent_chain, &header);
        if (header.index != op->copy.at + op->copy.sent_count ||
            header.chain != op->copy.sent_chain || !segment_equal(header.segment, op->segment.id))
            return STATUS_CORRUPT;
        op->copy.sent_count++;
        rest = bytes_after(rest, block_bytes);
    }
    *out = bytes_make(result.blocks.base, (size_t)(rest.base - result.blocks.base));
    return op->copy.sent_count > 0 ? STATUS_OK : STATUS_CORRUPT;
}

static void append_start(struct log_fence *op, struct bytes blocks)
{
    size_t request_bytes = STORAGE_APPEND_PART_BYTES + blocks.size_bytes;
    uint8_t *payload = (uint8_t *)mem_alloc(op->env->mem, request_bytes);
    struct writer out = writer_make(payload, request_bytes);
    struct storage_append_part part = { .segment = op->segment.id,
        .owner = op->owner,
        .epoch = op->epoch,
        .first = op->copy.at,
        .count = op->copy.sent_count,
        .base = op->segment.base,
        .chain_prev = op->copy.chain,
        .replica_count = op->segment.replica_count,
        .blocks = blocks };

    memcpy(part.replicas, op->segment.replicas, sizeof(part.replicas));
    storage_parts_encode_begin(&out, 1);
    storage_append_encode_part(&out, &part);
    ASSERT(!out.failed);
    op->copy.copied_bytes += blocks.size_bytes;
    call_start(op, &op->copy.call, op->copy.target, STORAGE_APPEND, writer_slice(&out), on_append);
    mem_free(op->env->mem, payload);
}

static void on_read(struct rpc_call *call)
{
    struct log_fence *op = (struct log_fence *)call->context;
    enum status status = call->status;
    struct bytes blocks = BYTES_NONE;

    if (status == STATUS_OK)
        status = blocks_take(op, call->answer, &blocks);
    if (status != STATUS_OK)
        copy_over(op, status, op->copy.source);
    else
        append_start(op, blocks);
}

static void read_start(struct log_fence *op)
{
    const struct storage_read_request request = {
        .segment = op->segment.id, .index = op->copy.at, .bytes_max = READ_BYTES
    };
    uint8_t payload[64];
    struct writer out = writer_make(payload, sizeof(payload));

    storage_read_encode(&out, &request);
    ASSERT(!out.failed);
    call_start(op, &op->copy.call, op->copy.source, STORAGE_READ, writer_slice(&out), on_read);
}

/* False: all that have space have it. */
static bool choose_target(struct log_fence *op)
{
    for (uint8_t i = 0; i < op->segment.replica_count; i++) {
        const struct log_recover_reply *reply = &op->recover.replies[i];

        if (log_recover_is_target(reply, op->length)) {
            op->copy.target = i;
            op->copy.at = reply->result.durable_length;
            op->copy.chain = reply->result.chain;
            return true;
        }
    }
    return false;
}

static void copy_next(struct log_fence *op)
{
    if (op->copy.at < op->length || choose_target(op))
        read_start(op);
    else
        copy_over(op, STATUS_OK, 0);
}

/* The source is the first replica that has it all. */
static void copy_start(struct log_fence *op)
{
    const struct log_recover_reply *replies = op->recover.replies;
    uint8_t i = 0;

    while (i < op->segment.replica_count &&
           !(replies[i].is_there && replies[i].result.durable_length >= op->length))
        i++;
    ASSERT(i < op->segment.replica_count);
    op->is_copying = true;
    op->copy = (struct log_fence_copy){ .source = i };
    bool has_target = choose_target(op);
    ASSERT(has_target);
    read_start(op);
}

/* ---- deciding -------------------------------------------------------------------------------- */

/* What is missed may come back with a node that is away. The shard is not served until then. */
static bool is_one_away(const struct log_fence *op)
{
    for (uint8_t i = 0; i < op->segment.replica_count; i++) {
        const struct log_recover_reply *reply = &op->recover.replies[i];

        if (!reply->is_there && !reply->is_known_dead)
            return true;
    }
    return false;
}

static void suspect(struct log_fence *op, const char *why)
{
    unsigned long long shard = (unsigned long long)op->segment.id.shard.value;

    for (uint8_t i = 0; i < op->segment.replica_count; i++) {
        const struct storage_fence_result *result = &op->recover.replies[i].result;

        if (!op->recover.replies[i].is_there || op->is_quiet)
            continue;
        LOG_EVENT(op->env, LOG_ERROR, "data.suspect",
            "shard=%llu epoch=%llu seq=%u why=%s replica=%u length=%llu suspect=%llu lac=%llu "
            "health=%u cut=%d look=\"tidectl shard accept-loss %llu --dry-run\"",
            shard, (unsigned long long)op->segment.id.epoch, op->segment.id.seq, why, i,
            (unsigned long long)result->durable_length, (unsigned long long)result->suspect_length,
            (unsigned long long)result->lac_hint, result->health, result->cut_at_boot, shard);
    }
}

/* Who could still answer has: more replicas will not come by themselves. */
static void say_waiting(struct log_fence *op)
{
    bool is_full = false;

    for (uint8_t i = 0; i < op->segment.replica_count; i++)
        is_full |= op->recover.replies[i].is_full;
    if (op->is_said || is_one_away(op) || is_full)
        return;
    op->is_said = true;
    LOG_EVENT(op->env, LOG_ERROR, "data.suspect",
        "shard=%llu epoch=%llu seq=%u why=replicas_removed look=\"tidectl shard accept-loss %llu "
        "--dry-run\"",
        (unsigned long long)op->segment.id.shard.value, (unsigned long long)op->segment.id.epoch,
        op->segment.id.seq, (unsigned long long)op->segment.id.shard.value);
}

/* An operator accepted it: this is what it came to. */
static void say_given_up(struct log_fence *op)
{
    struct log_recover_loss loss;

    log_recover_look(&op->recover, &loss);
    LOG_EVENT(op->env, loss.known > op->length ? LOG_ERROR : LOG_WARN, "data.given_up",
        "shard=%llu epoch=%llu seq=%u position=%llu blocks=%llu",
        (unsigned long long)op->segment.id.shard.value, (unsigned long long)op->segment.id.epoch,
        op->segment.id.seq, (unsigned long long)(op->segment.base + op->length),
        (unsigned long long)(loss.known - op->length));
}

static void look_at_time(struct log_fence *op)
{
    uint64_t now_ns = env_now_ns(op->env);
    uint64_t waited_ms = 0;

    if (op->quorum_at_ns != 0)
        waited_ms = (now_ns - op->quorum_at_ns) / 1000000u;
    else if (op->recover.is_accepted) /* perhaps nobody answers any more */
        waited_ms = (now_ns - op->started_ns) / 1000000u;
    for (uint8_t i = 0; i < op->segment.replica_count && now_ns >= op->full_until_ns; i++)
        op->recover.replies[i].is_full = false;
    op->recover.third_waited = waited_ms >= THIRD_MS;
    op->recover.third_waited_long = waited_ms >= THIRD_LONG_MS;
}

static void decide(struct log_fence *op)
{
    bool is_unproven;

    if (op->is_copying)
        return;
    look_at_time(op);
    for (uint8_t i = 0; i < op->segment.replica_count; i++)
        op->recover.replies[i].is_known_dead =
            rpc_peers_is_removed(op->link->peers, op->segment.replicas[i]);
    enum log_recover_verdict verdict = log_recover_decide(&op->recover, &op->length, &is_unproven);
    if (BUG(op->env, sealed_before_copied) && verdict == LOG_RECOVER_COPY)
        verdict = LOG_RECOVER_SEAL;
    bool is_without_space =
        BUG(op->env, away_is_empty) && verdict == LOG_RECOVER_WAIT && op->full_until_ns != 0;
    if (is_without_space)
        verdict = LOG_RECOVER_SEAL;
    if (is_without_space || (BUG(op->env, shortest_copy_counts) && verdict == LOG_RECOVER_SEAL)) {
        for (uint8_t i = 0; i < REPLICAS_MAX; i++)
            if (op->recover.replies[i].is_there)
                op->length = u64_min(op->length, op->recover.replies[i].result.durable_length);
    }
    switch (verdict) {
    case LOG_RECOVER_WAIT:
        say_waiting(op);
        return;
    case LOG_RECOVER_GIVE_UP:
        say_given_up(op);
        finish(op, STATUS_OK);
        return;
    case LOG_RECOVER_SEAL:
        if (is_unproven)
            LOG_EVENT(op->env, LOG_WARN, "data.doubtful", "shard=%llu length=%llu",
                (unsigned long long)op->segment.id.shard.value, (unsigned long long)op->length);
        finish(op, STATUS_OK);
        return;
    case LOG_RECOVER_COPY:
        copy_start(op);
        return;
    case LOG_RECOVER_SUSPECT:
        suspect(op, is_one_away(op) ? "replica_away" : "below_lac");
        finish(op, STATUS_CORRUPT);
        return;
    case LOG_RECOVER_FROZEN:
        suspect(op, "chains_differ");
        finish(op, STATUS_CORRUPT);
        return;
    }
}

/* ---- fencing --------------------------------------------------------------------------------- */

/* An answer about another shard, or one that promises less than was asked, is none. */
static enum status result_read(
    const struct log_fence *op, struct bytes answer, struct storage_fence_result *out)
{
    struct reader in = { answer };
    uint16_t count;

    TRY(storage_parts_decode_begin(&in, &count));
    if (count != 1)
        return STATUS_INVALID;
    TRY(storage_fence_result_decode(&in, out));
    if (reader_left(&in) != 0 || out->shard.value != op->segment.id.shard.value ||
        (out->status == STATUS_OK && out->epoch < op->epoch))
        return STATUS_INVALID;
    return STATUS_OK;
}

static void on_call(struct rpc_call *rpc)
{
    struct log_fence_call *call = CONTAINER_OF(rpc, struct log_fence_call, call);
    struct log_fence *op = (struct log_fence *)rpc->context;
    struct log_recover_reply *reply = &op->recover.replies[call->replica];
    enum status status = rpc->status;
    struct storage_fence_result result;

    call->is_inflight = false;
    if (status == STATUS_OK)
        status = result_read(op, rpc->answer, &result);
    if (status == STATUS_OK)
        status = result.status;
    if (status == STATUS_FENCED || status == STATUS_COLLISION) {
        finish(op, status);
        return;
    }
    if (status == STATUS_OK) {
        reply->is_there = true;
        reply->result = result;
        if (op->quorum_at_ns == 0)
            op->quorum_at_ns = env_now_ns(op->env);
    } else {
        op->attempt_count++;
        if ((op->attempt_count & (op->attempt_count - 1)) == 0 && !op->is_quiet)
            LOG_EVENT(op->env, LOG_WARN, "log_fence.waits", "shard=%llu replica=%u status=%s",
                (unsigned long long)op->segment.id.shard.value, call->replica, status_name(status));
    }
    fence_step(op);
}

static void ask(struct log_fence *op, uint8_t i)
{
    struct log_fence_call *call = &op->calls[i];
    struct storage_fence_part part = { .shard = op->segment.id.shard,
        .epoch = op->epoch,
        .owner = op->owner,
        .has_segment = true,
        .segment = op->segment.id,
        .base = op->segment.base,
        .replica_count = op->segment.replica_count };
    uint8_t payload[256];
    struct writer out = writer_make(payload, sizeof(payload));

    memcpy(part.replicas, op->segment.replicas, sizeof(part.replicas));
    storage_parts_encode_begin(&out, 1);
    storage_fence_encode_part(&out, &part);
    ASSERT(!out.failed);
    call->replica = i;
    call->is_inflight = true;
    call_start(op, &call->call, i, STORAGE_FENCE, writer_slice(&out), on_call);
}

static void on_timer(struct env_timer *timer)
{
    struct log_fence *op = CONTAINER_OF(timer, struct log_fence, timer);

    for (uint8_t i = 0; i < op->segment.replica_count; i++) {
        if (!op->recover.replies[i].is_there && !op->calls[i].is_inflight)
            ask(op, i);
    }
    fence_step(op);
}

static void fence_step(struct log_fence *op)
{
    decide(op);
    if (!op->is_done)
        env_timer_after_ms(op->env, &op->timer, RETRY_MS, on_timer);
}

void log_fence_submit(struct log_fence *op)
{
    ASSERT(op->segment.replica_count >= 1);
    ASSERT(op->segment.replica_count <= REPLICAS_MAX);
    memset(op->calls, 0, sizeof(op->calls));
    memset(&op->timer, 0, sizeof(op->timer));
    op->is_done = op->is_copying = op->is_said = false;
    op->started_ns = env_now_ns(op->env);
    op->quorum_at_ns = 0;
    op->copy_failures = op->full_count = 0;
    op->full_until_ns = 0;
    op->attempt_count = 0;
    op->recover = (struct log_recover){ .replica_count = op->segment.replica_count,
        .ack_quorum = op->ack_quorum,
        .is_accepted = op->segment.lost_end == META_LOST_ALL,
        .accepted_length = op->segment.lost_first };
    for (uint8_t i = 0; i < op->segment.replica_count; i++) {
        op->recover.replies[i].is_given_up = (op->segment.lost_without >> i & 1) != 0;
        ask(op, i);
    }
    env_timer_after_ms(op->env, &op->timer, RETRY_MS, on_timer);
}

void log_fence_cancel(struct log_fence *op)
{
    if (!op->is_done)
        fence_stop(op);
    op->is_done = true;
}
