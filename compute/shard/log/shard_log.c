/* Blocks in a list: durable ones that a replica lacks, sent ones, those without a header. */
#include "compute/shard/log/shard_log.h"

#include "base/assert.h"
#include "base/list.h"
#include "compute/shard/log/log_block.h"

#define PART_BYTES_MAX  (4u << 20) /* one block may be larger */
#define ANNOUNCE_MS     10u
#define ASK_SPACE_MS    200u
#define RETRY_MS_MIN    20u
#define RETRY_MS_MAX    500u /* and for a node that is away, while no client waits for it */
#define RETRY_DOUBLINGS 5u

static void pump(struct shard_log *log);
static void on_rests_idle(struct log_rests *rests);
static void on_link_flush(struct storage_link_follower *follower);

static void on_trained(struct log_dictionary *dictionary);

void shard_log_init(struct shard_log *log, const struct shard_log_options *options)
{
    *log = (struct shard_log){ .options = *options, .is_held = true };
    log->follower.on_flush = on_link_flush;
    log->rests = (struct log_rests){ .env = options->env,
        .link = options->link,
        .owner = options->owner,
        .on_idle = on_rests_idle };
    log->dictionary = (struct log_dictionary){
        .link = options->link, .segment_bytes = options->segment_bytes, .on_trained = on_trained
    };
}

static uint64_t block_index(const struct shard_log *log, const struct log_block *block)
{
    return block->raw->position - log->segment.base;
}

static void block_drop(struct shard_log *log, struct log_block *block)
{
    DL_DELETE(log->blocks, block);
    if (block->is_durable)
        log->ring_bytes -= block->frame.size_bytes;
    log_block_drop(block, log->options.env->mem);
}

void shard_log_deinit(struct shard_log *log)
{
    ASSERT(log->inflight_count == 0);
    ASSERT(!log->dictionary.is_working);
    log_dictionary_retire(&log->dictionary);
    storage_link_unfollow(log->options.link, &log->follower);
    env_timer_stop(log->options.env, &log->timer);
    while (log->blocks != NULL)
        block_drop(log, log->blocks);
}

/* ---- timer: retries and announcements ------------------------------------------------ */

static void announce(struct shard_log *log);
static void arm(struct shard_log *log, uint64_t at_ns);

static void on_timer(struct env_timer *timer)
{
    struct shard_log *log = CONTAINER_OF(timer, struct shard_log, timer);

    log->timer_at_ns = 0;
    if (log->announce_at_ns != 0 && env_now_ns(log->options.env) >= log->announce_at_ns) {
        log->announce_at_ns = 0;
        announce(log);
    }
    if (log->announce_at_ns != 0) /* it was put off after the timer was armed */
        arm(log, log->announce_at_ns);
    pump(log);
}

static void arm(struct shard_log *log, uint64_t at_ns)
{
    if (log->timer_at_ns != 0 && log->timer_at_ns <= at_ns)
        return;
    log->timer_at_ns = at_ns;
    env_timer_start(log->options.env, &log->timer, at_ns, on_timer);
}

/* Restarts the timer after announce_at_ns has changed. The earlier deadline would wake an idle node
 * needlessly, so this cancels it, unless it may be the retry of a broken replica. */
static void timer_restart(struct shard_log *log)
{
    bool has_retry = false;

    for (uint8_t i = 0; i < log->tail.replica_count; i++)
        has_retry |= log->replicas[i].is_broken;
    if (!has_retry) {
        env_timer_stop(log->options.env, &log->timer);
        log->timer_at_ns = 0;
    }
    if (log->announce_at_ns != 0)
        arm(log, log->announce_at_ns);
}

static void announce_later(struct shard_log *log, uint32_t wait_ms)
{
    log->announce_at_ns = env_now_ns(log->options.env) + wait_ms * 1000000u;
    timer_restart(log);
}

/* ---- the end ------------------------------------------------------------------------- */

static void over(struct shard_log *log, enum status reason)
{
    const struct log_tail_event stop = { .kind = LOG_TAIL_STOP };

    if (log->is_over)
        return;
    log->is_over = true;
    (void)log_tail_step(&log->tail, &stop);
    log_rest_stop(&log->rests);
    storage_link_leave(log->options.link, &log->member);
    env_timer_stop(log->options.env, &log->timer);
    log->timer_at_ns = 0;
    if (!log->is_closing)
        log->options.on_over(log, reason);
}

static void idle_check(struct shard_log *log)
{
    if (log->is_closing && log->inflight_count == 0 && log->rests.inflight_count == 0 &&
        !log->dictionary.is_working)
        log->options.on_idle(log);
}

static void on_trained(struct log_dictionary *dictionary)
{
    idle_check(CONTAINER_OF(dictionary, struct shard_log, dictionary));
}

static void on_rests_idle(struct log_rests *rests)
{
    idle_check(CONTAINER_OF(rests, struct shard_log, rests));
}

void shard_log_close(struct shard_log *log)
{
    log->is_closing = true;
    over(log, STATUS_CANCELLED);
    idle_check(log);
}

/* Sends are refused while fewer than the ack quorum have space. Who has none is asked again. */
static void note_space(struct shard_log *log, uint8_t replica, bool has_space)
{
    uint64_t since_ns = log->replicas[replica].full_ns, now_ns = env_now_ns(log->options.env);
    uint32_t space_count = 0;

    log->replicas[replica].full_ns = has_space ? 0 : since_ns != 0 ? since_ns : now_ns;
    for (uint8_t i = 0; i < log->tail.replica_count; i++)
        space_count += !log->replicas[i].is_lost && log->replicas[i].full_ns == 0;
    bool is_full = space_count < log->tail.ack_quorum;
    if (is_full && log->announce_at_ns == 0)
        announce_later(log, ASK_SPACE_MS);
    if (log->is_full == is_full)
        return;
    log->is_full = is_full;
    LOG_EVENT(log->options.env, LOG_WARN, is_full ? "log.full" : "log.has_room", "shard=%llu",
        (unsigned long long)log->segment.id.shard.value);
    log->options.on_full(log, is_full);
}

static void trouble(struct shard_log *log, struct log_replica *replica)
{
    replica->trouble_ns += replica->trouble_ns == 0 ? env_now_ns(log->options.env) : 0;
    log->options.on_trouble(log);
}

/* A replica that cannot follow: over when the ack quorum cannot be reached without it. */
static void replica_lost(struct shard_log *log, uint8_t replica, enum status reason)
{
    const struct log_tail_event lost = { .kind = LOG_TAIL_LOST, .replica = replica };
    uint32_t left = 0;

    LOG_EVENT(log->options.env, reason == STATUS_CORRUPT ? LOG_ERROR : LOG_WARN, "log_replica.lost",
        "shard=%llu replica=%u reason=%s", (unsigned long long)log->segment.id.shard.value, replica,
        status_name(reason));
    log->replicas[replica].is_lost = true;
    log->replicas[replica].lost = reason;
    if (reason == STATUS_CORRUPT)
        (void)log_tail_step(&log->tail, &lost);
    trouble(log, &log->replicas[replica]);
    for (uint8_t i = 0; i < log->tail.replica_count; i++)
        left += !log->replicas[i].is_lost;
    if (left < log->tail.ack_quorum)
        over(log, reason);
    else
        note_space(log, replica, false);
}

/* ---- what is durable ----------------------------------------------------------------- */

/* Blocks that all replicas have go; then those over the ring's budget, with who lacks them. */
static void release(struct shard_log *log)
{
    struct log_block *block, *next;

    DL_FOREACH_SAFE(log->blocks, block, next)
    {
        uint64_t end = block_index(log, block) + 1;
        bool is_wanted = false;

        if (!block->is_durable)
            return;
        for (uint8_t i = 0; i < log->tail.replica_count; i++) {
            if (log->replicas[i].is_lost || log->tail.durable_count[i] >= end)
                continue;
            if (log->ring_bytes > log->options.ring_bytes_max)
                replica_lost(log, i, STATUS_OVERLOAD);
            else
                is_wanted = true;
        }
        if (is_wanted || log->is_over)
            return;
        block_drop(log, block);
    }
}

static void advance(struct shard_log *log, uint64_t lac_before)
{
    struct log_block *block;
    uint64_t raw_bytes = 0;

    if (log->tail.lac_count == lac_before)
        return;
    DL_FOREACH(log->blocks, block)
    {
        if (block->frame.size_bytes == 0 || block_index(log, block) >= log->tail.lac_count)
            break;
        if (block->is_durable)
            continue;
        block->is_durable = true;
        raw_bytes += block->raw->raw_bytes;
        log->ring_bytes += block->frame.size_bytes;
        storage_link_durable(log->options.link, &log->member, block->ticket);
    }
    log_rest_shrink(&log->rests, log->options.ring_bytes_max, log->ring_bytes);
    log->durable = log->segment.base + log->tail.lac_count;
    announce_later(log, ANNOUNCE_MS);
    storage_link_follow(log->options.link, &log->follower);
    log->options.on_durable(log, log->durable, raw_bytes);
}

/* ---- answers ------------------------------------------------------------------------- */

static void replica_failed(struct shard_log *log, uint8_t i)
{
    struct log_replica *replica = &log->replicas[i];
    uint32_t doublings =
        replica->failure_count < RETRY_DOUBLINGS ? replica->failure_count : RETRY_DOUBLINGS;
    uint64_t wait_ms = u64_min((uint64_t)RETRY_MS_MIN << doublings, RETRY_MS_MAX);

    replica->is_broken = true;
    replica->failure_count++;
    trouble(log, replica);
    replica->retry_at_ns = env_now_ns(log->options.env) + wait_ms * 1000000u;
    arm(log, replica->retry_at_ns);
}

static void part_ok(struct shard_log *log, uint8_t i, const struct storage_append_result *result)
{
    struct log_tail_event ack = { .kind = LOG_TAIL_ACK,
        .replica = i,
        .health = result->health,
        .count = result->durable_length };
    uint64_t before = log->tail.lac_count;

    if (result->health != STORAGE_CLEAN || result->durable_length > log->tail.sent_count) {
        replica_lost(log, i, STATUS_CORRUPT); /* only clean replicas count */
        return;
    }
    log->replicas[i].failure_count = 0;
    log->replicas[i].trouble_ns = 0;
    log->replicas[i].is_unverified = false;
    (void)log_tail_step(&log->tail, &ack);
    note_space(log, i, !result->is_nearly_full);
    advance(log, before);
}

/* It has less than it said, or knows nothing of what it acknowledged: it lost its disk. */
static bool is_forgetful(
    const struct shard_log *log, uint8_t i, const struct storage_append_result *result)
{
    return result->durable_length < log->tail.durable_count[i];
}

static void part_refused(
    struct shard_log *log, uint8_t i, const struct storage_append_result *result)
{
    switch (status_class(result->status)) {
    case STATUS_CLASS_REROUTE: /* a later owner; or our own roll, whose answer is on its way */
        if (result->status == STATUS_SEALED && log->is_held)
            replica_failed(log, i);
        else
            over(log, STATUS_DEPOSED);
        return;
    case STATUS_CLASS_RETRY:
        if (result->status == STATUS_FULL)
            note_space(log, i, false);
        replica_failed(log, i);
        return;
    case STATUS_CLASS_UNCERTAIN:
        replica_failed(log, i);
        return;
    case STATUS_CLASS_OK:
    case STATUS_CLASS_FINAL:
    case STATUS_CLASS_FATAL:
        break;
    }
    /* One owner per epoch, one history: somebody else writes here. */
    if (result->status == STATUS_COLLISION || result->status == STATUS_CONFLICT) {
        LOG_EVENT(log->options.env, LOG_ERROR, "log.conflict", "shard=%llu epoch=%llu status=%s",
            (unsigned long long)log->segment.id.shard.value,
            (unsigned long long)log->segment.id.epoch, status_name(result->status));
        over(log, STATUS_DEPOSED);
        return;
    }
    bool is_gap = result->status == STATUS_GAP && !is_forgetful(log, i, result);
    if ((is_gap && result->health == STORAGE_CLEAN) || result->status == STATUS_CANCELLED) {
        replica_failed(log, i); /* cancelled: it is closing */
        return;
    }
    replica_lost(log, i, result->status == STATUS_IO ? STATUS_IO : STATUS_CORRUPT);
}

static void on_part(struct storage_link_part *link_part)
{
    struct log_part *part = CONTAINER_OF(link_part, struct log_part, part);
    struct shard_log *log = (struct shard_log *)part->context;
    uint8_t i = part->replica;
    bool is_current = segment_equal(link_part->append.segment, log->segment.id);

    log->inflight_count--;
    if (is_current)
        log->replicas[i].inflight_count--;
    /* Seal covers acks: an answer about a segment that was left counts no more. */
    if (!log->is_over && (is_current || BUG(log->options.env, late_answers_count)) &&
        !log->replicas[i].is_lost) {
        if (link_part->status != STATUS_OK)
            replica_failed(log, i);
        else if (link_part->result.status == STATUS_OK)
            part_ok(log, i, &link_part->result);
        else
            part_refused(log, i, &link_part->result);
    }
    log_part_destroy(part);
    if (log->is_over) {
        idle_check(log);
        return;
    }
    release(log);
    pump(log);
}

/* ---- sending ------------------------------------------------------------------------- */

static struct log_block *block_at(const struct shard_log *log, uint64_t index)
{
    struct log_block *block;

    DL_FOREACH(log->blocks, block)
    {
        if (block_index(log, block) == index)
            return block;
    }
    return NULL;
}

static void part_send(struct shard_log *log, uint8_t i, struct log_block *first)
{
    struct log_replica *replica = &log->replicas[i];
    struct log_part *part = log_part_create(log->options.env->mem, &log->segment, i,
        log->options.owner, log->tail.durable_count[i] == 0);
    struct storage_append_part *append = &part->part.append;

    append->first = replica->next;
    if (first != NULL || replica->lac_told < log->tail.lac_count)
        append->lac = log->tail.lac_count; /* else it is a question, nothing is written for it */
    if (first != NULL)
        log_part_fill(part, first, PART_BYTES_MAX);
    else
        append->chain_prev = log->chain;
    replica->next += append->count;
    replica->lac_told = u64_max(replica->lac_told, append->lac);
    replica->inflight_count++;
    log->inflight_count++;
    part->context = log;
    part->part.done = on_part;
    storage_link_append(log->options.link, &part->part);
}

/* After a failure: when all answers are in, the wait is over and the node is there. */
static bool is_usable(struct shard_log *log, uint8_t i)
{
    struct log_replica *replica = &log->replicas[i];

    if (replica->is_lost || replica->inflight_count >= SHARD_LOG_INFLIGHT_MAX)
        return false;
    if (!replica->is_broken)
        return true;
    if (replica->inflight_count > 0)
        return false;
    uint64_t now_ns = env_now_ns(log->options.env);
    if (now_ns < replica->retry_at_ns) {
        arm(log, replica->retry_at_ns);
        return false;
    }
    if (!rpc_peers_is_up(log->options.link->peers, replica->node)) {
        replica->retry_at_ns =
            now_ns + (shard_log_is_settled(log) ? RETRY_MS_MAX : RETRY_MS_MIN) * 1000000u;
        arm(log, replica->retry_at_ns);
        return false;
    }
    replica->is_broken = false;
    replica->next = log->tail.durable_count[i];
    replica->lac_told = 0;
    if (log->tail.lac_count > 0 || replica->full_ns != 0 || replica->is_unverified)
        announce_later(log, ANNOUNCE_MS);
    return true;
}

/* Packed blocks get their place in the segment, in order. */
static void seal_headers(struct shard_log *log)
{
    while (!log->is_held && log->unsent != NULL && log->unsent->is_packed) {
        struct log_block *block = log->unsent;
        struct block_header header = { .segment = log->segment.id,
            .index = block_index(log, block),
            .base = log->segment.base,
            .lac = log->tail.lac_count,
            .checkpoint = log->checkpoint };
        struct log_tail_event sent = { .kind = LOG_TAIL_SENT, .count = header.index + 1 };

        ASSERT(header.index == log->tail.sent_count);
        log_dictionary_place(&log->dictionary, block, &header);
        log->chain = log_block_seal(block, &header, log->chain);
        (void)log_tail_step(&log->tail, &sent);
        log->segment_bytes += block->frame.size_bytes;
        log->payload_bytes += header.payload_bytes;
        log->unsent = block->next;
    }
}

static void pump(struct shard_log *log)
{
    if (log->is_over)
        return;
    seal_headers(log);
    for (uint8_t i = 0; i < log->tail.replica_count; i++) {
        struct log_replica *replica = &log->replicas[i];

        while (replica->next < log->tail.sent_count || replica->is_broken) {
            if (!is_usable(log, i))
                break;
            if (replica->next >= log->tail.sent_count)
                break;
            struct log_block *first = block_at(log, replica->next);
            ASSERT(first != NULL); /* kept until every replica that is not lost has it */
            part_send(log, i, first);
        }
    }
}

/* Tells the durable position to replicas that nothing else told it; asks those without space. */
static void announce(struct shard_log *log)
{
    if (log->is_over)
        return;
    for (uint8_t i = 0; i < log->tail.replica_count; i++) {
        struct log_replica *replica = &log->replicas[i];
        bool is_news = replica->lac_told < log->tail.lac_count;
        bool is_idle = !replica->is_broken && replica->inflight_count == 0 &&
                       replica->next == log->tail.sent_count;

        if (replica->is_lost || (!is_news && replica->full_ns == 0 && !replica->is_unverified))
            continue;
        if (is_idle)
            part_send(log, i, NULL);
        else if (is_news && !replica->is_broken) /* else is_usable() does it, or an answer */
            announce_later(log, ANNOUNCE_MS);
    }
}

/* The questions of a full log keep their own, slower pace. */
static void on_link_flush(struct storage_link_follower *follower)
{
    struct shard_log *log = CONTAINER_OF(follower, struct shard_log, follower);

    if (log->announce_at_ns == 0 || log->is_full)
        return;
    log->announce_at_ns = 0;
    announce(log);
    timer_restart(log);
}

/* ---- in ------------------------------------------------------------------------------ */

static void pack_done(struct log_block *first)
{
    block_pack_return(&first->log->options.link->pool, first->pack.compress);
    first->pack.compress = NULL;
    for (struct block_pack *pack = &first->pack; pack != NULL; pack = pack->next) {
        CONTAINER_OF(pack, struct log_block, pack)->is_packed = true;
        compress_dictionary_unref(pack->dictionary);
        pack->dictionary = NULL;
    }
}

static void on_packed(struct env_req *req)
{
    struct log_block *block = CONTAINER_OF(req, struct log_block, req);
    struct shard_log *log = block->log;

    log->inflight_count--;
    pack_done(block);
    storage_link_packed(log->options.link);
    if (log->is_over)
        idle_check(log);
    else
        pump(log);
}

/* Packs a group. It counts as one block for the append rounds, and is durable with `last`. */
static void group_pack(struct shard_log *log, struct log_block *first, struct log_block *last)
{
    uint64_t raw_bytes = 0;
    uint32_t record_count = 0;

    for (struct log_block *block = first;; block = block->next) {
        raw_bytes += block->raw->raw_bytes;
        record_count += block->raw->record_count;
        if (block == last)
            break;
        block->pack.next = &block->next->pack;
    }
    if (raw_bytes < BLOCK_SMALL_BYTES)
        last->ticket = storage_link_closed(log->options.link, &log->member, record_count);
    first->pack.compress = block_pack_take(&log->options.link->pool);
    if (raw_bytes < log->options.compress_inline_bytes) {
        block_pack_run(&first->pack);
        pack_done(first);
        pump(log);
        return;
    }
    log->inflight_count++;
    storage_link_packs(log->options.link);
    env_work(log->options.env, &first->req, block_pack_run, &first->pack, on_packed);
}

void shard_log_push(struct shard_log *log, struct raw_block *raw)
{
    struct log_block *block =
        (struct log_block *)mem_alloc(log->options.env->mem, sizeof(struct log_block));
    struct log_block *first = log->group != NULL ? log->group : block;

    ASSERT(raw->position == log->next_position);
    log->next_position++;
    block->raw = raw;
    block->log = log;
    block->pack = (struct block_pack){ .mem = log->options.env->mem,
        .raw = bytes_make(raw->raw, raw->raw_bytes),
        .dictionary = log_dictionary_push(&log->dictionary, raw) };
    block->dictionary = compress_dictionary_id(block->pack.dictionary);
    DL_APPEND(log->blocks, block);
    if (log->unsent == NULL)
        log->unsent = block;
    log->block_count++;
    log->raw_bytes += raw->raw_bytes;
    log->group = raw->is_cut ? first : NULL;
    if (!raw->is_cut)
        group_pack(log, first, block);
}

/* Of the segment that ends: what is durable is for slow replicas alone and leaves the ring; after a
 * cut the others are as if they had not been sent. */
static void leave_segment(struct shard_log *log)
{
    struct log_block *durable = log_block_take_durable(&log->blocks, log->unsent);

    log->ring_bytes = 0;
    if (durable != NULL)
        log_rest_take(&log->rests, &log->segment, &log->tail, durable);
    log_block_renew(&log->blocks, log->unsent, log->options.env->mem);
    log->unsent = log->blocks;
}

void shard_log_open(struct shard_log *log, const struct meta_segment *segment)
{
    ASSERT(shard_log_is_settled(log));
    leave_segment(log);
    log_dictionary_retire(&log->dictionary);
    ASSERT(log->unsent == NULL || log->unsent->raw->position == segment->base);
    log->segment = *segment;
    log->chain = 0;
    log->segment_bytes = 0;
    log->announce_at_ns = 0;
    if (log->blocks == NULL)
        log->next_position = segment->base;
    log->durable = segment->base;
    log_tail_init(&log->tail, segment->replica_count, log->options.ack_quorum);
    memset(log->replicas, 0, sizeof(log->replicas));
    for (uint8_t i = 0; i < segment->replica_count; i++)
        log->replicas[i] = (struct log_replica){ .node = segment->replicas[i],
            .full_ns = log->is_full ? env_now_ns(log->options.env) : 0 };
    if (log->is_full)
        announce_later(log, ASK_SPACE_MS);
    log->is_held = false;
    pump(log);
}

void shard_log_hold(struct shard_log *log, bool is_held)
{
    log->is_held = is_held;
    pump(log);
}

bool shard_log_is_settled(const struct shard_log *log)
{
    return log->tail.lac_count == log->tail.sent_count || log->tail.stopped;
}

void shard_log_verify(struct shard_log *log)
{
    if (log->is_over)
        return;
    for (uint8_t i = 0; i < log->tail.replica_count; i++)
        log->replicas[i].is_unverified = true;
    announce_later(log, ANNOUNCE_MS);
}

void shard_log_cut(struct shard_log *log)
{
    const struct log_tail_event stop = { .kind = LOG_TAIL_STOP };

    ASSERT(log->is_held);
    (void)log_tail_step(&log->tail, &stop);
}
