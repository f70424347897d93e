/* Each replica is asked first what it has: parts that were sent before the roll may have come. */
#include "compute/shard/log/log_rest.h"

#include "base/assert.h"
#include "base/list.h"

#define PART_BYTES_MAX MIB(1) /* little beside what the open segment sends */
#define RETRY_MS       500u
#define REFUSALS_MAX   4u /* it may hear of the seal a moment later, and then say more */
#define NOT_KNOWN      UINT64_MAX

struct rest_replica {
    uint64_t next; /* index of the block that it lacks first; NOT_KNOWN: to be asked */
    bool is_over;  /* it has all, or will not get it */
    bool is_busy;  /* a part is in flight */
    bool is_waiting;
    uint8_t refusal_count;
    bool is_named; /* it was told of the segment: one that does not know it then had it deleted */
};

struct log_rest {
    struct log_rests *rests;
    struct meta_segment segment;
    uint64_t length;
    uint64_t first; /* index of the first block */
    uint64_t bytes;
    struct log_block *blocks;
    struct rest_replica replicas[REPLICAS_MAX];
    uint32_t inflight_count;
    bool is_dropped; /* in no list: its memory goes with the last part */
    struct log_rest *prev, *next;
};

static void rests_pump(struct log_rests *rests);

static void rest_free_if_over(struct log_rest *rest)
{
    if (rest->is_dropped && rest->inflight_count == 0)
        mem_free(rest->rests->env->mem, rest);
}

static void rest_drop(struct log_rest *rest)
{
    struct log_rests *rests = rest->rests;
    struct log_block *block, *next;

    DL_FOREACH_SAFE(rest->blocks, block, next)
    log_block_drop(block, rests->env->mem);
    rest->blocks = NULL;
    rests->bytes -= rest->bytes;
    rests->count--;
    DL_DELETE(rests->list, rest);
    rest->is_dropped = true;
    rest_free_if_over(rest);
}

/* One copy stays short. */
static void give_up(struct log_rest *rest, uint8_t i, const char *why)
{
    struct rest_replica *replica = &rest->replicas[i];

    replica->is_over = true;
    LOG_EVENT(rest->rests->env, LOG_WARN, "segment.short",
        "shard=%llu epoch=%llu seq=%u replica=%u length=%llu why=%s",
        (unsigned long long)rest->segment.id.shard.value,
        (unsigned long long)rest->segment.id.epoch, rest->segment.id.seq, i,
        (unsigned long long)rest->length, why);
}

static void give_up_all(struct log_rest *rest, const char *why)
{
    for (uint8_t i = 0; i < rest->segment.replica_count; i++) {
        if (!rest->replicas[i].is_over)
            give_up(rest, i, why);
    }
    rest_drop(rest);
}

/* ---- answers --------------------------------------------------------------------------------- */

static void on_timer(struct env_timer *timer)
{
    struct log_rests *rests = CONTAINER_OF(timer, struct log_rests, timer);
    struct log_rest *rest;

    rests->is_waiting = false;
    DL_FOREACH(rests->list, rest)
    {
        for (uint8_t i = 0; i < rest->segment.replica_count; i++)
            rest->replicas[i].is_waiting = false;
    }
    rests_pump(rests);
}

static void ask_later(struct log_rest *rest, struct rest_replica *replica)
{
    struct log_rests *rests = rest->rests;

    replica->next = NOT_KNOWN;
    replica->is_waiting = true;
    if (!rests->is_waiting)
        env_timer_after_ms(rests->env, &rests->timer, RETRY_MS, on_timer);
    rests->is_waiting = true;
}

/* It says that it cannot go on from what the ring has. */
static void refused(struct log_rest *rest, uint8_t i, const char *why)
{
    if (++rest->replicas[i].refusal_count < REFUSALS_MAX)
        ask_later(rest, &rest->replicas[i]);
    else
        give_up(rest, i, why);
}

static void take_length(struct log_rest *rest, uint8_t i, uint64_t length)
{
    rest->replicas[i].next = length;
    if (length >= rest->length)
        rest->replicas[i].is_over = true;
    else if (length < rest->first)
        refused(rest, i, "behind_ring");
}

static void take_answer(struct log_rest *rest, const struct log_part *part)
{
    const struct storage_append_result *result = &part->part.result;
    struct rest_replica *replica = &rest->replicas[part->replica];
    enum status status = part->part.status == STATUS_OK ? result->status : part->part.status;
    enum status_class kind = status_class(status);

    if (status == STATUS_OK)
        take_length(rest, part->replica, result->durable_length);
    else if (status == STATUS_GAP)
        refused(rest, part->replica, status_name(status));
    else if (status == STATUS_NOT_FOUND && !replica->is_named)
        take_length(rest, part->replica, 0);
    else if (kind == STATUS_CLASS_RETRY || kind == STATUS_CLASS_UNCERTAIN)
        ask_later(rest, replica);
    else
        give_up(rest, part->replica, status_name(status));
}

static bool is_over(const struct log_rest *rest)
{
    for (uint8_t i = 0; i < rest->segment.replica_count; i++) {
        if (!rest->replicas[i].is_over)
            return false;
    }
    return true;
}

static void on_part(struct storage_link_part *link_part)
{
    struct log_part *part = CONTAINER_OF(link_part, struct log_part, part);
    struct log_rest *rest = (struct log_rest *)part->context;
    struct log_rests *rests = rest->rests;

    rests->inflight_count--;
    rest->inflight_count--;
    rest->replicas[part->replica].is_busy = false;
    if (!rest->is_dropped)
        take_answer(rest, part);
    log_part_destroy(part);
    rest_free_if_over(rest);
    if (!rests->is_stopped)
        rests_pump(rests);
    else if (rests->inflight_count == 0)
        rests->on_idle(rests);
}

/* ---- sending --------------------------------------------------------------------------------- */

static void part_send(struct log_rest *rest, uint8_t i)
{
    struct log_rests *rests = rest->rests;
    struct rest_replica *replica = &rest->replicas[i];
    struct log_part *part =
        log_part_create(rests->env->mem, &rest->segment, i, rests->owner, replica->next == 0);

    if (replica->next != NOT_KNOWN) {
        struct log_block *first = rest->blocks;

        for (uint64_t at = rest->first; at < replica->next; at++)
            first = first->next;
        log_part_fill(part, first, PART_BYTES_MAX);
        part->part.append.first = replica->next;
        part->part.append.lac = replica->next + part->part.append.count;
    }
    replica->is_named |= replica->next == 0;
    replica->is_busy = true;
    rest->inflight_count++;
    rests->inflight_count++;
    part->context = rest;
    part->part.done = on_part;
    storage_link_append(rests->link, &part->part);
}

static void rest_pump(struct log_rest *rest)
{
    struct storage_link *link = rest->rests->link;

    for (uint8_t i = 0; i < rest->segment.replica_count; i++) {
        struct rest_replica *replica = &rest->replicas[i];

        if (replica->is_over || replica->is_busy || replica->is_waiting)
            continue;
        if (rpc_peers_is_removed(link->peers, rest->segment.replicas[i]))
            give_up(rest, i, "removed");
        else if (!rpc_peers_is_up(link->peers, rest->segment.replicas[i]))
            ask_later(rest, replica);
        else
            part_send(rest, i);
    }
}

static void rests_pump(struct log_rests *rests)
{
    struct log_rest *rest, *next;

    DL_FOREACH_SAFE(rests->list, rest, next)
    {
        rest_pump(rest);
        if (is_over(rest))
            rest_drop(rest);
    }
}

/* ---- in -------------------------------------------------------------------------------------- */

void log_rest_take(struct log_rests *rests, const struct meta_segment *segment,
    const struct log_tail *tail, struct log_block *blocks)
{
    struct log_rest *rest = (struct log_rest *)mem_alloc(rests->env->mem, sizeof(struct log_rest));
    struct log_block *block;

    ASSERT(blocks != NULL);
    ASSERT(!rests->is_stopped);
    rest->rests = rests;
    rest->segment = *segment;
    rest->length = tail->lac_count;
    rest->first = blocks->raw->position - segment->base;
    rest->blocks = blocks;
    DL_FOREACH(blocks, block)
    {
        rest->bytes += block->frame.size_bytes;
        raw_block_unref(block->raw); /* its frame is enough */
        block->raw = NULL;
    }
    for (uint8_t i = 0; i < segment->replica_count; i++) {
        rest->replicas[i].next = NOT_KNOWN;
        rest->replicas[i].is_over = tail->durable_count[i] >= rest->length;
        rest->replicas[i].is_named = tail->durable_count[i] > 0;
    }
    rests->bytes += rest->bytes;
    rests->count++;
    DL_APPEND(rests->list, rest);
    if (rests->count > LOG_RESTS_MAX)
        give_up_all(rests->list, "segments");
    rests_pump(rests);
}

void log_rest_shrink(struct log_rests *rests, uint64_t bytes_max, uint64_t used_bytes)
{
    while (rests->bytes > 0 && rests->bytes + used_bytes > bytes_max)
        give_up_all(rests->list, "memory");
}

void log_rest_stop(struct log_rests *rests)
{
    rests->is_stopped = true;
    env_timer_stop(rests->env, &rests->timer);
    while (rests->list != NULL) {
        struct log_rest *rest = rests->list;

        for (uint8_t i = 0; i < rest->segment.replica_count; i++)
            rest->replicas[i].is_over |= rest->replicas[i].is_busy; /* perhaps it gets there */
        give_up_all(rest, "closed");
    }
}
