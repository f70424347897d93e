/* Rows of the metadata service as bytes, little endian; a text is a varint length and its bytes:
 *
 *   table u8, deleted u8, fields                                   as format 1 wrote them
 *   table u8, deleted u8 | 0x80, format u8, size u32, fields       with something later in them
 *
 * The fields are those that the row's format has, in the order below. A field that a format brought
 * is 0 in rows of earlier ones, and a row in which it is 0 is written as if it did not exist: one
 * content has one form, and old rows stay as they are. New fields go to the end of their table. A
 * deleted row carries all its fields too, so that a reader may find it by name. One table of fields
 * drives encoder, decoder and the printed form: they cannot disagree. */
#include "net/proto/meta_rpc.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/access_rule.h"
#include "net/proto/bucket.h"

enum field_kind {
    FIELD_BOOL,
    FIELD_U8, /* limit: highest value that is known */
    FIELD_U32,
    FIELD_U64,
    FIELD_FIXED,  /* limit: size in bytes */
    FIELD_SECRET, /* as FIXED, never printed */
    FIELD_TEXT,
    FIELD_SECRET_TEXT,
    FIELD_BLOB, /* as a text, but not one; limit: its size at most */
};

struct field {
    const char *name;
    enum field_kind kind;
    size_t offset; /* in struct meta_row */
    uint32_t limit;
    uint32_t since; /* the format that brought it */
};

#define SIZED       0x80u
#define SIZED_BYTES 7 /* in front of what `size` counts */

#define AT(member) offsetof(struct meta_row, member)

static const struct field cluster_fields[] = {
    { "uuid", FIELD_FIXED, AT(cluster.uuid), sizeof(struct uuid), 1 },
    { "created_ms", FIELD_U64, AT(cluster.created_ms), 0, 1 },
    { "format", FIELD_U32, AT(cluster.format), 0, 1 },
    { "deleted_shard_max", FIELD_U64, AT(cluster.deleted_shard_max), 0, 7 },
    { "sweep_table", FIELD_U8, AT(cluster.sweep_table), META_TABLE_GROUP, 7 },
    { "sweep_id", FIELD_U64, AT(cluster.sweep_id), 0, 7 },
    { "region", FIELD_TEXT, AT(cluster.region), 0, 7 },
    { "provisioner", FIELD_U8, AT(cluster.provisioner), POOL_KUBERNETES, 8 },
    { "nodes_max", FIELD_U32, AT(cluster.nodes_max), 0, 8 },
    { "nodes_wanted", FIELD_U32, AT(cluster.nodes_wanted), 0, 8 },
    { "nodes_desired", FIELD_FIXED, AT(cluster.nodes_desired), sizeof(struct pool_names), 8 },
    { "node_history", FIELD_BLOB, AT(cluster.node_history), CAPACITY_HISTORY_BYTES, 8 },
    { "uptime_ms", FIELD_U64, AT(cluster.uptime_ms), 0, 8 },
    { "revoked", FIELD_BLOB, AT(cluster.revoked), META_REVOKED_BYTES_MAX, 9 },
    { "numbering_table", FIELD_U8, AT(cluster.numbering_table), META_TABLE_GROUP, 14 },
    { "numbering_id", FIELD_U64, AT(cluster.numbering_id), 0, 14 },
    { "bucket", FIELD_BLOB, AT(cluster.bucket), BUCKET_SETTINGS_BYTES, 20 },
    { "detach_index", FIELD_U64, AT(cluster.detach_index), 0, 20 },
    { "has_point_key", FIELD_BOOL, AT(cluster.has_point_key), 0, 22 },
    { "point_index", FIELD_U64, AT(cluster.point.index), 0, 22 },
    { "point_ms", FIELD_U64, AT(cluster.point.time_ms), 0, 22 },
    { "point_prior_ms", FIELD_U64, AT(cluster.point.prior_ms), 0, 22 },
    { "point_due_ms", FIELD_U64, AT(cluster.point.due_ms), 0, 22 },
    { "point_has_secrets", FIELD_BOOL, AT(cluster.point.has_secrets), 0, 22 },
    { "nodes_resource", FIELD_U8, AT(cluster.nodes_resource), POOL_REQUEST_BYTES, 23 },
};

static const struct field node_fields[] = {
    { "id", FIELD_U32, AT(node.id), 0, 1 },
    { "uuid", FIELD_FIXED, AT(node.uuid), sizeof(struct uuid), 1 },
    { "role", FIELD_U8, AT(node.role), META_ROLE_COMPUTE, 1 },
    { "state", FIELD_U8, AT(node.state), META_NODE_REMOVED, 1 },
    { "incarnation", FIELD_U64, AT(node.incarnation), 0, 1 },
    { "disk", FIELD_FIXED, AT(node.disk), sizeof(struct uuid), 1 },
    { "name", FIELD_TEXT, AT(node.name), 0, 1 },
    { "rpc", FIELD_TEXT, AT(node.rpc), 0, 1 },
    { "advertise", FIELD_TEXT, AT(node.advertise), 0, 1 },
    { "http", FIELD_TEXT, AT(node.http), 0, 1 },
    { "version", FIELD_TEXT, AT(node.version), 0, 1 },
    { "format", FIELD_U32, AT(node.format), 0, 2 },
    { "journal", FIELD_U64, AT(node.journal), 0, 3 },
    { "mark", FIELD_U8, AT(node.mark), META_MARK_DRAIN, 7 },
    { "surplus", FIELD_U8, AT(node.surplus), META_SURPLUS_STOPS, 8 },
    { "dedicated_to", FIELD_U64, AT(node.dedicated_to), 0, 8 },
    { "moved_bytes", FIELD_U64, AT(node.moved_bytes), 0, 8 },
    { "recovered_bytes", FIELD_U64, AT(node.recovered_bytes), 0, 8 },
    { "zone", FIELD_TEXT, AT(node.zone), 0, 9 },
    { "replaced_by", FIELD_FIXED, AT(node.replaced_by), sizeof(struct uuid), 9 },
};

static const struct field instance_fields[] = {
    { "id", FIELD_U64, AT(instance.id), 0, 1 },
    { "name", FIELD_TEXT, AT(instance.name), 0, 1 },
    { "shard_count", FIELD_U32, AT(instance.shard_count), 0, 1 },
    { "replicas", FIELD_U8, AT(instance.replicas), REPLICAS_MAX, 1 },
    { "ack_quorum", FIELD_U8, AT(instance.ack_quorum), REPLICAS_MAX, 1 },
    { "route", FIELD_U8, AT(instance.route), META_ROUTE_ACCESS_POINT, 1 },
    { "retention_ms", FIELD_U64, AT(instance.retention_ms), 0, 1 },
    { "created_ms", FIELD_U64, AT(instance.created_ms), 0, 1 },
    { "key_0", FIELD_U8, AT(instance.receipt_keys[0].id), UINT8_MAX, 1 },
    { "key_0_secret", FIELD_SECRET, AT(instance.receipt_keys[0].key), 32, 1 },
    { "key_1", FIELD_U8, AT(instance.receipt_keys[1].id), UINT8_MAX, 1 },
    { "key_1_secret", FIELD_SECRET, AT(instance.receipt_keys[1].key), 32, 1 },
    { "mode", FIELD_U8, AT(instance.capacity.mode), CAPACITY_DEDICATED, 7 },
    { "policy", FIELD_U8, AT(instance.capacity.policy), CAPACITY_STANDARD, 7 },
    { "reserved", FIELD_U32, AT(instance.capacity.reserved), 0, 7 },
    { "ratio", FIELD_U32, AT(instance.capacity.ratio), 0, 7 },
    { "max_tps", FIELD_U32, AT(instance.capacity.max_tps), 0, 7 },
    { "unit_bytes", FIELD_U32, AT(instance.capacity.unit_bytes), 0, 7 },
    { "advanced_weight", FIELD_U32, AT(instance.capacity.advanced_weight), 0, 7 },
    { "lossless", FIELD_U32, AT(instance.capacity.lossless), 0, 7 },
    { "maximum", FIELD_U32, AT(instance.capacity.maximum), 0, 7 },
    { "step", FIELD_U32, AT(instance.capacity.step), 0, 7 },
    { "step_in", FIELD_U32, AT(instance.capacity.step_in), 0, 7 },
    { "threshold", FIELD_U32, AT(instance.capacity.threshold), 0, 7 },
    { "target", FIELD_U32, AT(instance.capacity.target), 0, 7 },
    { "ready_ms", FIELD_U64, AT(instance.capacity.ready_ms), 0, 7 },
    { "revision", FIELD_U32, AT(instance.capacity.revision), 0, 7 },
    { "history", FIELD_BLOB, AT(instance.history), CAPACITY_HISTORY_BYTES, 7 },
    { "stopped_by", FIELD_U8, AT(instance.capacity.stopped_by), CAPACITY_STOP_SHARDS, 8 },
    { "max_storage_bytes", FIELD_U64, AT(instance.max_storage_bytes), 0, 8 },
    { "is_full", FIELD_BOOL, AT(instance.is_full), 0, 8 },
    { "has_default_limit", FIELD_BOOL, AT(instance.has_default_limit), 0, 8 },
    { "is_asleep", FIELD_BOOL, AT(instance.is_asleep), 0, 8 },
    { "asleep_at_ms", FIELD_U64, AT(instance.asleep_at_ms), 0, 8 },
    { "sealed", FIELD_BLOB, AT(instance.sealed), META_SEALED_BYTES_MAX, 9 },
    { "max_delay_ms", FIELD_U64, AT(instance.max_delay_ms), 0, 10 },
    { "restored_ms", FIELD_U64, AT(instance.restored_ms), 0, 13 },
    { "deleted_topic_max", FIELD_U64, AT(instance.deleted_topic_max), 0, 13 },
    { "deleted_group_max", FIELD_U64, AT(instance.deleted_group_max), 0, 13 },
    { "has_deletion", FIELD_BOOL, AT(instance.has_deletion), 0, 13 },
    { "broker_name", FIELD_TEXT, AT(instance.broker_name), 0, 14 },
    { "auto_create_topics", FIELD_BOOL, AT(instance.auto_create_topics), 0, 14 },
    { "full_bytes", FIELD_U64, AT(instance.full_bytes), 0, 16 },
    { "is_reserve_used", FIELD_BOOL, AT(instance.is_reserve_used), 0, 16 },
    { "spare_broker", FIELD_U8, AT(instance.spare_broker), META_SPARE_OFF, 16 },
    { "delay_levels", FIELD_TEXT, AT(instance.delay_levels), 0, 17 },
    { "max_pull_messages", FIELD_U32, AT(instance.max_pull_messages), 0, 17 },
    { "open_routes", FIELD_U8, AT(instance.open_routes), META_SWITCH_OFF, 17 },
    { "mirrored_settings", FIELD_U8, AT(instance.mirrored_settings), UINT8_MAX, 17 },
    { "own_users", FIELD_BLOB, AT(instance.own_users), META_OWN_USERS_BYTES_MAX, 17 },
    { "initial_shard_count", FIELD_U32, AT(instance.initial_shard_count), 0, 19 },
    { "grown_ms", FIELD_U64, AT(instance.grown_ms), 0, 19 },
    { "auto_queues", FIELD_U8, AT(instance.auto_queues), META_SWITCH_OFF, 19 },
    { "purged_bytes", FIELD_U64, AT(instance.purged_bytes), 0, 23 },
};

static const struct field shard_fields[] = {
    { "id", FIELD_U64, AT(shard.id), 0, 1 },
    { "instance", FIELD_U64, AT(shard.instance), 0, 1 },
    { "number", FIELD_U32, AT(shard.number), 0, 1 },
    { "epoch", FIELD_U64, AT(shard.epoch), 0, 1 },
    { "owner", FIELD_FIXED, AT(shard.owner.node), sizeof(struct uuid), 1 },
    { "incarnation", FIELD_U64, AT(shard.owner.incarnation), 0, 1 },
    { "desired", FIELD_FIXED, AT(shard.desired), sizeof(struct uuid), 1 },
    { "standby", FIELD_FIXED, AT(shard.standby), sizeof(struct uuid), 1 },
    { "trim", FIELD_U64, AT(shard.trim), 0, 1 },
    { "next_seq", FIELD_U32, AT(shard.next_seq), 0, 1 },
    { "loss_epoch", FIELD_U64, AT(shard.loss_epoch), 0, 4 },
    { "is_asleep", FIELD_BOOL, AT(shard.is_asleep), 0, 8 },
    { "is_sealed", FIELD_BOOL, AT(shard.sleep.is_sealed), 0, 8 },
    { "kept_ms", FIELD_U64, AT(shard.sleep.kept_ms), 0, 8 },
    { "oldest_ms", FIELD_U64, AT(shard.sleep.oldest_ms), 0, 8 },
    { "metered", FIELD_U64, AT(shard.sleep.metered), 0, 8 },
    { "brief_epoch", FIELD_U64, AT(shard.sleep.brief_epoch), 0, 8 },
    { "due_ms", FIELD_U64, AT(shard.sleep.due_ms), 0, 10 },
    { "deleted_raw_bytes", FIELD_U64, AT(shard.deleted.raw_bytes), 0, 13 },
    { "deleted_stored_bytes", FIELD_U64, AT(shard.deleted.stored_bytes), 0, 13 },
    { "deleted_last_seq", FIELD_U32, AT(shard.deleted.last_seq), 0, 13 },
    { "gauges", FIELD_BLOB, AT(shard.gauges), META_GAUGES_BYTES_MAX, 13 },
    { "cold_floor", FIELD_U64, AT(shard.cold_floor), 0, 20 },
    { "wanted_floor", FIELD_U64, AT(shard.wanted_floor), 0, 20 },
};

static const struct field segment_fields[] = {
    { "shard", FIELD_U64, AT(segment.id.shard), 0, 1 },
    { "epoch", FIELD_U64, AT(segment.id.epoch), 0, 1 },
    { "seq", FIELD_U32, AT(segment.id.seq), 0, 1 },
    { "base", FIELD_U64, AT(segment.base), 0, 1 },
    { "state", FIELD_U8, AT(segment.state), META_SEGMENT_TRIMMED, 1 },
    { "length", FIELD_U64, AT(segment.length), 0, 1 },
    { "seal_index", FIELD_U64, AT(segment.seal_index), 0, 1 },
    { "replica_count", FIELD_U8, AT(segment.replica_count), REPLICAS_MAX, 1 },
    { "replica_0", FIELD_FIXED, AT(segment.replicas[0]), sizeof(struct uuid), 1 },
    { "replica_1", FIELD_FIXED, AT(segment.replicas[1]), sizeof(struct uuid), 1 },
    { "replica_2", FIELD_FIXED, AT(segment.replicas[2]), sizeof(struct uuid), 1 },
    { "lost_first", FIELD_U64, AT(segment.lost_first), 0, 4 },
    { "lost_end", FIELD_U64, AT(segment.lost_end), 0, 4 },
    { "lost_without", FIELD_U8, AT(segment.lost_without), (1u << REPLICAS_MAX) - 1, 4 },
    { "incoming", FIELD_FIXED, AT(segment.incoming), sizeof(struct uuid), 9 },
    { "outgoing", FIELD_FIXED, AT(segment.outgoing), sizeof(struct uuid), 9 },
    { "set_index", FIELD_U64, AT(segment.set_index), 0, 9 },
    { "upload", FIELD_FIXED, AT(segment.upload), sizeof(struct upload), 20 },
    { "is_released", FIELD_BOOL, AT(segment.is_released), 0, 20 },
    { "damaged_first", FIELD_U32, AT(segment.damaged_first), 0, 20 },
    { "damaged_end", FIELD_U32, AT(segment.damaged_end), 0, 20 },
    { "restored_replicas", FIELD_U8, AT(segment.restored_replicas), (1u << REPLICAS_MAX) - 1, 20 },
    { "restored_for", FIELD_U64, AT(segment.restored_for), 0, 20 },
    { "read_ms", FIELD_U64, AT(segment.read_ms), 0, 22 },
    { "damaged_object", FIELD_U32, AT(segment.damaged_object), 0, 22 },
};
static_assert(REPLICAS_MAX == 3, "the three fields above");

static const struct field topic_fields[] = {
    { "id", FIELD_U64, AT(topic.id), 0, 1 },
    { "instance", FIELD_U64, AT(topic.instance), 0, 1 },
    { "name", FIELD_TEXT, AT(topic.name), 0, 1 },
    { "type", FIELD_U8, AT(topic.type), META_TOPIC_MIXED, 1 },
    { "permission", FIELD_U8, AT(topic.permission), META_PERM_READ_WRITE, 1 },
    { "queue_count", FIELD_U32, AT(topic.queue_count), 0, 1 },
    { "shard_base", FIELD_U32, AT(topic.shard_base), 0, 1 },
    { "created_ms", FIELD_U64, AT(topic.created_ms), 0, 1 },
    { "max_send_tps", FIELD_U32, AT(topic.max_send_tps), 0, 7 },
    { "ordered_queue_count", FIELD_U32, AT(topic.ordered_queue_count), 0, 10 },
    { "lite_ttl_ms", FIELD_U64, AT(topic.lite_ttl_ms), 0, 10 },
    { "number", FIELD_U32, AT(topic.number), 0, 14 },
    { "mirror", FIELD_U8, AT(topic.mirror), META_MIRROR_SWITCHED, 15 },
    { "mirror_source", FIELD_BLOB, AT(topic.mirror_source), META_MIRROR_SOURCE_BYTES_MAX, 15 },
    { "mirror_queues", FIELD_BLOB, AT(topic.mirror_queues), META_MIRROR_QUEUES_BYTES_MAX, 15 },
    { "reused_ms", FIELD_U64, AT(topic.reused_ms), 0, 16 },
    { "write_queue_count", FIELD_U32, AT(topic.write_queue_count), 0, 17 },
    { "shard_span", FIELD_U32, AT(topic.shard_span), 0, 19 },
    { "placed_first", FIELD_U32, AT(topic.placed_first), 0, 19 },
    { "placed_shards", FIELD_BLOB, AT(topic.placed_shards), META_PLACED_QUEUES_MAX, 19 },
    { "growth", FIELD_U8, AT(topic.growth), META_GROWTH_NEVER, 19 },
    { "uses", FIELD_U8, AT(topic.uses), UINT8_MAX, 19 },
    { "grown_ms", FIELD_U64, AT(topic.grown_ms), 0, 19 },
    { "initial_queue_count", FIELD_U32, AT(topic.initial_queue_count), 0, 19 },
    { "asked_queue_count", FIELD_U32, AT(topic.asked_queue_count), 0, 19 },
    { "open_queue_count", FIELD_U32, AT(topic.open_queue_count), 0, 19 },
    { "classic_queue_count", FIELD_U32, AT(topic.classic_queue_count), 0, 19 },
    { "retention_ms", FIELD_U64, AT(topic.retention_ms), 0, 19 },
    { "cap_ceiling", FIELD_U32, AT(topic.cap_ceiling), 0, 23 },
#ifdef TIDE_NEXT_FORMAT
    { "mark", FIELD_U64, AT(topic.mark), 0, FORMAT_LAST },
#endif
};

static const struct field group_fields[] = {
    { "id", FIELD_U64, AT(group.id), 0, 1 },
    { "instance", FIELD_U64, AT(group.instance), 0, 1 },
    { "name", FIELD_TEXT, AT(group.name), 0, 1 },
    { "fifo", FIELD_BOOL, AT(group.fifo), 0, 1 },
    { "max_attempts", FIELD_U32, AT(group.max_attempts), 0, 1 },
    { "retry", FIELD_U8, AT(group.retry), META_RETRY_FIXED, 1 },
    { "retry_fixed_ms", FIELD_U64, AT(group.retry_fixed_ms), 0, 1 },
    { "max_renew_ms", FIELD_U64, AT(group.max_renew_ms), 0, 1 },
    { "created_ms", FIELD_U64, AT(group.created_ms), 0, 1 },
    { "max_receive_tps", FIELD_U32, AT(group.max_receive_tps), 0, 7 },
    { "is_lite_exclusive", FIELD_BOOL, AT(group.is_lite_exclusive), 0, 10 },
    { "number", FIELD_U32, AT(group.number), 0, 14 },
    { "reused_ms", FIELD_U64, AT(group.reused_ms), 0, 16 },
    { "is_paused", FIELD_BOOL, AT(group.is_paused), 0, 17 },
    { "mirror_id", FIELD_U64, AT(group.mirror_id), 0, 17 },
    { "cap_ceiling", FIELD_U32, AT(group.cap_ceiling), 0, 23 },
};

static const struct field user_fields[] = {
    { "id", FIELD_U64, AT(user.id), 0, 1 },
    { "instance", FIELD_U64, AT(user.instance), 0, 1 },
    { "access_key", FIELD_TEXT, AT(user.access_key), 0, 1 },
    { "secret_key", FIELD_SECRET_TEXT, AT(user.secret_key), 0, 1 },
    { "enabled", FIELD_BOOL, AT(user.enabled), 0, 1 },
    { "created_ms", FIELD_U64, AT(user.created_ms), 0, 1 },
    { "sealed", FIELD_BLOB, AT(user.sealed), META_SEALED_BYTES_MAX, 9 },
    { "admin", FIELD_BOOL, AT(user.is_admin), 0, 10 },
    { "networks", FIELD_BLOB, AT(user.networks), META_USER_NETWORKS_BYTES_MAX, 14 },
    { "rules", FIELD_BLOB, AT(user.rules), META_USER_RULES_BYTES_MAX, 14 },
    { "restricted", FIELD_BOOL, AT(user.is_restricted), 0, 14 },
    { "rotated_ms", FIELD_U64, AT(user.rotated_ms), 0, 15 },
    { "mirror_source", FIELD_U64, AT(user.mirror_source), 0, 15 },
    { "role", FIELD_U8, AT(user.role), ACCESS_ROLE_OWNER, 25 },
    { "old_secret_key", FIELD_SECRET_TEXT, AT(user.old_secret_key), 0, 25 },
    { "old_until_ms", FIELD_U64, AT(user.old_until_ms), 0, 25 },
    { "old_used_ms", FIELD_U64, AT(user.old_used_ms), 0, 25 },
};

static const struct {
    const char *name;
    const struct field *fields;
    unsigned count;
    uint32_t since;
} tables[] = {
    [META_TABLE_CLUSTER] = { "cluster", cluster_fields, ARRAY_COUNT(cluster_fields), 1 },
    [META_TABLE_NODE] = { "node", node_fields, ARRAY_COUNT(node_fields), 1 },
    [META_TABLE_INSTANCE] = { "instance", instance_fields, ARRAY_COUNT(instance_fields), 1 },
    [META_TABLE_SHARD] = { "shard", shard_fields, ARRAY_COUNT(shard_fields), 1 },
    [META_TABLE_SEGMENT] = { "segment", segment_fields, ARRAY_COUNT(segment_fields), 1 },
    [META_TABLE_TOPIC] = { "topic", topic_fields, ARRAY_COUNT(topic_fields), 1 },
    [META_TABLE_GROUP] = { "group", group_fields, ARRAY_COUNT(group_fields), 1 },
    [META_TABLE_USER] = { "user", user_fields, ARRAY_COUNT(user_fields), 1 },
};

static bool table_is_known(enum meta_table table)
{
    return (unsigned)table >= META_TABLE_CLUSTER && (unsigned)table < ARRAY_COUNT(tables);
}

static bool is_slice(const struct field *field)
{
    return field->kind == FIELD_TEXT || field->kind == FIELD_SECRET_TEXT ||
           field->kind == FIELD_BLOB;
}

static size_t slice_bytes_max(const struct field *field)
{
    return field->kind == FIELD_BLOB ? field->limit : NAME_BYTES_MAX;
}

/* In memory. All but slices are written as they lie there: little endian, as all we run on. */
static size_t field_bytes(const struct field *field)
{
    if (is_slice(field))
        return sizeof(struct bytes);
    if (field->kind == FIELD_FIXED || field->kind == FIELD_SECRET)
        return field->limit;
    return field->kind == FIELD_U64 ? 8 : field->kind == FIELD_U32 ? 4 : 1;
}
static_assert(sizeof(bool) == 1, "booleans are read as one byte");

static void field_encode(struct writer *out, const struct field *field, const void *at)
{
    if (!is_slice(field))
        writer_copy(out, at, field_bytes(field));
    else if (((const struct bytes *)at)->size_bytes > slice_bytes_max(field))
        out->failed = true;
    else
        writer_blob(out, *(const struct bytes *)at);
}

static MUST_USE enum status field_decode(struct reader *in, const struct field *field, void *at)
{
    if (is_slice(field))
        return reader_blob(in, slice_bytes_max(field), (struct bytes *)at);
    TRY(reader_copy(in, at, field_bytes(field)));
    if (field->kind != FIELD_BOOL && field->kind != FIELD_U8)
        return STATUS_OK;
    /* A choice above the limit is one that this version does not know. */
    return *(uint8_t *)at > (field->kind == FIELD_BOOL ? 1 : field->limit) ? STATUS_VERSION
                                                                           : STATUS_OK;
}

static bool field_is_zero(const struct field *field, const void *at)
{
    uint8_t any = 0;

    if (is_slice(field))
        return ((const struct bytes *)at)->size_bytes == 0;
    for (size_t i = 0; i < field_bytes(field); i++)
        any |= ((const uint8_t *)at)[i];
    return any == 0;
}

uint32_t meta_row_format(const struct meta_row *row)
{
    ASSERT(table_is_known(row->table));
    uint32_t format = u32_max(FORMAT_FIRST, tables[row->table].since);

    if (row->table == META_TABLE_TOPIC && row->topic.type == META_TOPIC_MIXED)
        format = FORMAT_CLASSIC;
    for (unsigned i = 0; i < tables[row->table].count; i++) {
        const struct field *field = &tables[row->table].fields[i];

        if (field->since > format && !field_is_zero(field, (const uint8_t *)row + field->offset))
            format = field->since;
    }
    return format;
}

void meta_row_limit(struct meta_row *row, uint32_t format)
{
    ASSERT(table_is_known(row->table));
    for (unsigned i = 0; i < tables[row->table].count; i++) {
        const struct field *field = &tables[row->table].fields[i];

        if (field->since > format)
            memset((uint8_t *)row + field->offset, 0, field_bytes(field));
    }
}

void meta_row_encode(struct writer *out, const struct meta_row *row)
{
    uint32_t format = meta_row_format(row);
    bool is_sized = format > FORMAT_FIRST;
    size_t at = out->used_bytes;

    writer_u8(out, (uint8_t)row->table);
    writer_u8(out, (uint8_t)((is_sized ? SIZED : 0) | row->deleted));
    if (is_sized) {
        writer_u8(out, (uint8_t)format);
        writer_u32_le(out, 0);
    }
    for (unsigned i = 0; i < tables[row->table].count; i++) {
        const struct field *field = &tables[row->table].fields[i];

        if (field->since <= format)
            field_encode(out, field, (const uint8_t *)row + field->offset);
    }
    if (is_sized)
        writer_patch_u32_le(out, at + 3, (uint32_t)(out->used_bytes - at - SIZED_BYTES));
}

static MUST_USE enum status fields_decode(struct reader *in, uint32_t format, struct meta_row *out)
{
    if (!table_is_known(out->table))
        return STATUS_VERSION;
    for (unsigned i = 0; i < tables[out->table].count; i++) {
        const struct field *field = &tables[out->table].fields[i];

        if (field->since <= format)
            TRY(field_decode(in, field, (uint8_t *)out + field->offset));
    }
    return meta_row_format(out) == format ? STATUS_OK : STATUS_INVALID;
}

enum status meta_row_decode(struct reader *in, struct meta_row *out)
{
    struct reader rest = *in;
    struct reader fields;
    struct meta_row row;
    uint32_t size_bytes;
    uint8_t table, mark, format;

    memset(&row, 0, sizeof(row));
    TRY(reader_u8(&rest, &table));
    TRY(reader_u8(&rest, &mark));
    if ((mark & ~(SIZED | 1u)) != 0)
        return STATUS_VERSION;
    row.table = (enum meta_table)table;
    row.deleted = (mark & 1u) != 0;
    if ((mark & SIZED) == 0) {
        TRY(fields_decode(&rest, FORMAT_FIRST, &row));
    } else {
        TRY(reader_u8(&rest, &format));
        TRY(reader_u32_le(&rest, &size_bytes));
        TRY(reader_bytes(&rest, size_bytes, &fields.rest));
        if (format > FORMAT_LAST)
            return STATUS_VERSION;
        TRY(fields_decode(&fields, format, &row));
        if (reader_left(&fields) != 0)
            return STATUS_INVALID;
    }
    *out = row;
    *in = rest;
    return STATUS_OK;
}

struct instance_id meta_row_instance(const struct meta_row *row)
{
    if (row->table == META_TABLE_SHARD)
        return row->shard.instance;
    if (row->table == META_TABLE_TOPIC)
        return row->topic.instance;
    if (row->table == META_TABLE_GROUP)
        return row->group.instance;
    return row->table == META_TABLE_USER ? row->user.instance : (struct instance_id){ 0 };
}

void meta_row_set_sealed(struct meta_row *row, struct bytes sealed)
{
    if (row->table == META_TABLE_USER) {
        row->user.secret_key = row->user.old_secret_key = BYTES_NONE;
        row->user.sealed = sealed;
    }
    if (row->table == META_TABLE_INSTANCE) {
        memset(row->instance.receipt_keys, 0, sizeof(row->instance.receipt_keys));
        row->instance.sealed = sealed;
    }
}

void meta_row_hide_secrets(struct meta_row *row)
{
    meta_row_set_sealed(row, BYTES_NONE);
}

bool meta_row_has_secrets(const struct meta_row *row)
{
    if (row->table == META_TABLE_USER)
        return row->user.secret_key.size_bytes > 0;
    return row->table == META_TABLE_INSTANCE && row->instance.receipt_keys[0].id != 0;
}

struct bytes meta_row_sealed(const struct meta_row *row)
{
    if (row->table == META_TABLE_USER)
        return row->user.sealed;
    return row->table == META_TABLE_INSTANCE ? row->instance.sealed : BYTES_NONE;
}

static void field_print(const struct field *field, const void *at, char *value, size_t value_bytes)
{
    unsigned long long number = 0;

    if (field->kind == FIELD_SECRET || field->kind == FIELD_SECRET_TEXT) {
        (void)text_copy(value, value_bytes, BYTES_LITERAL("(hidden)"));
    } else if (field->kind == FIELD_TEXT) {
        value[0] = 0;
        (void)text_copy(value, value_bytes, *(const struct bytes *)at);
    } else if (field->kind == FIELD_BLOB) {
        (void)text_format(
            value, value_bytes, "(%zu bytes)", ((const struct bytes *)at)->size_bytes);
    } else if (field->kind == FIELD_FIXED) {
        text_hex(at, field->limit, false, value);
    } else {
        memcpy(&number, at, field_bytes(field));
        (void)text_format(value, value_bytes, "%llu", number);
    }
}

struct bytes meta_row_name(const struct meta_row *row)
{
    switch (row->table) {
    case META_TABLE_NODE:
        return row->node.name;
    case META_TABLE_INSTANCE:
        return row->instance.name;
    case META_TABLE_TOPIC:
        return row->topic.name;
    case META_TABLE_GROUP:
        return row->group.name;
    case META_TABLE_USER:
        return row->user.access_key;
    case META_TABLE_CLUSTER:
        return row->cluster.region;
    case META_TABLE_SHARD:
    case META_TABLE_SEGMENT:
        break;
    }
    return BYTES_NONE;
}

const char *meta_row_table_name(enum meta_table table)
{
    return table_is_known(table) ? tables[table].name : "none";
}

void meta_row_text(const struct meta_row *row, char *out, size_t out_bytes)
{
    char value[NAME_BYTES_MAX + 1];

    ASSERT(out_bytes > 0);
    (void)text_format(
        out, out_bytes, "%s%s", meta_row_table_name(row->table), row->deleted ? " deleted" : "");
    if (!table_is_known(row->table))
        return;
    for (unsigned i = 0; i < tables[row->table].count; i++) {
        const struct field *field = &tables[row->table].fields[i];

        field_print(field, (const uint8_t *)row + field->offset, value, sizeof(value));
        size_t used = strlen(out);
        (void)text_format(out + used, out_bytes - used, " %s=%s", field->name, value);
    }
}
