/* See bucket_damage.h. The records of a damaged block are unknown, so the report gives bounds: the
 * times of the blocks around it, and the topics that have a queue in its shard. */
#include "tools/admin/cluster/bucket_damage.h"

#include <inttypes.h>
#include <stdlib.h>

#include "tools/admin/messages/core/sort_keys.h"
#include "base/text.h"
#include "net/proto/layout.h"
#include "tools/admin/cluster/admin_shard.h"
#include "tools/admin/cluster/admin_storage.h"
#include "tools/admin/cluster/bucket_check.h"
#include "tools/admin/cluster/cluster_json.h"

#define READ_MS   1000u
#define NARROW_MS 2000u  /* After this time, a report uses the times of whole segments. */
#define SKEW_MS   60000u /* between the creation time of a topic and the times of its blocks */

static int segment_compare(const void *left, const void *right)
{
    const struct segment_id a = ((const struct meta_segment *)left)->id;
    const struct segment_id b = ((const struct meta_segment *)right)->id;

    return SORT_KEYS({ a.shard.value, b.shard.value }, { a.seq, b.seq });
}

struct bucket_damage bucket_damage_find(const struct admin_meta *meta, struct shard_id shard)
{
    struct bucket_damage damage = { NULL, 0 };
    size_t count_max = 1;

    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_SEGMENT)
        count_max += copies_upload_is_damaged(&row->segment);
    damage.segments =
        (struct meta_segment *)mem_alloc(meta->admin->mem, count_max * sizeof(damage.segments[0]));
    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_SEGMENT) {
        if (copies_upload_is_damaged(&row->segment) &&
            (shard.value == 0 || shard.value == row->segment.id.shard.value))
            damage.segments[damage.count++] = row->segment;
    }
    qsort(damage.segments, damage.count, sizeof(damage.segments[0]), segment_compare);
    return damage;
}

/* ---- what is lost ---------------------------------------------------------------------------- */

struct inquiry {
    struct admin_meta *meta;
    bool is_forced;
    uint64_t deadline_ns;
    struct uuid witness, holder; /* a replica that has responded, and one that has the blocks */
};

static struct upload_audit_request request_of(struct segment_id id, bool starts)
{
    return (struct upload_audit_request){ id.shard.value, id.epoch, id.seq, starts };
}

static int ask_replicas(struct inquiry *inquiry, struct meta_segment *segment)
{
    struct admin_meta *meta = inquiry->meta;

    inquiry->witness = inquiry->holder = (struct uuid){ { 0 } };
    segment->lost_without = 0;
    for (uint8_t i = 0; i < segment->replica_count; i++) {
        struct uuid uuid = segment->replicas[i];
        const struct meta_node *node = admin_view_node(&meta->view, uuid);
        struct upload_audit audit;

        if (node == NULL || node->state == META_NODE_REMOVED)
            continue;
        if (bucket_check_ask(meta, uuid, request_of(segment->id, false), &audit) == STATUS_OK) {
            inquiry->witness = audit.upload_count > 0 ? uuid : inquiry->witness;
            inquiry->holder = audit.held_count > 0 ? uuid : inquiry->holder;
            continue;
        }
        struct bytes name = admin_view_node_name(&meta->view, uuid);
        if (!inquiry->is_forced)
            return admin_fail(meta->admin, ADMIN_CONFLICT, "bucket",
                "start that node; if its disk is lost, run `tidectl storage remove NODE`; --force "
                "accepts the loss of its data",
                "%.*s is down and may have the damaged blocks of segment %u", ADMIN_TEXT(name),
                segment->id.seq);
        segment->lost_without |= (uint8_t)(1u << i);
    }
    return ADMIN_DONE;
}

/* Brings the row up to date. It has no damage afterwards if the segment was repaired or trimmed. */
static int inquire(struct inquiry *inquiry, struct meta_segment *segment)
{
    struct admin_meta *meta = inquiry->meta;
    struct upload_audit audit;

    ADMIN_TRY(ask_replicas(inquiry, segment));
    if (!uuid_is_zero(inquiry->holder) || uuid_is_zero(inquiry->witness))
        return ADMIN_DONE;
    ADMIN_TRY(bucket_check_wait(
        meta, inquiry->witness, request_of(segment->id, true), inquiry->deadline_ns, &audit));
    ADMIN_TRY(admin_meta_look(meta, "bucket"));
    segment->damaged_end = 0;
    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_SEGMENT) {
        if (segment_equal(row->segment.id, segment->id))
            *segment = row->segment;
    }
    /* The damaged range or the replicas may have changed. */
    return copies_upload_is_damaged(segment) ? ask_replicas(inquiry, segment) : ADMIN_DONE;
}

int bucket_damage_confirm(
    struct admin_meta *meta, struct bucket_damage *damage, bool is_forced, uint64_t deadline_ns)
{
    struct inquiry inquiry = { .meta = meta, .is_forced = is_forced, .deadline_ns = deadline_ns };
    uint32_t lost_count = 0, held_count = 0;

    for (uint32_t i = 0; i < damage->count; i++) {
        struct meta_segment segment = damage->segments[i];

        ADMIN_TRY(inquire(&inquiry, &segment));
        uint32_t cause = segment.damaged_object & UPLOAD_OBJECT_CAUSE;
        if (!uuid_is_zero(inquiry.holder))
            held_count++;
        else if (copies_upload_is_damaged(&segment) && cause == UPLOAD_OBJECT_ARCHIVED &&
                 !is_forced)
            return admin_fail(meta->admin, ADMIN_CONFLICT, "bucket",
                "copy them to a storage class that can be read at once; --force gives them up",
                "objects of segment %u are archived, and not lost", segment.id.seq);
        else if (copies_upload_is_damaged(&segment))
            damage->segments[lost_count++] = segment;
    }
    damage->count = lost_count;
    if (held_count > 0 && lost_count == 0)
        return admin_fail(meta->admin, ADMIN_CONFLICT, "bucket",
            "the replica uploads them again when the bucket works; see `tidectl bucket status`",
            "nothing to accept: a replica still has the blocks of each damaged upload");
    if (held_count > 0)
        admin_note(meta->admin,
            "note: %u other damaged segments are not lost, because a replica still has them",
            held_count);
    return ADMIN_DONE;
}

/* ---- the report ------------------------------------------------------------------------------ */

struct json_value *bucket_damage_topics(
    const struct admin_view *view, const struct meta_shard *shard, uint64_t time_ms)
{
    const struct meta_instance *instance = admin_view_instance(view, shard->instance);
    struct json_value *names = json_make_array();

    if (instance == NULL)
        return names;
    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_TOPIC, shard->instance) {
        const struct meta_topic *topic = &row->topic;
        struct layout layout = layout_of_topic(topic, meta_instance_initial_shards(instance));

        if (time_ms != 0 && topic->created_ms > time_ms + SKEW_MS)
            continue;
        /* Lite topics also live in shards in which their parent has no queue. */
        if (topic->type == META_TOPIC_LITE ||
            layout_count_queues(layout, shard->number, topic->queue_count) > 0)
            json_append_bytes(names, topic->name);
    }
    return names;
}

static bool read_header(struct admin_meta *meta, const struct meta_segment *segment, uint64_t index,
    uint64_t until_ms, struct block_header *out)
{
    const struct storage_read_request request = { segment->id, index, 1 };

    for (uint8_t i = 0; i < segment->replica_count && env_now_ms(meta->admin->env) < until_ms;
        i++) {
        const struct meta_node *node = admin_view_node(&meta->view, segment->replicas[i]);
        struct storage_read_result result;

        if (admin_storage_is_there(node) &&
            admin_storage_read(meta, node, request, READ_MS, &result) == STATUS_OK)
            return block_header_decode(result.blocks, out) == STATUS_OK && out->first_time_ms != 0;
    }
    return false;
}

static struct json_value *segment_json(
    struct admin_meta *meta, const struct meta_segment *segment, uint64_t until_ms)
{
    uint64_t from_ms = segment->upload.first_time_ms, to_ms = segment->upload.last_time_ms;
    struct json_value *object = json_make_object();
    struct block_header header;
    char text[SHARD_NAME_BYTES];

    if (segment->damaged_first > segment->upload.first &&
        read_header(meta, segment, segment->damaged_first - 1, until_ms, &header))
        from_ms = header.last_time_ms;
    if (segment->damaged_end < segment->length &&
        read_header(meta, segment, segment->damaged_end, until_ms, &header))
        to_ms = header.first_time_ms;
    /* A shard has no row during its restore and its deletion. */
    const struct meta_row *shard =
        admin_view_by_id(&meta->view, META_TABLE_SHARD, segment->id.shard.value);
    if (shard != NULL)
        admin_shard_name(&meta->view, shard, text);
    else
        (void)text_format(text, sizeof(text), "%" PRIu64, segment->id.shard.value);
    json_put_text(object, "shard", text);
    json_put_u64(object, "segment", segment->id.seq);
    (void)text_format(text, sizeof(text), "%016" PRIx64, segment->upload.id);
    json_put_text(object, "upload", text);
    char key[UPLOAD_OBJECT_TEXT_BYTES];
    upload_object_text(&segment->upload, segment->damaged_object, key);
    json_put_text(object, "object", key);
    json_put_text(object, "cause", upload_object_cause(segment->damaged_object));
    json_put_u64(object, "blocks", segment->damaged_end - segment->damaged_first);
    cluster_json_time(object, "from", from_ms);
    cluster_json_time(object, "to", to_ms);
    json_put(object, "topics",
        shard == NULL ? json_make_array()
                      : bucket_damage_topics(&meta->view, &shard->shard, to_ms));
    return object;
}

struct json_value *bucket_damage_describe(
    struct admin_meta *meta, const struct bucket_damage *damage)
{
    uint64_t until_ms = env_now_ms(meta->admin->env) + NARROW_MS;
    struct json_value *list = json_make_array();

    for (uint32_t i = 0; i < damage->count; i++)
        json_append(list, segment_json(meta, &damage->segments[i], until_ms));
    return list;
}

struct json_value *bucket_damage_json(struct admin_meta *meta)
{
    struct bucket_damage damage = bucket_damage_find(meta, (struct shard_id){ 0 });
    struct json_value *list = bucket_damage_describe(meta, &damage);

    mem_free(meta->admin->mem, damage.segments);
    return list;
}
