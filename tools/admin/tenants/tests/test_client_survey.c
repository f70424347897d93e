/* Goal: the answers of several nodes give each queue its consumers and each topic its producers.
 * Method: answers in memory, and a view with the topic `orders`, which has three queues. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "tools/admin/tenants/admin_group_query.h"

#define CLASSIC(id)                                                                                \
    "{\"clientId\":\"" id "\",\"protocol\":\"classic\",\"subscriptions\":[{\"topic\":\"orders\"}]" \
    "}"
#define GRPC(state) "{\"protocol\":\"grpc\"," state ",\"subscriptions\":[{\"topic\":\"orders\"}]}"

static struct mem mem;
static struct client_survey survey;

static void begin(void)
{
    mem_init(&mem, 0);
    client_survey_init(&survey, &mem);
}

static void end(void)
{
    client_survey_deinit(&survey);
    mem_deinit(&mem);
}

TestSuite(client_survey, .init = begin, .fini = end);

/* Adds the answer of a node with one client. */
static void add(const char *id, uint32_t queue, uint64_t idle_ms, bool is_broadcast)
{
    uint8_t bytes[128];
    struct writer out = writer_make(bytes, sizeof(bytes));

    topic_clients_begin(&out);
    topic_clients_add(&out, &(struct topic_client){ .is_classic = true,
                                .is_broadcast = is_broadcast,
                                .topic = { 7 },
                                .queue = queue,
                                .idle_ms = idle_ms,
                                .client_id = bytes_from_text(id),
                                .address = BYTES_LITERAL("10.0.0.1:5") });
    cr_assert_eq(client_survey_add(&survey, writer_slice(&out)), STATUS_OK);
}

/* `wanted` has each queue's state and its consumers. A star marks a lock. */
static void expect(const char *group, const char *wanted)
{
    static struct admin admin = { .mem = &mem };
    static struct admin_meta meta = { .admin = &admin,
        .instance = { .id = { 1 }, .shard_count = 1 } };
    static struct meta_row row = { .table = META_TABLE_TOPIC };
    char error[JSON_ERROR_BYTES], found[256] = "";
    struct json_value *object;

    row.topic = (struct meta_topic){
        .id = { 7 }, .instance = { 1 }, .name = BYTES_LITERAL("orders"), .queue_count = 3
    };
    meta.view = (struct admin_view){ .rows = &row, .count = 1 };
    cr_assert_eq(json_parse(bytes_from_text(group), &object, error), STATUS_OK, "%s", error);
    struct json_value *rows =
        admin_group_queues_json(&(struct admin_group_query){ .meta = &meta }, object, &survey);
    for (size_t i = 0; i < json_count(rows); i++) {
        const struct json_value *consumers = json_get(json_at(rows, i), "consumers");

        (void)text_format(found + strlen(found), sizeof(found) - strlen(found), "%s%s",
            i == 0 ? "" : ", ", json_get_text(json_at(rows, i), "state", ""));
        for (size_t k = 0; k < json_count(consumers); k++)
            (void)text_format(found + strlen(found), sizeof(found) - strlen(found), " %s%s",
                json_get_text(json_at(consumers, k), "clientId", "-"),
                json_get_bool(json_at(consumers, k), "locked", false) ? "*" : "");
    }
    cr_expect_str_eq(found, wanted, "found \"%s\", not \"%s\"", found, wanted);
    json_release(rows);
    json_release(object);
}

Test(client_survey, the_last_pull_holds_a_queue)
{
    expect("{}", "");
    expect("{\"members\":[" CLASSIC("a") "]}", "unassigned, unassigned, unassigned");
    add("a", 0, 900, false);
    add("a", 2, 900, false);
    expect("{}", "held a, unassigned, held a");
    add("b", 2, 100, false);
    add("c", 2, TOPIC_CLIENTS_NEVER, false);
    expect("{}", "held a, unassigned, held b");
    survey.failure = STATUS_TIMEOUT;
    expect("{}", "held a, unknown, held b");
}

Test(client_survey, a_lock_counts_while_its_owner_is_a_member)
{
    add("b", 0, 1, false);
    add("b", 2, 1, false);
    expect(
        "{\"members\":[" CLASSIC("a") "],\"locks\":["
                                      "{\"topic\":\"orders\",\"queue\":0,\"clientId\":\"a\"},"
                                      "{\"topic\":\"orders\",\"queue\":1,\"clientId\":\"gone\"}]}",
        "held a*, unassigned, held b");
}

Test(client_survey, each_broadcasting_consumer_is_listed_once)
{
    add("b", 0, 5, true);
    add("a", 0, 9, true);
    add("b", 0, 7, true);
    expect("{}", "broadcast a b, unassigned, unassigned");
}

Test(client_survey, grpc_consumers_share_all_queues_until_they_are_gone)
{
    add("a", 1, 5, false);
    expect("{\"members\":[" GRPC("\"connected\":true") "]}", "shared, held a, shared");
    expect("{\"members\":[" GRPC("\"silentMs\":5") "]}", "shared, held a, shared");
    expect("{\"members\":[" GRPC("\"language\":\"C\"") "]}", "unassigned, held a, unassigned");
    expect("{\"members\":[" GRPC("\"silentMs\":60000") "]}", "unassigned, held a, unassigned");
}

Test(client_survey, a_producer_at_two_nodes_is_one_producer)
{
    add("p", 0, 900, false);
    add("", 0, 1, false);
    add("p", 0, 20, false);
    struct json_value *list = client_survey_producers_json(&survey);
    cr_expect_eq(json_count(list), 2);
    cr_expect(json_is_nothing(json_get(json_at(list, 0), "clientId")));
    cr_expect_eq(json_get_u64(json_at(list, 1), "idleMs", 0), 20);
    json_release(list);
}

Test(client_survey, a_full_answer_is_cut_and_a_damaged_one_adds_nothing)
{
    uint8_t bytes[40];
    struct writer out = writer_make(bytes, sizeof(bytes));

    topic_clients_begin(&out);
    for (unsigned i = 0; i < 2; i++)
        topic_clients_add(&out, &(struct topic_client){ .topic = { 7 } });
    cr_expect_eq(client_survey_add(&survey, bytes_make(bytes, out.used_bytes - 1)), STATUS_CORRUPT);
    cr_expect_eq(client_survey_add(&survey, BYTES_NONE), STATUS_CORRUPT);
    cr_expect(client_survey_is_complete(&survey));
    cr_expect_eq(client_survey_add(&survey, writer_slice(&out)), STATUS_OK);
    cr_expect_eq(survey.count, 1);
    cr_expect_not(client_survey_is_complete(&survey));
}
