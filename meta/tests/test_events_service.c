/* The audit as a client of a metadata node reads it. */
#include "meta/tests/meta_desk.h"
#include "net/proto/events.h"

#define RECORDS_MAX 2048

static struct events_record records[RECORDS_MAX]; /* without their slices */
static uint32_t record_count, page_count;
static uint8_t has_more;

static void on_page(struct meta_client_call *call)
{
    struct reader page = { call->result };

    if (call->status == STATUS_OK)
        cr_assert_eq(reader_u8(&page, &has_more), STATUS_OK);
    while (
        call->status == STATUS_OK && events_page_next(&page, &records[record_count]) == STATUS_OK)
        record_count++;
    page_count++;
    on_done(call);
}

static enum status read_audit(struct meta_fixture *fixture, uint64_t since_ms, uint64_t index)
{
    record_count = page_count = 0;
    do {
        const struct events_request request = { EVENTS_AUDIT,
            record_count == 0 ? 0 : records[record_count - 1].key, since_ms, index, BYTES_NONE };
        uint8_t bytes[32];
        struct writer out = writer_make(bytes, sizeof(bytes));

        events_request_encode(&out, &request);
        struct call call = { .meta = { .method = EVENTS_READ,
                                 .payload = writer_slice(&out),
                                 .deadline_ns = env_now_ns(fixture->client_env) + 1000000000u,
                                 .done = on_page } };
        meta_client_call(fixture->meta, &call.meta);
        TRY(call_wait(fixture, &call));
    } while (has_more != 0);
    return STATUS_OK;
}

static enum status as_operator(struct meta_fixture *fixture, struct meta_command wanted)
{
    wanted.caller = meta_fixture_uuid(0x0A);
    return command(fixture, wanted);
}

/* Goal: refusals before the log are in it too, and all of it outlives a power cut. */
Test(events_service, refusals_are_noted)
{
    const struct meta_command region = { .type = META_CLUSTER_REGION,
        .row = { .table = META_TABLE_CLUSTER, .cluster = { .region = BYTES_LITERAL("moon") } } };
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 1);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(as_operator(&fixture, region), STATUS_INVALID);
    cr_assert_eq(answer.index, 0);
    cr_assert_eq(as_operator(&fixture, meta_fixture_instance("shop", 1)), STATUS_OK);
    meta_fixture_crash(&fixture);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(read_audit(&fixture, 0, answer.index), STATUS_OK);
    cr_assert_eq(record_count, 2);
    cr_assert_eq(records[0].type, META_CLUSTER_REGION);
    cr_assert_eq(records[0].status, STATUS_INVALID);
    cr_assert_eq(records[1].index, answer.index);
    cr_assert_neq(read_audit(&fixture, 0, answer.index + 1000), STATUS_OK, "it is behind");
    meta_fixture_deinit(&fixture);
}

Test(events_service, pages_and_a_time)
{
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 2);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    for (unsigned i = 0; i < 700; i++) {
        run_ms(&fixture, i == 600 ? 1000 : 0);
        cr_assert_eq(as_operator(&fixture, meta_fixture_instance("shop", 1)), STATUS_OK);
    }
    cr_assert_eq(read_audit(&fixture, 0, 0), STATUS_OK);
    cr_assert_eq(record_count, 700);
    cr_assert_gt(page_count, 1);
    cr_assert_eq(read_audit(&fixture, records[600].time_ms, 0), STATUS_OK);
    cr_assert_eq(record_count, 100);
    meta_fixture_deinit(&fixture);
}
