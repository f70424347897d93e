/* One call per replica, asked again each RETRY_MS until it answers; log_recover decides. A tail
 * that stands on too few nodes is copied meanwhile, then it is decided again. */
#include "compute/shard/log/log_fence.h"

#include "base/assert.h"

#define DEADLINE_MS       2000u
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
        log_copy_cancel(&op->copy);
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
    fence_stop(op);
    op->is_done = true;
    op->status = status;
    op->done(op);
}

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

/* Who failed is asked again: it may be gone, or longer than it said. One that only was not reached
 * is given time before the tail that it alone has is given up. */
static void on_copied(struct log_copy *copy)
{
    struct log_fence *op = CONTAINER_OF(copy, struct log_fence, copy);

    op->is_copying = false;
    if (copy->status == STATUS_FENCED || copy->status == STATUS_COLLISION) {
        finish(op, copy->status);
        return;
    }
    bool is_full = copy->status == STATUS_FULL;
    bool is_source = copy->status != STATUS_OK && copy->failed == copy->source;
    /* It said that it has them. */
    bool is_untrue = is_source && (copy->status == STATUS_CORRUPT || copy->status == STATUS_AGAIN ||
                                      copy->status == STATUS_NOT_FOUND);
    op->full_count += is_full;
    if (!is_full || (op->full_count & (op->full_count - 1)) == 0)
        LOG_EVENT(op->env,
            is_untrue                   ? LOG_ERROR
            : copy->status == STATUS_OK ? LOG_INFO
                                        : LOG_WARN,
            "recovery.copied", "shard=%llu length=%llu bytes=%llu status=%s replica=%u",
            (unsigned long long)op->segment.id.shard.value, (unsigned long long)copy->length,
            (unsigned long long)copy->copied_bytes, status_name(copy->status), copy->failed);
    if (copy->status == STATUS_OK) {
        fence_step(op);
        return;
    }
    if (is_full) {
        op->recover.replies[copy->failed].is_full = true;
        op->full_until_ns = env_now_ns(op->env) + FULL_MS * UINT64_C(1000000);
    } else {
        bool is_gone = !is_source || is_untrue || ++op->copy_failures >= COPY_FAILURES_MAX;
        op->recover.replies[copy->failed].is_there = !is_gone;
    }
    env_timer_after_ms(op->env, &op->timer, RETRY_MS, on_timer);
}

static void copy_start(struct log_fence *op)
{
    op->is_copying = true;
    op->copy = (struct log_copy){ .env = op->env,
        .link = op->link,
        .owner = op->owner,
        .epoch = op->epoch,
        .segment = op->segment,
        .length = op->length,
        .recover = &op->recover,
        .done = on_copied };
    log_copy_submit(&op->copy);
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
    bool is_unverified;

    if (op->is_copying)
        return;
    look_at_time(op);
    for (uint8_t i = 0; i < op->segment.replica_count; i++)
        op->recover.replies[i].is_known_dead =
            rpc_peers_is_removed(op->link->peers, op->segment.replicas[i]);
    enum log_recover_verdict verdict =
        log_recover_decide(&op->recover, &op->length, &is_unverified);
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
        if (is_unverified)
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
    struct log_fence *op = call->op;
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
    struct writer out = writer_make(call->request, sizeof(call->request));

    memcpy(part.replicas, op->segment.replicas, sizeof(part.replicas));
    storage_parts_encode_begin(&out, 1);
    storage_fence_encode_part(&out, &part);
    ASSERT(!out.failed);
    call->op = op;
    call->replica = i;
    call->is_inflight = true;
    call->call = (struct rpc_call){ .method = STORAGE_FENCE,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(op->env) + DEADLINE_MS * 1000000ull,
        .done = on_call };
    rpc_peers_call(op->link->peers, op->segment.replicas[i], &call->call);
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
