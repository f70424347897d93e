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
#define uthash_malloc(size)    mem_alloc(starts->options.env->mem, size)
#define uthash_free(ptr, size) mem_free(starts->options.env->mem, ptr)

#include "compute/broker/consume/group_start.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"

#define START_BEFORE_MS (10u * 60 * 1000)
#define START_AHEAD_MS  60000u /* more than nodes differ by in time */
#define START_CALL_MS   500
#define START_AGAIN_MS  200
#define START_TRY_MS    500    /* until an owner that did not answer is asked again */
#define START_TRIES_MS  2500   /* clients give up 3 s after the time that they wait for messages */
#define START_CALLS     16u    /* of a run at once */
#define START_KNOWN_MAX 65536u /* then all are forgotten, and asked for again */

struct start_key {
    uint64_t group, topic;
};

struct start_run;

struct start_call {
    struct start_run *run;
    struct shard_query query;
    struct forward_call call;
    bool is_open;
};

struct start_run {
    struct group_start *starts;
    struct group_start_wait *waits;
    uint32_t queue; /* the next to ask */
    uint32_t open_count, found_count, missing_count, failed_count;
    uint64_t until_ns; /* owners that do not answer are asked again */
    uint64_t time_ms;  /* 0: LOOKING */
    bool is_second, has_failed, is_partial;
    struct env_timer again;
    bool is_waiting; /* for `again` */
    struct start_call calls[START_CALLS];
};

struct start_entry {
    struct start_key key;
    struct start_run *run; /* NULL: none, now */
    bool is_known;
    uint64_t time_ms; /* where it began, as this node saw it; 0: it stood there */
    UT_hash_handle hh;
};

struct group_start {
    struct group_start_options options;
    struct start_entry *entries;
};

static void run_step(struct start_entry *entry);

/* 0: it is of clocks that were wrong together, and are right again. */
static uint64_t past_ms(const struct group_start *starts, uint64_t time_ms)
{
    return time_ms > cluster_view_time_ms(starts->options.view) + START_AHEAD_MS ? 0 : time_ms;
}

struct group_start *group_start_create(const struct group_start_options *options)
{
    struct group_start *starts =
        (struct group_start *)mem_alloc(options->env->mem, sizeof(*starts));

    starts->options = *options;
    return starts;
}

static void forget(struct group_start *starts)
{
    struct start_entry *entry, *next;

    HASH_ITER(hh, starts->entries, entry, next)
    {
        if (entry->run != NULL)
            continue;
        HASH_DELETE(hh, starts->entries, entry);
        mem_free(starts->options.env->mem, entry);
    }
}

void group_start_destroy(struct group_start *starts)
{
    forget(starts);
    ASSERT(starts->entries == NULL);
    mem_free(starts->options.env->mem, starts);
}

static struct start_entry *entry_of(
    const struct group_start *starts, struct group_id group, struct topic_id topic)
{
    const struct start_key key = { group.value, topic.value };
    struct start_entry *entry;

    HASH_FIND(hh, starts->entries, &key, sizeof(key), entry);
    return entry;
}

static void run_end(struct start_entry *entry)
{
    struct start_run *run = entry->run;
    struct group_start *starts = run->starts;
    struct group_start_wait *wait = run->waits;

    entry->run = NULL;
    entry->is_known = !run->is_partial;
    entry->time_ms = u64_max(past_ms(starts, entry->time_ms), run->time_ms);
    if (run->has_failed) {
        HASH_DELETE(hh, starts->entries, entry);
        mem_free(starts->options.env->mem, entry);
    }
    mem_free(starts->options.env->mem, run);
    while (wait != NULL) {
        struct group_start_wait *next = wait->next;

        wait->done(wait);
        wait = next;
    }
}

static void run_on_answer(struct shard_op *head)
{
    const struct shard_query *query = (const struct shard_query *)head;
    struct start_call *call = (struct start_call *)head->context;
    struct start_run *run = call->run;

    call->is_open = false;
    run->open_count--;
    if (head->status == STATUS_OK)
        run->found_count++;
    else if (head->status == STATUS_NOT_FOUND)
        run->missing_count++;
    else
        run->failed_count++;
    run_step(entry_of(run->starts, query->group, query->topic));
}

static void run_ask(struct start_entry *entry, const struct view_topic *topic, struct layout layout)
{
    struct start_run *run = entry->run;
    const struct group_start_options *options = &run->starts->options;
    const struct view_shard *row = cluster_view_shard_by_number(
        options->view, topic->instance, layout_shard(layout, run->queue));
    struct router_target target = { .place = ROUTER_NOWHERE };
    uint32_t i = 0;

    if (row != NULL)
        target = router_find(options->router, row->row.id);
    if (target.place == ROUTER_NOWHERE) {
        run->queue++;
        run->failed_count++;
        return;
    }
    while (run->calls[i].is_open)
        i++;
    ASSERT(i < START_CALLS);
    struct start_call *call = &run->calls[i];
    *call = (struct start_call){ .run = run,
        .is_open = true,
        .query = { .head = { .kind = SHARD_OP_QUERY, .done = run_on_answer, .context = call },
            .topic = topic->id,
            .queue = run->queue++,
            .kind = SHARD_OFFSET_GROUP,
            .time_ms = run->time_ms,
            .group = { entry->key.group } } };
    run->open_count++;
    router_submit(options->router, &target, &call->call, &call->query.head,
        env_now_ns(options->env) + START_CALL_MS * UINT64_C(1000000));
}

static void run_on_again(struct env_timer *timer)
{
    struct start_run *run = CONTAINER_OF(timer, struct start_run, again);
    const struct shard_query *query = &run->calls[0].query;

    run->is_waiting = false;
    run_step(entry_of(run->starts, query->group, query->topic));
}

static void run_later(struct start_run *run, uint64_t wait_ms)
{
    run->is_waiting = true;
    env_timer_after_ms(run->starts->options.env, &run->again, wait_ms, run_on_again);
}

/* All queues were asked. True: they are asked again. */
static bool run_goes_on(const struct start_entry *entry, const struct view_group *group)
{
    struct start_run *run = entry->run;
    const struct group_start_options *options = &run->starts->options;
    bool is_new = run->found_count == 0;
    bool is_begun = run->missing_count == 0 || run->time_ms != 0;
    bool has_failures = run->failed_count > 0;

    run->is_partial = has_failures;
    if (is_begun && (!has_failures || run->time_ms == 0))
        return false;
    run->queue = run->found_count = run->missing_count = run->failed_count = 0;
    if (has_failures && env_now_ns(options->env) < run->until_ns) {
        run_later(run, START_TRY_MS);
        return true;
    }
    if (is_begun)
        return false;
    if (past_ms(run->starts, entry->time_ms) != 0) {
        run->time_ms = entry->time_ms;
        return true;
    }
    if (!is_new && !run->is_second) {
        run->is_second = true;
        run_later(run, START_AGAIN_MS);
        return true;
    }
    run->time_ms = u64_max(past_ms(run->starts, group->created_ms), 1);
    if (is_new)
        run->time_ms = u64_max(run->time_ms, cluster_view_time_ms(options->view) - START_BEFORE_MS);
    return true;
}

static void run_step(struct start_entry *entry)
{
    struct start_run *run = entry->run;
    const struct group_start_options *options = &run->starts->options;
    const struct view_topic *topic =
        cluster_view_topic_by_id(options->view, (struct topic_id){ entry->key.topic });
    const struct view_group *group =
        cluster_view_group_by_id(options->view, (struct group_id){ entry->key.group });
    const struct view_instance *instance =
        topic == NULL ? NULL : cluster_view_instance(options->view, topic->instance);

    if (instance == NULL || group == NULL || options->self->is_stopping)
        run->has_failed = true;
    for (;;) {
        while (!run->has_failed && run->queue < topic->queue_count && run->open_count < START_CALLS)
            run_ask(entry, topic, view_topic_layout(topic, instance));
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

bool group_start_submit(struct group_start *starts, struct group_id group, struct topic_id topic,
    struct group_start_wait *wait)
{
    struct start_entry *entry = entry_of(starts, group, topic);
    struct mem *mem = starts->options.env->mem;

    if (entry != NULL && entry->is_known)
        return false;
    if (entry == NULL) {
        if (HASH_COUNT(starts->entries) >= START_KNOWN_MAX)
            forget(starts);
        entry = (struct start_entry *)mem_alloc(mem, sizeof(*entry));
        entry->key = (struct start_key){ group.value, topic.value };
        HASH_ADD(hh, starts->entries, key, sizeof(entry->key), entry);
    }
    if (entry->run == NULL) {
        entry->run = (struct start_run *)mem_alloc(mem, sizeof(*entry->run));
        entry->run->starts = starts;
        entry->run->until_ns = env_now_ns(starts->options.env) + START_TRIES_MS * UINT64_C(1000000);
        entry->run->calls[0].query.group = group;
        entry->run->calls[0].query.topic = topic;
        env_timer_after_ms(starts->options.env, &entry->run->again, 0, run_on_again);
    }
    wait->next = entry->run->waits;
    entry->run->waits = wait;
    return true;
}

uint64_t group_start_time_ms(
    const struct group_start *starts, const struct view_group *group, struct topic_id topic)
{
    const struct start_entry *entry = entry_of(starts, group->id, topic);

    return u64_max(
        past_ms(starts, group->created_ms), entry == NULL ? 0 : past_ms(starts, entry->time_ms));
}
