/* See grpc_admin_list.h. Protobuf messages that follow each other are read as one, whose repeated
 * fields are joined. So the answer is a message with the status, and then one for each entry.
 *
 * For each group: COUNTING (its members' subscriptions, by topic) -> PLACING (the topics in which
 * it has a position) -> WRITING. */
#define uthash_malloc(size)    mem_alloc(list->mem, size)
#define uthash_free(ptr, size) mem_free(list->mem, ptr)

#include "compute/gateway/grpc/admin/grpc_admin_list.h"

#include <apache/rocketmq/v2/admin.pb-c.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/hash.h"
#include "base/text.h"
#include "compute/gateway/grpc/admin/grpc_admin.h"

#define STEP_COST       8192u /* looking at a subscription costs 1 */
#define WRITE_COST      8u
#define BYTES_PER_COST  64u
#define ARENA_BYTES_MAX (64u << 20)

enum phase { COUNTING, PLACING, WRITING };

/* The subscriptions of the group's members to one topic. */
struct listed_topic {
    struct group_subscription first; /* borrowed; of the first member that has named it */
    bool has_member, is_online;
    uint32_t agreeing_count; /* members with the same filter */
    uint64_t silent_ms;      /* the least */
    UT_hash_handle hh;
};

struct grpc_admin_list {
    struct grpc_op *op;  /* borrowed */
    struct mem *mem;     /* borrowed */
    struct bytes wanted; /* borrowed: the topic that is asked for; empty: all */
    bool is_per_client;
    uint64_t seed; /* clients choose the names of topics */
    uint8_t *packed;
    size_t packed_bytes, capacity_bytes;
    uint32_t item_count;
    struct arena scratch; /* of one entry */

    /* Of the group that is worked on. */
    PB(Resource) * group;
    struct group_members members;
    enum phase phase;
    uint64_t cost;         /* of this step */
    uint32_t member_count; /* that were begun in this phase */
    struct reader told;    /* the rest of the last one's subscriptions */
    uint32_t telling_count;
    struct arena arena;
    struct listed_topic *topics, *next_topic;
    struct topic_id *positions; /* in the arena; a topic may be there once for each shard */
    size_t position_count;
};

/* ---- entries --------------------------------------------------------------------------------- */

/* Clients refuse a string that is not UTF-8, and a header of a member may be anything. */
static char *text_in(struct arena *arena, struct bytes text, bool *is_whole)
{
    const uint8_t *copy = arena_copy(arena, text_is_utf8(text) ? text : BYTES_LITERAL("")).base;

    *is_whole &= copy != NULL;
    return (char *)(uintptr_t)copy;
}

bool grpc_admin_list_client(
    struct arena *arena, const struct group_member *member, PB(ClientInfo) * out)
{
    char host[ENV_HOST_BYTES_MAX];
    bool is_whole = true;
    uint16_t port;

    if (text_parse_address(member->address, host, sizeof(host), &port) != STATUS_OK)
        host[0] = 0;
    *out = (PB(ClientInfo))PB_INIT(CLIENT_INFO);
    out->client_id = text_in(arena, member->client_id, &is_whole);
    out->version = text_in(arena, member->version, &is_whole);
    out->language = text_in(arena, member->language, &is_whole);
    out->hostname = text_in(arena, member->hostname, &is_whole);
    out->egress_ip = text_in(arena, bytes_from_text(host), &is_whole);
    out->message_model = PB_ENUM(MESSAGE_MODEL__CLUSTERING);
    return is_whole;
}

static enum status append(struct grpc_admin_list *list, const struct ProtobufCMessage *part)
{
    size_t size_bytes = grpc_packed_bytes(part), end_bytes = list->packed_bytes + size_bytes;

    if (end_bytes > GRPC_ADMIN_LIST_BYTES_MAX)
        return STATUS_TOO_LARGE;
    if (end_bytes > list->capacity_bytes) {
        list->capacity_bytes = u64_min(4 * end_bytes, GRPC_ADMIN_LIST_BYTES_MAX);
        list->packed = (uint8_t *)mem_realloc(list->mem, list->packed, list->capacity_bytes);
    }
    list->packed_bytes += grpc_pack(part, list->packed + list->packed_bytes);
    list->cost += WRITE_COST + size_bytes / BYTES_PER_COST;
    return STATUS_OK;
}

static enum status append_info(
    struct grpc_admin_list *list, PB(SubscriptionInfo) * info, const struct group_member *member)
{
    PB(ListSubscriptionResponse) listed = PB_INIT(LIST_SUBSCRIPTION_RESPONSE);
    PB(DescribeSubscriptionResponse) described = PB_INIT(DESCRIBE_SUBSCRIPTION_RESPONSE);
    PB(DescribeSubscriptionResponse__ClientSubscriptionInfo)
    of_client = PB_INIT(DESCRIBE_SUBSCRIPTION_RESPONSE__CLIENT_SUBSCRIPTION_INFO),
    *entry = &of_client;
    PB(ClientInfo) client;

    if (list->item_count++ == GRPC_ADMIN_LIST_ITEMS_MAX)
        return STATUS_TOO_LARGE;
    if (member == NULL) {
        listed.subscription_info = &info;
        listed.n_subscription_info = 1;
        return append(list, &listed.base);
    }
    if (!grpc_admin_list_client(&list->scratch, member, &client))
        return STATUS_TOO_LARGE;
    of_client.client_info = &client;
    of_client.subscription_info = info;
    described.client_subscription_info = &entry;
    described.n_client_subscription_info = 1;
    return append(list, &described.base);
}

/* An entry about the whole group has no `member`, and `told` is the topic's first. */
static enum status write_entry(struct grpc_admin_list *list, const struct listed_topic *topic,
    const struct group_subscription *told, const struct group_member *member)
{
    PB(SubscriptionInfo) info = PB_INIT(SUBSCRIPTION_INFO);
    PB(FilterExpression) filter = PB_INIT(FILTER_EXPRESSION);
    PB(Resource) name = PB_INIT(RESOURCE);
    uint64_t now_ms = cluster_view_time_ms(list->op->base.broker->view);
    Google__Protobuf__Timestamp updated;
    bool is_whole = true;

    arena_reset(&list->scratch);
    name.name = text_in(&list->scratch, told->topic, &is_whole);
    info.group = list->group;
    info.topic = &name;
    info.message_model = PB_ENUM(MESSAGE_MODEL__CLUSTERING);
    /* Consistent: all members that have told their subscriptions have this one. */
    info.subscription_consistency =
        !topic->has_member || topic->agreeing_count >= list->telling_count;
    if (topic->has_member) {
        filter.type = told->is_sql ? PB_ENUM(FILTER_TYPE__SQL) : PB_ENUM(FILTER_TYPE__TAG);
        filter.expression = text_in(&list->scratch, told->expression, &is_whole);
        grpc_admin_time(
            now_ms - u64_min(now_ms, member != NULL ? member->silent_ms : topic->silent_ms),
            &updated);
        info.expression = &filter;
        info.last_update_timestamp = &updated;
        info.online = member != NULL ? member->is_connected : topic->is_online;
    }
    return is_whole ? append_info(list, &info, member) : STATUS_TOO_LARGE;
}

/* ---- one group ------------------------------------------------------------------------------- */

static bool is_wanted(const struct grpc_admin_list *list, struct bytes topic)
{
    return (list->wanted.size_bytes == 0 || bytes_equal(topic, list->wanted)) &&
           request_is_allowed(&list->op->base, ACCESS_USE, ACCESS_TOPIC, topic);
}

/* Finds or adds. NULL: there are too many. */
static struct listed_topic *topic_of(struct grpc_admin_list *list, struct bytes name)
{
    unsigned hash = (unsigned)checksum_xxh3_seeded(name, list->seed);
    struct listed_topic *topic = NULL;

    HASH_FIND_BYHASHVALUE(hh, list->topics, name.base, name.size_bytes, hash, topic);
    if (topic != NULL || HASH_COUNT(list->topics) == GRPC_ADMIN_LIST_ITEMS_MAX)
        return topic;
    topic = (struct listed_topic *)arena_alloc(&list->arena, sizeof(*topic));
    name = arena_copy(&list->arena, name);
    if (topic == NULL || name.base == NULL)
        return NULL;
    topic->first.topic = name;
    HASH_ADD_KEYPTR_BYHASHVALUE(hh, list->topics, name.base, name.size_bytes, hash, topic);
    list->cost += WRITE_COST;
    return topic;
}

static void topic_count(struct listed_topic *topic, const struct group_subscription *told,
    const struct group_member *member)
{
    if (!topic->has_member) {
        topic->has_member = true;
        topic->first = *told;
        topic->silent_ms = member->silent_ms;
    }
    topic->agreeing_count += told->is_sql == topic->first.is_sql &&
                             bytes_equal(told->expression, topic->first.expression);
    topic->is_online |= member->is_connected;
    topic->silent_ms = u64_min(topic->silent_ms, member->silent_ms);
}

/* These three take one thing each. END: none is left in this phase. */
static enum status take_subscription(struct grpc_admin_list *list)
{
    struct group_subscription told;

    if (group_subscription_next(&list->told, &told) != STATUS_OK) {
        if (list->member_count == list->members.count)
            return STATUS_END;
        list->told.rest = list->members.members[list->member_count++].subscriptions;
        list->telling_count += list->phase == COUNTING && reader_left(&list->told) > 0;
        return STATUS_OK;
    }
    if (!is_wanted(list, told.topic))
        return STATUS_OK;
    const struct group_member *member = &list->members.members[list->member_count - 1];
    struct listed_topic *topic = topic_of(list, told.topic);
    if (topic == NULL)
        return STATUS_TOO_LARGE;
    list->cost += told.expression.size_bytes / BYTES_PER_COST;
    if (list->phase == WRITING)
        return write_entry(list, topic, &told, member);
    topic_count(topic, &told, member);
    return STATUS_OK;
}

static enum status take_position(struct grpc_admin_list *list)
{
    if (list->position_count == 0)
        return STATUS_END;
    const struct view_topic *row =
        cluster_view_topic_by_id(list->op->base.broker->view, *list->positions++);
    list->position_count--;
    if (row == NULL || !is_wanted(list, bytes_from_text(row->name)))
        return STATUS_OK;
    return topic_of(list, bytes_from_text(row->name)) != NULL ? STATUS_OK : STATUS_TOO_LARGE;
}

static enum status take_topic(struct grpc_admin_list *list)
{
    const struct listed_topic *topic = list->next_topic;

    if (topic == NULL)
        return STATUS_END;
    list->next_topic = (struct listed_topic *)topic->hh.next;
    return write_entry(list, topic, &topic->first, NULL);
}

enum status grpc_admin_list_step(struct grpc_admin_list *list)
{
    for (list->cost = 0; list->cost < STEP_COST; list->cost++) {
        enum status status = list->phase == PLACING ? take_position(list)
                             : list->phase == COUNTING || list->is_per_client
                                 ? take_subscription(list)
                                 : take_topic(list);

        if (status != STATUS_END) {
            TRY(status);
            continue;
        }
        if (list->phase == WRITING)
            return STATUS_OK;
        list->phase = list->phase == COUNTING ? PLACING : WRITING;
        list->member_count = 0;
        list->next_topic = list->topics;
    }
    return STATUS_AGAIN;
}

void grpc_admin_list_group(
    struct grpc_admin_list *list, PB(Resource) * group, const struct group_members *members)
{
    HASH_CLEAR(hh, list->topics);
    arena_reset(&list->arena);
    list->group = group;
    list->members = *members;
    list->phase = COUNTING;
    list->member_count = list->telling_count = 0;
    list->told.rest = BYTES_NONE;
    list->position_count = 0;
}

enum status grpc_admin_list_positions(struct grpc_admin_list *list, const struct ask_all *ask)
{
    size_t row_count = 1, count = 0;
    struct group_queue row;

    TRY(ask_all_status(ask));
    for (uint32_t i = 0; i < ask->answer_count; i++)
        row_count += ask->answers[i].bytes.size_bytes / sizeof(row);
    struct topic_id *topics =
        (struct topic_id *)arena_space(&list->arena, row_count * sizeof(*topics));
    if (topics == NULL)
        return STATUS_TOO_LARGE;
    for (uint32_t i = 0; i < ask->answer_count; i++) {
        for (struct reader in = { ask->answers[i].bytes }; reader_left(&in) > 0;) {
            if (reader_copy(&in, &row, sizeof(row)) != STATUS_OK)
                return STATUS_CORRUPT;
            if (row.has_position != 0 && (count == 0 || topics[count - 1].value != row.topic.value))
                topics[count++] = row.topic;
        }
    }
    list->positions = topics;
    list->position_count = count;
    return STATUS_OK;
}

/* ---- life ------------------------------------------------------------------------------------ */

struct grpc_admin_list *grpc_admin_list_create(
    struct grpc_op *op, const PB(Resource) * topic, bool is_per_client)
{
    struct mem *mem = op->gateway->env->mem;
    struct grpc_admin_list *list = (struct grpc_admin_list *)mem_alloc(mem, sizeof(*list));
    PB(ListSubscriptionResponse) head = PB_INIT(LIST_SUBSCRIPTION_RESPONSE); /* both begin alike */
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");

    list->op = op;
    list->mem = mem;
    list->wanted = topic == NULL ? BYTES_NONE : bytes_from_text(topic->name);
    list->is_per_client = is_per_client;
    list->seed = env_random(op->gateway->env);
    arena_init(&list->scratch, mem, ARENA_BYTES_MAX);
    arena_init(&list->arena, mem, ARENA_BYTES_MAX);
    head.status = &ok;
    enum status status = append(list, &head.base);
    ASSERT(status == STATUS_OK);
    return list;
}

struct bytes grpc_admin_list_answer(const struct grpc_admin_list *list)
{
    return bytes_make(list->packed, list->packed_bytes);
}

void grpc_admin_list_destroy(struct grpc_admin_list *list)
{
    if (list == NULL)
        return;
    HASH_CLEAR(hh, list->topics);
    arena_deinit(&list->scratch);
    arena_deinit(&list->arena);
    mem_free(list->mem, list->packed);
    mem_free(list->mem, list);
}
