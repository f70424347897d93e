/* Compares the instances, topics, groups and users that the storage nodes have seen with those of a
 * stale state, and restores the forgotten ones where that is possible (salvage.h). */
#include <stdlib.h>

#include "base/assert.h"
#include "base/bug.h"
#include "base/config/config.h"
#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "meta/state/salvage/salvage.h"
#include "net/proto/growth.h"

struct salvage_row { /* one storage node's version of a row */
    uint64_t id;
    uint32_t queue_count; /* of a topic */
    struct witness_mark mark;
    uint32_t node_index;
    struct bytes bytes; /* begin with the encoded row; borrowed */
};

static struct bytes name_of(const struct meta_row *row)
{
    if (row->table == META_TABLE_INSTANCE)
        return row->instance.name;
    if (row->table == META_TABLE_TOPIC)
        return row->topic.name;
    return row->table == META_TABLE_GROUP ? row->group.name : row->user.access_key;
}

/* This row replaces a topic or group of the same name, which the forgotten commands deleted. It
 * keeps its number, unless the state has given that number to another row. */
static MUST_USE enum status row_restore(struct salvage *salvage, const struct meta_row *row)
{
    struct fsm_call call = { .store = salvage->store,
        .arena = store_scratch(salvage->store),
        .format = store_format(salvage->store) };
    uint64_t instance = meta_row_instance(row).value, count;
    struct meta_row before, restored = *row;

    if (salvage->index == 0)
        return STATUS_OK;
    enum status status =
        store_find(salvage->store, call.arena, row->table, instance, name_of(row), &before);
    if (status == STATUS_NOT_FOUND) {
        TRY(fsm_call_count(
            &call, row->table == META_TABLE_TOPIC ? "topics" : "groups", instance, 1, &count));
    } else if (status != STATUS_OK) {
        return status;
    } else {
        TRY(fsm_number_release(&call, &before));
        before.deleted = true;
        if (witness_row_id(&before) != witness_row_id(row))
            TRY(store_put(salvage->store, &before));
    }
    TRY(fsm_number_keep(&call, &restored));
    TRY(store_put(salvage->store, &restored));
    return fsm_number_start_search(&call);
}

/* The state has given the id of `row` to `before`, in a command that a deposed leader never got
 * committed. The logs store messages and offsets by id, so they belong to `row`. */
static MUST_USE enum status row_displace(struct salvage *salvage, const struct meta_row *row,
    struct meta_row *before, struct arena *arena, const char *subject)
{
    struct fsm_call call = {
        .store = salvage->store, .arena = arena, .format = store_format(salvage->store)
    };
    const char *table = meta_row_table_name(row->table);
    char other[SALVAGE_SUBJECT_BYTES];
    struct meta_row instance;
    uint64_t count;
    enum status status = store_get(
        salvage->store, arena, META_TABLE_INSTANCE, meta_row_instance(row).value, 0, &instance);

    if (status != STATUS_OK) /* a restore from a backup keeps the ids of a deleted instance */
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    salvage->outcome.missing_count++;
    (void)text_format(other, sizeof(other), "%s %.*s", table, FSM_NAME(name_of(before)));
    salvage_say(salvage, WITNESS_RECOVERED, subject, "It is back in the instance %.*s.",
        FSM_NAME(instance.instance.name));
    salvage_say(salvage, WITNESS_NOTE, other,
        "The id %llu belongs to %s instead. Check that this %s exists after the recovery.",
        (unsigned long long)witness_row_id(row), subject, table);
    if (salvage->index == 0)
        return STATUS_OK;
    TRY(fsm_call_count(&call, row->table == META_TABLE_TOPIC ? "topics" : "groups",
        meta_row_instance(before).value, UINT64_MAX, &count));
    TRY(fsm_number_release(&call, before));
    before->deleted = true;
    TRY(store_put(salvage->store, before));
    return row_restore(salvage, row);
}

/* A forgotten increase cannot wait for the operator, because the old value would remove messages
 * within a minute. */
static MUST_USE enum status retention_restore(
    struct salvage *salvage, struct meta_row *row, uint64_t longer_ms, const char *subject)
{
    uint64_t *retention_ms =
        row->table == META_TABLE_TOPIC ? &row->topic.retention_ms : &row->instance.retention_ms;
    char longer[CONFIG_NUMBER_BYTES], shorter[CONFIG_NUMBER_BYTES];

    if (longer_ms == *retention_ms || BUG(salvage, longer_retention_forgotten))
        return STATUS_OK;
    config_format_duration_ms(longer_ms, longer);
    config_format_duration_ms(*retention_ms, shorter);
    salvage_say(salvage, WITNESS_RECOVERED, subject,
        "Its retention is %s instead of %s, because a storage node has seen the longer one.",
        longer_ms == 0 ? "the instance's" : longer, shorter);
    *retention_ms = longer_ms;
    return salvage_put(salvage, row);
}

/* The storage nodes have seen only committed commands. So if the state has a queue in another
 * shard, that stems from a deposed leader, and the messages are where `seen` says. */
static MUST_USE enum status topic_compare(struct salvage *salvage, const struct meta_topic *seen,
    struct meta_row *row, const char *subject)
{
    struct meta_topic *topic = &row->topic;

    TRY(retention_restore(
        salvage, row, witness_longer_retention(topic->retention_ms, seen->retention_ms), subject));
    const struct meta_topic before = *topic;
    if (!witness_layouts_agree(topic, seen)) {
        *topic = *seen;
        topic->uses |= before.uses;
        topic->retention_ms = before.retention_ms;
        salvage_say(salvage, WITNESS_RECOVERED, subject,
            "Its %u queues are back in the shards that have their messages.", topic->queue_count);
    } else if (!witness_topic_merge(topic, seen)) {
        return STATUS_OK;
    } else if (topic->queue_count > before.queue_count) {
        salvage_say(
            salvage, WITNESS_RECOVERED, subject, "It has %u queues again.", topic->queue_count);
    } else {
        salvage_say(salvage, WITNESS_RECOVERED, subject,
            "The state of its growth is back. Producers can use %u of its %u queues.",
            meta_topic_open_queues(topic), topic->queue_count);
    }
    salvage->outcome.missing_count++;
    topic->number = before.number; /* the state's pool of numbers knows only that one */
    return salvage_put(salvage, row);
}

/* The state has given out the id of this row already. */
static MUST_USE enum status row_compare(
    struct salvage *salvage, const struct meta_row *row, const char *subject)
{
    struct arena *arena = store_scratch(salvage->store);
    struct meta_row before;

    if (row->table == META_TABLE_USER)
        return STATUS_OK;
    enum status status =
        store_get(salvage->store, arena, row->table, witness_row_id(row), 0, &before);
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    if (row->table == META_TABLE_INSTANCE)
        return retention_restore(salvage, &before,
            u64_max(before.instance.retention_ms, row->instance.retention_ms), subject);
    if (!bytes_equal(name_of(&before), name_of(row)) ||
        meta_row_instance(&before).value != meta_row_instance(row).value)
        return row_displace(salvage, row, &before, arena, subject);
    return row->table == META_TABLE_TOPIC ? topic_compare(salvage, &row->topic, &before, subject)
                                          : STATUS_OK;
}

static MUST_USE enum status row_recover(
    struct salvage *salvage, const struct meta_row *row, uint64_t known)
{
    char subject[SALVAGE_SUBJECT_BYTES];
    struct meta_row instance;

    (void)text_format(subject, sizeof(subject), "%s %.*s", meta_row_table_name(row->table),
        FSM_NAME(name_of(row)));
    if (witness_row_id(row) <= known)
        return row_compare(salvage, row, subject);
    salvage->outcome.missing_count++;
    enum status status = store_get(salvage->store, store_scratch(salvage->store),
        META_TABLE_INSTANCE, meta_row_instance(row).value, 0, &instance);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    if (row->table == META_TABLE_INSTANCE) {
        salvage_say(salvage, WITNESS_GONE, subject,
            "It was created in the forgotten commands. Its messages are gone with it.");
    } else if (status == STATUS_NOT_FOUND) {
        salvage_say(salvage, WITNESS_GONE, subject, "Its instance is gone.");
    } else if (row->table == META_TABLE_USER) {
        salvage_say(salvage, WITNESS_GONE, subject,
            "Its secret is gone. Create the user again in the instance %.*s.",
            FSM_NAME(instance.instance.name));
    } else {
        salvage_say(salvage, WITNESS_RECOVERED, subject,
            "It is back in the instance %.*s, with its %s.", FSM_NAME(instance.instance.name),
            row->table == META_TABLE_TOPIC ? "messages" : "offsets");
        return row_restore(salvage, row);
    }
    return STATUS_OK;
}

/* Queues are only added, so a topic with more of them is the later version. */
static int by_id_latest_first(const void *a, const void *b)
{
    const struct salvage_row *x = (const struct salvage_row *)a;
    const struct salvage_row *y = (const struct salvage_row *)b;
    int order = salvage_compare(x->id, y->id);

    order = order != 0 ? order : salvage_compare(y->queue_count, x->queue_count);
    order = order != 0 ? order
                       : witness_is_before(x->mark, y->mark) - witness_is_before(y->mark, x->mark);
    return order != 0 ? order : salvage_compare(x->node_index, y->node_index);
}

static bool has_valid_growth(const struct meta_row *row)
{
    if (row->table == META_TABLE_INSTANCE)
        return growth_check_shards(&row->instance) == NULL;
    return row->table != META_TABLE_TOPIC || (growth_check_topic(&row->topic) == NULL &&
                                                 growth_check_layout(&row->topic, NULL) == NULL);
}

/* A node gets its mark and its rows from different voters, and at different times. So the latest
 * mark does not prove the latest rows, and the rows of all nodes count. */
static MUST_USE enum status rows_collect(struct salvage *salvage, enum meta_table table)
{
    size_t capacity = 0;
    struct meta_row row;

    salvage->row_count = 0;
    for (uint32_t i = 0; i < salvage->node_count; i++) {
        for (struct reader in = { salvage->nodes[i].rows }; reader_left(&in) > 0;) {
            struct bytes bytes = in.rest;

            TRY(meta_row_decode(&in, &row));
            if (row.table != table || !has_valid_growth(&row))
                continue;
            if (salvage->row_count == capacity) {
                capacity = 2 * capacity + 64;
                salvage->rows = (struct salvage_row *)mem_realloc(
                    salvage->mem, salvage->rows, capacity * sizeof(salvage->rows[0]));
            }
            ASSERT(salvage->rows != NULL);
            salvage->rows[salvage->row_count++] = (struct salvage_row){ witness_row_id(&row),
                table == META_TABLE_TOPIC ? row.topic.queue_count : 0, salvage->nodes[i].mark, i,
                bytes };
        }
    }
    if (salvage->row_count > 0)
        qsort(salvage->rows, salvage->row_count, sizeof(salvage->rows[0]), by_id_latest_first);
    return STATUS_OK;
}

/* Makes one row of all versions that have the id of the one at `*at`, and moves behind them. */
static MUST_USE enum status versions_merge(
    const struct salvage *salvage, size_t *at, struct meta_row *out)
{
    const struct salvage_row *first = &salvage->rows[*at];
    struct meta_row other;

    TRY(meta_row_decode(&(struct reader){ first->bytes }, out));
    while (++*at < salvage->row_count && salvage->rows[*at].id == first->id) {
        TRY(meta_row_decode(&(struct reader){ salvage->rows[*at].bytes }, &other));
        if (out->table == META_TABLE_TOPIC)
            (void)witness_topic_merge(&out->topic, &other.topic);
        if (out->table == META_TABLE_INSTANCE)
            (void)witness_instance_merge(&out->instance, &other.instance);
    }
    return STATUS_OK;
}

enum status salvage_table(struct salvage *salvage, uint32_t table)
{
    const char *kind = meta_row_table_name(witness_noted_tables[table]);
    uint64_t known, highest = 0, named_count = 0;
    struct meta_row row;

    TRY(store_count_get(salvage->store, bytes_from_text(kind), &known));
    TRY(rows_collect(salvage, witness_noted_tables[table]));
    for (size_t at = 0; at < salvage->row_count;) {
        TRY(versions_merge(salvage, &at, &row));
        salvage_growth_note(salvage, &row);
        named_count += witness_row_id(&row) > known;
        TRY(row_recover(salvage, &row, known));
    }
    for (uint32_t i = 0; i < salvage->node_count; i++)
        highest = u64_max(highest, salvage->nodes[i].highest_ids[table]);
    if (highest > known + named_count)
        salvage_say(salvage, WITNESS_GONE, kind,
            "%llu more were created in the forgotten commands. They were deleted again, or their"
            " names are no longer known.",
            (unsigned long long)(highest - known - named_count));
    return salvage_counter_raise(salvage, kind, highest);
}
