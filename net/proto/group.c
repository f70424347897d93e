/* See group.h. Queues, moves and topics travel as they are in memory. */
#include "net/proto/group.h"

#include <stdlib.h>

#include "base/text.h"

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "rows travel as they are in memory");
static_assert(sizeof(struct group_queue) == 14 * 8, "a part of the format");
static_assert(sizeof(struct group_move) == 7 * 8, "a part of the format");
static_assert(sizeof(struct group_topic) == 16, "a part of the format");

/* ---- rows of queues -------------------------------------------------------------------------- */

/* Both kinds of row begin with their topic and queue, and no two rows have the same. */
static int row_compare(const void *left, const void *right)
{
    uint64_t a[2], b[2];

    memcpy(a, left, sizeof(a));
    memcpy(b, right, sizeof(b));
    if (a[0] != b[0])
        return a[0] < b[0] ? -1 : 1;
    return a[1] < b[1] ? -1 : a[1] > b[1];
}

static enum status rows_collect(const struct ask_answer *answers, uint32_t answer_count,
    size_t row_bytes, struct arena *arena, void **out, uint32_t *out_count)
{
    size_t size_bytes = 0;

    for (uint32_t i = 0; i < answer_count; i++) {
        if (answers[i].status != STATUS_OK)
            continue;
        if (answers[i].bytes.size_bytes % row_bytes != 0)
            return STATUS_CORRUPT;
        size_bytes += answers[i].bytes.size_bytes;
    }
    struct writer rows = writer_make(arena_alloc(arena, size_bytes + row_bytes), size_bytes);
    if (rows.base == NULL)
        return STATUS_TOO_LARGE;
    for (uint32_t i = 0; i < answer_count; i++) {
        if (answers[i].status == STATUS_OK)
            writer_bytes(&rows, answers[i].bytes);
    }
    qsort(rows.base, size_bytes / row_bytes, row_bytes, row_compare);
    for (size_t at = row_bytes; at < size_bytes; at += row_bytes) {
        if (row_compare(rows.base + at - row_bytes, rows.base + at) == 0)
            return STATUS_CORRUPT;
    }
    *out = rows.base;
    *out_count = (uint32_t)(size_bytes / row_bytes);
    return STATUS_OK;
}

/* ---- lag ------------------------------------------------------------------------------------- */

void group_queue_add(struct group_queue *sum, const struct group_queue *queue)
{
    sum->inflight += queue->inflight;
    sum->ready += queue->ready;
    sum->lag_ms = u64_max(sum->lag_ms, queue->lag_ms);
    sum->inflight_ms = u64_max(sum->inflight_ms, queue->inflight_ms);
    sum->ready_ms = u64_max(sum->ready_ms, queue->ready_ms);
}

static bool is_sound(const struct group_queue *queue)
{
    return queue->queue < GROUP_LITE_QUEUE + SHARDS_PER_INSTANCE_MAX && queue->has_position <= 1 &&
           queue->min_offset <= queue->committed && queue->committed <= queue->next &&
           queue->next <= queue->max_offset;
}

enum status group_queues_collect(const struct ask_answer *answers, uint32_t answer_count,
    struct arena *arena, struct group_lag *out)
{
    struct group_lag all = { 0 };
    void *rows;

    TRY(rows_collect(answers, answer_count, sizeof(struct group_queue), arena, &rows, &all.count));
    all.queues = (struct group_queue *)rows;
    for (uint32_t i = 0; i < all.count; i++) {
        if (!is_sound(&all.queues[i]))
            return STATUS_CORRUPT;
    }
    *out = all;
    return STATUS_OK;
}

enum status group_lag_collect(struct group_id group, const struct ask_answer *answers,
    uint32_t answer_count, struct arena *arena, struct group_lag *out)
{
    struct group_lag lag;

    TRY(group_queues_collect(answers, answer_count, arena, &lag));
    const uint32_t count = lag.count;
    lag.count = 0;
    for (uint32_t first = 0, end; first < count; first = end) {
        struct topic_id topic = lag.queues[first].topic;
        bool is_read = false;

        for (end = first; end < count && lag.queues[end].topic.value == topic.value; end++) {
            const struct group_queue *queue = &lag.queues[end];

            is_read |= queue->has_position != 0;
            if (topic.value == topic_dead(group).value)
                lag.dead_count += queue->max_offset - queue->min_offset;
        }
        for (uint32_t i = first; is_read && i < end; i++)
            lag.queues[lag.count++] = lag.queues[i];
    }
    *out = lag;
    return STATUS_OK;
}

/* ---- reset ----------------------------------------------------------------------------------- */

void group_reset_encode(struct writer *out, const struct group_reset *reset)
{
    writer_u64_le(out, reset->group.value);
    writer_u8(out, reset->to);
    writer_u64_le(out, reset->time_ms);
    writer_u32_le(out, reset->shard_count);
    writer_bytes(out, reset->topics);
}

void group_topic_encode(
    struct writer *out, uint32_t shard_count, struct topic_id id, struct layout layout)
{
    bool is_plain = layout.span == shard_count && layout.placed.size_bytes == 0;
    const struct group_topic topic = { id, layout.queue_count,
        is_plain ? layout.base : UINT32_MAX };

    writer_copy(out, &topic, sizeof(topic));
    if (!is_plain)
        layout_encode(out, layout);
}

enum status group_topic_decode(
    struct reader *in, uint32_t shard_count, struct topic_id *out_id, struct layout *out)
{
    struct group_topic topic;

    TRY(reader_copy(in, &topic, sizeof(topic)));
    if (shard_count == 0 || topic.queue_count > QUEUES_MAX)
        return STATUS_INVALID;
    *out_id = topic.id;
    *out = layout_make(shard_count, topic.shard_base, topic.queue_count);
    return topic.shard_base == UINT32_MAX ? layout_decode(in, out) : STATUS_OK;
}

/* Their ids rise. */
static enum status topics_check(struct reader in, uint32_t shard_count)
{
    struct topic_id id;
    struct layout layout;

    for (uint64_t before = 0; reader_left(&in) > 0; before = id.value) {
        TRY(group_topic_decode(&in, shard_count, &id, &layout));
        if (id.value <= before)
            return STATUS_INVALID;
    }
    return STATUS_OK;
}

enum status group_reset_decode(struct bytes request, struct group_reset *out)
{
    struct reader in = { request };
    struct group_reset reset;

    TRY(reader_u64_le(&in, &reset.group.value));
    TRY(reader_u8(&in, &reset.to));
    TRY(reader_u64_le(&in, &reset.time_ms));
    TRY(reader_u32_le(&in, &reset.shard_count));
    TRY(topics_check(in, reset.shard_count));
    if (reset.group.value == 0 || reset.to < GROUP_TO_EARLIEST || reset.to > GROUP_TO_TIME ||
        reset.shard_count == 0 || reset.shard_count > SHARDS_PER_INSTANCE_MAX)
        return STATUS_INVALID;
    reset.topics = in.rest;
    *out = reset;
    return STATUS_OK;
}

void group_reset_target(const struct group_reset *reset, char *out)
{
    if (reset->to == GROUP_TO_TIME)
        text_time(reset->time_ms, out);
    else
        (void)text_format(
            out, TEXT_TIME_BYTES, "%s", reset->to == GROUP_TO_EARLIEST ? "earliest" : "latest");
}

void group_reset_text(
    const struct group_reset *reset, const char *topic, char *out, size_t out_bytes)
{
    char to[TEXT_TIME_BYTES];

    group_reset_target(reset, to);
    (void)text_format(out, out_bytes, "topic=%s to=%s", topic == NULL ? "*" : topic, to);
}

enum status group_moves_collect(const struct ask_answer *answers, uint32_t answer_count,
    struct arena *arena, struct group_move **out, uint32_t *out_count)
{
    uint32_t count;
    void *rows;

    TRY(rows_collect(answers, answer_count, sizeof(struct group_move), arena, &rows, &count));
    struct group_move *moves = (struct group_move *)rows;
    for (uint32_t i = 0; i < count; i++) {
        if (moves[i].queue > UINT32_MAX || moves[i].to > moves[i].max_offset)
            return STATUS_CORRUPT;
    }
    *out = moves;
    *out_count = count;
    return STATUS_OK;
}

/* ---- members --------------------------------------------------------------------------------- */

void group_subscription_encode(struct writer *out, const struct group_subscription *subscription)
{
    writer_u8(out, subscription->is_sql);
    writer_blob(out, subscription->topic);
    writer_blob(out, subscription->expression);
}

enum status group_subscription_next(struct reader *in, struct group_subscription *out)
{
    struct group_subscription subscription;
    uint8_t is_sql;

    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_u8(in, &is_sql));
    TRY(reader_blob(in, GROUP_MEMBERS_BYTES_MAX, &subscription.topic));
    TRY(reader_blob(in, GROUP_MEMBERS_BYTES_MAX, &subscription.expression));
    subscription.is_sql = is_sql != 0;
    *out = subscription;
    return STATUS_OK;
}

void group_member_encode(struct writer *out, const struct group_member *member)
{
    writer_u8(out, member->kind);
    writer_u8(out, member->is_connected);
    writer_u64_le(out, member->silent_ms);
    writer_blob(out, member->client_id);
    writer_blob(out, member->address);
    writer_blob(out, member->language);
    writer_blob(out, member->version);
    writer_blob(out, member->hostname);
    writer_blob(out, member->subscriptions);
}

static enum status member_decode(struct reader *in, struct group_member *out)
{
    struct bytes *texts[] = { &out->client_id, &out->address, &out->language, &out->version,
        &out->hostname };
    struct group_subscription subscription;
    enum status status;
    uint8_t is_connected;

    TRY(reader_u8(in, &out->kind));
    TRY(reader_u8(in, &is_connected));
    TRY(reader_u64_le(in, &out->silent_ms));
    for (size_t i = 0; i < ARRAY_COUNT(texts); i++)
        TRY(reader_blob(in, NAME_BYTES_MAX, texts[i]));
    TRY(reader_blob(in, GROUP_MEMBERS_BYTES_MAX, &out->subscriptions));
    out->is_connected = is_connected != 0;
    struct reader list = { out->subscriptions };
    while ((status = group_subscription_next(&list, &subscription)) == STATUS_OK)
        continue;
    return status == STATUS_END && out->kind <= GROUP_MEMBER_PULL ? STATUS_OK : STATUS_INVALID;
}

static int member_compare(const void *left, const void *right)
{
    struct bytes a = ((const struct group_member *)left)->client_id;
    struct bytes b = ((const struct group_member *)right)->client_id;
    int order = memcmp(a.base, b.base, u64_min(a.size_bytes, b.size_bytes));

    return order != 0 ? order : (a.size_bytes > b.size_bytes) - (a.size_bytes < b.size_bytes);
}

/* The node that has its settings knows most. */
static void member_merge(struct group_member *kept, const struct group_member *other)
{
    struct group_member merged = kept->subscriptions.size_bytes > 0 ? *kept : *other;

    merged.kind = (uint8_t)u32_max(kept->kind, other->kind);
    merged.is_connected = kept->is_connected || other->is_connected;
    merged.silent_ms = u64_min(kept->silent_ms, other->silent_ms);
    *kept = merged;
}

enum status group_members_add(struct group_members *all, struct bytes answer, struct arena *arena)
{
    struct reader in = { arena_copy(arena, answer) };
    struct group_member member;
    uint32_t count = all->count;
    uint8_t is_cut;

    if (in.rest.base == NULL)
        return STATUS_TOO_LARGE;
    TRY(reader_u8(&in, &is_cut));
    for (struct reader ahead = in; reader_left(&ahead) > 0; count++)
        TRY(member_decode(&ahead, &member));
    struct group_member *members =
        (struct group_member *)arena_alloc(arena, (count + 1) * sizeof(*members));
    if (members == NULL)
        return STATUS_TOO_LARGE;
    for (count = 0; count < all->count; count++)
        members[count] = all->members[count];
    while (reader_left(&in) > 0) {
        TRY(member_decode(&in, &member));
        struct group_member *known = (struct group_member *)bsearch(
            &member, members, all->count, sizeof(member), member_compare);
        if (known != NULL)
            member_merge(known, &member);
        else
            members[count++] = member;
    }
    qsort(members, count, sizeof(member), member_compare); /* a node names no client twice */
    *all = (struct group_members){ members, count, all->is_cut || is_cut != 0 };
    return STATUS_OK;
}
