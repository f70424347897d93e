/* Works out which consumer holds which queue of a group.
 *
 * Classic consumers divide the queues among themselves, and tell no node the result. So a queue's
 * holder is the member that has locked it, or else the consumer that has pulled it last. After a
 * rebalance the former holder starts no more pulls, so the new one wins with its first pull.
 * Each broadcasting consumer reads a queue for itself. gRPC and POP consumers hold no queues. */
#include <stdlib.h>

#include "base/assert.h"
#include "net/proto/member.h"
#include "tools/admin/tenants/admin_group_query.h"

#define PRESENT_MS 10000u /* a consumer may be between two connections for so long */

struct assigning {
    const struct json_value *object; /* the group */
    const struct client_survey *survey;
    struct json_value *rows;
    /* Sets of names, as the keys of objects. */
    struct json_value *topics, *shared_topics;
    struct json_value *classic; /* the classic members by their ids */
    bool shares_any;            /* a member shares queues, so it also gets the retries */
    bool shares_all;            /* a sharing member has not named its topics */
    size_t next_client, next_lock;
};

static bool has_text(const struct json_value *object, const char *key, const char *text)
{
    return strcmp(json_get_text(object, key, ""), text) == 0;
}

/* A client with a language but no type has sent neither settings nor a heartbeat. It is a tool such
 * as `tidectl message receive`, which is not expected to come back. */
static bool is_present(const struct json_value *member)
{
    bool is_tool =
        json_is_nothing(json_get(member, "type")) && !json_is_nothing(json_get(member, "language"));

    return json_get_bool(member, "connected", false) ||
           (!is_tool && json_get_u64(member, "silentMs", 0) < PRESENT_MS);
}

/* A POP consumer may call itself a push consumer. Its polls then appear as a gRPC member. */
static void read_member(struct assigning *assigning, struct json_value *member)
{
    const struct json_value *subscriptions = json_get(member, "subscriptions");
    bool is_classic = has_text(member, "protocol", "classic");
    bool is_sharing = (!is_classic || has_text(member, "type", "pop")) && is_present(member);

    if (is_classic)
        json_put(assigning->classic, json_get_text(member, "clientId", ""), json_share(member));
    assigning->shares_any |= is_sharing;
    assigning->shares_all |= is_sharing && json_count(subscriptions) == 0;
    for (size_t i = 0; i < json_count(subscriptions); i++) {
        const char *topic = json_get_text(json_at(subscriptions, i), "topic", "");

        json_put_bool(assigning->topics, topic, true);
        if (is_sharing)
            json_put_bool(assigning->shared_topics, topic, true);
    }
}

/* Returns the member that has locked the queue, or NULL. The locks are in the order of the rows. */
static const struct json_value *take_lock(
    struct assigning *assigning, const char *topic, uint32_t queue)
{
    const struct json_value *lock =
        json_at(json_get(assigning->object, "locks"), assigning->next_lock);

    if (lock == NULL || !has_text(lock, "topic", topic) || json_get_u64(lock, "queue", 0) != queue)
        return NULL;
    assigning->next_lock++;
    return json_get(assigning->classic, json_get_text(lock, "clientId", ""));
}

static int compare_place(const struct topic_client *client, struct topic_id topic, uint32_t queue)
{
    if (client->topic.value != topic.value)
        return client->topic.value < topic.value ? -1 : 1;
    return (client->queue > queue) - (client->queue < queue);
}

static int compare_clients(const void *left, const void *right)
{
    const struct topic_client *a = (const struct topic_client *)left;
    const struct topic_client *b = (const struct topic_client *)right;
    int order = compare_place(a, b->topic, b->queue);

    if (order == 0)
        order = client_survey_compare(a, b);
    if (order == 0 && a->idle_ms != b->idle_ms)
        order = a->idle_ms < b->idle_ms ? -1 : 1;
    return order != 0 ? order : member_compare(a->address, b->address);
}

static void append_consumer(struct json_value *row, const struct topic_client *client, bool is_lock)
{
    struct json_value *consumer = client_survey_client_json(client);

    json_put_bool(consumer, "locked", is_lock);
    json_append(json_get(row, "consumers"), consumer);
}

/* Appends the queue's broadcasting consumers, and then its holder. Returns true if it has one. */
static bool append_consumers(struct assigning *assigning, const struct admin_group_topic *topic,
    uint32_t queue, struct json_value *row)
{
    const struct client_survey *survey = assigning->survey;
    const struct json_value *locker = take_lock(assigning, topic->name, queue);
    const struct topic_client locking = { .idle_ms = TOPIC_CLIENTS_NEVER,
        .client_id = bytes_from_text(json_get_text(locker, "clientId", "")),
        .address = bytes_from_text(json_get_text(locker, "address", "")) };
    const struct topic_client *holder = locker != NULL ? &locking : NULL, *previous = NULL;

    for (; assigning->next_client < survey->count; assigning->next_client++) {
        const struct topic_client *client = &survey->clients[assigning->next_client];
        int order = compare_place(client, topic->id, queue);

        if (order > 0)
            break;
        if (order < 0 || (previous != NULL && client_survey_compare(previous, client) == 0))
            continue;
        previous = client;
        if (client->is_broadcast)
            append_consumer(row, client, false);
        else if (locker != NULL ? bytes_equal(client->client_id, locking.client_id)
                                : holder == NULL || client->idle_ms < holder->idle_ms)
            holder = client;
    }
    if (holder != NULL)
        append_consumer(row, holder, locker != NULL);
    return holder != NULL;
}

static void append_topic(struct assigning *assigning, const struct admin_group_topic *topic)
{
    bool is_shared = json_get(assigning->shared_topics, topic->name) != NULL ||
                     assigning->shares_all || (topic_is_retry(topic->id) && assigning->shares_any);

    for (uint32_t queue = 0; queue < topic->layout.queue_count; queue++) {
        struct json_value *row = json_make_object();

        json_put_text(row, "topic", topic->name);
        json_put_u64(row, "queue", queue);
        json_put(row, "consumers", json_make_array());
        bool is_held = append_consumers(assigning, topic, queue, row);
        json_put_text(row, "state",
            is_held                                        ? "held"
            : json_count(json_get(row, "consumers")) > 0   ? "broadcast"
            : is_shared                                    ? "shared"
            : client_survey_is_complete(assigning->survey) ? "unassigned"
                                                           : "unknown");
        json_put_bool(row, "shared", is_shared);
        json_append(assigning->rows, row);
    }
}

static void name_topics(struct assigning *assigning, const char *key)
{
    const struct json_value *list = json_get(assigning->object, key);

    for (size_t i = 0; i < json_count(list); i++)
        json_put_bool(assigning->topics, json_get_text(json_at(list, i), "topic", ""), true);
}

static int compare_ids(const void *left, const void *right)
{
    uint64_t a = ((const struct topic_id *)left)->value;
    uint64_t b = ((const struct topic_id *)right)->value;

    return (a > b) - (a < b);
}

struct collecting {
    const struct admin_group_query *query;
    struct topic_id *ids;
    size_t count;
};

static void collect_id(struct collecting *collecting, struct topic_id id)
{
    if (collecting->count > 0 && collecting->ids[collecting->count - 1].value == id.value)
        return;
    collecting->ids = (struct topic_id *)mem_realloc(
        collecting->query->meta->admin->mem, collecting->ids, (collecting->count + 1) * sizeof(id));
    collecting->ids[collecting->count++] = id;
}

static void collect_name(const char *name, UNUSED const struct json_value *child, void *context)
{
    struct collecting *collecting = (struct collecting *)context;
    struct admin_group_topic topic;

    if (admin_group_query_named(collecting->query, name, &topic))
        collect_id(collecting, topic.id);
}

/* The rows cover the topics that the group has read, subscribed to, locked or pulled. */
struct json_value *admin_group_queues_json(const struct admin_group_query *query,
    const struct json_value *object, struct client_survey *survey)
{
    struct assigning assigning = { .object = object,
        .survey = survey,
        .rows = json_make_array(),
        .topics = json_make_object(),
        .shared_topics = json_make_object(),
        .classic = json_make_object() };
    struct collecting all = { .query = query };
    const struct json_value *members = json_get(object, "members");
    struct admin_group_topic topic;

    for (size_t i = 0; i < json_count(members); i++)
        read_member(&assigning, json_at(members, i));
    name_topics(&assigning, "topics");
    name_topics(&assigning, "locks");
    json_each_member(assigning.topics, collect_name, &all);
    if (survey->count > 0)
        qsort(survey->clients, survey->count, sizeof(*survey->clients), compare_clients);
    for (size_t i = 0; i < survey->count; i++)
        collect_id(&all, survey->clients[i].topic);
    if (all.count > 0)
        qsort(all.ids, all.count, sizeof(*all.ids), compare_ids);
    for (size_t i = 0; i < all.count; i++) {
        if ((i == 0 || all.ids[i].value != all.ids[i - 1].value) &&
            admin_group_query_topic(query, all.ids[i], &topic))
            append_topic(&assigning, &topic);
    }
    ASSERT(assigning.next_client <= survey->count);
    mem_free(query->meta->admin->mem, all.ids);
    json_release(assigning.topics);
    json_release(assigning.shared_topics);
    json_release(assigning.classic);
    return assigning.rows;
}

int admin_group_queues_put(
    struct admin_group_query *query, bool is_hurried, struct json_value *object)
{
    struct admin *admin = query->meta->admin;
    struct client_survey survey;
    int code = ADMIN_DONE;

    ASSERT(query->group.value != 0);
    client_survey_init(&survey, admin->mem);
    if (client_survey_ask(
            query->meta, TOPIC_CLIENTS_CONSUMERS, query->group.value, is_hurried, &survey)) {
        json_put(object, "assignments", admin_group_queues_json(query, object, &survey));
        json_put_bool(object, "assignmentsComplete", client_survey_is_complete(&survey));
    }
    if (survey.failure != STATUS_OK && !is_hurried) /* or else the first failure is reported */
        code = admin_fail(admin, ADMIN_UNREACHABLE, query->what,
            "run `tidectl cluster health` to find the cause",
            "cannot list the queues that consumers read through %s: %s", survey.silent,
            status_text(survey.failure));
    client_survey_deinit(&survey);
    return code;
}
