/* Names and subscribers in sorted lists. A subscription is linked to both of its ends. */
#include "compute/shard/core/lite_state.h"

#include "base/assert.h"
#include "base/list.h"
#include "compute/shard/core/checkpoint.h"

#define CAPACITY_FIRST 8
#define VARINT_BYTES   10

static void list_insert(struct mem *mem, struct lite_list *list, uint32_t index, void *item)
{
    if (list->count == list->capacity) {
        list->capacity = u32_max(2 * list->capacity, CAPACITY_FIRST);
        list->at = (void **)mem_realloc(mem, list->at, list->capacity * sizeof(list->at[0]));
    }
    memmove(list->at + index + 1, list->at + index, (list->count++ - index) * sizeof(list->at[0]));
    list->at[index] = item;
}

static void list_remove(struct lite_list *list, uint32_t index, uint32_t count)
{
    list->count -= count;
    if (count > 0)
        memmove(list->at + index, list->at + index + count,
            (list->count - index) * sizeof(list->at[0]));
}

/* The index of the first item that is not before the key. */
static uint32_t list_index(const struct lite_list *list,
    bool (*is_before)(const void *item, const void *key), const void *key)
{
    uint32_t low = 0, high = list->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (is_before(list->at[middle], key))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* ---- names ----------------------------------------------------------------------------------- */

struct name_key {
    struct topic_id topic;
    const char *name;
};

static bool name_is_before(const void *item, const void *key)
{
    const struct shard_queue *queue = (const struct shard_queue *)item;
    const struct name_key *wanted = (const struct name_key *)key;

    if (queue->topic.value != wanted->topic.value)
        return queue->topic.value < wanted->topic.value;
    return wanted->name == NULL || strcmp(queue->lite_name, wanted->name) < 0;
}

/* name NULL: behind all of the topic. */
static uint32_t name_index(const struct shard_state *state, struct topic_id topic, const char *name)
{
    return list_index(&state->lite.names, name_is_before, &(struct name_key){ topic, name });
}

struct shard_queue *lite_state_find(
    const struct shard_state *state, struct topic_id topic, struct bytes name)
{
    char text[LITE_NAME_BYTES_MAX + 1] = { 0 };

    if (!lite_is_name(name))
        return NULL;
    memcpy(text, name.base, name.size_bytes);
    uint32_t i = name_index(state, topic, text);
    if (i == state->lite.names.count)
        return NULL;
    struct shard_queue *queue = (struct shard_queue *)state->lite.names.at[i];
    return queue->topic.value == topic.value && strcmp(queue->lite_name, text) == 0 ? queue : NULL;
}

enum status lite_state_name(struct shard_state *state, struct shard_queue *queue, struct bytes name)
{
    if (queue->lite_name != NULL)
        return bytes_equal_text(name, queue->lite_name) ? STATUS_OK : STATUS_CORRUPT;
    if (!lite_is_name(name) || queue->queue < LITE_QUEUE_FIRST)
        return STATUS_CORRUPT;
    struct shard_queue *before = lite_state_find(state, queue->topic, name);
    if (before != NULL && !state->has_gap)
        return STATUS_CORRUPT;
    if (before != NULL) /* the record that ended it is lost */
        shard_state_queue_drop(state, before);
    queue->lite_name = (char *)mem_alloc(state->mem, name.size_bytes + 1);
    memcpy(queue->lite_name, name.base, name.size_bytes);
    list_insert(
        state->mem, &state->lite.names, name_index(state, queue->topic, queue->lite_name), queue);
    return STATUS_OK;
}

void lite_state_drop_queue(struct shard_state *state, struct shard_queue *queue)
{
    if (queue->lite_name == NULL)
        return;
    uint32_t i = name_index(state, queue->topic, queue->lite_name);
    if (i < state->lite.names.count && state->lite.names.at[i] == queue)
        list_remove(&state->lite.names, i, 1);
    mem_free(state->mem, queue->lite_name);
}

void lite_state_drop_names(struct shard_state *state, struct topic_id topic)
{
    uint32_t first = name_index(state, topic, "");
    uint32_t end = topic.value == 0 ? state->lite.names.count : name_index(state, topic, NULL);

    list_remove(&state->lite.names, first, end - first);
}

/* ---- subscriptions --------------------------------------------------------------------------- */

static bool subscriber_is_before(const void *item, const void *key)
{
    const struct lite_subscriber *a = (const struct lite_subscriber *)item;
    const struct lite_subscriber *b = (const struct lite_subscriber *)key;

    if (a->topic.value != b->topic.value)
        return a->topic.value < b->topic.value;
    return a->group.value != b->group.value ? a->group.value < b->group.value
                                            : a->client < b->client;
}

static uint32_t subscriber_index(const struct shard_state *state, const struct lite_subscriber *key)
{
    return list_index(&state->lite.subscribers, subscriber_is_before, key);
}

struct lite_subscriber *lite_state_subscriber(
    const struct shard_state *state, struct topic_id topic, struct group_id group, uint64_t client)
{
    const struct lite_subscriber key = { .topic = topic, .group = group, .client = client };
    const struct lite_list *list = &state->lite.subscribers;
    uint32_t i = subscriber_index(state, &key);

    if (i == list->count || subscriber_is_before(&key, list->at[i]))
        return NULL;
    return (struct lite_subscriber *)list->at[i];
}

struct lite_subscription *lite_state_subscription(
    const struct consumption *consumption, uint64_t client)
{
    struct lite_subscription *found = consumption == NULL ? NULL : consumption->subscriptions;

    while (found != NULL && found->subscriber->client != client)
        found = found->other;
    return found;
}

static enum status subscribe(struct shard_state *state, struct consumption *group, uint64_t client)
{
    struct lite_subscription **link = &group->subscriptions;
    struct topic_id topic = group->queue->topic;

    if (lite_state_subscription(group, client) != NULL)
        return STATUS_OK;
    if (client == 0 || group->subscription_count >= LITE_SUBSCRIBERS_MAX)
        return state->has_gap ? STATUS_OK : STATUS_CORRUPT; /* it will be asked for again */
    struct lite_subscriber *subscriber = lite_state_subscriber(state, topic, group->group, client);
    if (subscriber == NULL) {
        subscriber = (struct lite_subscriber *)mem_alloc(state->mem, sizeof(*subscriber));
        *subscriber =
            (struct lite_subscriber){ .topic = topic, .group = group->group, .client = client };
        list_insert(
            state->mem, &state->lite.subscribers, subscriber_index(state, subscriber), subscriber);
    }
    while (*link != NULL && (*link)->subscriber->client < client)
        link = &(*link)->other;
    struct lite_subscription *made =
        (struct lite_subscription *)mem_alloc(state->mem, sizeof(*made));
    *made = (struct lite_subscription){
        .subscriber = subscriber, .consumption = group, .other = *link
    };
    *link = made;
    DL_APPEND(subscriber->subscriptions, made);
    subscriber->count++;
    group->subscription_count++;
    state->lite.subscription_count++;
    return STATUS_OK;
}

static void unsubscribe(struct shard_state *state, struct consumption *group, uint64_t client)
{
    struct lite_subscription **link = &group->subscriptions;

    while (*link != NULL && (*link)->subscriber->client != client)
        link = &(*link)->other;
    struct lite_subscription *gone = *link;
    if (gone == NULL)
        return;
    struct lite_subscriber *subscriber = gone->subscriber;
    *link = gone->other;
    DL_DELETE(subscriber->subscriptions, gone);
    mem_free(state->mem, gone);
    group->subscription_count--;
    state->lite.subscription_count--;
    if (--subscriber->count > 0)
        return;
    list_remove(&state->lite.subscribers, subscriber_index(state, subscriber), 1);
    mem_free(state->mem, subscriber);
}

void lite_state_drop_group(struct shard_state *state, struct consumption *consumption)
{
    while (consumption->subscriptions != NULL)
        unsubscribe(state, consumption, consumption->subscriptions->subscriber->client);
}

void lite_state_deinit(struct shard_state *state)
{
    ASSERT(state->lite.subscribers.count == 0);
    mem_free(state->mem, state->lite.names.at);
    mem_free(state->mem, state->lite.subscribers.at);
}

uint64_t lite_state_memory(const struct shard_state *state)
{
    const struct lite_state *lite = &state->lite;

    return lite->names.count * (LITE_NAME_BYTES_MAX + sizeof(void *)) +
           lite->subscribers.count * (sizeof(struct lite_subscriber) + sizeof(void *)) +
           lite->subscription_count * sizeof(struct lite_subscription);
}

/* ---- the fold -------------------------------------------------------------------------------- */

static enum status fold_subscribe(
    struct shard_state *state, const struct record_lite *record, bool has_group)
{
    struct shard_queue *queue = shard_state_queue_make(state, record->topic, record->queue);

    TRY(lite_state_name(state, queue, record->name));
    if (!has_group)
        return STATUS_OK;
    struct consumption *group = shard_state_consumption_make(state, queue, record->group);
    consumption_trim(group, queue->min_offset); /* a new one begins there */
    return subscribe(state, group, record->number);
}

/* Groups that are not loaded yet are not here, and come as they are after it. */
static void fold_clear(struct shard_state *state, struct shard_queue *queue)
{
    queue_index_deinit(&queue->index, state->mem);
    queue->min_offset = queue->next_offset;
    for (uint32_t i = 0; i < queue->group_count; i++) {
        consumption_trim(queue->groups[i], queue->min_offset);
        shard_state_schedule(state, queue->groups[i]);
    }
}

enum status lite_state_fold(
    struct shard_state *state, const struct record_lite *record, bool has_queue, bool has_group)
{
    struct shard_queue *queue = shard_state_queue(state, record->topic, record->queue);
    struct consumption *group =
        shard_state_consumption(state, record->group, record->topic, record->queue);
    struct unacked *unacked = group == NULL ? NULL : consumption_find(group, record->number);

    if (record->queue < LITE_QUEUE_FIRST)
        return STATUS_CORRUPT;
    if (record->kind == RECORD_LITE_SUBSCRIBE && has_queue)
        return fold_subscribe(state, record, has_group);
    if (record->kind == RECORD_LITE_UNSUBSCRIBE && group != NULL)
        unsubscribe(state, group, record->number);
    if (record->kind == RECORD_LITE_SUSPEND && unacked != NULL)
        unacked->is_suspended = true;
    if (record->kind == RECORD_LITE_CLEAR && queue != NULL)
        fold_clear(state, queue);
    if (record->kind == RECORD_LITE_DROP && queue != NULL)
        shard_state_queue_drop(state, queue);
    return STATUS_OK;
}

/* ---- checkpoints ----------------------------------------------------------------------------- */

size_t lite_state_object_bytes(const struct consumption *consumption)
{
    size_t head_bytes = 1 + 2 * VARINT_BYTES;

    if (consumption == NULL)
        return head_bytes + LITE_NAME_BYTES_MAX;
    return head_bytes + consumption->subscription_count * sizeof(uint64_t) +
           RECEIVE_MESSAGES_MAX * VARINT_BYTES;
}

void lite_state_object_encode(
    struct writer *out, const struct shard_queue *queue, const struct consumption *consumption)
{
    struct unacked *open[RECEIVE_MESSAGES_MAX];
    uint32_t suspended_count = 0;

    writer_u8(out, consumption == NULL ? LITE_OBJECT_QUEUE : LITE_OBJECT_GROUP);
    if (consumption == NULL) {
        writer_blob(out, bytes_from_text(queue->lite_name));
        return;
    }
    writer_varint(out, consumption->subscription_count);
    for (struct lite_subscription *at = consumption->subscriptions; at != NULL; at = at->other)
        writer_u64_le(out, at->subscriber->client);
    uint32_t count = consumption_oldest(consumption, open, ARRAY_COUNT(open));
    for (uint32_t i = 0; i < count; i++) {
        if (open[i]->is_suspended)
            open[suspended_count++] = open[i];
    }
    writer_varint(out, suspended_count);
    for (uint32_t i = 0; i < suspended_count; i++)
        writer_varint(out, open[i]->offset);
}

/* With a group, into it; without, it is only read. */
static enum status group_decode(
    struct reader *in, struct shard_state *state, struct consumption *group)
{
    uint64_t count, number;

    TRY(reader_varint(in, &count));
    for (uint64_t i = 0; i < count; i++) {
        TRY(reader_u64_le(in, &number));
        if (group != NULL)
            TRY(subscribe(state, group, number));
    }
    TRY(reader_varint(in, &count));
    for (uint64_t i = 0; i < count; i++) {
        TRY(reader_varint(in, &number));
        struct unacked *unacked = group == NULL ? NULL : consumption_find(group, number);
        if (group != NULL && unacked == NULL)
            return STATUS_INVALID;
        if (unacked != NULL)
            unacked->is_suspended = true;
    }
    return STATUS_OK;
}

enum status lite_state_object_decode(
    struct reader *in, uint8_t kind, struct shard_state *state, struct state_key *key)
{
    struct reader more = *in;
    struct bytes name = BYTES_NONE;

    TRY(kind == LITE_OBJECT_QUEUE ? reader_blob(in, LITE_NAME_BYTES_MAX, &name)
                                  : group_decode(in, state, NULL));
    if (reader_left(in) == 0 || in->rest.base[0] == LITE_OBJECT_QUEUE ||
        in->rest.base[0] == LITE_OBJECT_GROUP)
        return STATUS_INVALID;
    TRY(checkpoint_object_decode(in, state, key));
    struct topic_id topic = { key->topic };
    struct shard_queue *queue = shard_state_queue(state, topic, key->queue);
    struct consumption *group =
        shard_state_consumption(state, (struct group_id){ key->group }, topic, key->queue);
    if (kind == LITE_OBJECT_QUEUE)
        return queue == NULL || key->group != 0 ? STATUS_INVALID
                                                : lite_state_name(state, queue, name);
    if (group == NULL || group->queue->lite_name == NULL)
        return STATUS_INVALID;
    return group_decode(&more, state, group);
}
