/* The target of fake_world.h. Its shards behave as net/proto/mirror.h promises. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "net/proto/mirror_read.h"
#include "tools/mirror/tests/fake_world.h"

#define CALL_MS      4u
#define ANSWER_BYTES (1u << 20)
#define INSTANCE     ((struct instance_id){ 1 })

static const struct mirror_runner rival = { 2, "elsewhere, pid 7" };

enum status fake_tool_meta_view(struct admin_meta *meta, uint64_t deadline_ns) __asm__(
    "__wrap_admin_meta_view");
void fake_tool_meta_refresh(struct admin_meta *meta) __asm__("__wrap_admin_meta_refresh");
void fake_tool_meta_command(struct admin_meta *meta, const struct meta_command *command,
    uint64_t deadline_ns, struct admin_answer *out) __asm__("__wrap_admin_meta_command");
void fake_mirror_link_call(struct mirror_link *link, struct mirror_call *call) __asm__(
    "__wrap_mirror_link_call");
void fake_mirror_link_cancel(struct mirror_call *call) __asm__("__wrap_mirror_link_cancel");

/* ---- rows ------------------------------------------------------------------------------------ */

struct meta_row *fake_row(const char *name)
{
    for (unsigned i = 0; i < fake.meta.view.count; i++) {
        if (bytes_equal_text(meta_row_name(&fake.rows[i]), name))
            return &fake.rows[i];
    }
    return NULL;
}

struct meta_row *fake_row_add(struct meta_row row)
{
    if (row.table == META_TABLE_TOPIC) {
        row.topic.id.value = ++fake.next_id;
        row.topic.instance = INSTANCE;
    } else if (row.table == META_TABLE_GROUP) {
        row.group.id.value = ++fake.next_id;
    }
    fake.rows[fake.meta.view.count] = row;
    return &fake.rows[fake.meta.view.count++];
}

void fake_row_delete(const char *name)
{
    struct meta_row *row = fake_row(name);

    cr_assert_not_null(row);
    for (uint32_t i = 0; i < fake.topic_count; i++) {
        for (uint32_t k = 0; strcmp(fake.topics[i].name, name) == 0 && k < FAKE_QUEUES_MAX; k++)
            fake.topics[i].queues[k].has_lane = false;
    }
    *row = fake.rows[--fake.meta.view.count];
}

void fake_target_init(void)
{
    fake.meta.admin = &fake.admin;
    fake.meta.view.rows = fake.rows;
    fake.meta.instance = (struct meta_instance){
        .id = INSTANCE, .name = BYTES_LITERAL("default"), .shard_count = FAKE_SHARDS
    };
    (void)fake_row_add(
        (struct meta_row){ .table = META_TABLE_CLUSTER, .cluster.format = FORMAT_SETTINGS });
    (void)fake_row_add(
        (struct meta_row){ .table = META_TABLE_INSTANCE, .instance = fake.meta.instance });
}

enum status fake_tool_meta_view(UNUSED struct admin_meta *meta, UNUSED uint64_t deadline_ns)
{
    fake_sleep(CALL_MS);
    return STATUS_OK;
}

void fake_tool_meta_refresh(UNUSED struct admin_meta *meta)
{
}

static void instance_update(struct meta_instance *row, const struct meta_command *command)
{
    static char levels[DELAY_LEVELS_TEXT_BYTES];
    const struct meta_instance *wanted = &command->row.instance;

    if (wanted->max_pull_messages != 0)
        row->max_pull_messages = wanted->max_pull_messages;
    if (wanted->delay_levels.size_bytes > 0) {
        (void)text_copy(levels, sizeof(levels), wanted->delay_levels);
        row->delay_levels =
            bytes_from_text(strcmp(levels, DELAY_LEVELS_DEFAULT) != 0 ? levels : "");
    }
    if (wanted->retention_ms != 0)
        row->retention_ms = wanted->retention_ms;
    if (wanted->auto_queues != META_SWITCH_UNSET)
        row->auto_queues = wanted->auto_queues == META_SWITCH_ON ? META_SWITCH_ON : 0;
    if ((command->position & META_SETS_SHARDS) != 0) {
        row->initial_shard_count = FAKE_SHARDS;
        row->shard_count = (uint32_t)u64_min(wanted->shard_count, FAKE_SHARDS_MAX);
        fake.meta.instance = *row;
        fake.growth_count++;
    } else if (command->position != 0) {
        row->auto_create_topics = wanted->auto_create_topics;
        row->mirrored_settings = wanted->mirrored_settings;
    }
}

/* Names and identities are literals of the tests, so only maps and levels need a copy. */
void fake_tool_meta_command(UNUSED struct admin_meta *meta, const struct meta_command *command,
    UNUSED uint64_t deadline_ns, struct admin_answer *out)
{
    static char maps[FAKE_ROWS_MAX][64];
    char name[NAME_BYTES_MAX + 1];

    fake_sleep(CALL_MS);
    cr_assert_leq(meta_command_format(command), fake.rows[0].cluster.format);
    *out = (struct admin_answer){ .status = STATUS_OK };
    (void)text_copy(name, sizeof(name), meta_row_name(&command->row));
    if (command->type == fake.unanswered_command) {
        fake.unanswered_command = 0;
        out->status = STATUS_TIMEOUT;
    }
    if (command->type == fake.lost_command) {
        fake.lost_command = 0;
        out->status = STATUS_TIMEOUT;
        return;
    }
    if (command->type == META_TOPIC_MIRROR && command->position == META_MIRROR_REPLACES)
        fake_row_delete(name);
    if (fake_row(name) == NULL && fake.meta.view.count == fake.row_count_max) {
        out->status = STATUS_TOO_LARGE;
        (void)text_format(out->text, sizeof(out->text), "the instance has reached its limit");
        return;
    }
    struct meta_row *row = fake_row(name) != NULL ? fake_row(name) : fake_row_add(command->row);

    if (command->type == META_GROUP_UPDATE || command->type == META_GROUP_MIRROR)
        row->group.is_paused = command->row.group.is_paused;
    if (command->type == META_GROUP_MIRROR)
        row->group.mirror_id = command->row.group.mirror_id;
    if (command->type == META_TOPIC_UPDATE && command->row.topic.permission != 0)
        row->topic.permission = command->row.topic.permission;
    else if (command->type == META_TOPIC_UPDATE && command->row.topic.queue_count != 0)
        row->topic.queue_count = command->row.topic.queue_count;
    else if (command->type == META_TOPIC_UPDATE && row->topic.queue_count != 0)
        row->topic.write_queue_count =
            command->row.topic.write_queue_count % row->topic.queue_count;
    if (command->type == META_INSTANCE_UPDATE)
        instance_update(&row->instance, command);
    if (command->type == META_TOPIC_MIRROR && command->position == META_MIRROR_UPDATES) {
        const struct bytes own = row->topic.name;

        row->topic = command->row.topic;
        row->topic.name = own;
    }
    if (command->type == META_TOPIC_MIRROR) {
        char *map = maps[row->topic.id.value];

        (void)text_copy(map, sizeof(maps[0]), command->row.topic.mirror_queues);
        row->topic.mirror = command->row.topic.mirror;
        row->topic.mirror_source = bytes_from_text(fake.identity);
        row->topic.mirror_queues = bytes_from_text(map);
    }
}

/* ---- shards ---------------------------------------------------------------------------------- */

static struct mirror_cursor cursor_of(struct fake_queue *queue)
{
    if (fake_now_ms() < fake.rival_until_ms) {
        queue->cursor.runner = rival;
        queue->leased_ms = queue->reported_ms = fake_now_ms();
    }
    struct mirror_cursor cursor = queue->cursor;

    cursor.silent_ms = fake_now_ms() - queue->reported_ms;
    cursor.lag_ms += cursor.silent_ms;
    return cursor;
}

/* Takes the lease, unless another runner has it. */
static bool lease(struct fake_queue *queue, const struct mirror_runner *runner)
{
    if (cursor_of(queue).runner.id != runner->id &&
        fake_now_ms() - queue->leased_ms < MIRROR_LEASE_MS)
        return false;
    queue->cursor.runner = *runner;
    queue->leased_ms = fake_now_ms();
    return true;
}

static void cursor_put(struct writer *out, struct fake_queue *queue)
{
    const struct mirror_cursor cursor = cursor_of(queue);

    writer_copy(out, &cursor, sizeof(cursor));
}

static enum status records_store(
    struct fake_queue *queue, const struct mirror_append *head, struct reader in)
{
    struct mirror_cursor *cursor = &queue->cursor;
    struct record_message message = { 0 };
    struct record_frame frame;
    uint64_t end = head->first;
    char id[FAKE_ID_BYTES];

    for (; record_next(&in, &frame) == STATUS_OK; end++) {
        fake_message_id(queue, end, id);
        if (record_message_peek(frame.body, &message) != STATUS_OK ||
            !bytes_equal_text(message.message_id, id))
            cr_assert_fail("the message for %s is another one", id);
        if (end == queue->refused_offset)
            return STATUS_INVALID;
        queue->origin = message.topic.value;
    }
    if (end == cursor->next)
        return STATUS_OK;
    cursor->skipped_count += head->first - cursor->next;
    cursor->copied_count += end - head->first;
    cursor->next = end;
    cursor->last_digest = end > head->first ? head->last_digest : 0;
    cursor->last_time_ms = end > head->first ? head->last_time_ms : cursor->last_time_ms;
    return STATUS_OK;
}

static enum status append(struct reader in, struct writer *out)
{
    struct mirror_append head;
    enum status status = STATUS_CONFLICT;
    bool has_row = false;

    cr_assert_eq(reader_copy(&in, &head, sizeof(head)), STATUS_OK);
    struct fake_queue *queue = fake_queue_of(head.lane.key);

    for (unsigned i = 0; i < fake.meta.view.count; i++)
        has_row = has_row || (fake.rows[i].table == META_TABLE_TOPIC &&
                                 fake.rows[i].topic.id.value == head.lane.topic.value);
    if (!has_row && topic_owner_group(head.lane.topic).value == 0)
        return STATUS_NOT_FOUND;
    if (head.expected == MIRROR_JOINS)
        head.expected = MIRROR_NO_OFFSET;
    else
        cr_assert(queue->has_lane || !queue->is_used, "the shard would refuse the lane");
    if (!queue->has_lane) {
        cr_assert_eq(head.expected, MIRROR_NO_OFFSET);
        queue->has_lane = true;
        queue->cursor = (struct mirror_cursor){ .lane = head.lane, .next = head.first };
        queue->reported_ms = fake_now_ms();
        queue->leased_ms = 0;
        head.expected = head.first;
    }
    if (!lease(queue, &head.runner))
        status = STATUS_IN_USE;
    else if (head.expected == queue->cursor.next)
        status = records_store(queue, &head, in);
    if (status != STATUS_INVALID)
        cursor_put(out, queue);
    return status;
}

static void reports_take(struct reader in, struct writer *out)
{
    struct mirror_runner runner;
    struct mirror_report report;

    cr_assert_eq(reader_copy(&in, &runner, sizeof(runner)), STATUS_OK);
    while (reader_copy(&in, &report, sizeof(report)) == STATUS_OK) {
        struct fake_queue *queue = fake_queue_of(report.lane.key);

        if (!lease(queue, &runner)) {
            cursor_put(out, queue);
            continue;
        }
        if (runner.name[0] == 0 && !fake.is_killed) {
            queue->cursor.runner.id = 0;
            queue->leased_ms = 0;
        }
        queue->reported_ms = fake_now_ms();
        queue->cursor.source_end = report.source_end;
        queue->cursor.lag_ms = report.lag_ms;
    }
}

static void positions_take(struct reader in, struct writer *out)
{
    struct mirror_position position;

    while (reader_copy(&in, &position, sizeof(position)) == STATUS_OK) {
        struct fake_queue *queue = fake_queue_of(position.lane.key);

        cr_assert(position.is_question || position.source_offset <= queue->cursor.next,
            "it is beyond the copy");
        queue->position_count += !position.is_question;
        if (!queue->has_moved && !position.is_question)
            queue->position = position.source_offset;
        position.offset = queue->position;
        position.outcome = queue->has_moved ? MIRROR_POSITION_MOVED : MIRROR_POSITION_COPIED;
        writer_copy(out, &position, sizeof(position));
    }
}

static void facts_put(struct writer *out)
{
    struct mirror_fact fact = { { fake.filled_topic }, .kind = MIRROR_FACT_QUEUE, .count = 1 };

    writer_copy(out, &fact, sizeof(fact));
    for (uint32_t i = 0; i < fake.topic_count; i++) {
        for (uint32_t k = 0; k < FAKE_QUEUES_MAX; k++) {
            const struct fake_queue *queue = &fake.topics[i].queues[k];

            fact.topic = queue->cursor.lane.topic;
            fact.count = queue->cursor.copied_count;
            if (queue->has_lane)
                writer_copy(out, &fact, sizeof(fact));
        }
    }
}

/* The world has only one group, so all positions and all lanes outside topics are its own. */
static void group_forget(void)
{
    for (uint32_t i = 0; i < fake.topic_count; i++) {
        for (uint32_t k = 0; k < FAKE_QUEUES_MAX; k++) {
            struct fake_queue *queue = &fake.topics[i].queues[k];

            queue->position = FAKE_NO_POSITION;
            queue->has_moved = false;
            queue->has_lane = queue->has_lane && fake.topics[i].kind == MIRROR_TOPIC;
        }
    }
}

static enum status serve(const struct mirror_call *call, struct writer *out)
{
    const struct reader in = { call->bytes };

    if (call->verb == ASK_MIRROR_APPEND)
        return append(in, out);
    if (call->verb == ASK_MIRROR_REPORT)
        reports_take(in, out);
    if (call->verb == ASK_MIRROR_POSITIONS)
        positions_take(in, out);
    if (call->verb == ASK_MIRROR_FORGET)
        group_forget();
    if (call->verb == ASK_MIRROR_LOOK)
        facts_put(out);
    if (call->verb == ASK_QUEUES) {
        writer_u32_le(out, 0);
        writer_u64_le(out, 0);
        writer_u64_le(out, memcmp(call->bytes.base, &fake.filled_topic, sizeof(uint64_t)) == 0);
    }
    for (uint32_t i = 0; call->verb == ASK_MIRROR_CURSORS && i < fake.topic_count; i++) {
        for (uint32_t k = 0; k < FAKE_QUEUES_MAX; k++) {
            struct fake_queue *queue = &fake.topics[i].queues[k];

            if (queue->has_lane && queue->cursor.lane.shard == call->shard)
                cursor_put(out, queue);
        }
    }
    return STATUS_OK;
}

static void on_call_timer(struct env_timer *timer)
{
    static uint8_t answer[ANSWER_BYTES];
    struct mirror_call *call = CONTAINER_OF(timer, struct mirror_call, timer);
    struct writer out = writer_make(answer, sizeof(answer));
    bool has_fault =
        call->verb == ASK_MIRROR_APPEND && env_random(fake.env) % 100 < fake.fault_in_hundred;
    bool is_served =
        !fake.is_shard_down[call->shard] && (!has_fault || env_random(fake.env) % 2 == 0);

    call->status = is_served ? serve(call, &out) : STATUS_UNAVAILABLE;
    call->is_answered = is_served && !has_fault;
    call->answer = call->is_answered ? writer_slice(&out) : BYTES_NONE;
    if (has_fault)
        call->status = STATUS_DISCONNECTED;
    call->done(call);
}

void fake_mirror_link_call(UNUSED struct mirror_link *link, struct mirror_call *call)
{
    env_timer_after_ms(fake.env, &call->timer, CALL_MS, on_call_timer);
}

void fake_mirror_link_cancel(struct mirror_call *call)
{
    env_timer_stop(fake.env, &call->timer);
}
