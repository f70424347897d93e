/* Parts wait per node until the end of the turn, or until one of the node's rpcs came back when
 * INFLIGHT_MAX are out. An rpc takes parts in order of submission, at most one per segment (a
 * segment's order is the submitter's), within APPEND_BYTES_MAX. */
#include "compute/shard/log/storage_link.h"

#include "base/assert.h"
#include "base/list.h"

#define INFLIGHT_MAX       16u
#define APPEND_DEADLINE_MS 10000u
#define ROUND_MS_MAX       5u
#define ROUND_LARGE        8u      /* records on their way: fewer are not waited for */
#define ROUND_WAIT_NS_MAX  500000u /* for those that were answered to come back */
#define ROUND_DEEP         32u     /* fewer never begin one beside another */
#define ROUND_SHARE        8u      /* of the newest round in the usual count: an eighth */
#define REQUEST_HEAD_BYTES 16
#define TIDY_NS            200000000u   /* a roll that no client waits for */
#define TIDY_AHEAD_NS      60000000000u /* shards ask once a minute */

struct link_append {
    struct rpc_call call;
    struct link_node *node;          /* borrowed */
    struct storage_link_part *parts; /* in the order of the request */
    uint16_t part_count;
    struct link_append *prev, *next;
};

struct link_node {
    struct uuid uuid;
    struct storage_link *link; /* borrowed */
    struct storage_link_part *waiting;
    struct link_append *inflight;
    uint32_t inflight_count;
    struct link_node *prev, *next;
};

/* What closed in one turn. */
struct link_round {
    uint64_t number;
    uint64_t at_ns;     /* when it began */
    uint32_t out_count; /* shards whose blocks of it are not durable */
    uint32_t records;
    bool is_sent; /* a part has left since: no more blocks join it */
};

struct storage_link {
    struct env *env;                /* borrowed */
    struct storage_client *storage; /* borrowed */
    struct block_pack_pool pool;
    struct link_node *nodes;
    struct env_req flush;
    bool is_flushing;
    struct link_round rounds[STORAGE_LINK_ROUNDS]; /* by number */
    uint64_t round_number;                         /* of the newest */
    struct storage_link_step *refused;             /* waiting for the next one */
    struct env_timer timer;                        /* armed while one waits */
    uint64_t round_end_ns; /* when the last one was over, how long it took */
    uint64_t round_ns;
    uint32_t packing_count;   /* blocks with workers */
    bool is_held;             /* parts wait for these */
    uint64_t held_ns;         /* since then */
    uint32_t waiting_records; /* of the refused */
    uint32_t usual_records;   /* in a round or waiting when it ends, times ROUND_SHARE */
    uint64_t tidy_ns;         /* until then rolls that no client waits for have had their turn */
    uint8_t *buffer;          /* a request is encoded here */
    size_t buffer_bytes;
};

struct storage_link *storage_link_create(struct env *env, struct storage_client *storage)
{
    struct storage_link *link = (struct storage_link *)mem_alloc(env->mem, sizeof(*link));

    link->env = env;
    link->storage = storage;
    block_pack_pool_init(&link->pool, env->mem);
    return link;
}

void storage_link_destroy(struct storage_link *link)
{
    struct link_node *node, *next;

    ASSERT(!link->is_flushing);
    ASSERT(link->refused == NULL);
    DL_FOREACH_SAFE(link->nodes, node, next)
    {
        ASSERT(node->waiting == NULL);
        ASSERT(node->inflight_count == 0);
        mem_free(link->env->mem, node);
    }
    block_pack_pool_deinit(&link->pool);
    mem_free(link->env->mem, link->buffer);
    mem_free(link->env->mem, link);
}

static struct link_round *round_of(struct storage_link *link, uint64_t number)
{
    return &link->rounds[number % STORAGE_LINK_ROUNDS];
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
    DL_DELETE(node->inflight, append);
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
    storage_append_encode_begin(&out, append->part_count);
    DL_FOREACH(append->parts, part)
    storage_append_encode_part(&out, &part->append);
    ASSERT(!out.failed);
    append->node = node;
    append->call.method = STORAGE_APPEND;
    append->call.payload = writer_slice(&out);
    append->call.deadline_ns = env_now_ns(link->env) + APPEND_DEADLINE_MS * 1000000ull;
    append->call.done = append_on_done;
    DL_APPEND(node->inflight, append);
    node->inflight_count++;
    storage_client_call(link->storage, node->uuid, &append->call);
}

/* While many shards are busy there is always a block with a worker: no part waits until none is. */
static bool is_held_long(struct storage_link *link)
{
    uint64_t now_ns = env_now_ns(link->env);

    if (!link->is_held)
        link->held_ns = now_ns;
    link->is_held = true;
    return now_ns - link->held_ns >= ROUND_MS_MAX * 1000000ull;
}

static void on_flush(struct env_req *req)
{
    struct storage_link *link = CONTAINER_OF(req, struct storage_link, flush);
    struct link_node *node;

    link->is_flushing = false;
    if (link->packing_count > 0 && !is_held_long(link))
        return;
    link->is_held = false;
    round_of(link, link->round_number)->is_sent = true;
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

/* ---- the round ------------------------------------------------------------------------ */

static void refused_remove(struct storage_link *link, struct storage_link_step *step)
{
    step->is_waiting = false;
    link->waiting_records -= step->record_count;
    DL_DELETE2(link->refused, step, refused_prev, refused_next);
}

static void round_ask(struct storage_link *link)
{
    struct storage_link_step *step;

    env_timer_stop(link->env, &link->timer);
    while ((step = link->refused) != NULL) {
        refused_remove(link, step);
        step->may_close(step);
    }
}

/* The newest round, if blocks may still join it. */
static struct link_round *round_open(struct storage_link *link)
{
    struct link_round *round = round_of(link, link->round_number);

    return round->out_count > 0 && !round->is_sent ? round : NULL;
}

static struct link_round *round_oldest(struct storage_link *link)
{
    struct link_round *older = round_of(link, link->round_number + 1); /* the next one's place */
    struct link_round *newest = round_of(link, link->round_number);

    if (older->out_count > 0)
        return older;
    return newest->out_count > 0 ? newest : NULL;
}

/* Until when the next round waits for those that are out, or to be worth its commit; 0: not. */
static uint64_t round_due_ns(struct storage_link *link)
{
    const struct link_round *oldest = round_oldest(link);

    if (oldest != NULL) {
        bool has_place = round_of(link, link->round_number + 1)->out_count == 0;

        if (has_place && round_open(link) == NULL &&
            link->waiting_records >= u64_max(ROUND_DEEP, link->usual_records / ROUND_SHARE / 3))
            return 0;
        return oldest->at_ns + ROUND_MS_MAX * 1000000ull;
    }
    if (link->usual_records < ROUND_LARGE * ROUND_SHARE ||
        link->waiting_records >= link->usual_records / ROUND_SHARE * 5 / 8)
        return 0;
    return link->round_end_ns + u64_min(link->round_ns / 2, ROUND_WAIT_NS_MAX);
}

/* Who is out still is late: the others go on without it. */
static void on_round(struct env_timer *timer)
{
    struct storage_link *link = CONTAINER_OF(timer, struct storage_link, timer);
    uint64_t now_ns = env_now_ns(link->env);
    struct link_round *oldest;

    while ((oldest = round_oldest(link)) != NULL &&
           oldest->at_ns + ROUND_MS_MAX * 1000000ull <= now_ns)
        oldest->out_count = 0;
    uint64_t due_ns = round_due_ns(link);
    if (oldest != NULL && link->refused != NULL && due_ns > now_ns)
        env_timer_start(link->env, timer, due_ns, on_round);
    else
        round_ask(link);
}

bool storage_link_has_place(const struct storage_link_step *step)
{
    for (uint32_t i = 0; i < STORAGE_LINK_ROUNDS; i++) {
        if (step->rounds[i].count == 0)
            return true;
    }
    return false;
}

static bool is_in(const struct storage_link_step *step, uint64_t round)
{
    uint32_t place = round % STORAGE_LINK_ROUNDS;

    return step->rounds[place].count > 0 && step->rounds[place].number == round;
}

bool storage_link_may_close(
    struct storage_link *link, struct storage_link_step *step, uint32_t record_count)
{
    const struct link_round *open = round_open(link);

    if (step->is_waiting)
        refused_remove(link, step);
    if (open != NULL && !is_in(step, open->number))
        return true;
    step->record_count = record_count;
    link->waiting_records += record_count;
    uint64_t due_ns = round_due_ns(link);
    if (due_ns <= env_now_ns(link->env)) {
        link->waiting_records -= record_count;
        round_ask(link);
        return true;
    }
    if (link->refused == NULL)
        env_timer_start(link->env, &link->timer, due_ns, on_round);
    step->is_waiting = true;
    DL_APPEND2(link->refused, step, refused_prev, refused_next);
    return false;
}

uint8_t storage_link_small_out(
    struct storage_link *link, struct storage_link_step *step, uint32_t record_count)
{
    struct link_round *round = round_open(link);

    if (round == NULL) {
        round = round_of(link, link->round_number + 1);
        if (round->out_count > 0)
            return 0;
        *round =
            (struct link_round){ .number = ++link->round_number, .at_ns = env_now_ns(link->env) };
    }
    uint32_t place = round->number % STORAGE_LINK_ROUNDS;
    if (step->rounds[place].count > 0 && step->rounds[place].number != round->number)
        return 0; /* left behind in an old one */
    round->records += record_count;
    round->out_count += step->rounds[place].count == 0;
    step->rounds[place].number = round->number;
    step->rounds[place].count++;
    return (uint8_t)(1 + place);
}

static void round_part_over(struct storage_link *link, uint64_t number)
{
    struct link_round *round = round_of(link, number);

    if (round->number != number || round->out_count == 0 || --round->out_count > 0)
        return;
    link->round_end_ns = env_now_ns(link->env);
    link->round_ns = link->round_end_ns - round->at_ns;
    link->usual_records +=
        round->records + link->waiting_records - link->usual_records / ROUND_SHARE;
    round_ask(link);
}

void storage_link_small_in(struct storage_link *link, struct storage_link_step *step, uint8_t name)
{
    if (name > 0 && step->rounds[name - 1].count > 0 && --step->rounds[name - 1].count == 0)
        round_part_over(link, step->rounds[name - 1].number);
}

void storage_link_leave(struct storage_link *link, struct storage_link_step *step)
{
    for (uint32_t i = 0; i < STORAGE_LINK_ROUNDS; i++) {
        bool is_out = step->rounds[i].count > 0;

        step->rounds[i].count = 0;
        if (is_out)
            round_part_over(link, step->rounds[i].number);
    }
    if (!step->is_waiting)
        return;
    refused_remove(link, step);
    if (link->refused == NULL)
        env_timer_stop(link->env, &link->timer);
}

bool storage_link_may_tidy(struct storage_link *link)
{
    uint64_t now_ns = env_now_ns(link->env);

    if (link->tidy_ns >= now_ns + TIDY_AHEAD_NS)
        return false;
    link->tidy_ns = u64_max(link->tidy_ns, now_ns) + TIDY_NS;
    return true;
}

bool storage_link_is_up(const struct storage_link *link, struct uuid node)
{
    return storage_client_is_up(link->storage, node);
}

bool storage_link_is_removed(const struct storage_link *link, struct uuid node)
{
    return storage_client_is_removed(link->storage, node);
}

void storage_link_call(struct storage_link *link, struct uuid node, struct rpc_call *call)
{
    storage_client_call(link->storage, node, call);
}

void storage_link_cancel(struct storage_link *link, struct uuid node, struct rpc_call *call)
{
    storage_client_cancel(link->storage, node, call);
}

struct block_pack_pool *storage_link_pool(struct storage_link *link)
{
    return &link->pool;
}
