/* One run for each group and topic that this node did not know:
 *
 *   LOOKING --stands in all queues--> known
 *      |----stands in none--> BEGINNING, ten minutes ago --> known
 *      +----in some--> LOOKING once more --still in some--> BEGINNING, at its creation --> known
 *
 * Some: another node may be at it, so a moment is waited; else the group read the topic before, and
 * what it did not see is its.
 *
 * An owner that does not answer: if the group stands in all other queues, the poll goes on. Else it
 * is asked again for some seconds, as long as a shard takes to find an owner. Either way the next
 * poll looks again, and a queue that was left out begins where the others did: by itself it would
 * begin at the group's creation, with days of history. */
#include "compute/begin.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "compute/dead_topic.h"
#include "compute/router/router.h"

#define BEGIN_BEFORE_MS (10u * 60 * 1000)
#define BEGIN_AHEAD_MS  60000u /* more than nodes differ by in time */
#define BEGIN_CALL_MS   500
#define BEGIN_AGAIN_MS  200
#define BEGIN_TRY_MS    500    /* until an owner that did not answer is asked again */
#define BEGIN_TRIES_MS  2500   /* clients give up 3 s after the time that they wait for messages */
#define BEGIN_CALLS     16u    /* of a run at once */
#define BEGIN_KNOWN_MAX 65536u /* then all are forgotten, and asked for again */

#undef uthash_malloc
#undef uthash_free
#define uthash_malloc(size)    mem_alloc(begin->node->env->mem, size)
#define uthash_free(ptr, size) mem_free(begin->node->env->mem, ptr)

struct begin_key {
    uint64_t group, topic;
};

struct begin_run;

struct begin_call {
    struct begin_run *run;
    struct shard_query query;
    struct forward_call call;
    bool is_open;
};

struct begin_run {
    struct begin *begin;
    struct begin_wait *waits;
    uint32_t queue; /* the next to ask */
    uint32_t open_count, found_count, missing_count, failed_count;
    uint64_t until_ns; /* owners that do not answer are asked again */
    uint64_t time_ms;  /* 0: LOOKING */
    bool is_second, has_failed, is_partial;
    struct env_timer again;
    bool is_waiting; /* for `again` */
    struct begin_call calls[BEGIN_CALLS];
};

struct begin_entry {
    struct begin_key key;
    struct begin_run *run; /* NULL: none, now */
    bool is_known;
    uint64_t time_ms; /* where it began, as this node saw it; 0: it stood there */
    UT_hash_handle hh;
};

struct begin {
    struct compute_node *node; /* borrowed */
    struct begin_entry *entries;
};

static void run_step(struct begin_entry *entry);

/* 0: it is of clocks that were wrong together, and are right again. */
static uint64_t past_ms(const struct begin *begin, uint64_t time_ms)
{
    return time_ms > cluster_view_time_ms(begin->node->view) + BEGIN_AHEAD_MS ? 0 : time_ms;
}

struct begin *begin_create(struct compute_node *node)
{
    struct begin *begin = (struct begin *)mem_alloc(node->env->mem, sizeof(*begin));

    begin->node = node;
    return begin;
}

static void forget(struct begin *begin)
{
    struct begin_entry *entry, *next;

    HASH_ITER(hh, begin->entries, entry, next)
    {
        if (entry->run != NULL)
            continue;
        HASH_DELETE(hh, begin->entries, entry);
        mem_free(begin->node->env->mem, entry);
    }
}

void begin_destroy(struct begin *begin)
{
    forget(begin);
    ASSERT(begin->entries == NULL);
    mem_free(begin->node->env->mem, begin);
}

static struct begin_entry *entry_of(
    const struct begin *begin, struct group_id group, struct topic_id topic)
{
    const struct begin_key key = { group.value, topic.value };
    struct begin_entry *entry;

    HASH_FIND(hh, begin->entries, &key, sizeof(key), entry);
    return entry;
}

static void run_end(struct begin_entry *entry)
{
    struct begin_run *run = entry->run;
    struct begin *begin = run->begin;
    struct begin_wait *wait = run->waits;

    entry->run = NULL;
    entry->is_known = !run->is_partial;
    entry->time_ms = u64_max(past_ms(begin, entry->time_ms), run->time_ms);
    if (run->has_failed) {
        HASH_DELETE(hh, begin->entries, entry);
        mem_free(begin->node->env->mem, entry);
    }
    mem_free(begin->node->env->mem, run);
    while (wait != NULL) {
        struct begin_wait *next = wait->next;

        wait->done(wait);
        wait = next;
    }
}

static void run_on_answer(struct shard_op *head)
{
    const struct shard_query *query = (const struct shard_query *)head;
    struct begin_call *call = (struct begin_call *)head->context;
    struct begin_run *run = call->run;

    call->is_open = false;
    run->open_count--;
    if (head->status == STATUS_OK)
        run->found_count++;
    else if (head->status == STATUS_NOT_FOUND)
        run->missing_count++;
    else
        run->failed_count++;
    run_step(entry_of(run->begin, query->group, query->topic));
}

static void run_ask(struct begin_entry *entry, const struct view_topic *topic, uint32_t shard_count)
{
    struct begin_run *run = entry->run;
    struct compute_node *node = run->begin->node;
    const struct view_shard *row = cluster_view_shard_by_number(
        node->view, topic->instance, cluster_view_shard_number(topic, shard_count, run->queue));
    struct router_target target = { .place = ROUTER_NOWHERE };
    uint32_t i = 0;

    if (row != NULL)
        target = router_find(node, row->row.id);
    if (target.place == ROUTER_NOWHERE) {
        run->queue++;
        run->failed_count++;
        return;
    }
    while (run->calls[i].is_open)
        i++;
    ASSERT(i < BEGIN_CALLS);
    struct begin_call *call = &run->calls[i];
    *call = (struct begin_call){ .run = run,
        .is_open = true,
        .query = { .head = { .kind = SHARD_OP_QUERY, .done = run_on_answer, .context = call },
            .topic = topic->id,
            .queue = run->queue++,
            .kind = SHARD_OFFSET_GROUP,
            .time_ms = run->time_ms,
            .group = { entry->key.group } } };
    run->open_count++;
    router_submit(node, &target, &call->call, &call->query.head,
        env_now_ns(node->env) + BEGIN_CALL_MS * UINT64_C(1000000));
}

static void run_on_again(struct env_timer *timer)
{
    struct begin_run *run = CONTAINER_OF(timer, struct begin_run, again);
    const struct shard_query *query = &run->calls[0].query;

    run->is_waiting = false;
    run_step(entry_of(run->begin, query->group, query->topic));
}

static void run_later(struct begin_run *run, uint64_t wait_ms)
{
    run->is_waiting = true;
    env_timer_after_ms(run->begin->node->env, &run->again, wait_ms, run_on_again);
}

/* All queues were asked. True: they are asked again. */
static bool run_goes_on(const struct begin_entry *entry, const struct view_group *group)
{
    struct begin_run *run = entry->run;
    struct compute_node *node = run->begin->node;
    bool is_new = run->found_count == 0;
    bool is_begun = run->missing_count == 0 || run->time_ms != 0;
    bool has_failures = run->failed_count > 0;

    run->is_partial = has_failures;
    if (is_begun && (!has_failures || run->time_ms == 0))
        return false;
    run->queue = run->found_count = run->missing_count = run->failed_count = 0;
    if (has_failures && env_now_ns(node->env) < run->until_ns) {
        run_later(run, BEGIN_TRY_MS);
        return true;
    }
    if (is_begun)
        return false;
    if (past_ms(run->begin, entry->time_ms) != 0) {
        run->time_ms = entry->time_ms;
        return true;
    }
    if (!is_new && !run->is_second) {
        run->is_second = true;
        run_later(run, BEGIN_AGAIN_MS);
        return true;
    }
    run->time_ms = u64_max(past_ms(run->begin, group->created_ms), 1);
    if (is_new)
        run->time_ms = u64_max(run->time_ms, cluster_view_time_ms(node->view) - BEGIN_BEFORE_MS);
    return true;
}

static void run_step(struct begin_entry *entry)
{
    struct begin_run *run = entry->run;
    struct compute_node *node = run->begin->node;
    const struct view_topic *topic =
        dead_topic_find_by_id(node->view, (struct topic_id){ entry->key.topic });
    const struct view_group *group =
        cluster_view_group_by_id(node->view, (struct group_id){ entry->key.group });
    const struct view_instance *instance =
        topic == NULL ? NULL : cluster_view_instance(node->view, topic->instance);

    if (instance == NULL || group == NULL || node->is_stopping)
        run->has_failed = true;
    for (;;) {
        while (!run->has_failed && run->queue < topic->queue_count && run->open_count < BEGIN_CALLS)
            run_ask(entry, topic, instance->shard_count);
        if (run->open_count > 0)
            return;
        if (run->has_failed || !run_goes_on(entry, group)) {
            run_end(entry);
            return;
        }
        if (run->is_waiting)
            return;
    }
}

bool begin_submit(
    struct begin *begin, struct group_id group, struct topic_id topic, struct begin_wait *wait)
{
    struct begin_entry *entry = entry_of(begin, group, topic);
    struct mem *mem = begin->node->env->mem;

    if (entry != NULL && entry->is_known)
        return false;
    if (entry == NULL) {
        if (HASH_COUNT(begin->entries) >= BEGIN_KNOWN_MAX)
            forget(begin);
        entry = (struct begin_entry *)mem_alloc(mem, sizeof(*entry));
        entry->key = (struct begin_key){ group.value, topic.value };
        HASH_ADD(hh, begin->entries, key, sizeof(entry->key), entry);
    }
    if (entry->run == NULL) {
        entry->run = (struct begin_run *)mem_alloc(mem, sizeof(*entry->run));
        entry->run->begin = begin;
        entry->run->until_ns = env_now_ns(begin->node->env) + BEGIN_TRIES_MS * UINT64_C(1000000);
        entry->run->calls[0].query.group = group;
        entry->run->calls[0].query.topic = topic;
        env_timer_after_ms(begin->node->env, &entry->run->again, 0, run_on_again);
    }
    wait->next = entry->run->waits;
    entry->run->waits = wait;
    return true;
}

uint64_t begin_time_ms(
    const struct begin *begin, const struct view_group *group, struct topic_id topic)
{
    const struct begin_entry *entry = entry_of(begin, group->id, topic);

    return u64_max(
        past_ms(begin, group->created_ms), entry == NULL ? 0 : past_ms(begin, entry->time_ms));
}
