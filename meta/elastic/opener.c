/* See opener.h. The topics are read once in each term. After that, changed rows keep the list of
 * topics with closed queues up to date. */
#define uthash_malloc(size)    mem_alloc(opener->env->mem, size)
#define uthash_free(ptr, size) mem_free(opener->env->mem, ptr)

#include "meta/elastic/opener.h"

#include "base/assert.h"
#include "base/hash.h"
#include "meta/state/store/store_instance.h"
#include "net/proto/growth.h"
#include "net/proto/layout.h"

#define TICK_MS      500u
#define COMMANDS_MAX 256u

/* A topic with queues that some producers are not offered. */
struct closed_topic {
    struct topic_id id;
    struct instance_id instance;
    uint32_t queue_count;
    bool is_barred;   /* it cannot open until its row or its instance's row changes */
    uint64_t index;   /* a log index that includes the new layout, or 0 until one is chosen */
    uint64_t open_ms; /* the end of the wait; 0: the wait has not begun */
    UT_hash_handle hh;
};

struct opener {
    struct env *env;
    struct reconcile *reconcile;
    const struct watch *watch;
    uint64_t wait_ms;
    struct env_timer timer;
    uint32_t command_count; /* in flight */

    uint64_t term; /* the term in which the topics were last read, or 0 */
    struct closed_topic *topics;
};

static void forget(struct opener *opener, struct closed_topic *closed)
{
    ASSERT(opener->topics != NULL);
    HASH_DELETE(hh, opener->topics, closed);
    mem_free(opener->env->mem, closed);
}

static void forget_all(struct opener *opener)
{
    while (opener->topics != NULL)
        forget(opener, opener->topics);
    opener->term = 0;
}

static bool note_topic(void *context, const struct meta_row *row)
{
    struct opener *opener = (struct opener *)context;
    const struct meta_topic *topic = &row->topic;
    struct closed_topic *closed;

    HASH_FIND(hh, opener->topics, &topic->id, sizeof(topic->id), closed);
    if (row->deleted || (topic->open_queue_count == 0 && topic->classic_queue_count == 0)) {
        if (closed != NULL)
            forget(opener, closed);
        return true;
    }
    if (closed == NULL) {
        closed = (struct closed_topic *)mem_alloc(opener->env->mem, sizeof(*closed));
        closed->id = topic->id;
        closed->instance = topic->instance;
        HASH_ADD(hh, opener->topics, id, sizeof(closed->id), closed);
    }
    if (closed->queue_count != topic->queue_count)
        closed->index = closed->open_ms = 0;
    closed->queue_count = topic->queue_count;
    closed->is_barred = false;
    return true;
}

void opener_on_row(struct opener *opener, const struct meta_row *row)
{
    if (row->table == META_TABLE_TOPIC && opener->term != 0)
        (void)note_topic(opener, row);
    if (row->table != META_TABLE_INSTANCE)
        return;
    for (struct closed_topic *closed = opener->topics; closed != NULL;
        closed = (struct closed_topic *)closed->hh.next)
        closed->is_barred &= closed->instance.value != row->instance.id.value;
}

/* A sleeping shard counts, because the first request wakes it with its whole instance. */
static bool shard_serves(const struct opener *opener, const struct meta_shard *shard)
{
    const struct lease_node *node = lease_find(&opener->reconcile->lease, shard->owner.node);

    return shard->is_asleep || (node != NULL && node->incarnation == shard->owner.incarnation &&
                                   node->state != META_NODE_LOST && shard->next_seq > 1);
}

static bool is_ready(
    const struct opener *opener, const struct closed_topic *closed, struct layout layout)
{
    struct store *store = opener->reconcile->store;
    uint64_t watched = lease_watched_index(&opener->reconcile->lease);
    struct layout_shards used;
    struct meta_row row;

    if (watched < closed->index || watched == UINT64_MAX)
        return false;
    layout_used_shards(layout, &used);
    for (uint32_t i = 0; i < used.count; i++) {
        if (store_instance_shard(store, store_scratch(store), closed->instance, used.numbers[i],
                &row) != STATUS_OK ||
            !shard_serves(opener, &row.shard))
            return false;
    }
    return true;
}

/* A command that fails is decided again at the next tick. */
static void submit(struct opener *opener, const struct closed_topic *closed)
{
    struct propose *propose = opener->reconcile->propose;
    struct propose_command *op = (struct propose_command *)propose_create(
        propose, sizeof(*op), &opener->command_count, NULL, NULL);

    op->command = (struct meta_command){ .type = META_TOPIC_OPEN,
        .position = closed->queue_count,
        .row = { .table = META_TABLE_TOPIC, .topic.id = closed->id } };
    propose_submit(propose, NULL, op);
}

static MUST_USE enum status advance(struct opener *opener, struct closed_topic *closed)
{
    struct store *store = opener->reconcile->store;
    struct arena *arena = store_scratch(store);
    uint64_t now_ms = env_now_ms(opener->env);
    struct meta_row topic, instance;

    if (closed->is_barred || now_ms < closed->open_ms)
        return STATUS_OK;
    TRY(store_get(store, arena, META_TABLE_TOPIC, closed->id.value, 0, &topic));
    TRY(store_get(store, arena, META_TABLE_INSTANCE, closed->instance.value, 0, &instance));
    closed->is_barred = !growth_can_open(&topic.topic, &instance.instance);
    if (closed->is_barred) {
        closed->open_ms = 0;
        return STATUS_OK;
    }
    if (closed->index == 0)
        closed->index = watch_index(opener->watch);
    if (!is_ready(opener, closed,
            layout_of_topic(&topic.topic, meta_instance_initial_shards(&instance.instance))))
        return STATUS_OK;
    if (closed->open_ms == 0)
        closed->open_ms = now_ms + opener->wait_ms;
    else
        submit(opener, closed);
    return STATUS_OK;
}

static void on_timer(struct env_timer *timer)
{
    struct opener *opener = CONTAINER_OF(timer, struct opener, timer);
    uint64_t term = reconcile_term(opener->reconcile);
    struct closed_topic *closed, *next;

    env_timer_after_ms(opener->env, &opener->timer, TICK_MS, on_timer);
    if (term != opener->term) {
        forget_all(opener);
        if (term == 0 ||
            store_all(opener->reconcile->store, META_TABLE_TOPIC, note_topic, opener) != STATUS_OK)
            return;
        opener->term = term;
    }
    if (term == 0 || opener->command_count > 0 || opener->reconcile->is_disk_full)
        return;
    HASH_ITER(hh, opener->topics, closed, next)
    {
        /* The topics of a deleted instance outlive its row. */
        if (opener->command_count < COMMANDS_MAX && advance(opener, closed) == STATUS_NOT_FOUND)
            closed->is_barred = true;
    }
}

struct opener *opener_create(
    struct reconcile *reconcile, const struct watch *watch, uint64_t wait_ms)
{
    struct opener *opener = (struct opener *)mem_alloc(reconcile->env->mem, sizeof(*opener));

    *opener = (struct opener){
        .env = reconcile->env, .reconcile = reconcile, .watch = watch, .wait_ms = wait_ms
    };
    env_timer_after_ms(opener->env, &opener->timer, TICK_MS, on_timer);
    return opener;
}

void opener_stop(struct opener *opener)
{
    env_timer_stop(opener->env, &opener->timer);
}

void opener_destroy(struct opener *opener)
{
    ASSERT(opener->command_count == 0);
    forget_all(opener);
    mem_free(opener->env->mem, opener);
}
