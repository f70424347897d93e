/* Goal: `message show`, `query` and `story` tell what the shards have, and say exactly when that is
 * not all. Method: a compute node of our own in clear, whose shards answer from a list. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "net/proto/ask.h"
#include "net/proto/lite.h"
#include "net/rpc/rpc_server.h"
#include "tools/admin/messages/admin_message.h"
#include "tools/admin/messages/admin_search.h"
#include "tools/admin/tests/args_fixture.h"
#include "tools/api/api_call.h"
#include "tools/tidectl/tool_commands.h"

#define SHARDS     2u
#define HOUR_MS    UINT64_C(3600000)
#define STORED_MAX 80u

static struct admin admin = { .host = { .run = env_uv_run, .stop = env_uv_stop } };
static struct admin_meta meta;
static struct meta_row rows[5];
static struct rpc_server *server;
static char address[32], said[1 << 16];

static struct stored {
    uint32_t shard;
    uint64_t position;
    struct record record;
} stored[STORED_MAX];
static uint32_t stored_count;
static enum status statuses[SHARDS];
static uint64_t endless_ms; /* shard 0 has a further step, and has come to this time; 0: it ends */
static bool is_step_cut;    /* the time ends during that further step, and not before it */
static unsigned unanswered_step; /* counted from 1; the node gives no answer in time; 0: none */

/* A search finds them in the order of these calls. */
static void store(uint32_t shard, uint64_t hour, enum record_type type, const char *id)
{
    const struct topic_id topic = { 5 };

    cr_assert_lt(stored_count, STORED_MAX);
    stored[stored_count++] = (struct stored){ shard, hour,
        { .type = type,
            .time_ms = hour * HOUR_MS,
            .message = { .message_id = bytes_from_text(id),
                .topic = type == RECORD_TIMER ? topic_timers(topic) : topic,
                .offset = hour,
                .store_time_ms = hour * HOUR_MS,
                .delivery_time_ms = 100 * HOUR_MS,
                .body = BYTES_LITERAL("x") } } };
}

static void page_write(struct writer *page, uint32_t shard, const struct search_query *query)
{
    for (uint32_t i = 0; i < stored_count; i++) {
        uint64_t time_ms = stored[i].record.message.store_time_ms;
        uint8_t bytes[256];
        struct writer record = writer_make(bytes, sizeof(bytes));

        if (record_has_message(stored[i].record.type) == (query->by == SEARCH_BY_PLACE))
            continue;
        if (shard == 0 && time_ms < endless_ms && query->to_ms == 0)
            continue; /* the search has not come so far */
        if (stored[i].shard != shard || time_ms < query->from_ms ||
            (query->to_ms != 0 && time_ms > query->to_ms))
            continue;
        record_encode(&record, &stored[i].record);
        search_hit_encode(page,
            &(struct search_hit){
                .position = stored[i].position, .body_bytes = 1, .record = writer_slice(&record) });
    }
    if (shard != 0 || endless_ms == 0 || (query->to_ms != 0 && query->to_ms <= endless_ms)) {
        search_end_encode(page, &(struct search_effort){ 0 }, NULL);
        return;
    }
    if (!is_step_cut)
        admin.end_ns = env_now_ns(admin.env); /* the step has used up the command's time */
    search_reach_encode(page, &(struct search_reach){ 9, { 5, 0 }, endless_ms });
    search_end_encode(page, &(struct search_effort){ 0 }, &(struct search_cursor){ .end = 5 });
}

static void on_ask(struct rpc_request *request, UNUSED void *context)
{
    static uint8_t all[1 << 16], one[1 << 15];
    struct writer out = writer_make(all, sizeof(all));
    struct ask_request asked;
    struct search_query query;

    cr_assert_eq(ask_request_decode(request->payload, &asked), STATUS_OK);
    cr_assert_eq(search_query_decode(asked.bytes, &query), STATUS_OK);
    if (unanswered_step == 1 || (unanswered_step == 2 && query.cursor.size_bytes > 0)) {
        admin.end_ns = env_now_ns(admin.env);
        rpc_request_answer(request, STATUS_TIMEOUT, BYTES_NONE);
        return;
    }
    if (is_step_cut && query.cursor.size_bytes > 0) {
        admin.end_ns = env_now_ns(admin.env);
        statuses[0] = STATUS_TIMEOUT;
    }
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        struct writer page = writer_make(one, sizeof(one));

        if (asked.shard != shard && asked.shard != ASK_EVERY_SHARD)
            continue;
        if (statuses[shard] == STATUS_OK)
            page_write(&page, shard, &query);
        ask_answer_encode(
            &out, &(struct ask_answer){ shard, statuses[shard], writer_slice(&page) });
    }
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

static void set_up(void)
{
    struct env_address at;
    uint32_t pid;

    admin.timeout_ms = 600000;
    cr_assert_eq(
        env_uv_create(&(struct env_uv_options){ .log_level = LOG_ERROR }, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    admin.service = &meta;
    const struct rpc_server_options options = { .env = admin.env,
        .address = { .host = "127.0.0.1" } };
    cr_assert_eq(rpc_server_open(&options, &server, &pid), STATUS_OK);
    rpc_server_handle(server, ASK_OPERATOR, UINT32_MAX, on_ask, NULL);
    rpc_server_address(server, &at);
    cr_assert(text_format(address, sizeof(address), "127.0.0.1:%u", at.port));
    rows[0] = (struct meta_row){ .table = META_TABLE_CLUSTER, .cluster = { .format = ASK_FORMAT } };
    rows[1] = (struct meta_row){ .table = META_TABLE_NODE,
        .node = { .role = META_ROLE_COMPUTE,
            .state = META_NODE_ACTIVE,
            .rpc = bytes_from_text(address) } };
    rows[2] = (struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .id = { 5 }, .instance = { 1 }, .name = BYTES_LITERAL("orders") } };
    rows[3] = (struct meta_row){ .table = META_TABLE_GROUP,
        .group = { .id = { 7 }, .instance = { 1 }, .name = BYTES_LITERAL("billing") } };
    rows[4] = (struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 }, .name = BYTES_LITERAL("default") } };
    meta = (struct admin_meta){ .admin = &admin,
        .view = { .rows = rows, .count = ARRAY_COUNT(rows) },
        .instance = rows[4].instance };
}

static void on_closed(UNUSED void *context)
{
    admin_wake(&admin);
}

static void tear_down(void)
{
    for (uint32_t i = 0; i < meta.peer_count; i++) {
        rpc_client_close(meta.peers[i].client, on_closed, NULL);
        (void)admin_wait(&admin, 0);
    }
    rpc_server_close(server, on_closed, NULL);
    (void)admin_wait(&admin, 0);
    mem_free(admin.mem, meta.peer_answer);
    env_uv_destroy(admin.env); /* asserts that no memory is left */
}

TestSuite(message_find, .init = set_up, .fini = tear_down);

/* What it prints and says is in `said`. */
static int run(const char *verb, const char *line)
{
    const struct tool_command *command = tool_commands_find("message", verb);
    static struct admin_args args;
    char words[128], *argv[8], *rest;
    int argc = 0, out = dup(STDOUT_FILENO), err = dup(STDERR_FILENO);
    FILE *file = tmpfile();

    cr_assert(text_copy(words, sizeof(words), bytes_from_text(line)));
    for (char *word = strtok_r(words, " ", &rest); word; word = strtok_r(NULL, " ", &rest))
        argv[argc++] = word;
    admin.command = command->declared;
    args_from(&args, admin.command->flags, NULL, argc, (const char *const *)argv);
    cr_assert(dup2(fileno(file), STDOUT_FILENO) >= 0 && dup2(fileno(file), STDERR_FILENO) >= 0);
    tool_attach(&admin);
    int code = tool_commands_perform(&admin, command, &args);
    tool_report(&admin);
    cr_assert_eq(fflush(stdout), 0);
    cr_assert(dup2(out, STDOUT_FILENO) >= 0 && dup2(err, STDERR_FILENO) >= 0);
    ssize_t got = pread(fileno(file), said, sizeof(said) - 1, 0);
    said[got > 0 ? got : 0] = 0;
    cr_assert(fclose(file) == 0 && close(out) == 0 && close(err) == 0);
    return code;
}

#define SAYS(text)  cr_expect_not_null(strstr(said, text), "%s", said)
#define LACKS(text) cr_expect_null(strstr(said, text), "%s", said)

Test(message_find, a_shard_that_does_not_answer_hides_only_its_own)
{
    store(1, 1, RECORD_MESSAGE, "ID1");
    statuses[0] = STATUS_UNAVAILABLE;
    cr_expect_eq(run("show", "ID1"), ADMIN_UNREACHABLE);
    SAYS("default-s1");
    SAYS("default-s0 did not answer in time, so something may be missing");
    cr_expect_eq(run("story", "ID1"), ADMIN_UNREACHABLE);
    SAYS("to orders, queue 0, offset 1");
    cr_expect_eq(run("query", "--key k"), ADMIN_UNREACHABLE);
    SAYS("ID1");

    statuses[1] = STATUS_TIMEOUT;
    cr_expect_eq(run("show", "ID1"), ADMIN_UNREACHABLE);
    SAYS("2 shards");
    LACKS("no message has this id");
    statuses[0] = STATUS_CORRUPT;
    cr_expect_eq(run("show", "ID1"), (int)admin_code_of(STATUS_CORRUPT));
}

static int run_out_of_time(const char *verb, const char *line)
{
    admin.end_ns = 0;
    endless_ms = 3 * HOUR_MS;
    return run(verb, line);
}

Test(message_find, a_search_that_runs_out_of_time_says_how_to_continue)
{
    cr_expect_eq(run_out_of_time("show", "ID1"), ADMIN_UNREACHABLE);
    SAYS("the search ran out of time");
    SAYS("--time earliest..1970-01-01T03:00:00.000Z");
    LACKS("no message");
    cr_expect_eq(run_out_of_time("query", "orders --time earliest"), ADMIN_UNREACHABLE);
    SAYS("--time 1970-01-01T03:00:00.000Z;");

    store(1, 4, RECORD_MESSAGE, "ID1");
    cr_expect_eq(run_out_of_time("query", "--key k"), ADMIN_UNREACHABLE);
    SAYS("ID1");
    SAYS("the search ran out of time");
    rows[0].cluster.format = FORMAT_READS;
    meta.instance.shard_count = SHARDS;
    cr_expect_eq(run_out_of_time("query", "--key k --newest"), ADMIN_DONE);
    SAYS("ID1");
    SAYS("has looked back to 1970-01-01T03:00:00.000Z; to continue, add --before");
}

#define REST "--time earliest..1970-01-01T03:00:00.000Z"

Test(message_find, a_story_continues_in_the_range_that_its_timeout_names)
{
    store(0, 1, RECORD_MESSAGE, "ID1");
    cr_expect_eq(run_out_of_time("story", "ID1"), ADMIN_UNREACHABLE);
    SAYS(REST);
    LACKS("no message");
    /* The send is found, and then the time ends in the search for its events. */
    cr_expect_eq(run_out_of_time("story", "ID1 " REST), ADMIN_UNREACHABLE);
    SAYS("to orders, queue 0, offset 1");
    SAYS("the state in each group is not known");
    LACKS("to continue");
}

Test(message_find, the_range_that_continues_a_story_includes_the_send)
{
    store(1, 9, RECORD_MESSAGE, "ID1");
    cr_expect_eq(run_out_of_time("story", "ID1"), ADMIN_UNREACHABLE);
    SAYS("--time 1970-01-01T08:00:00.000Z..1970-01-01T09:00:00.000Z");
}

Test(message_find, a_step_that_the_limit_interrupts_can_be_continued)
{
    is_step_cut = true;
    cr_expect_eq(run_out_of_time("show", "ID1"), ADMIN_UNREACHABLE);
    SAYS(REST);
    LACKS("did not answer");
}

Test(message_find, a_step_without_any_answer_also_says_that_the_time_ran_out)
{
    rows[0].cluster.format = FORMAT_READS;
    is_step_cut = true;
    unanswered_step = 1;
    cr_expect_eq(run_out_of_time("query", "--key k"), ADMIN_UNREACHABLE);
    SAYS("the search ran out of time");
    SAYS("raise --timeout");
    unanswered_step = 2;
    cr_expect_eq(run_out_of_time("query", "--key k --newest"), ADMIN_DONE);
    SAYS("to continue, add --before");
}

Test(message_find, a_change_names_no_range_that_would_hide_its_messages)
{
    rows[0].cluster.format = FORMAT_READS;
    cr_expect_eq(run_out_of_time("dlq", "resend billing ID1"), ADMIN_UNREACHABLE);
    SAYS(REST);
    cr_expect_eq(run_out_of_time("dlq", "resend billing ID1 ID2"), ADMIN_UNREACHABLE);
    LACKS("to continue");

    admin.is_dry_run = true;
    store(0, 1, RECORD_TIMER, "ID1");
    stored[0].record.message.delivery_time_ms = env_wall_ms(admin.env) + HOUR_MS;
    cr_expect_eq(run_out_of_time("recall", "orders ID1 --instance default"), ADMIN_UNREACHABLE);
    SAYS(REST);
    cr_expect_eq(run_out_of_time("recall", "orders ID1 --instance default " REST), ADMIN_DONE);
    store(1, 9, RECORD_TIMER, "ID1");
    cr_expect_eq(run_out_of_time("recall", "orders ID1 --instance default"), ADMIN_UNREACHABLE);
    LACKS("to continue");
}

/* Serves a route below the message ID1 for a user. Returns the members that its error gets. */
static struct json_value *request_out_of_time(const char *below, const char *query, bool *is_found)
{
    struct api_call call = {
        .admin = &admin, .instance = "default", .subject = "ID1", .caller.sees_all = true
    };
    struct json_value *error = json_make_object();
    char head[256], why[API_REQUEST_WHY_BYTES];
    struct arena arena;
    bool has_path;

    admin.end_ns = 0;
    endless_ms = 3 * HOUR_MS;
    arena_init(&arena, admin.mem, API_REQUEST_ARENA_BYTES);
    cr_assert(text_format(head, sizeof(head),
        "{\"method\":\"GET\",\"path\":\"/api/v1/instances/default/messages/ID1%s\","
        "\"query\":%s,\"user\":\"u\",\"actor\":\"u\",\"peer\":\"::1\"}\n",
        below, query));
    cr_assert_eq(api_request_parse(&arena, bytes_from_text(head), &call.request, why), STATUS_OK);
    call.route = api_route_find(&call.request, &has_path);
    cr_assert_eq(api_route_check(call.route, &call.request, why), STATUS_OK, "%s", why);
    cr_expect_neq(call.route->handle(&call), ADMIN_NOT_FOUND);
    api_call_put_rest(&call, error);
    *is_found = call.answer != NULL || call.download.base != NULL;
    json_release(call.answer);
    mem_free(admin.mem, (void *)(uintptr_t)call.download.base);
    arena_deinit(&arena);
    return error;
}

Test(message_find, the_api_gives_a_user_the_parameter_that_continues_a_search_by_id)
{
    static const char *const routes[] = { "", "/story", "/body" };

    store(0, 1, RECORD_MESSAGE, "ID1");
    for (size_t i = 0; i < ARRAY_COUNT(routes); i++) {
        bool is_found;
        struct json_value *error = request_out_of_time(routes[i], "{}", &is_found);
        char *query = json_print(admin.mem, json_get(error, "continue"), JSON_STYLE_WIRE);

        cr_expect_not(is_found);
        cr_expect_str_eq(json_get_text(error, "error", ""), ADMIN_SEARCH_LATE);
        cr_expect_str_eq(query, "{\"until\":\"1970-01-01T03:00:00.000Z\"}");
        json_release(request_out_of_time(routes[i], query, &is_found));
        cr_expect(is_found, "%s", routes[i]);
        mem_free(admin.mem, query);
        json_release(error);
    }
}

/* A resend that did not know what was resent before would do it twice. */
Test(message_find, other_searches_need_every_shard)
{
    struct admin_search search = { .meta = &meta,
        .what = "group g",
        .shard = ASK_EVERY_SHARD,
        .query = { .by = SEARCH_BY_TIME, .topic = { 5 }, .hit_max = 1 } };

    statuses[1] = STATUS_UNAVAILABLE;
    cr_expect_eq(admin_search_run(&search), ADMIN_UNREACHABLE);
}

Test(message_find, a_limit_counts_messages_and_not_their_records)
{
    store(0, 1, RECORD_TIMER, "ID1");
    store(0, 3, RECORD_DUE, "ID1");
    store(0, 4, RECORD_DUE, "ID2");
    store(0, 2, RECORD_TIMER, "ID2");
    store(0, 5, RECORD_TIMER, "ID3");
    cr_expect_eq(run("query", "--key k --limit 3"), ADMIN_DONE);
    SAYS("ID1      1970-01-01T03");
    SAYS("ID2      1970-01-01T04");
    SAYS("ID3      1970-01-01T05");
    LACKS("there are more");
    cr_expect_eq(run("query", "--key k --limit 2"), ADMIN_DONE);
    LACKS("ID3");
    SAYS("there are more");
}

Test(message_find, a_timer_is_shown_as_waiting_or_recalled)
{
    store(0, 1, RECORD_TIMER, "ID1");
    stored[0].record.message.delivery_time_ms = env_wall_ms(admin.env) + 100 * HOUR_MS;
    cr_expect_eq(run("show", "ID1"), ADMIN_DONE);
    SAYS("state          waiting");
    store(0, 2, RECORD_RECALL, "");
    stored[1].record.timer_end = (struct record_timer_end){ .topic = { 5 }, .number = 1 };
    cr_expect_eq(run("show", "ID1"), ADMIN_DONE);
    SAYS("state          recalled");
    cr_expect_eq(run("query", "--key k"), ADMIN_DONE);
    SAYS("recalled");
}

Test(message_find, a_timer_of_a_deleted_topic_does_not_wait)
{
    store(0, 1, RECORD_TIMER, "ID1");
    stored[0].record.message.delivery_time_ms = env_wall_ms(admin.env) + 100 * HOUR_MS;
    cr_expect_eq(run("story", "ID1"), ADMIN_DONE);
    LACKS("deleted");
    rows[2].topic.id.value = 6; /* a new topic has the name */
    cr_expect_eq(run("show", "ID1"), ADMIN_DONE);
    SAYS("state          topic-deleted");
    cr_expect_eq(run("story", "ID1"), ADMIN_DONE);
    SAYS("its topic was deleted later");
    SAYS("no group can receive the message");
}

/* The shards give no standing, as after the lite topic's TTL. */
Test(message_find, a_lite_topic_is_named_and_may_have_expired)
{
    store(0, 1, RECORD_MESSAGE, "ID1");
    stored[0].record.message.message_type = META_TOPIC_LITE;
    stored[0].record.message.queue = LITE_QUEUE_FIRST;
    stored[0].record.message.lite_topic = BYTES_LITERAL("chat-1");
    cr_expect_eq(run("query", "--key k"), ADMIN_DONE);
    SAYS(" lite:chat-1 ");
    stored[stored_count++] = (struct stored){ 0, 2,
        { .type = RECORD_DELIVERY,
            .consume = { .group = { 7 },
                .topic = { 5 },
                .queue = LITE_QUEUE_FIRST,
                .count = 1,
                .entries = { { 1, 1 } } } } };
    cr_expect_eq(run("story", "ID1"), ADMIN_DONE);
    SAYS("delivered");
    SAYS("The message's lite topic has expired");
}

/* The first two are one message, which died again after a reset. The third only shares its id. */
Test(message_find, a_message_with_two_dead_letters_is_resent_once)
{
    const struct group_id group = { 7 };

    for (uint64_t i = 0; i < 3; i++) {
        store(0, 1 + i, RECORD_MOVE, "ID1");
        stored[i].record.message.topic = topic_dead(group);
        stored[i].record.move = (struct record_receipt){ group, { 5 }, 0, 0, 1 };
    }
    stored[2].record.message.body = BYTES_LITERAL("y");
    admin.is_dry_run = true;
    cr_expect_eq(run("dlq", "resend billing --all"), ADMIN_DONE);
    SAYS("would resend 2 dead letters");
    SAYS("1 were skipped");
}

Test(message_find, show_says_when_it_leaves_copies_out)
{
    for (uint64_t hour = 1; hour <= 64; hour++)
        store(0, hour, RECORD_DUE, "ID1");
    cr_expect_eq(run("show", "ID1"), ADMIN_DONE);
    LACKS("are not shown");
    store(0, 65, RECORD_DUE, "ID1");
    cr_expect_eq(run("show", "ID1"), ADMIN_DONE);
    SAYS("are not shown");
}

Test(message_find, a_story_goes_on_behind_the_time_of_its_send)
{
    store(0, 100, RECORD_DUE, "ID1");
    store(0, 2, RECORD_TIMER, "ID1");
    cr_expect_eq(run("story", "ID1 --time 1970-01-01T01:00:00Z..1970-01-01T03:00:00Z"), ADMIN_DONE);
    SAYS("to be delivered at");
    SAYS("now in orders");
    SAYS("not in a queue that any group has started to read");
    cr_expect_eq(run("story", "ID1 --time ..1970-01-01T01:00:00Z"), ADMIN_NOT_FOUND);
    SAYS("no message in this time range has this id");
}

Test(message_find, an_operation_returns_what_it_found_together_with_its_failure)
{
    struct json_value *result;
    struct admin_args args;
    struct bytes body;

    store(1, 1, RECORD_MESSAGE, "ID1");
    statuses[0] = STATUS_UNAVAILABLE;
    args_from(&args, admin_message_show.flags, NULL, 1, (const char *const[]){ "ID1" });
    cr_expect_eq(admin_command_run(&admin, &admin_message_show, &args, &result), ADMIN_UNREACHABLE);
    cr_expect_eq(json_count(json_get(result, "messages")), 1);
    cr_expect_not_null(strstr(admin.error.text, "default-s0 did not answer"));
    json_release(result);

    cr_expect_eq(admin_message_body(&admin, &args, &body), ADMIN_DONE);
    cr_expect(bytes_equal(body, BYTES_LITERAL("x")));
    mem_free(admin.mem, (void *)(uintptr_t)body.base);
}
