/* Parts wait per node until the end of the turn, or until one of the node's rpcs came back when
 * INFLIGHT_MAX are out. An rpc takes parts in order of submission, at most one per segment (a
 * segment's order is the submitter's), within APPEND_BYTES_MAX. */
#include "compute/shard/log/storage_link.h"

#include "base/assert.h"
#include "base/list.h"

#define INFLIGHT_MAX       16u
#define APPEND_DEADLINE_MS 10000u
#define REQUEST_HEAD_BYTES 16
#define TIDY_NS            200000000u   /* a roll that no client waits for */
#define TIDY_AHEAD_NS      60000000000u /* shards ask once a minute */
#define SILENT_NS          60000000000u

struct link_append {
    struct rpc_call call;
    struct link_node *node;          /* borrowed */
    struct storage_link_part *parts; /* in the order of the request */
    uint16_t part_count;
};

struct link_node {
    struct uuid uuid;
    struct storage_link *link; /* borrowed */
    struct storage_link_part *waiting;
    uint32_t inflight_count;
    uint64_t silent_until_ns; /* it has not answered a fence, a read or a probe in time */
    struct link_node *prev, *next;
};

struct storage_link *storage_link_create(struct env *env, struct rpc_peers *peers)
{
    struct storage_link *link = (struct storage_link *)mem_alloc(env->mem, sizeof(*link));

    link->env = env;
    link->peers = peers;
    link->pool = (struct block_pack_pool){ .mem = env->mem };
    return link;
}

void storage_link_destroy(struct storage_link *link)
{
    struct link_node *node, *next;

    ASSERT(!link->is_flushing);
    ASSERT(link->rounds.waiting == NULL);
    ASSERT(link->followers == NULL);
    DL_FOREACH_SAFE(link->nodes, node, next)
    {
        ASSERT(node->waiting == NULL);
        ASSERT(node->inflight_count == 0);
        mem_free(link->env->mem, node);
    }
    block_pack_pool_deinit(&link->pool);
    dictionary_cache_clear(&link->dictionaries);
    mem_free(link->env->mem, link->buffer);
    mem_free(link->env->mem, link);
}

static struct link_node *node_get(struct storage_link *link, struct uuid uuid)
{
    struct link_node *node;

    DL_FOREACH(link->nodes, node)
    {
        if (uuid_equal(node->uuid, uuid))
            return node;
    }
    node = (struct link_node *)mem_alloc(link->env->mem, sizeof(*node));
    node->uuid = uuid;
    node->link = link;
    DL_APPEND(link->nodes, node);
    return node;
}

static void flush_later(struct storage_link *link);

/* OK means that all of the part is durable there: an answer that says less says nothing. */
static bool result_can_be(const struct storage_link_part *part)
{
    const struct storage_append_part *append = &part->append;
    const struct storage_append_result *result = &part->result;

    if (!segment_equal(result->segment, append->segment))
        return false;
    return result->status != STATUS_OK || result->health != STORAGE_CLEAN ||
           result->durable_length >= append->first + append->count;
}

/* The parts of an rpc, in the order of its answers. */
static enum status results_read(struct link_append *append, struct bytes answer)
{
    struct reader in = { answer };
    struct storage_link_part *part;
    uint16_t count;

    TRY(storage_parts_decode_begin(&in, &count));
    if (count != append->part_count)
        return STATUS_INVALID;
    DL_FOREACH(append->parts, part)
    {
        TRY(storage_append_result_decode(&in, &part->result));
        if (!result_can_be(part))
            return STATUS_INVALID;
    }
    return reader_left(&in) == 0 ? STATUS_OK : STATUS_INVALID;
}

static void append_on_done(struct rpc_call *call)
{
    struct link_append *append = CONTAINER_OF(call, struct link_append, call);
    struct link_node *node = append->node;
    struct storage_link_part *part, *next, *parts = append->parts;
    enum status status = call->status;

    if (status == STATUS_OK && results_read(append, call->answer) != STATUS_OK) {
        LOG_EVENT(node->link->env, LOG_ERROR, "append_answer.invalid",
            "node=%02x%02x%02x%02x bytes=%zu", node->uuid.bytes[0], node->uuid.bytes[1],
            node->uuid.bytes[2], node->uuid.bytes[3], call->answer.size_bytes);
        status = STATUS_DISCONNECTED; /* whatever it was, the outcome is not known */
    }
    node->inflight_count--;
    if (node->waiting != NULL)
        flush_later(node->link);
    mem_free(node->link->env->mem, append);
    DL_FOREACH_SAFE(parts, part, next)
    {
        part->status = status;
        part->done(part);
    }
}

static bool has_segment(const struct storage_link_part *parts, struct segment_id id)
{
    const struct storage_link_part *part;

    DL_FOREACH(parts, part)
    {
        if (segment_equal(part->append.segment, id))
            return true;
    }
    return false;
}

/* Moves what fits one rpc from the node's waiting parts; returns the request's bytes. */
static size_t append_gather(struct link_node *node, struct link_append *append)
{
    struct storage_link_part *part, *next;
    size_t blocks_bytes = 0;

    DL_FOREACH_SAFE(node->waiting, part, next)
    {
        if (append->part_count == STORAGE_PARTS_MAX)
            break;
        if (has_segment(append->parts, part->append.segment))
            continue;
        if (append->part_count > 0 &&
            blocks_bytes + part->append.blocks.size_bytes > APPEND_BYTES_MAX)
            break;
        DL_DELETE(node->waiting, part);
        DL_APPEND(append->parts, part);
        append->part_count++;
        blocks_bytes += part->append.blocks.size_bytes;
    }
    return REQUEST_HEAD_BYTES + blocks_bytes +
           (size_t)append->part_count * STORAGE_APPEND_PART_BYTES;
}

static void append_send(struct link_node *node)
{
    struct storage_link *link = node->link;
    struct link_append *append =
        (struct link_append *)mem_alloc(link->env->mem, sizeof(struct link_append));
    struct storage_link_part *part;
    size_t need = append_gather(node, append);

    if (need > link->buffer_bytes) {
        mem_free(link->env->mem, link->buffer);
        link->buffer_bytes = u64_max(need, KIB(64));
        link->buffer = (uint8_t *)mem_realloc(link->env->mem, NULL, link->buffer_bytes);
    }
    struct writer out = writer_make(link->buffer, link->buffer_bytes);
    storage_parts_encode_begin(&out, append->part_count);
    DL_FOREACH(append->parts, part)
    storage_append_encode_part(&out, &part->append);
    ASSERT(!out.failed);
    append->node = node;
    append->call.method = STORAGE_APPEND;
    append->call.payload = writer_slice(&out);
    append->call.deadline_ns = env_now_ns(link->env) + APPEND_DEADLINE_MS * 1000000ull;
    append->call.done = append_on_done;
    node->inflight_count++;
    rpc_peers_call(link->peers, node->uuid, &append->call);
}

/* While many shards are busy there is always a block with a worker: no part waits until none is. */
static bool is_held_long(struct storage_link *link)
{
    uint64_t now_ns = env_now_ns(link->env);

    if (!link->is_held)
        link->held_ns = now_ns;
    link->is_held = true;
    return now_ns - link->held_ns >= APPEND_ROUND_NS_MAX;
}

void storage_link_unfollow(struct storage_link *link, struct storage_link_follower *follower)
{
    if (follower->from_ns != 0)
        DL_DELETE(link->followers, follower);
    follower->from_ns = 0;
}

void storage_link_follow(struct storage_link *link, struct storage_link_follower *follower)
{
    storage_link_unfollow(link, follower);
    follower->from_ns = env_turn_ns(link->env) + STORAGE_LINK_FOLLOW_MS * UINT64_C(1000000);
    DL_APPEND(link->followers, follower);
}

static void call_followers(struct storage_link *link)
{
    struct storage_link_follower *follower;
    uint64_t now_ns = env_turn_ns(link->env);

    while ((follower = link->followers) != NULL && follower->from_ns <= now_ns) {
        storage_link_unfollow(link, follower);
        follower->on_flush(follower);
    }
}

static void on_flush(struct env_req *req)
{
    struct storage_link *link = CONTAINER_OF(req, struct storage_link, flush);
    struct link_node *node;

    call_followers(link);
    link->is_flushing = false;
    if (link->packing_count > 0 && !is_held_long(link))
        return;
    link->is_held = false;
    append_rounds_sent(&link->rounds);
    DL_FOREACH(link->nodes, node)
    {
        while (node->waiting != NULL && node->inflight_count < INFLIGHT_MAX)
            append_send(node);
    }
}

static void flush_later(struct storage_link *link)
{
    if (link->is_flushing)
        return;
    link->is_flushing = true;
    env_defer(link->env, &link->flush, on_flush);
}

void storage_link_append(struct storage_link *link, struct storage_link_part *part)
{
    struct link_node *node = node_get(link, part->node);

    ASSERT(part->append.blocks.size_bytes <= APPEND_BYTES_MAX);
    DL_APPEND(node->waiting, part);
    flush_later(link);
}

void storage_link_packs(struct storage_link *link)
{
    link->packing_count++;
}

void storage_link_packed(struct storage_link *link)
{
    ASSERT(link->packing_count > 0);
    if (--link->packing_count == 0 || link->is_held)
        flush_later(link);
}

/* ---- the append rounds ----------------------------------------------------------------------- */

static void on_timer(struct env_timer *timer);

static void rounds_follow(struct storage_link *link)
{
    uint64_t at_ns = link->rounds.wake_at_ns;
    struct append_member *member;

    if (at_ns == 0)
        env_timer_stop(link->env, &link->timer);
    else if (at_ns != link->timer_at_ns)
        env_timer_start(link->env, &link->timer, at_ns, on_timer);
    link->timer_at_ns = at_ns;
    while ((member = append_rounds_take_ready(&link->rounds)) != NULL)
        member->on_ready(member);
}

static void on_timer(struct env_timer *timer)
{
    struct storage_link *link = CONTAINER_OF(timer, struct storage_link, timer);

    link->timer_at_ns = 0;
    append_rounds_wake(&link->rounds, env_now_ns(link->env));
    rounds_follow(link);
}

bool storage_link_may_close(
    struct storage_link *link, struct append_member *member, uint32_t record_count)
{
    bool may = append_rounds_may_close(&link->rounds, member, record_count, env_now_ns(link->env));

    rounds_follow(link);
    return may;
}

uint8_t storage_link_closed(
    struct storage_link *link, struct append_member *member, uint32_t record_count)
{
    return append_rounds_closed(&link->rounds, member, record_count, env_now_ns(link->env));
}

void storage_link_durable(struct storage_link *link, struct append_member *member, uint8_t ticket)
{
    append_rounds_durable(&link->rounds, member, ticket, env_now_ns(link->env));
    rounds_follow(link);
}

void storage_link_leave(struct storage_link *link, struct append_member *member)
{
    append_rounds_leave(&link->rounds, member, env_now_ns(link->env));
    rounds_follow(link);
}

bool storage_link_may_tidy(struct storage_link *link)
{
    uint64_t now_ns = env_now_ns(link->env);

    if (link->tidy_ns >= now_ns + TIDY_AHEAD_NS)
        return false;
    link->tidy_ns = u64_max(link->tidy_ns, now_ns) + TIDY_NS;
    return true;
}

void storage_link_note_silent(struct storage_link *link, struct uuid node)
{
    node_get(link, node)->silent_until_ns = env_now_ns(link->env) + SILENT_NS;
}

bool storage_link_is_silent(struct storage_link *link, struct uuid node)
{
    return node_get(link, node)->silent_until_ns > env_now_ns(link->env);
}

uint8_t storage_link_first_replica(
    struct storage_link *link, const struct meta_segment *segment, uint8_t preferred)
{
    uint64_t now_ns = env_now_ns(link->env), best_ns = UINT64_MAX, worst_ns = now_ns;
    uint8_t best = preferred;

    for (uint8_t i = 0; i < segment->replica_count; i++) {
        uint64_t until_ns = node_get(link, segment->replicas[i])->silent_until_ns;

        if (until_ns > worst_ns) {
            preferred = (uint8_t)(i + 1);
            worst_ns = until_ns;
        }
    }
    for (uint8_t i = 0; i < segment->replica_count && best_ns > now_ns; i++) {
        uint8_t replica = (uint8_t)((preferred + i) % segment->replica_count);
        uint64_t until_ns = node_get(link, segment->replicas[replica])->silent_until_ns;

        if (until_ns < best_ns) {
            best = replica;
            best_ns = until_ns;
        }
    }
    return best;
}
