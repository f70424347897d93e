/* See core_filter.h. */
#include "compute/shard/core/ops/core_filter.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_interest.h"
#include "net/proto/layout.h"

/* A poll is known late by up to a sweep, or by the interval at which gateways tell of it. */
#define LIVE_MS_MAX (FILTER_LIVE_MS + FILTER_LIVE_TELL_MS)
#define LEASE_MS    5000u  /* a record's end lies so far behind the true one */
#define RETURN_MS   5000u  /* for the polls that follow a shard to its next owner */
#define OUTAGE_MS   10000u /* after a longer time without an owner, polls may have been missed */
#define PAUSE_MS    10000u /* between two sweeps: the node was paused, or time has leaped */

#define CHOOSY_RESTRICTED_MAX 4u    /* filters of a group while the shard may not grow */
#define SWEEP_ENDS_MAX        1024u /* sets in which one sweep ends filters */

static const struct filter takes_all = { 0 };

/* ---- records --------------------------------------------------------------------------------- */

static bool may_write(const struct shard_core *core)
{
    return !shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false);
}

static void write_filter(struct shard_core *core, struct record_filter filter)
{
    (void)shard_core_write(core, &(struct record){ .type = RECORD_FILTER, .filter = filter });
}

static void write_until(struct shard_core *core, const struct filter_set *set,
    const struct live_filter *live, uint64_t until_ms)
{
    write_filter(
        core, (struct record_filter){ set->group, set->topic, live->id, until_ms, live->encoded });
}

/* The set goes with its last filter. */
static void write_end(
    struct shard_core *core, const struct filter_set *set, const struct live_filter *live)
{
    write_filter(
        core, (struct record_filter){ .group = set->group, .topic = set->topic, .id = live->id });
}

/* False: the filter is too long for a record. No gateway accepts such a one. */
static bool write_new(struct shard_core *core, struct topic_id topic, struct group_id group,
    const struct filter *filter, uint64_t id)
{
    const struct filter bare = {
        .tags = filter->tags, .tag_count = filter->tag_count, .sql = filter->sql
    };
    size_t size_bytes = filter_bytes(&bare);

    if (size_bytes > RECORD_LIVE_FILTER_BYTES_MAX)
        return false;
    struct writer out = writer_make(mem_alloc(core->mem, size_bytes), size_bytes);
    filter_encode(&out, &bare);
    ASSERT(!out.failed);
    write_filter(core, (struct record_filter){ group, topic, id, 0, writer_slice(&out) });
    mem_free(core->mem, out.base);
    return true;
}

bool core_filter_restate(struct shard_core *core, bool is_begin)
{
    struct filter_sets *sets = &core->state.filters;
    uint64_t end_bytes = core->state.raw_bytes + core->limits.checkpoint_part_bytes;

    if (is_begin) {
        sets->is_restating = true;
        sets->restate_topic.value = sets->restate_group.value = 0;
        return false;
    }
    for (uint32_t i = filter_sets_index(sets, sets->restate_topic, sets->restate_group);
        sets->is_restating && i < sets->count; i++) {
        const struct filter_set *set = sets->at[i];

        sets->restate_topic = set->topic;
        sets->restate_group = set->group;
        if (core->state.raw_bytes >= end_bytes)
            return true;
        for (uint32_t k = 0; k < set->count; k++)
            write_until(core, set, set->filters[k], set->filters[k]->until_ms);
    }
    sets->is_restating = false;
    return false;
}

/* ---- polls ----------------------------------------------------------------------------------- */

/* Decides how long the filters of an earlier owner stay live. A poll wakes a shard that sleeps, so
 * none was missed during a sleep. */
static void take_over(const struct shard_core *core, struct filter_set *set)
{
    uint64_t newest_ms = 0;

    for (uint32_t i = 0; i < set->count; i++)
        newest_ms = u64_max(newest_ms, set->filters[i]->until_ms);
    bool was_outage =
        core->slept_to_ms == 0 && newest_ms < core->now_ms + FILTER_LIVE_MS - OUTAGE_MS;
    for (uint32_t i = 0; i < set->count; i++) {
        struct live_filter *live = set->filters[i];

        live->live_ms = live->until_ms == 0 || was_outage
                            ? core->now_ms + FILTER_LIVE_MS
                            : u64_max(live->until_ms, core->now_ms + RETURN_MS);
    }
}

static struct filter_set *set_of(
    const struct shard_core *core, struct topic_id topic, struct group_id group)
{
    struct filter_set *set = filter_sets_find(&core->state.filters, topic, group);

    if (set != NULL && set->filters[0]->live_ms == 0)
        take_over(core, set);
    return set;
}

static void keep_live(
    struct shard_core *core, struct filter_set *set, struct live_filter *live, uint64_t for_ms)
{
    live->is_heard = true;
    live->live_ms = u64_max(live->live_ms, core->now_ms + for_ms);
    if ((set->count == 1 && live->until_ms == 0) || !may_write(core))
        return;
    if (set->count == 1) {
        write_until(core, set, live, 0);
        return;
    }
    for (uint32_t i = 0; i < set->count; i++) {
        const struct live_filter *one = set->filters[i];

        if (one->until_ms == 0 || (one == live && one->until_ms < one->live_ms))
            write_until(core, set, one, one->live_ms + LEASE_MS);
    }
}

static bool is_full(const struct shard_core *core, const struct filter_set *set)
{
    uint32_t max =
        core->restriction == SHARD_NO_GROWTH ? CHOOSY_RESTRICTED_MAX : FILTER_SET_CHOOSY_MAX;

    return set != NULL && set->count - (filter_set_find(set, 0) != NULL ? 1 : 0) >= max;
}

/* Keeps all messages for a filter that has no place in the set. */
static void keep_all(struct shard_core *core, struct filter_set *set)
{
    if (filter_set_find(set, 0) == NULL && set->count < FILTER_SET_MAX)
        (void)write_new(core, set->topic, set->group, &takes_all, 0);
    struct live_filter *all = filter_set_find(set, 0);
    if (all != NULL)
        keep_live(core, set, all, LIVE_MS_MAX);
}

static void replace_oldest(struct shard_core *core, struct filter_set *set)
{
    const struct live_filter *oldest = NULL;

    keep_all(core, set);
    for (uint32_t i = 0; i < set->count; i++) {
        const struct live_filter *live = set->filters[i];

        if (live->id != 0 && (oldest == NULL || live->live_ms < oldest->live_ms))
            oldest = live;
    }
    ASSERT(oldest != NULL);
    write_end(core, set, oldest);
}

static bool has_begun(const struct shard_state *state, struct topic_id topic, struct group_id group)
{
    SHARD_EACH_QUEUE (i, state, topic) {
        if (shard_state_group(state->queues[i], group) != NULL)
            return true;
    }
    return false;
}

/* Returns the set, with or without the filter. */
static struct filter_set *add(struct shard_core *core, struct topic_id topic, struct group_id group,
    const struct filter *filter, uint64_t id)
{
    struct filter_set *set = filter_sets_find(&core->state.filters, topic, group);

    if (!may_write(core) || (set == NULL && core->restriction == SHARD_NO_GROWTH &&
                                !has_begun(&core->state, topic, group)))
        return set;
    while (set != NULL && (set->count == FILTER_SET_MAX || (id != 0 && is_full(core, set))))
        replace_oldest(core, set);
    (void)write_new(core, topic, group, filter, id);
    return filter_sets_find(&core->state.filters, topic, group);
}

static struct filter_set *polled(struct shard_core *core, struct topic_id topic,
    struct group_id group, const struct filter *filter, uint64_t id, uint64_t for_ms)
{
    if (shard_core_format(core) < FORMAT_MESSAGING)
        return NULL;
    struct filter_set *set = set_of(core, topic, group);
    while (BUG(core, filters_lost_at_failover) && set != NULL && !set->filters[0]->is_heard) {
        write_end(core, set, set->filters[0]);
        set = set_of(core, topic, group);
    }
    struct live_filter *live = filter_set_find(set, id);
    if (live == NULL) {
        set = add(core, topic, group, filter, id);
        live = filter_set_find(set, id);
    }
    if (live != NULL)
        keep_live(core, set, live, for_ms);
    return set;
}

struct filter_set *core_filter_polled(struct shard_core *core, struct topic_id topic,
    struct group_id group, const struct filter *filter, uint64_t id)
{
    return polled(core, topic, group, filter, id, FILTER_LIVE_MS + CORE_FILTER_SWEEP_MS);
}

enum status core_ask_group_polled(struct shard_core *core, struct ask_work *work)
{
    uint64_t before_bytes = core->state.raw_bytes;
    struct filter_live_poll poll;

    if (shard_core_format(core) < FORMAT_MESSAGING)
        return STATUS_VERSION;
    TRY(filter_live_poll_decode(work->request, &work->arena, &poll));
    if (layout_queue(poll.layout, work->shard_number, 0) < poll.layout.queue_count)
        (void)polled(
            core, poll.topic, poll.group, &poll.filter, filter_id(&poll.filter), LIVE_MS_MAX);
    return core->state.raw_bytes == before_bytes ? STATUS_NOT_FOUND : STATUS_OK;
}

/* ---- the sweep ------------------------------------------------------------------------------- */

/* Parked polls do not replace filters: with too many they would do so in every sweep. */
static void sweep_parked(struct shard_core *core, const struct interest_set *polls)
{
    struct filter_set *set = set_of(core, polls->topic, polls->group);
    uint32_t count = set == NULL ? 0 : set->count;

    for (const struct shard_interest *poll = polls->parked; poll != NULL; poll = poll->next) {
        if (poll != polls->parked && poll->prev->filter_id == poll->filter_id)
            continue;
        if (is_full(core, set) && filter_set_find(set, poll->filter_id) == NULL)
            keep_all(core, set);
        else
            set =
                core_filter_polled(core, poll->topic, poll->group, &poll->filter, poll->filter_id);
    }
    if (set != NULL && (set->count > 1 || set->count > count))
        core_interest_offer_each(core, polls->topic, polls->group); /* `polls` may be gone */
}

/* True: a filter has ended, and the set may be gone. The others examine all waiting messages
 * again, because no filter may want some of them any more. */
static bool end_expired(struct shard_core *core, struct filter_set *set)
{
    const struct topic_id topic = set->topic;
    const struct group_id group = set->group;
    uint32_t count = set->count, left_count = count;

    for (uint32_t i = count; i-- > 0;) {
        if (set->filters[i]->live_ms > core->now_ms)
            continue;
        left_count--;
        write_end(core, set, set->filters[i]);
    }
    if (left_count == count || left_count == 0)
        return left_count < count;
    for (uint32_t i = 0; i < left_count; i++)
        set->filters[i]->serial = ++core->state.filters.serial;
    set->is_reported &= left_count > 1;
    core_interest_offer_each(core, topic, group);
    return true;
}

/* A filter that only an earlier owner has heard of is no reason for a report. */
static void report(struct filter_set *set, const struct core_filter_hooks *hooks)
{
    uint32_t heard_count = 0;

    for (uint32_t i = 0; i < set->count; i++)
        heard_count += set->filters[i]->is_heard;
    if (heard_count < 2 || set->is_reported)
        return;
    set->is_reported = true;
    hooks->on_differ(set->topic, set->group, heard_count, hooks->context);
}

/* No poll could be heard during a pause, so its time does not count. Time may also have been set
 * back. */
static void correct_times(const struct shard_core *core, struct filter_set *set, uint64_t paused_ms)
{
    if (set->filters[0]->live_ms == 0) {
        take_over(core, set);
        return;
    }
    for (uint32_t i = 0; i < set->count; i++)
        set->filters[i]->live_ms =
            u64_min(set->filters[i]->live_ms + paused_ms, core->now_ms + LIVE_MS_MAX);
}

void core_filter_sweep(struct shard_core *core, const struct core_filter_hooks *hooks)
{
    struct filter_sets *sets = &core->state.filters;
    bool was_paused = sets->swept_ms != 0 && core->now_ms > sets->swept_ms + PAUSE_MS;
    uint64_t paused_ms = was_paused ? core->now_ms - sets->swept_ms : 0;
    uint32_t ends_left = SWEEP_ENDS_MAX;

    if (shard_core_format(core) < FORMAT_MESSAGING || !may_write(core))
        return; /* an overloaded shard refuses polls, so that time is a pause too */
    sets->swept_ms = core->now_ms;
    for (uint32_t i = 0; i < sets->count; i++)
        correct_times(core, sets->at[i], paused_ms);
    for (uint32_t i = core->interest_count; i-- > 0 && may_write(core);)
        sweep_parked(core, core->interests[i]);
    for (uint32_t i = sets->count; i-- > 0 && ends_left > 0 && may_write(core);) {
        if (end_expired(core, sets->at[i]))
            ends_left--;
        else
            report(sets->at[i], hooks);
    }
    core_interest_on_concurrent(
        core, core->now_ms / CORE_FILTER_SWEEP_MS, hooks->is_concurrent, hooks->context);
}

/* ---- questions ------------------------------------------------------------------------------- */

static void line_put(const struct shard_core *core, struct ask_work *work,
    const struct filter_set *set, const struct live_filter *live)
{
    uint8_t text[FILTER_LIVE_TEXT_BYTES];
    struct writer out = writer_make(text, sizeof(text));
    struct filter_live_line line = { .topic = set->topic,
        .id = live->id,
        .left_ms = live->live_ms - u64_min(live->live_ms, core->now_ms),
        .is_sql = filter_describe(live->encoded, &out) };

    line.text = writer_slice(&out);
    filter_live_line_encode(core_ask_answer(work, FILTER_LIVE_LINE_BYTES), &line);
}

enum status core_ask_group_filters(struct shard_core *core, struct ask_work *work)
{
    const struct filter_sets *sets = &core->state.filters;
    struct reader in = { work->request };
    struct group_id group;

    TRY(reader_u64_le(&in, &group.value));
    for (uint32_t i = 0; i < sets->count; i++) {
        struct filter_set *set = sets->at[i];

        if (set->group.value != group.value || set->count == 1)
            continue;
        correct_times(core, set, 0);
        for (uint32_t k = 0; k < set->count; k++)
            line_put(core, work, set, set->filters[k]);
    }
    return STATUS_OK;
}
