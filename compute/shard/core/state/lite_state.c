/* Names and subscribers in sorted lists. A subscription is linked to both of its ends. */
#include "compute/shard/core/state/lite_state.h"

#include "base/array.h"
#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/shard/core/state/checkpoint.h"

#define CAPACITY_FIRST 8
#define VARINT_BYTES   10
#define RESENT_MARK    '%'
/* The longest name of a queue of copies, with its NUL. */
#define NAME_TEXT_BYTES (LITE_NAME_BYTES_MAX + 1 + 2 * sizeof(uint64_t) + 1)

static void list_insert(struct mem *mem, struct lite_list *list, uint32_t index, void *item)
{
    ARRAY_GROW(mem, list->at, list->count, list->capacity, CAPACITY_FIRST);
    ARRAY_OPEN(list->at, list->count, index);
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
    return BISECT(i, 0, list->count, is_before(list->at[i], key));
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

static struct shard_queue *name_find(
    const struct shard_state *state, struct topic_id topic, const char *name)
{
    uint32_t i = name_index(state, topic, name);

    if (i == state->lite.names.count)
        return NULL;
    struct shard_queue *queue = (struct shard_queue *)state->lite.names.at[i];
    return queue->topic.value == topic.value && strcmp(queue->lite_name, name) == 0 ? queue : NULL;
}

/* The part of a queue's name that clients know. */
static struct bytes name_of_clients(struct bytes name)
{
    const uint8_t *mark = name.size_bytes == 0
                              ? NULL
                              : (const uint8_t *)memchr(name.base, RESENT_MARK, name.size_bytes);

    return mark == NULL ? name : bytes_make(name.base, (size_t)(mark - name.base));
}

/* The name of a lite topic's queue, or with a group that of its copies. False: `name` is none. */
static bool name_make(struct bytes name, struct group_id group, char out[NAME_TEXT_BYTES])
{
    if (!lite_is_name(name))
        return false;
    memcpy(out, name.base, name.size_bytes);
    out[name.size_bytes] = group.value == 0 ? '\0' : RESENT_MARK;
    if (group.value != 0)
        text_hex(&group.value, sizeof(group.value), false, out + name.size_bytes + 1);
    return true;
}

struct shard_queue *lite_state_find(
    const struct shard_state *state, struct topic_id topic, struct bytes name)
{
    char text[NAME_TEXT_BYTES];

    return name_make(name, (struct group_id){ 0 }, text) ? name_find(state, topic, text) : NULL;
}

bool lite_state_is_resent(const struct shard_queue *queue)
{
    return queue->lite_name != NULL &&
           memchr(queue->lite_name, RESENT_MARK, strlen(queue->lite_name)) != NULL;
}

struct shard_queue *lite_state_find_resent(const struct shard_state *state, struct topic_id topic,
    struct bytes name, struct group_id group)
{
    char text[NAME_TEXT_BYTES];

    if (state->lite.resent_count == 0 || !name_make(name, group, text))
        return NULL;
    return name_find(state, topic, text);
}

struct shard_queue *lite_state_source(
    const struct shard_state *state, const struct shard_queue *resent)
{
    return lite_state_find(
        state, resent->topic, name_of_clients(bytes_from_text(resent->lite_name)));
}

static void link_resent(const struct shard_state *state, struct consumption *group)
{
    group->lite_resent = lite_state_find_resent(
        state, group->queue->topic, bytes_from_text(group->queue->lite_name), group->group);
}

/* A queue of copies has come or gone. */
static void relink_source(const struct shard_state *state, const struct shard_queue *resent)
{
    const struct shard_queue *source = lite_state_source(state, resent);

    for (uint32_t i = 0; source != NULL && i < source->group_count; i++)
        link_resent(state, source->groups[i]);
}

/* `name` was checked, and the queue has none yet. */
static enum status name_give(
    struct shard_state *state, struct shard_queue *queue, struct bytes name)
{
    char text[NAME_TEXT_BYTES];

    if (queue->queue < LITE_QUEUE_FIRST || !text_copy(text, sizeof(text), name))
        return STATUS_CORRUPT;
    struct shard_queue *before = name_find(state, queue->topic, text);
    if (before != NULL && !state->has_gap)
        return STATUS_CORRUPT;
    if (before != NULL) /* the record that ended it is lost */
        shard_state_queue_drop(state, before);
    queue->lite_name = (char *)mem_alloc(state->mem, name.size_bytes + 1);
    memcpy(queue->lite_name, name.base, name.size_bytes);
    list_insert(
        state->mem, &state->lite.names, name_index(state, queue->topic, queue->lite_name), queue);
    if (lite_state_is_resent(queue)) {
        state->lite.resent_count++;
        relink_source(state, queue);
    }
    return STATUS_OK;
}

enum status lite_state_name(struct shard_state *state, struct shard_queue *queue, struct bytes name)
{
    if (queue->lite_name == NULL)
        return lite_is_name(name) ? name_give(state, queue, name) : STATUS_CORRUPT;
    return bytes_equal(name, name_of_clients(bytes_from_text(queue->lite_name))) ? STATUS_OK
                                                                                 : STATUS_CORRUPT;
}

enum status lite_state_name_resent(
    struct shard_state *state, struct shard_queue *queue, struct bytes name, struct group_id group)
{
    char text[NAME_TEXT_BYTES];

    if (!name_make(name, group, text))
        return STATUS_CORRUPT;
    if (queue->lite_name == NULL)
        return name_give(state, queue, bytes_from_text(text));
    return strcmp(queue->lite_name, text) == 0 ? STATUS_OK : STATUS_CORRUPT;
}

/* From a checkpoint, which has the names of both kinds of queue. */
static enum status name_restore(
    struct shard_state *state, struct shard_queue *queue, struct bytes name)
{
    struct bytes known = name_of_clients(name);
    struct group_id group = { 0 };

    if (known.size_bytes == name.size_bytes)
        return lite_state_name(state, queue, name);
    if (text_parse_hex(bytes_after(name, known.size_bytes + 1), &group.value,
            sizeof(group.value)) != STATUS_OK)
        return STATUS_INVALID;
    return lite_state_name_resent(state, queue, known, group);
}

void lite_state_drop_queue(struct shard_state *state, struct shard_queue *queue)
{
    if (queue->lite_name == NULL)
        return;
    uint32_t i = name_index(state, queue->topic, queue->lite_name);
    if (i < state->lite.names.count && state->lite.names.at[i] == queue)
        list_remove(&state->lite.names, i, 1);
    if (lite_state_is_resent(queue)) {
        state->lite.resent_count--;
        relink_source(state, queue);
    }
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

const struct consumption *lite_state_subscribed(
    const struct shard_state *state, const struct consumption *group)
{
    if (group->subscriptions != NULL)
        return group;
    if (state->lite.resent_count == 0 || !lite_state_is_resent(group->queue))
        return NULL;
    const struct shard_queue *source = lite_state_source(state, group->queue);
    const struct consumption *own = source == NULL ? NULL : shard_state_group(source, group->group);
    return own != NULL && own->subscriptions != NULL ? own : NULL;
}

struct consumption *lite_state_turn(const struct lite_subscription *subscription)
{
    struct consumption *own = subscription->consumption;

    if (own->lite_resent == NULL || own->unacked_count > 0)
        return own;
    struct consumption *copies = shard_state_group(own->lite_resent, own->group);
    bool has_copies =
        copies != NULL && consumption_committed(copies) < own->lite_resent->next_offset;
    return has_copies ? copies : own;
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
    link_resent(state, group);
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
    consumption_skip(group, queue->min_offset); /* a new one begins there */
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
    if (record->kind == RECORD_LITE_START && group != NULL)
        group->lite_start = record->number;
    if (record->kind == RECORD_LITE_CLEAR && queue != NULL)
        fold_clear(state, queue);
    if (record->kind == RECORD_LITE_DROP && queue != NULL)
        shard_state_queue_drop(state, queue);
    return STATUS_OK;
}

/* ---- checkpoints ----------------------------------------------------------------------------- */

size_t lite_state_object_bytes(const struct consumption *consumption)
{
    size_t head_bytes = 1 + 3 * VARINT_BYTES;

    if (consumption == NULL)
        return head_bytes + NAME_TEXT_BYTES;
    return head_bytes + consumption->subscription_count * sizeof(uint64_t) +
           RECEIVE_MESSAGES_MAX * VARINT_BYTES;
}

void lite_state_object_encode(
    struct writer *out, const struct shard_queue *queue, const struct consumption *consumption)
{
    struct unacked *open[RECEIVE_MESSAGES_MAX];
    uint32_t suspended_count = 0;

    if (consumption == NULL) {
        writer_u8(out, LITE_OBJECT_QUEUE);
        writer_blob(out, bytes_from_text(queue->lite_name));
        return;
    }
    writer_u8(out, consumption->lite_start == 0 ? LITE_OBJECT_GROUP : LITE_OBJECT_START);
    if (consumption->lite_start != 0)
        writer_varint(out, consumption->lite_start);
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
    struct bytes name = BYTES_NONE;
    uint64_t start = 0;

    if (kind == LITE_OBJECT_START)
        TRY(reader_varint(in, &start));
    struct reader more = *in;
    TRY(kind == LITE_OBJECT_QUEUE ? reader_blob(in, NAME_TEXT_BYTES - 1, &name)
                                  : group_decode(in, state, NULL));
    if (reader_left(in) == 0 || lite_state_is_object(in->rest.base[0]))
        return STATUS_INVALID;
    TRY(checkpoint_object_decode(in, state, key));
    struct topic_id topic = { key->topic };
    struct shard_queue *queue = shard_state_queue(state, topic, key->queue);
    struct consumption *group =
        shard_state_consumption(state, (struct group_id){ key->group }, topic, key->queue);
    if (kind == LITE_OBJECT_QUEUE)
        return queue == NULL || key->group != 0 ? STATUS_INVALID : name_restore(state, queue, name);
    if (group == NULL || group->queue->lite_name == NULL)
        return STATUS_INVALID;
    group->lite_start = start;
    return group_decode(&more, state, group);
}
