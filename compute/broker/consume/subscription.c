/* See subscription.h. */
#include "compute/broker/consume/subscription.h"

#include "compute/broker/consume/renewal.h"
#include "compute/broker/validate.h"
#include "compute/router/ask_all.h"

/* The request to one shard. */
struct subscription_part {
    struct ask_all ask;
    struct writer bytes;
    bool is_open;
};

bool subscription_check_name(struct request *request, struct bytes name)
{
    return lite_is_name(name) ||
           request_refuse_with(request, CODE_ILLEGAL_LITE_TOPIC,
               "the name of a lite topic has 1 to %u letters, digits, _ and -",
               LITE_NAME_BYTES_MAX);
}

void subscription_refuse_topic(struct request *request)
{
    request_refuse_with(request, CODE_LITE_TOPIC_QUOTA_EXCEEDED,
        "the shard already has %llu lite topics: give their parent topic a --lite-ttl, or raise "
        "the compute nodes' --lite-topics",
        (unsigned long long)request->broker->config->lite_topics_max);
}

/* ---- the shards' answers --------------------------------------------------------------------- */

struct search {
    struct instance_id instance;
    uint64_t client;
    struct session *found;
};

static void search_visit(struct session *session, void *context)
{
    struct search *search = (struct search *)context;

    if (session->instance.value == search->instance.value && session->lite == SESSION_LITE &&
        renewal_client(session->instance, bytes_from_text(session->client_id)) == search->client)
        search->found = session;
}

/* A client that is connected to another node learns of the loss at its next sync. */
static void report_loss(struct request *request, uint64_t client, struct bytes name)
{
    const struct subscription_op *op = (const struct subscription_op *)request->state;
    struct search search = { request->grant.instance, client, NULL };

    if (client == op->sync.client)
        search.found = request_find_session(request);
    else
        session_each(request->broker->sessions, search_visit, &search);
    if (search.found != NULL)
        op->on_lost(search.found, name);
}

/* An answer lists the clients that have lost a lite topic, and ends with a verdict. */
static enum status read_answer(struct request *request, struct bytes answer)
{
    struct subscription_op *op = (struct subscription_op *)request->state;
    struct reader in = { answer };
    struct bytes name;
    uint64_t client;
    uint8_t verdict;

    while (reader_left(&in) > 1) {
        TRY(reader_u64_le(&in, &client));
        if (!lite_name_next(&in, &name))
            return STATUS_INVALID;
        report_loss(request, client, name);
    }
    TRY(reader_u8(&in, &verdict));
    if (verdict != LITE_DONE)
        op->verdict =
            verdict == LITE_TOO_MANY_TOPICS ? LITE_TOO_MANY_TOPICS : LITE_TOO_MANY_SUBSCRIPTIONS;
    return STATUS_OK;
}

static void on_part_done(struct ask_all *ask)
{
    struct request *request = (struct request *)ask->context;
    struct subscription_op *op = (struct subscription_op *)request->state;
    enum status status = ask_all_status(ask);

    CONTAINER_OF(ask, struct subscription_part, ask)->is_open = false;
    if (status == STATUS_OK)
        status = read_answer(request, ask->answers[0].bytes);
    if (status != STATUS_OK)
        op->failure = status;
    ASSERT(op->open_count > 0);
    if (--op->open_count > 0 || !request_resume(request))
        return;
    if (op->failure != STATUS_OK)
        request_fail(request, op->failure, ANSWER_SEND);
    else if (op->verdict == LITE_TOO_MANY_TOPICS)
        subscription_refuse_topic(request);
    else if (op->verdict == LITE_TOO_MANY_SUBSCRIPTIONS)
        request_refuse_with(request, CODE_LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
            "a client may have %u subscriptions, a lite topic %u in a group, and a shard %llu: end "
            "some, or raise the compute nodes' --lite-subscriptions",
            LITE_CLIENT_MAX, LITE_SUBSCRIBERS_MAX,
            (unsigned long long)request->broker->config->lite_subscriptions_max);
    else
        op->done(request);
}

/* ---- the requests to the shards -------------------------------------------------------------- */

static bool split_by_shard(struct request *request, struct subscription_op *op)
{
    size_t *sizes = (size_t *)request_alloc(request, op->part_count * sizeof(*sizes));

    if (sizes == NULL)
        return false;
    op->parts =
        (struct subscription_part *)request_alloc(request, op->part_count * sizeof(*op->parts));
    if (op->parts == NULL)
        return false;
    for (uint32_t i = 0; i < op->name_count; i++)
        sizes[layout_lite_home(op->names[i], op->part_count)] += 1 + op->names[i].size_bytes;
    for (uint32_t k = 0; k < op->part_count; k++) {
        void *space = request_alloc(request, LITE_SYNC_HEAD_BYTES + sizes[k]);

        if (space == NULL)
            return false;
        op->parts[k].bytes = writer_make(space, LITE_SYNC_HEAD_BYTES + sizes[k]);
        op->sync.home = (uint8_t)k;
        lite_sync_encode(&op->parts[k].bytes, &op->sync);
    }
    for (uint32_t i = 0; i < op->name_count; i++)
        writer_blob(&op->parts[layout_lite_home(op->names[i], op->part_count)].bytes, op->names[i]);
    return true;
}

static bool check_topic(struct request *request, const struct view_topic *topic)
{
    if (!request_may_read(request, topic))
        return false;
    if (topic->type != META_TOPIC_LITE)
        return request_refuse_with(request, CODE_ILLEGAL_TOPIC,
            "topic \"%s\" is of type %s: a lite consumer needs one of type LITE", topic->name,
            validate_type_name(topic->type));
    return request_has_format(request, FORMAT_TYPES, "lite topics");
}

static void on_topic(struct request *request, const struct view_topic *topic)
{
    struct subscription_op *op = (struct subscription_op *)request->state;
    const struct view_instance *instance = request_instance(request);

    if (!check_topic(request, topic))
        return;
    if (instance == NULL || instance->shard_count == 0) {
        request_fail(request, STATUS_UNAVAILABLE, ANSWER_SEND);
        return;
    }
    op->sync.topic = topic->id;
    op->part_count = view_topic_layout(topic, instance).span;
    if (!split_by_shard(request, op))
        return;
    for (uint32_t k = 0; k < op->part_count; k++) {
        struct subscription_part *part = &op->parts[k];

        if (op->sync.action < LITE_COMPLETE_ADD && part->bytes.used_bytes == LITE_SYNC_HEAD_BYTES)
            continue;
        part->ask.request = (struct ask_request){ .instance = instance->id,
            .shard = view_topic_shard(topic, instance, k),
            .verb = ASK_LITE_SYNC,
            .bytes = writer_slice(&part->bytes) };
        part->ask.until_ns = request->until_ns;
        part->ask.done = on_part_done;
        part->ask.context = request;
        part->is_open = true;
        op->open_count++;
        ask_all_submit(request->broker->asker, &part->ask);
    }
    if (op->open_count > 0)
        request_hold(request);
    else
        op->done(request);
}

static void on_group(struct request *request, const struct view_group *group)
{
    struct subscription_op *op = (struct subscription_op *)request->state;

    op->sync.group = group->id;
    op->sync.is_exclusive = group->is_lite_exclusive;
    request_find_topic(request, op->topic_name, on_topic);
}

void subscription_sync(struct request *request, struct subscription_op *op)
{
    ASSERT(op->name_count <= LITE_CLIENT_MAX);
    if (!request_may_consume(request, op->topic_name, op->group_name))
        return;
    for (uint32_t i = 0; i < op->name_count; i++) {
        if (!subscription_check_name(request, op->names[i]))
            return;
    }
    op->sync.client = renewal_client(request->grant.instance, bytes_from_text(request->client_id));
    request->state = op;
    request_find_group(request, op->group_name, on_group);
}

void subscription_cancel(struct request *request)
{
    struct subscription_op *op = (struct subscription_op *)request->state;

    for (uint32_t k = 0; op != NULL && op->parts != NULL && k < op->part_count; k++) {
        if (op->parts[k].is_open)
            ask_all_cancel(&op->parts[k].ask);
    }
}
