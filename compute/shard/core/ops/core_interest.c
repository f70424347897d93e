/* Sets of parked polls in one sorted array; `firing` is the list of those to be told. */
#include "compute/shard/core/ops/core_interest.h"

#include "base/array.h"
#include "base/assert.h"
#include "base/list.h"
#include "compute/shard/core/ops/core_gate.h"
#include "compute/shard/core/ops/core_ready.h"
#include "compute/shard/core/ops/core_use.h"

#define LOOKS_MAX 1024u /* at groups in one sweep; each goes through all queues of its topic */
/* The budget of a message for the filters of one group's polls, in the units of filter_test(). A
 * send is done in one turn of the loop, and each of its messages is tested. */
#define WAKE_BUDGET     10000
#define WAKE_MISSES_MAX 8u /* filters that are remembered, so that each is tested once */

/* Index of the first set that is not before (topic, group). */
static uint32_t set_index(
    const struct shard_core *core, struct topic_id topic, struct group_id group)
{
    return BISECT(i, 0, core->interest_count,
        core->interests[i]->topic.value < topic.value ||
            (core->interests[i]->topic.value == topic.value &&
                core->interests[i]->group.value < group.value));
}

static struct interest_set *set_find(
    const struct shard_core *core, struct topic_id topic, struct group_id group)
{
    uint32_t i = set_index(core, topic, group);

    if (i == core->interest_count || core->interests[i]->topic.value != topic.value ||
        core->interests[i]->group.value != group.value)
        return NULL;
    return core->interests[i];
}

static struct interest_set *set_make(
    struct shard_core *core, struct topic_id topic, struct group_id group)
{
    struct interest_set *set = set_find(core, topic, group);

    if (set != NULL)
        return set;
    uint32_t i = set_index(core, topic, group);
    ARRAY_GROW(core->mem, core->interests, core->interest_count, core->interest_capacity, 8);
    ARRAY_OPEN(core->interests, core->interest_count, i);
    set = (struct interest_set *)mem_alloc(core->mem, sizeof(*set));
    set->topic = topic;
    set->group = group;
    core->interests[i] = set;
    return set;
}

static void set_release(struct shard_core *core, struct interest_set *set)
{
    uint32_t i = set_index(core, set->topic, set->group);

    if (set->parked_count > 0)
        return;
    ASSERT(core->interests[i] == set);
    ARRAY_REMOVE(core->interests, core->interest_count, i);
    mem_free(core->mem, set);
}

/* Out of its set and into `firing`. The set may be gone afterwards. */
static void fire(struct shard_core *core, struct shard_interest *interest)
{
    struct interest_set *set = interest->set;

    DL_DELETE(set->parked, interest);
    set->parked_count--;
    interest->set = NULL;
    interest->is_firing = true;
    DL_APPEND(core->firing, interest);
    set_release(core, set);
}

/* The oldest poll of the set that could get something. */
static void offer(struct shard_core *core, const struct interest_set *set)
{
    struct shard_interest *interest = set->parked;

    while (interest != NULL && !core_ready_poll(core, interest))
        interest = interest->filter.lite_client != 0 ? interest->next : NULL;
    if (interest != NULL)
        fire(core, interest);
}

void core_interest_on_lite(struct shard_core *core, const struct consumption *group)
{
    const struct interest_set *set = set_find(core, group->queue->topic, group->group);
    struct shard_interest *interest = set == NULL ? NULL : set->parked;

    group = lite_state_subscribed(&core->state, group);
    if (group == NULL || !core_ready_lite(core, group))
        return;
    while (interest != NULL && lite_state_subscription(group, interest->filter.lite_client) == NULL)
        interest = interest->next;
    if (interest != NULL)
        fire(core, interest);
}

void core_interest_add(struct shard_core *core, struct shard_interest *interest)
{
    struct interest_set *set = set_make(core, interest->topic, interest->group);

    interest->set = set;
    interest->filter_id = filter_takes_all(&interest->filter) ? 0 : filter_id(&interest->filter);
    interest->is_firing = false;
    DL_APPEND(set->parked, interest);
    set->parked_count++;
    if (core_ready_poll(core, interest))
        fire(core, interest); /* what came while the caller looked elsewhere */
}

void core_interest_remove(struct shard_core *core, struct shard_interest *interest)
{
    struct interest_set *set = interest->set;

    if (interest->is_firing) { /* the hint is for somebody: pass it on */
        DL_DELETE(core->firing, interest);
        interest->is_firing = false;
        set = set_find(core, interest->topic, interest->group);
        if (set != NULL && interest->filter.lite_client != 0)
            offer(core, set);
        else if (set != NULL)
            fire(core, set->parked);
    } else if (set != NULL) {
        DL_DELETE(set->parked, interest);
        set->parked_count--;
        interest->set = NULL;
        set_release(core, set);
    }
}

void core_interest_forget(struct shard_core *core)
{
    struct shard_interest *interest;

    while (core->interest_count > 0)
        fire(core, core->interests[core->interest_count - 1]->parked);
    while ((interest = core_interest_take(core)) != NULL)
        interest->shard = NULL;
}

struct shard_interest *core_interest_take(struct shard_core *core)
{
    struct shard_interest *interest = core->firing;

    if (interest == NULL)
        return NULL;
    DL_DELETE(core->firing, interest);
    interest->is_firing = false;
    return interest;
}

static bool is_among(uint64_t id, const uint64_t *ids, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (ids[i] == id)
            return true;
    }
    return false;
}

/* The oldest poll that wants the message, or the first that is too costly to ask: its receive will,
 * in turns. The polls of a group mostly have one filter, which is tested once. */
static struct shard_interest *first_wanting(
    const struct interest_set *set, const struct record_message *message)
{
    uint64_t missed[WAKE_MISSES_MAX];
    uint32_t missed_count = 0;
    int64_t budget = WAKE_BUDGET;
    struct shard_interest *interest = set->parked;

    for (; interest != NULL && interest->filter_id != 0; interest = interest->next) {
        if (is_among(interest->filter_id, missed, missed_count))
            continue;
        if (filter_test(&interest->filter, message, &budget, NULL) != FILTER_MISS)
            break;
        if (missed_count < WAKE_MISSES_MAX)
            missed[missed_count++] = interest->filter_id;
    }
    return interest;
}

void core_interest_on_message(struct shard_core *core, const struct record_message *message)
{
    if (core->has_classic && topic_is_retry(message->topic))
        core_interest_offer_retries(core, topic_owner_group(message->topic));
    uint32_t i = set_index(core, message->topic, (struct group_id){ 0 });
    if (message->queue >= LITE_QUEUE_FIRST) {
        const struct shard_queue *queue =
            shard_state_queue(&core->state, message->topic, message->queue);

        for (uint32_t k = 0; queue != NULL && k < queue->group_count; k++)
            core_interest_on_lite(core, queue->groups[k]);
        return;
    }
    while (i < core->interest_count && core->interests[i]->topic.value == message->topic.value) {
        const struct interest_set *set = core->interests[i];
        struct shard_interest *interest = first_wanting(set, message);
        uint32_t count = core->interest_count;

        if (interest != NULL && (core->uses == NULL || core_use_find(core, set->group, set->topic,
                                                           message->queue) == NULL))
            fire(core, interest);
        if (core->interest_count == count) /* else the set is gone, the next one is here */
            i++;
    }
}

void core_interest_on_time(struct shard_core *core)
{
    const struct consumption *due;
    uint32_t left;

    core->is_announcing = false;
    while (!core->is_announcing &&
           (due = shard_state_announce(&core->state, core->now_ms, &left)) != NULL) {
        struct interest_set *set;

        core->is_announcing = due->is_large && left >= CONSUMPTION_ANNOUNCE_MAX;
        if (due->queue->lite_name != NULL) {
            core_interest_on_lite(core, due);
            continue;
        }
        while (left-- > 0 && (set = set_find(core, due->queue->topic, due->group)) != NULL)
            fire(core, set->parked);
    }
}

void core_interest_on_ack(
    struct shard_core *core, struct topic_id topic, struct group_id group, uint32_t queue)
{
    struct interest_set *set = set_find(core, topic, group);

    if (set == NULL)
        return;
    const struct shard_queue *found = shard_state_queue(&core->state, topic, queue);
    const struct consumption *consumption =
        shard_state_consumption(&core->state, group, topic, queue);
    if (consumption != NULL && found->lite_name != NULL)
        core_interest_on_lite(core, consumption);
    else if (consumption != NULL && core_ready_has_fresh(core, consumption))
        fire(core, set->parked);
    else if (consumption != NULL && consumption->waiting.count > 0 &&
             core_gate_space(core, consumption) == 1)
        core_interest_offer_each(core, topic, group);
}

void core_interest_offer(struct shard_core *core, struct topic_id topic, struct group_id group)
{
    struct interest_set *set = set_find(core, topic, group);

    if (set != NULL)
        offer(core, set);
}

void core_interest_offer_retries(struct shard_core *core, struct group_id group)
{
    if (core_ready_retries(core, group, 0) == NULL)
        return;
    for (uint32_t i = 0; i < core->interest_count; i++) {
        const struct interest_set *set = core->interests[i];

        if (set->group.value == group.value && set->parked->filter.lite_client == 0 &&
            !topic_is_retry(set->topic)) {
            fire(core, set->parked);
            return;
        }
    }
}

void core_interest_offer_each(struct shard_core *core, struct topic_id topic, struct group_id group)
{
    const struct interest_set *set = set_find(core, topic, group);
    uint64_t asked[FILTER_SET_MAX];
    uint32_t asked_count = 0;

    for (struct shard_interest *interest = set == NULL ? NULL : set->parked, *next;
         interest != NULL && asked_count < ARRAY_COUNT(asked); interest = next) {
        next = interest->next;
        if (is_among(interest->filter_id, asked, asked_count))
            continue;
        bool is_wanted = core_ready_poll(core, interest);
        if (is_wanted || interest->filter.lite_client == 0)
            asked[asked_count++] = interest->filter_id;
        if (is_wanted)
            fire(core, interest);
    }
}

static bool is_held_by_order(const struct shard_state *state, const struct interest_set *set)
{
    SHARD_EACH_QUEUE (i, state, set->topic) {
        const struct consumption *group = shard_state_group(state->queues[i], set->group);

        if (group != NULL &&
            (group->order != NULL ? group->order->out_count + group->order->stale.count > 0
                                  : group->is_draining && group->waiting.count > 0))
            return true;
    }
    return false;
}

void core_interest_on_concurrent(struct shard_core *core, uint64_t round,
    bool (*is_concurrent)(struct group_id group, void *context), void *context)
{
    uint32_t parts = 1 + core->interest_count / LOOKS_MAX;
    uint64_t part = round % parts;

    for (uint32_t i = core->interest_count; i-- > 0;) {
        const struct interest_set *set = core->interests[i];

        if (i % parts == part && set->parked->filter.lite_client == 0 &&
            is_held_by_order(&core->state, set) && is_concurrent(set->group, context))
            fire(core, set->parked);
    }
}

void core_interest_look_again(struct shard_core *core)
{
    for (uint32_t i = core->interest_count; i-- > 0;) {
        struct interest_set *set = core->interests[i];

        if (set->parked->filter.lite_client == 0 && !core_ready_poll(core, set->parked))
            continue;
        for (uint32_t left = set->parked_count; left > 0; left--) /* the last takes the set along */
            fire(core, set->parked);
    }
}
