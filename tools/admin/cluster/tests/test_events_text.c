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
    expect(record, AT "ann           OK         topic_update shop/orders  queue_count=10");
    record.subject = BYTES_LITERAL("a\n\033[2J");
    record.status = STATUS_INVALID;
    record.detail.size_bytes--;
    expect(record, AT "ann           INVALID    topic_update shop/a??[2J");
    record = (struct events_record){ .type = META_TOPIC_ENSURE,
        .subject = row.topic.name,
        .instance = BYTES_LITERAL("shop"),
        .detail = writer_slice(&out),
        .user = BYTES_LITERAL("deploy") };
    expect(record, AT "user:deploy   OK         topic_ensure shop/orders  queue_count=10");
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
        AT "ann           OK         instance_update shop  auto_create_topics=0 broker_name=b");
}
