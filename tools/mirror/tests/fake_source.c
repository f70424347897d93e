/* The source of fake_world.h. It behaves as mirror_source.h promises. */
#include <criterion/criterion.h>
#include <inttypes.h>

#include "base/text.h"
#include "net/proto/group_defaults.h"
#include "tools/mirror/core/mirror_growth.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/tests/fake_world.h"

#define POLL_MS    100u
#define TIMEOUT_MS 3000u

struct reading {
    struct env_timer timer;
    struct mirror_read *read;
    uint64_t key, until_ms;
};

static uint8_t body[BODY_BYTES_MAX + 1];

struct fake_topic *fake_topic_add(
    const char *name, enum mirror_kind kind, uint32_t queue_count, uint64_t message_count)
{
    struct fake_topic *topic = &fake.topics[fake.topic_count++];

    topic->name = name;
    topic->kind = kind;
    topic->queue_count = queue_count;
    topic->body_bytes = 100;
    topic->type = META_TOPIC_MIXED;
    topic->permission = META_PERM_READ_WRITE;
    for (uint32_t i = 0; i < FAKE_QUEUES_MAX; i++)
        topic->queues[i] = (struct fake_queue){ .max_offset = message_count,
            .corrupt_offset = UINT64_MAX,
            .refused_offset = UINT64_MAX,
            .commit = FAKE_NO_POSITION,
            .position = FAKE_NO_POSITION };
    return topic;
}

static bool is_at_b(uint64_t key)
{
    return (key >> 16 & 1) == 1;
}

struct fake_queue *fake_queue_of(uint64_t key)
{
    struct fake_topic *topic = &fake.topics[key >> 32];

    return &topic->queues[(is_at_b(key) ? topic->queue_count / 2 : 0) + (key & 0xffff)];
}

void fake_message_id(const struct fake_queue *queue, uint64_t offset, char *out)
{
    (void)text_format(out, FAKE_ID_BYTES, "%td/%u/%" PRIu64,
        (const char *)queue - (const char *)fake.topics, queue->history, offset);
}

static bool is_up(uint64_t key)
{
    return !fake.is_source_down && (!is_at_b(key) || fake.broker_b == FAKE_UP);
}

static bool answers(struct mirror_problem *problem)
{
    fake_sleep(fake.is_source_down ? TIMEOUT_MS : fake.round_trip_ms + fake.look_ms);
    return !fake.is_source_down ||
           mirror_problem_set(problem, ADMIN_UNREACHABLE, NULL, "no name server answers");
}

static void topic_list(struct mirror_catalog *out, uint64_t index)
{
    const struct fake_topic *from = &fake.topics[index];
    struct mirror_topic *topic = &out->topics[out->topic_count++];
    uint32_t half = u32_max(from->queue_count / 2, 1);

    *topic = (struct mirror_topic){ .name = bytes_from_text(from->name),
        .kind = from->kind,
        .group = from->kind == MIRROR_TOPIC ? BYTES_NONE : BYTES_LITERAL(FAKE_GROUP),
        .settings = { .type = from->type,
            .permission = from->permission,
            .ordered_queue_count = from->ordered_queue_count,
            .write_queue_count = from->write_queue_count },
        .queues = (struct mirror_queue *)arena_alloc(
            &out->arena, from->queue_count * sizeof(*topic->queues)),
        .queue_count = fake.broker_b == FAKE_UNREGISTERED ? half : from->queue_count };
    topic->settings.queue_count = topic->queue_count;
    mirror_growth_take(&topic->settings, &from->growth);
    for (uint32_t i = 0; i < topic->queue_count; i++)
        topic->queues[i] =
            (struct mirror_queue){ .broker = bytes_from_text(i < half ? "broker-a" : "broker-b"),
                .id = i % half,
                .key = index << 32 | (uint64_t)(i / half) << 16 | i % half };
    for (uint32_t i = 0; fake.has_no_brokers && i < topic->queue_count; i++)
        topic->queues[i] =
            (struct mirror_queue){ .id = i, .key = index << 32 | from->incarnation << 20 | i };
}

static bool on_catalog(UNUSED struct mirror_source *source,
    const struct mirror_selection *selection, struct mirror_catalog *out,
    struct mirror_problem *problem)
{
    size_t queue_count = 1;

    if (!answers(problem))
        return false;
    static struct bytes brokers[2];

    brokers[0] = BYTES_LITERAL("broker-a");
    brokers[1] = BYTES_LITERAL("broker-b");
    out->brokers = brokers;
    out->broker_count = fake.broker_b == FAKE_UNREGISTERED ? 1 : 2;
    (void)text_copy(
        out->delay_levels, sizeof(out->delay_levels), bytes_from_text(fake.delay_levels));
    out->max_pull_messages = fake.max_pull_messages;
    out->identity = bytes_from_text(fake.identity);
    out->silent_brokers = bytes_from_text(fake.broker_b == FAKE_SILENT ? "broker-b" : "");
    out->topics =
        (struct mirror_topic *)arena_alloc(&out->arena, FAKE_TOPICS_MAX * sizeof(*out->topics));
    for (uint32_t i = 0; i < fake.topic_count; i++) {
        if (!fake.topics[i].is_deleted &&
            (selection->has == NULL ||
                selection->has(selection->context, bytes_from_text(fake.topics[i].name))))
            topic_list(out, i);
        queue_count += fake.topics[i].queue_count;
    }
    out->groups = (struct mirror_group *)arena_alloc(&out->arena, sizeof(*out->groups));
    out->group_count = 1;
    *out->groups = (struct mirror_group){ .name = BYTES_LITERAL(FAKE_GROUP),
        .settings = { .max_attempts = GROUP_ATTEMPTS_DEFAULT, .is_paused = fake.is_paused },
        .commits = (struct mirror_commit *)arena_alloc(
            &out->arena, queue_count * sizeof(struct mirror_commit)) };
    if (fake.has_no_brokers) {
        out->broker_count = 0;
        out->group_count = fake.group_id != 0;
        out->groups->settings.id.value = fake.group_id;
        out->instance = fake.instance;
        out->shard_count = fake.instance.shard_count;
        out->lites = &fake.lite;
        out->lite_count = fake.lite.name.size_bytes > 0;
    }
    return true;
}

static bool on_look(UNUSED struct mirror_source *source, struct mirror_catalog *catalog,
    struct mirror_problem *problem)
{
    if (!answers(problem))
        return false;
    catalog->may_lack_shards = fake.may_lack_shards;
    for (uint32_t i = 0; i < catalog->topic_count; i++) {
        for (uint32_t k = 0; k < catalog->topics[i].queue_count; k++) {
            struct mirror_queue *queue = &catalog->topics[i].queues[k];

            queue->is_seen = is_up(queue->key);
            if (!queue->is_seen)
                continue;
            queue->min_offset = fake_queue_of(queue->key)->min_offset;
            queue->max_offset = fake_queue_of(queue->key)->max_offset;
        }
    }
    return true;
}

static bool on_look_groups(UNUSED struct mirror_source *source, struct mirror_catalog *catalog,
    struct mirror_problem *problem)
{
    struct mirror_group *group = catalog->groups;

    if (!answers(problem))
        return false;
    group->is_seen = fake.broker_b != FAKE_SILENT;
    group->member_count = fake.member_count;
    group->commit_count = 0;
    for (uint32_t i = 0; i < catalog->topic_count; i++) {
        for (uint32_t k = 0; k < catalog->topics[i].queue_count; k++) {
            uint64_t key = catalog->topics[i].queues[k].key, commit = fake_queue_of(key)->commit;

            if (commit != FAKE_NO_POSITION && is_up(key))
                group->commits[group->commit_count++] =
                    (struct mirror_commit){ i, k, commit, false };
        }
    }
    return true;
}

static void on_cancel(UNUSED struct mirror_source *source, struct mirror_read *read)
{
    struct reading *reading = (struct reading *)read->work;

    cr_assert_not_null(reading);
    env_timer_stop(fake.env, &reading->timer);
    mem_free(fake.env->mem, reading);
    read->work = NULL;
}

static void messages_answer(struct mirror_read *read, uint64_t key)
{
    const struct fake_topic *topic = &fake.topics[key >> 32];
    const struct fake_queue *queue = fake_queue_of(key);
    uint64_t end = u64_min(queue->max_offset,
        read->offset + u64_min(read->message_max, u32_max(read->bytes_max / topic->body_bytes, 1)));

    if (queue->corrupt_offset > read->offset)
        end = u64_min(end, queue->corrupt_offset);
    size_t count = end - read->offset;
    struct record_message *messages =
        (struct record_message *)mem_alloc(fake.env->mem, (count + 1) * sizeof(*messages));
    char *ids = (char *)mem_alloc(fake.env->mem, (count + 1) * FAKE_ID_BYTES);

    for (size_t i = 0; i < count; i++) {
        fake_message_id(queue, read->offset + i, ids + i * FAKE_ID_BYTES);
        messages[i] = (struct record_message){ .offset = read->offset + i,
            .store_time_ms = 1,
            .message_id = bytes_from_text(ids + i * FAKE_ID_BYTES),
            .has_origin_topic = topic->kind != MIRROR_TOPIC,
            .origin_topic = bytes_from_text(fake.topics[0].name),
            .body = bytes_make(body, topic->body_bytes) };
    }
    fake.read_bytes += count * topic->body_bytes;
    read->status = STATUS_OK;
    read->messages = messages;
    read->message_count = (uint32_t)count;
    read->done(read);
    mem_free(fake.env->mem, messages);
    mem_free(fake.env->mem, ids);
}

static void on_read_timer(struct env_timer *timer)
{
    struct reading *reading = CONTAINER_OF(timer, struct reading, timer);
    struct mirror_read *read = reading->read;
    uint64_t key = reading->key;
    const struct fake_queue *queue = fake_queue_of(key);
    static struct mirror_problem problem;

    if (is_up(key) && read->offset == queue->max_offset && fake_now_ms() < reading->until_ms) {
        env_timer_after_ms(fake.env, timer, POLL_MS, on_read_timer);
        return;
    }
    on_cancel(&fake.source, read);
    read->problem = &problem;
    read->min_offset = queue->min_offset;
    read->max_offset = queue->max_offset;
    read->status = STATUS_UNAVAILABLE;
    if (!is_up(key)) {
        (void)mirror_problem_set(&problem, ADMIN_UNREACHABLE, NULL, "the broker does not answer");
    } else if (fake.topics[key >> 32].is_deleted) {
        (void)mirror_problem_set(&problem, ADMIN_NOT_FOUND, NULL, "the broker has no such topic");
    } else if (read->offset < queue->min_offset || read->offset > queue->max_offset) {
        read->status = STATUS_NOT_FOUND;
    } else if (read->offset == queue->corrupt_offset) {
        read->status = STATUS_CORRUPT;
        (void)mirror_problem_set(&problem, ADMIN_FAILED, NULL, "its checksum is wrong");
    } else {
        messages_answer(read, key);
        return;
    }
    read->done(read);
}

static void on_read(UNUSED struct mirror_source *source, struct mirror_read *read)
{
    struct reading *reading = (struct reading *)mem_alloc(fake.env->mem, sizeof(*reading));

    reading->read = read;
    reading->key = read->topic->queues[read->queue].key;
    reading->until_ms = fake_now_ms() + read->wait_ms;
    read->work = reading;
    env_timer_after_ms(fake.env, &reading->timer,
        is_up(reading->key) ? fake.round_trip_ms : TIMEOUT_MS, on_read_timer);
}

void fake_source_init(void)
{
    static const struct mirror_source_ops ops = { .catalog = on_catalog,
        .look = on_look,
        .look_groups = on_look_groups,
        .read = on_read,
        .cancel = on_cancel };

    fake.source.ops = &ops;
    fake.identity = "rocketmq one";
    fake.round_trip_ms = 2;
}
