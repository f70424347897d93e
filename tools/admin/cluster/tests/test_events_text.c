/* Records of the events and the audit, as a person reads them. */
#include <criterion/criterion.h>

#include "net/proto/meta_rpc.h"
#include "tools/admin/cluster/events_text.h"

#define AT "1970-01-01T00:00:01.000Z  "

static void expect(struct events_record record, const char *wanted)
{
    char line[EVENTS_LINE_BYTES];

    record.time_ms = 1000;
    struct json_value *json = events_text_json(&record, "ann");
    events_text_line(json, line);
    json_release(json);
    cr_expect_str_eq(line, wanted);
}

Test(events_text, every_event_has_a_sentence)
{
    static const uint16_t types[] = {
#define NUMBER(number, ...) number,
        EVENTS_LIST(NUMBER)
#undef NUMBER
    };

    for (size_t i = 0; i < ARRAY_COUNT(types); i++) {
        struct json_value *json =
            events_text_json(&(struct events_record){ .type = types[i] }, NULL);

        cr_expect_str_neq(json_get_text(json, "message", ""), "", "%s", events_name(types[i]));
        json_release(json);
    }
    expect((struct events_record){ .type = EVENTS_CLUSTER_FORMAT, .from = 8, .to = 9 },
        AT "cluster.format     -             the cluster format changed from 8 to 9");
    expect((struct events_record){ .type = 999, .subject = BYTES_LITERAL("x") },
        AT "unknown            x");
}

/* Goal: the line has what was asked for; a name cannot forge a line or steer a terminal. */
Test(events_text, a_line_of_the_audit)
{
    const struct meta_row row = { .table = META_TABLE_TOPIC,
        .topic = { .instance = { 3 }, .name = BYTES_LITERAL("orders"), .queue_count = 10 } };
    uint8_t bytes[META_ROW_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    meta_row_encode(&out, &row);
    struct events_record record = { .type = META_TOPIC_UPDATE,
        .caller = { { 1 } },
        .subject = row.topic.name,
        .instance = BYTES_LITERAL("shop"),
        .detail = writer_slice(&out) };
    expect(record, AT "ann           OK         topic_update shop/orders  queues=10");
    record.subject = BYTES_LITERAL("a\n\033[2J");
    record.status = STATUS_INVALID;
    record.detail.size_bytes--;
    expect(record, AT "ann           INVALID    topic_update shop/a??[2J");
    record = (struct events_record){ .type = META_TOPIC_ENSURE,
        .subject = row.topic.name,
        .instance = BYTES_LITERAL("shop"),
        .detail = writer_slice(&out),
        .user = BYTES_LITERAL("deploy") };
    expect(record, AT "user:deploy   OK         topic_ensure shop/orders  queues=10");
}

Test(events_text, the_audit_shows_that_automatic_creation_was_turned_off)
{
    const struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .name = BYTES_LITERAL("shop"), .broker_name = BYTES_LITERAL("b") } };
    uint8_t bytes[META_ROW_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    meta_row_encode(&out, &row);
    const struct events_record record = { .type = META_INSTANCE_UPDATE,
        .to = META_SETS_AUTO_CREATE,
        .caller = { { 1 } },
        .subject = row.instance.name,
        .instance = row.instance.name,
        .detail = writer_slice(&out) };
    expect(record,
        AT "ann           OK         instance_update shop  broker-name=b auto-create-topics=false");
}

static void expect_details(
    enum meta_command_type type, struct meta_row row, const char *details, const char *arguments)
{
    uint8_t bytes[META_ROW_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    meta_row_encode(&out, &row);
    const struct events_record record = {
        .type = (uint16_t)type, .caller = { { 1 } }, .detail = writer_slice(&out)
    };
    struct json_value *json = events_text_json(&record, NULL);
    cr_expect_str_eq(json_get_text(json, "details", "-"), details);
    if (arguments != NULL)
        cr_expect_str_eq(json_get_text(json, "arguments", "-"), arguments);
    json_release(json);
}

/* Goal: choices, masks, ids and the values that stand for "none" become words, and the field that
 * programs may read stays as it was. */
Test(events_text, the_details_are_words)
{
    const struct meta_row topic = { .table = META_TABLE_TOPIC,
        .topic = {
            .type = META_TOPIC_DELAY, .permission = META_PERM_READ_WRITE, .queue_count = 8 } };

    expect_details(META_TOPIC_CREATE, topic, "type=delay queues=8 permission=read-write",
        "type=3 permission=3 queue_count=8");
    expect_details(META_TOPIC_DELETE, topic, "", NULL);
    expect_details(META_TOPIC_UPDATE,
        (struct meta_row){ .table = META_TABLE_TOPIC,
            .topic = { .max_send_tps = CAPACITY_TPS_NONE, .lite_ttl_ms = META_LITE_TTL_NONE } },
        "max-send-tps=none lite-ttl=never", NULL);
    expect_details(
        META_TOPIC_MIRROR, (struct meta_row){ .table = META_TABLE_TOPIC }, "mirror=none", NULL);
    expect_details(META_GROUP_UPDATE,
        (struct meta_row){ .table = META_TABLE_GROUP,
            .group = { .fifo = true,
                .retry = META_RETRY_FIXED,
                .retry_fixed_ms = 10000,
                .mirror_id = 77 } },
        "order=fifo retry=fixed:10s paused=false", NULL);
    expect_details(META_INSTANCE_UPDATE,
        (struct meta_row){ .table = META_TABLE_INSTANCE,
            .instance = { .retention_ms = 7200000,
                .capacity = { .mode = CAPACITY_RESERVED,
                    .policy = CAPACITY_STANDARD,
                    .ratio = 250 },
                .max_storage_bytes = UINT64_MAX,
                .spare_broker = META_SPARE_OFF,
                .delay_levels = BYTES_LITERAL("1s 5m"),
                .mirrored_settings = 21 } },
        "retention=2h mode=reserved policy=standard ratio=0.25 max-storage=default "
        "spare-broker=false delay-levels=\"1s 5m\"",
        NULL);
    expect_details(
        META_USER_UPDATE, (struct meta_row){ .table = META_TABLE_USER }, "admin=false", "admin=0");
    expect_details(META_USER_MIRROR,
        (struct meta_row){
            .table = META_TABLE_USER, .user = { .is_admin = true, .mirror_source = 99 } },
        "admin=true", NULL);
    expect_details(META_SHARD_ACCEPT_LOSS,
        (struct meta_row){ .table = META_TABLE_SEGMENT,
            .segment = { .id = { .shard = { 9 }, .seq = 2 },
                .lost_first = 4,
                .lost_end = META_LOST_ALL,
                .lost_without = 6 } },
        "segment=2 lost-blocks=4-end replicas-down=2", NULL);
    expect_details(META_NODE_MARK,
        (struct meta_row){ .table = META_TABLE_NODE, .node = { .mark = META_MARK_DRAIN } }, "drain",
        "drain");
}
