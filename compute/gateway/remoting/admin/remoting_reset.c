/* The calls that move a group: a reset, and a copy of another group's offsets. Both go into the
 * audit, and win over running consumers.
 *
 * A reset of a whole topic is the same order as that of tidectl. Any other reset first asks the
 * shards for a plan, and then sends the offsets of the queues that are to move. */
#include "base/text.h"
#include "compute/broker/validate.h"
#include "compute/gateway/remoting/admin/remoting_broadcast.h"
#include "compute/gateway/remoting/admin/remoting_progress.h"
#include "compute/gateway/remoting/admin/remoting_spare.h"
#include "net/proto/inspect.h"

struct resetting {
    struct remoting_op *op;
    struct view_topic topic;
    struct view_group group; /* the one that moves */
    char user[NAME_BYTES_MAX + 1];
    char broker_name[NAME_BYTES_MAX + 1];
    struct layout layout;
    int64_t queue;      /* -1: all */
    int64_t offset;     /* -1: by time */
    uint64_t *offsets;  /* of each queue afterwards, for the answer; NULL: it has no body */
    bool tells_members; /* see remoting_broadcast.h */
    struct group_admin_reset reset;

    struct writer seeks;
    char detail[ASK_DETAIL_BYTES_MAX];
    struct ask_all ask;
};

static struct resetting *resetting_create(
    struct remoting_op *op, const struct view_topic *topic, const struct view_group *group)
{
    const struct view_instance *instance = remoting_op_instance(op);
    const struct view_user *user = instance == NULL ? NULL : remoting_admin_user(op);
    size_t seeks_bytes = INSPECT_SEEK_HEAD_BYTES + topic->queue_count * sizeof(struct inspect_seek);

    if (user == NULL || !remoting_op_may_change(op))
        return NULL;
    struct resetting *resetting =
        (struct resetting *)request_alloc(&op->base, sizeof(*resetting) + seeks_bytes);
    if (resetting == NULL)
        return NULL;
    resetting->op = op;
    resetting->topic = *topic;
    resetting->group = *group;
    memcpy(resetting->user, user->access_key, sizeof(resetting->user));
    memcpy(resetting->broker_name, instance->broker_name, sizeof(resetting->broker_name));
    resetting->layout = view_topic_layout(topic, instance);
    if (!request_keep_layout(&op->base, &resetting->layout))
        return NULL;
    resetting->seeks = writer_make(resetting + 1, seeks_bytes);
    writer_u64_le(&resetting->seeks, group->id.value);
    writer_u64_le(&resetting->seeks, topic->id.value);
    op->context = resetting;
    return resetting;
}

/* Frees the text. */
static void answer_after_members(const struct resetting *resetting, struct remoting_text *text)
{
    void *table = request_alloc(&resetting->op->base, text->used_bytes);

    if (table != NULL) {
        memcpy(table, text->base, text->used_bytes);
        remoting_broadcast_reset(resetting->op, resetting->group.id,
            bytes_make(table, text->used_bytes), resetting->reset.is_plan && resetting->queue < 0);
    }
    mem_free(text->mem, text->base);
}

static void answer(const struct resetting *resetting)
{
    struct remoting_text text = remoting_text_make(resetting->op);

    if (resetting->offsets == NULL) {
        remoting_op_answer_body(resetting->op, BYTES_NONE);
        return;
    }
    remoting_text_put(&text, "{\"offsetTable\":{");
    for (uint32_t i = 0; i < resetting->topic.queue_count; i++) {
        if (resetting->queue >= 0 && resetting->queue != i)
            continue;
        remoting_text_next(&text);
        remoting_text_queue(&text, resetting->broker_name, resetting->topic.name, i);
        remoting_text_put(&text, ":%llu", (unsigned long long)resetting->offsets[i]);
    }
    remoting_text_put(&text, "}}");
    if (resetting->tells_members)
        answer_after_members(resetting, &text);
    else
        remoting_text_answer(resetting->op, &text, NULL);
}

static bool check_order(struct remoting_op *op, enum status status)
{
    return status == STATUS_OK ||
           remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
               "the reset has failed (%s), and some queues may have been reset: run it again",
               status_text(status));
}

/* ---- given offsets --------------------------------------------------------------------------- */

static void seek_add(struct resetting *resetting, uint32_t queue, uint64_t offset)
{
    const struct inspect_seek seek = { layout_shard(resetting->layout, queue), queue, offset };

    writer_copy(&resetting->seeks, &seek, sizeof(seek));
    ASSERT(!resetting->seeks.failed);
}

static void seek_on_done(struct ask_all *ask)
{
    struct resetting *resetting = CONTAINER_OF(ask, struct resetting, ask);

    if (request_resume(&resetting->op->base) && check_order(resetting->op, ask_all_status(ask)))
        answer(resetting);
}

static void seek_submit(struct resetting *resetting)
{
    struct request *request = &resetting->op->base;

    if (resetting->seeks.used_bytes == INSPECT_SEEK_HEAD_BYTES) {
        answer(resetting);
        return;
    }
    resetting->ask =
        (struct ask_all){ .request = { .instance = request->grant.instance,
                              .shard = ASK_EVERY_SHARD,
                              .verb = ASK_GROUP_SEEK,
                              .note = { .subject = bytes_from_text(resetting->group.name),
                                  .detail = bytes_from_text(resetting->detail) },
                              .bytes = writer_slice(&resetting->seeks) },
            .user = bytes_from_text(resetting->user),
            .until_ns = request->until_ns,
            .done = seek_on_done };
    request_hold(request);
    ask_all_submit(request->broker->asker, &resetting->ask);
}

/* ---- reset ----------------------------------------------------------------------------------- */

/* A reset of all queues that is not forced moves the group only back. With a given offset, the plan
 * is one to the earliest message, and so has the queue's bounds. */
static bool take_move(struct resetting *resetting, const struct group_move *move)
{
    uint32_t queue = (uint32_t)move->queue;
    uint64_t to = resetting->offset >= 0 ? (uint64_t)resetting->offset : move->to;

    if (queue >= resetting->topic.queue_count ||
        (resetting->queue >= 0 && resetting->queue != queue))
        return true;
    if (to < move->to || to > move->max_offset)
        return remoting_op_refuse(resetting->op, REMOTING_SYSTEM_ERROR,
            "offset %llu is outside queue %u, which has the offsets %llu to %llu",
            (unsigned long long)to, queue, (unsigned long long)move->to,
            (unsigned long long)move->max_offset);
    bool stays = resetting->reset.is_plan && resetting->queue < 0 && move->had_position != 0 &&
                 to >= move->from;
    resetting->offsets[queue] = stays ? move->from : to;
    if (!stays)
        seek_add(resetting, queue, to);
    if (resetting->queue >= 0)
        (void)text_format(resetting->detail, sizeof(resetting->detail), "topic=%s queue=%u to=%llu",
            resetting->topic.name, queue, (unsigned long long)to);
    return true;
}

static void reset_on_done(struct group_admin_reset *reset)
{
    struct resetting *resetting = CONTAINER_OF(reset, struct resetting, reset);
    struct remoting_op *op = resetting->op;
    enum status status = reset->status;
    struct group_move *moves = NULL;
    uint32_t count = 0;

    if (!request_resume(&op->base))
        return;
    if (status == STATUS_OK)
        status = group_moves_collect(
            reset->ask.answers, reset->ask.answer_count, &op->base.arena, &moves, &count);
    if (!(reset->is_plan ? remoting_admin_check(op, status) : check_order(op, status)))
        return;
    (void)text_format(
        resetting->detail, sizeof(resetting->detail), "%s force=false", reset->detail);
    for (uint32_t i = 0; i < count; i++) {
        if (moves[i].topic.value == resetting->topic.id.value && !take_move(resetting, &moves[i]))
            return;
    }
    if (reset->is_plan)
        seek_submit(resetting);
    else
        answer(resetting);
}

/* A field that is missing counts as -1. */
static bool read_optional(struct remoting_op *op, const char *key, int64_t max, int64_t *out)
{
    *out = -1;
    return remoting_op_field(op, key).size_bytes == 0 || remoting_op_number(op, key, -1, max, out);
}

/* 222, INVOKE_BROKER_TO_RESET_OFFSET. A time of -1 means the end of each queue. */
void remoting_reset(struct remoting_op *op)
{
    const struct view_group *group =
        remoting_admin_group_of(op, "group", ACCESS_UPDATE, remoting_reset);
    const struct view_topic *topic =
        group == NULL ? NULL : remoting_admin_topic_of(op, "topic", ACCESS_USE, remoting_reset);
    int64_t time_ms, queue, offset;

    if (topic == NULL || !remoting_op_number(op, "timestamp", -1, INT64_MAX, &time_ms) ||
        !read_optional(op, "queueId", (int64_t)topic->queue_count - 1, &queue) ||
        !read_optional(op, "offset", INT64_MAX, &offset))
        return;
    struct resetting *resetting = resetting_create(op, topic, group);
    if (resetting == NULL)
        return;
    uint64_t *offsets =
        (uint64_t *)request_alloc(&op->base, (topic->queue_count + 1) * sizeof(*offsets));
    if (offsets == NULL)
        return;
    resetting->offsets = offsets;
    /* Tools send a whole topic's reset to the spare too, but consumers should follow it once. */
    resetting->tells_members = broker_has_format(op->base.broker, FORMAT_SETTINGS) &&
                               (queue >= 0 || !remoting_spare_is_meant(op, topic));
    resetting->queue = queue;
    resetting->offset = queue >= 0 ? offset : -1;
    resetting->reset = (struct group_admin_reset){ .group = group,
        .topic = topic,
        .user = resetting->user,
        .to = time_ms < 0 ? GROUP_TO_LATEST : GROUP_TO_TIME,
        .time_ms = time_ms < 0 ? 0 : (uint64_t)time_ms,
        .is_plan = queue >= 0 || !remoting_frame_bool(&op->frame, "isForce"),
        .until_ns = op->base.until_ns,
        .done = reset_on_done };
    if (time_ms == 0 || resetting->offset >= 0)
        resetting->reset.to = GROUP_TO_EARLIEST;
    request_hold(&op->base);
    group_admin_reset_submit(op->base.broker->group_admin, &resetting->reset);
}

/* ---- copy ------------------------------------------------------------------------------------ */

static void clone_on_lag(struct remoting_op *op, const struct group_lag *lag)
{
    struct resetting *resetting = (struct resetting *)op->context;
    bool is_read = false;

    for (uint32_t i = 0; i < lag->count; i++)
        is_read |= lag->queues[i].topic.value == resetting->topic.id.value;
    for (uint32_t i = 0; is_read && i < resetting->topic.queue_count; i++)
        seek_add(resetting, i, remoting_progress_queue(lag, resetting->topic.id, i).committed);
    seek_submit(resetting);
}

static void clone_on_group(struct request *request, const struct view_group *group)
{
    struct remoting_op *op = remoting_op_of(request);
    const struct view_group *source =
        remoting_admin_group_of(op, "srcGroup", ACCESS_GET, remoting_reset_clone);
    const struct view_topic *topic =
        source == NULL ? NULL
                       : remoting_admin_topic_of(op, "topic", ACCESS_USE, remoting_reset_clone);
    struct resetting *resetting = topic == NULL ? NULL : resetting_create(op, topic, group);

    if (resetting == NULL)
        return;
    (void)text_format(resetting->detail, sizeof(resetting->detail), "topic=%s like=%s", topic->name,
        source->name);
    remoting_progress_ask(op, source->id, clone_on_lag);
}

/* 314, CLONE_GROUP_OFFSET. The other names are checked first, so a mistake creates no group. */
void remoting_reset_clone(struct remoting_op *op)
{
    struct bytes name = remoting_op_field(op, "destGroup");
    struct refusal why;

    if (!validate_group(name, &why))
        request_refuse(&op->base, &why);
    else if (request_may(&op->base, ACCESS_UPDATE, ACCESS_GROUP, name) &&
             remoting_admin_group_of(op, "srcGroup", ACCESS_GET, remoting_reset_clone) != NULL &&
             remoting_admin_topic_of(op, "topic", ACCESS_USE, remoting_reset_clone) != NULL)
        request_find_group(&op->base, name, clone_on_group);
}
