/* The metadata client against servers that misbehave in the simulated backend: it finds the leader,
 * repeats what is safe with the same request id, says when it is uncertain, and keeps its watch
 * going. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "net/rpc/rpc_server.h"
#include "net/rpc/meta_client.h"

#define SERVERS 2

enum mood { /* of one server, for the next calls */
    ANSWERS,
    NOT_LEADING,  /* names the other one */
    SILENT,       /* takes and never answers */
    BREAKS,       /* closes everything in the middle of it */
    RUBBISH,      /* an answer that cannot be read */
    REFUSES,      /* CONFLICT with a sentence */
    UNAVAILABLE_, /* nothing happened, come again */
    FULL_,
};

struct server {
    struct env_sim_node *node;
    struct env *env;
    struct rpc_server *rpc;
    enum mood mood;
    unsigned count; /* commands that came */
    uint8_t request[16];
    bool repeats; /* the last two had one request id */
    uint64_t watch_from, watch_history;
    unsigned watch_count;
    bool is_later; /* its rows are of a later version */
    struct rpc_request *watch;
};

struct fixture {
    struct env_sim_world *world;
    struct server servers[SERVERS];
    struct env_sim_node *client;
    struct env *env;
    struct meta_client *meta;
    bool is_closed;
    /* the watch */
    unsigned begins, rows;
    uint64_t index;
    bool is_there;
};

struct call {
    struct meta_client_call meta;
    struct fixture *fixture;
    bool is_done;
    char text[64];
};

static void answer_ok(struct rpc_request *request)
{
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));

    meta_answer_encode_begin(&out, 42, BYTES_LITERAL("done"), 0);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

static void on_dropped(struct rpc_request *request)
{
    rpc_request_answer(request, STATUS_CANCELLED, BYTES_NONE);
}

static void refuse(struct rpc_request *request, enum status status, const char *text)
{
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));

    meta_answer_encode_begin(&out, 0, bytes_from_text(text), 0);
    rpc_request_answer(request, status, writer_slice(&out));
}

static void on_command(struct rpc_request *request, void *context)
{
    struct server *server = (struct server *)context;
    struct reader in = { request->payload };
    struct meta_command command;

    cr_assert_eq(meta_command_decode(&in, &command), STATUS_OK);
    server->repeats = memcmp(server->request, command.request, 16) == 0;
    memcpy(server->request, command.request, 16);
    server->count++;
    switch (server->mood) {
    case ANSWERS:
        answer_ok(request);
        return;
    case NOT_LEADING:
        rpc_request_answer(request, STATUS_NOT_LEADER, BYTES_LITERAL("s1:1"));
        return;
    case SILENT:
        request->on_cancel = on_dropped;
        return;
    case BREAKS:
        server->mood = ANSWERS;
        env_sim_node_kill(server->node);
        return;
    case RUBBISH:
        server->mood = ANSWERS;
        rpc_request_answer(request, STATUS_OK, BYTES_LITERAL("rubbish"));
        return;
    case REFUSES:
        refuse(request, STATUS_CONFLICT, "no");
        return;
    case UNAVAILABLE_:
        server->mood = ANSWERS;
        refuse(request, STATUS_UNAVAILABLE, "soon");
        return;
    case FULL_:
        refuse(request, STATUS_FULL, "full");
        return;
    }
}

static void watch_gone(struct rpc_request *request)
{
    ((struct server *)request->context)->watch = NULL;
    rpc_request_answer(request, STATUS_CANCELLED, BYTES_NONE);
}

static void on_watch(struct rpc_request *request, void *context)
{
    struct server *server = (struct server *)context;
    struct reader in = { request->payload };
    struct meta_watch_request wanted;

    cr_assert_eq(meta_watch_request_decode(&in, &wanted), STATUS_OK);
    cr_assert(wanted.with_secrets);
    server->watch_from = wanted.from_index;
    server->watch_history = wanted.history;
    server->watch_count++;
    server->watch = request;
    request->context = server;
    request->on_cancel = watch_gone;
}

static void server_start(struct fixture *fixture, unsigned i)
{
    struct server *server = &fixture->servers[i];
    struct rpc_server_options options = { .address = { .port = 1 } };

    memcpy(options.address.host, i == 0 ? "s0" : "s1", 3);
    server->env = env_sim_node_start(server->node);
    server->watch = NULL;
    options.env = server->env;
    uint32_t pid;
    cr_assert_eq(rpc_server_open(&options, &server->rpc, &pid), STATUS_OK);
    rpc_server_handle(server->rpc, META_COMMAND, UINT32_MAX, on_command, server);
    rpc_server_handle(server->rpc, META_WATCH, UINT32_MAX, on_watch, server);
}

static void init(struct fixture *fixture, unsigned addresses)
{
    struct env_sim_options options;
    struct meta_client_options meta = { .address_count = addresses };

    memset(fixture, 0, sizeof(*fixture));
    env_sim_options_default(&options, 5);
    options.log_level = LOG_ERROR;
    fixture->world = env_sim_create(&options);
    fixture->servers[0].node = env_sim_node_add(fixture->world, "s0");
    fixture->servers[1].node = env_sim_node_add(fixture->world, "s1");
    fixture->client = env_sim_node_add(fixture->world, "c");
    fixture->env = env_sim_node_start(fixture->client);
    for (unsigned i = 0; i < SERVERS; i++)
        server_start(fixture, i);
    meta.env = fixture->env;
    for (unsigned i = 0; i < addresses; i++) {
        memcpy(meta.addresses[i].host, i == 0 ? "s0" : "s1", 3);
        meta.addresses[i].port = 1;
    }
    fixture->meta = meta_client_create(&meta);
}

static void on_closed(void *context)
{
    ((struct fixture *)context)->is_closed = true;
}

static void wait(struct fixture *fixture, const bool *flag)
{
    cr_assert(env_sim_run_while_not(fixture->world, flag, 60000000000ull));
}

static void deinit(struct fixture *fixture)
{
    meta_client_close(fixture->meta, on_closed, fixture);
    wait(fixture, &fixture->is_closed);
    env_sim_destroy(fixture->world);
}

static void on_done(struct meta_client_call *meta)
{
    struct call *call = CONTAINER_OF(meta, struct call, meta);
    size_t size = meta->answer.text.size_bytes;

    call->is_done = true;
    if (size > 0 && size < sizeof(call->text))
        memcpy(call->text, meta->answer.text.base, size);
}

static void begin(struct fixture *fixture, struct call *call, uint64_t ms)
{
    memset(call, 0, sizeof(*call));
    call->meta.method = META_COMMAND;
    call->meta.command.type = META_TOPIC_DELETE;
    call->meta.deadline_ns = env_now_ns(fixture->env) + ms * 1000000u;
    call->meta.done = on_done;
    meta_client_call(fixture->meta, &call->meta);
    cr_assert(!call->is_done); /* never inside */
}

static enum status run(struct fixture *fixture, struct call *call, uint64_t ms)
{
    begin(fixture, call, ms);
    wait(fixture, &call->is_done);
    return call->meta.status;
}

static void on_longer(struct rpc_request *request, void *context)
{
    uint8_t bytes[128];
    struct writer out = writer_make(bytes, sizeof(bytes));

    (void)context;
    if (request->method == META_RENEW) {
        const struct meta_renew_result result = { 12, 13, true, false };
        meta_renew_result_encode(&out, &result);
    } else {
        const struct meta_status_result status = { .term = 3, .leader_rpc = BYTES_LITERAL("m:1") };
        meta_status_encode(&out, &status);
    }
    writer_u64_le(&out, 77); /* of a version to come */
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

/* Goal: answers may grow at their end: a node goes on beside metadata of the next version. */
Test(meta_client, answers_of_the_next_version)
{
    static const uint16_t methods[] = { META_RENEW, META_STATUS };
    struct fixture fixture;

    init(&fixture, 1);
    for (unsigned i = 0; i < ARRAY_COUNT(methods); i++) {
        struct call call = { .meta = { .method = methods[i],
                                 .deadline_ns = env_now_ns(fixture.env) + 5000000000u,
                                 .done = on_done } };

        rpc_server_handle(fixture.servers[0].rpc, methods[i], UINT32_MAX, on_longer, NULL);
        meta_client_call(fixture.meta, &call.meta);
        wait(&fixture, &call.is_done);
        cr_assert_eq(call.meta.status, STATUS_OK, "%s", status_name(call.meta.status));
        cr_assert_eq(
            i == 0 ? call.meta.renew_result.index : call.meta.status_result.term, i == 0 ? 13 : 3);
    }
    deinit(&fixture);
}

Test(meta_client, follows_the_leader)
{
    struct fixture fixture;
    struct call call;

    init(&fixture, 2);
    fixture.servers[0].mood = NOT_LEADING;
    cr_assert_eq(run(&fixture, &call, 5000), STATUS_OK);
    cr_assert_eq(call.meta.answer.index, 42);
    cr_assert_str_eq(call.text, "done");
    cr_assert_eq(fixture.servers[1].count, 1);
    cr_assert_arr_eq(fixture.servers[0].request, fixture.servers[1].request, 16);
    cr_assert_eq(run(&fixture, &call, 5000), STATUS_OK); /* it remembers */
    cr_assert_eq(fixture.servers[0].count, 1);
    deinit(&fixture);
}

/* Goal: a voter's word that one leads which is gone costs no wait for a connection to that one. */
Test(meta_client, does_not_wait_for_a_leader_that_is_down)
{
    struct fixture fixture;
    struct call call;

    init(&fixture, 2);
    fixture.servers[0].mood = NOT_LEADING;
    env_sim_node_kill(fixture.servers[1].node); /* it led, and the other one has not noticed */
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 9900000000ull);
    begin(&fixture, &call, 5000);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 100000000);
    cr_assert_gt(fixture.servers[0].count, 1);
    fixture.servers[0].mood = ANSWERS;
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 150000000);
    cr_assert(call.is_done);
    cr_assert_eq(call.meta.status, STATUS_OK);
    deinit(&fixture);
}

Test(meta_client, repeats_with_the_same_request_id)
{
    static const enum mood moods[] = { RUBBISH, UNAVAILABLE_ };
    struct fixture fixture;
    struct call call;

    init(&fixture, 1);
    for (unsigned i = 0; i < ARRAY_COUNT(moods); i++) {
        fixture.servers[0].mood = moods[i];
        fixture.servers[0].count = 0;
        cr_assert_eq(run(&fixture, &call, 5000), STATUS_OK);
        cr_assert_eq(fixture.servers[0].count, 2);
        cr_assert(fixture.servers[0].repeats);
    }
    uint8_t last[16];
    memcpy(last, fixture.servers[0].request, sizeof(last));
    cr_assert_eq(run(&fixture, &call, 5000), STATUS_OK);
    cr_assert_neq(memcmp(last, fixture.servers[0].request, sizeof(last)), 0); /* another command */
    deinit(&fixture);
}

/* Goal: a server that dies with the command in its hands: outcome unknown, repeated, answered by
 * the next.  */
Test(meta_client, a_lost_answer_is_asked_for_again)
{
    struct fixture fixture;
    struct call call;

    init(&fixture, 1);
    fixture.servers[0].mood = BREAKS;
    begin(&fixture, &call, 20000);
    while (env_sim_node_is_up(fixture.servers[0].node))
        cr_assert(env_sim_step(fixture.world));
    uint8_t first[16];
    memcpy(first, fixture.servers[0].request, sizeof(first));
    server_start(&fixture, 0);
    wait(&fixture, &call.is_done);
    cr_assert_eq(call.meta.status, STATUS_OK);
    cr_assert_arr_eq(first, fixture.servers[0].request, 16);
    cr_assert_gt(call.meta.attempt_count, 1);
    deinit(&fixture);
}

/* Goal: "the disk is full: nothing happened" is true of one attempt only: an earlier one whose
 * answer was lost may have happened, so the call is uncertain. */
Test(meta_client, a_full_disk_does_not_take_uncertain_away)
{
    struct fixture fixture;
    struct call call;

    init(&fixture, 1);
    fixture.servers[0].mood = BREAKS;
    begin(&fixture, &call, 20000);
    while (env_sim_node_is_up(fixture.servers[0].node))
        cr_assert(env_sim_step(fixture.world));
    fixture.servers[0].mood = FULL_;
    server_start(&fixture, 0);
    wait(&fixture, &call.is_done);
    cr_assert_eq(status_class(call.meta.status), STATUS_CLASS_UNCERTAIN, "%s",
        status_name(call.meta.status));
    cr_assert_str_eq(call.text, "full");
    deinit(&fixture);
}

Test(meta_client, says_what_is_final_and_what_is_uncertain)
{
    struct fixture fixture;
    struct call call;

    init(&fixture, 1);
    fixture.servers[0].mood = REFUSES;
    cr_assert_eq(run(&fixture, &call, 5000), STATUS_CONFLICT);
    cr_assert_str_eq(call.text, "no");
    cr_assert_eq(fixture.servers[0].count, 1); /* asked once */
    fixture.servers[0].mood = FULL_;
    cr_assert_eq(run(&fixture, &call, 5000), STATUS_FULL);
    cr_assert_str_eq(call.text, "full");
    fixture.servers[0].mood = SILENT;
    cr_assert_eq(run(&fixture, &call, 1000), STATUS_TIMEOUT);
    env_sim_node_kill(fixture.servers[0].node);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 3000000000ull);
    cr_assert_eq(
        run(&fixture, &call, 1000), STATUS_UNAVAILABLE); /* never written: not outcome unknown */
    deinit(&fixture);
}

Test(meta_client, closing_ends_what_runs)
{
    struct fixture fixture;
    struct call calls[3];

    init(&fixture, 2);
    fixture.servers[0].mood = SILENT;
    begin(&fixture, &calls[0], 60000);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 500000000u);
    fixture.servers[0].mood = fixture.servers[1].mood = UNAVAILABLE_;
    begin(&fixture, &calls[1], 60000);
    begin(&fixture, &calls[2], 60000);
    deinit(&fixture);
    for (unsigned i = 0; i < 3; i++) {
        cr_assert(calls[i].is_done);
        cr_assert_neq(calls[i].meta.status, STATUS_OK);
    }
}

/* ---- watch ----------------------------------------------------------------------------------- */

static void on_begin(void *context)
{
    ((struct fixture *)context)->begins++;
}

static void on_row(const struct meta_row *row, void *context)
{
    cr_assert_eq(row->table, META_TABLE_TOPIC);
    ((struct fixture *)context)->rows++;
}

static void on_index(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context)
{
    struct fixture *fixture = (struct fixture *)context;

    (void)time_ms;
    (void)is_snapshot;
    fixture->index = index;
    fixture->is_there = true;
}

#define HISTORY 77

static void item_of(struct server *server, uint64_t history, enum meta_watch_kind kind,
    uint64_t index, uint32_t row_count)
{
    uint8_t bytes[1024];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct meta_watch says = {
        .kind = kind, .index = index, .time_ms = 1, .history = history, .row_count = row_count
    };
    struct meta_row row = { .table = META_TABLE_TOPIC };

    meta_watch_encode_begin(&out, &says);
    size_t head_bytes = out.used_bytes;
    for (uint32_t i = 0; i < row_count; i++)
        meta_row_encode(&out, &row);
    if (server->is_later)
        bytes[head_bytes] = 200; /* a table that this version does not know */
    cr_assert(rpc_request_item(server->watch, writer_slice(&out)));
}

static void item(
    struct server *server, enum meta_watch_kind kind, uint64_t index, uint32_t row_count)
{
    item_of(server, HISTORY, kind, index, row_count);
}

static void wait_for_watch(struct fixture *fixture, struct server *server, unsigned count)
{
    while (server->watch_count < count || server->watch == NULL)
        cr_assert(env_sim_step(fixture->world));
}

static void watch_begin(struct fixture *fixture, struct meta_client_watch_handlers *handlers)
{
    *handlers = (struct meta_client_watch_handlers){ on_begin, on_row, on_index, fixture };
    meta_client_watch(fixture->meta, handlers, true);
    wait_for_watch(fixture, &fixture->servers[0], 1);
}

static void expect_index(struct fixture *fixture, uint64_t index)
{
    fixture->is_there = false;
    wait(fixture, &fixture->is_there);
    cr_assert_eq(fixture->index, index);
    cr_assert_eq(meta_client_watch_index(fixture->meta), index);
}

Test(meta_client, a_watch_goes_on_from_its_index)
{
    struct fixture fixture;
    struct meta_client_watch_handlers handlers;
    struct server *server;

    init(&fixture, 1);
    server = &fixture.servers[0];
    watch_begin(&fixture, &handlers);
    cr_assert_eq(server->watch_from, 0);
    item(server, META_WATCH_SNAPSHOT_BEGIN, 5, 0);
    item(server, META_WATCH_ROWS, 5, 3);
    item(server, META_WATCH_SNAPSHOT_END, 7, 0);
    expect_index(&fixture, 7);
    cr_assert_eq(fixture.rows, 3);
    item(server, META_WATCH_ROWS, 9, 2);
    expect_index(&fixture, 9);
    item(server, META_WATCH_TIME, 12, 0);
    expect_index(&fixture, 12);
    rpc_request_answer(server->watch, STATUS_UNAVAILABLE, BYTES_NONE); /* the node stops */
    server->watch = NULL;
    wait_for_watch(&fixture, server, 2);
    cr_assert_eq(server->watch_from, 12);
    cr_assert_eq(server->watch_history, HISTORY);
    env_sim_node_kill(server->node);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 1000000000u);
    server_start(&fixture, 0);
    wait_for_watch(&fixture, server, 3);
    cr_assert_eq(server->watch_from, 12);
    item(server, META_WATCH_TIME, 13, 0);
    expect_index(&fixture, 13);
    /* Half a snapshot is nothing: it begins again. */
    item(server, META_WATCH_SNAPSHOT_BEGIN, 20, 0);
    item(server, META_WATCH_ROWS, 20, 1);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 100000000u);
    cr_assert_eq(meta_client_watch_index(fixture.meta), 0);
    rpc_request_answer(server->watch, STATUS_UNAVAILABLE, BYTES_NONE);
    server->watch = NULL;
    wait_for_watch(&fixture, server, 4);
    cr_assert(server->watch_history == 0 && server->watch_from == 13, "a snapshot, no older one");
    deinit(&fixture);
}

/* Goal: items that make no sense end the stream and all of it is asked for again. */
Test(meta_client, a_watch_refuses_what_makes_no_sense)
{
    static const struct {
        uint64_t history;
        enum meta_watch_kind kind;
        uint64_t index;
        uint32_t rows;
    } cases[] = {
        { HISTORY, META_WATCH_SNAPSHOT_END, 9, 0 }, /* of none */
        { HISTORY, META_WATCH_ROWS, 7, 1 },         /* not after what was */
        { HISTORY, META_WATCH_TIME, 6, 0 },         /* back */
        { HISTORY + 1, META_WATCH_ROWS, 8, 1 },     /* after something else */
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        struct fixture fixture;
        struct meta_client_watch_handlers handlers;
        struct server *server;

        init(&fixture, 1);
        server = &fixture.servers[0];
        watch_begin(&fixture, &handlers);
        item(server, META_WATCH_SNAPSHOT_BEGIN, 7, 0);
        item(server, META_WATCH_SNAPSHOT_END, 7, 0);
        expect_index(&fixture, 7);
        item_of(server, cases[i].history, cases[i].kind, cases[i].index, cases[i].rows);
        wait_for_watch(&fixture, server, 2);
        cr_assert(server->watch_history == 0 && server->watch_from == 7);
        cr_assert_eq(fixture.rows, 0);
        deinit(&fixture);
    }
}

/* Goal: a half-open stream is given up after three seconds and another voter is asked. */
Test(meta_client, a_silent_watch_is_given_up)
{
    struct fixture fixture;
    struct meta_client_watch_handlers handlers;

    init(&fixture, 2);
    watch_begin(&fixture, &handlers);
    item(&fixture.servers[0], META_WATCH_SNAPSHOT_BEGIN, 7, 0);
    item(&fixture.servers[0], META_WATCH_SNAPSHOT_END, 7, 0);
    expect_index(&fixture, 7);
    env_sim_cut(fixture.servers[0].node, fixture.client, true);
    wait_for_watch(&fixture, &fixture.servers[1], 1);
    cr_assert_eq(fixture.servers[1].watch_from, 7);
    deinit(&fixture);
}

static void on_line(void *context, UNUSED enum log_level level, const char *line, UNUSED size_t n)
{
    *(unsigned *)context += strstr(line, "a later version: start that version here") != NULL;
}

static uint64_t no_time(UNUSED void *context)
{
    return 0;
}

/* Goal: such a row stays there: it is said once a minute, and not asked for all the time. */
Test(meta_client, a_row_of_a_later_version)
{
    struct fixture fixture;
    struct meta_client_watch_handlers handlers;
    unsigned said = 0;
    struct log_options options = { .write = on_line, .wall_ms = no_time, .context = &said };

    init(&fixture, 1);
    fixture.env->log = log_create(fixture.env->mem, &options);
    fixture.servers[0].is_later = true;
    watch_begin(&fixture, &handlers);
    while (env_sim_now_ns(fixture.world) < 600000000000u) {
        item(&fixture.servers[0], META_WATCH_SNAPSHOT_BEGIN, 7, 0);
        item(&fixture.servers[0], META_WATCH_ROWS, 7, 1);
        wait_for_watch(&fixture, &fixture.servers[0], fixture.servers[0].watch_count + 1);
    }
    cr_expect(said >= 9 && said <= 11 && fixture.servers[0].watch_count < 200, "%u", said);
    deinit(&fixture);
}
