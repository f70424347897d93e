/* Goal: a child is started only for who may ask, is told the truth about who that is, and children
 * stay within their bounds. Method: a console at a simulated metadata node. The test is its port
 * and its runner of children. */
#include "base/tests/event_spy.h"
#include "base/text.h"
#include "meta/console/console_private.h"
#include "meta/console/tests/port_fixture.h"
#include "meta/tests/meta_fixture.h"

#define PASSWORD     "sixteen bytes or more"
#define TOPICS       "/api/v1/instances/shop/topics"
#define FINE         "{\"status\":200,\"type\":\"application/json\"}\n[]"
#define REQUESTS_MAX 256
#define WAITS        0u /* in place of a status code: there is no answer yet */

static struct meta_fixture fixture;
static struct console *console;
static struct http_admin_request requests[REQUESTS_MAX];
static struct child *children[REQUESTS_MAX];
static unsigned request_count, started_count, ended_count, killed_count;
static enum status start_status;
static char arguments[512], input[1024];

static enum status fake_start(UNUSED struct env *env, struct child *child)
{
    TRY(start_status);
    arguments[0] = 0;
    for (const char *const *word = child->argv; *word != NULL; word++)
        (void)text_format(
            arguments + strlen(arguments), sizeof(arguments) - strlen(arguments), "%s ", *word);
    (void)text_copy(input, sizeof(input), child->input[0]);
    (void)text_copy(input + strlen(input), sizeof(input) - strlen(input), child->input[1]);
    children[started_count++] = child;
    return STATUS_OK;
}

static void fake_kill(UNUSED struct child *child)
{
    killed_count++;
}

/* Ends the oldest child, and returns the code of the last answer. */
static unsigned end_child(enum status status, const char *output, uint64_t cpu_ms)
{
    cr_assert_lt(ended_count, started_count);
    struct child *child = children[ended_count++];
    child->status = status;
    child->output = bytes_from_text(output);
    child->cpu_ms = cpu_ms;
    child->done(child);
    return port_fixture.code;
}

static void setup(void)
{
    static const char *const keys[] = { "AK0", "AK1", "AK2", "AK3", "AK4" };
    static struct meta_fixture_answer answer;
    static const char *const instances[] = { "shop", "second", "third", "fourth" };
    struct meta_command command;

    meta_fixture_init(&fixture, 1);
    cr_assert(meta_fixture_start(&fixture));
    for (size_t i = 0; i < ARRAY_COUNT(instances); i++) {
        command = meta_fixture_instance(instances[i], 1);
        meta_fixture_command(&fixture, &command, &answer);
    }
    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        command = meta_fixture_user(1 + i % ARRAY_COUNT(instances), keys[i]);
        command.row.user.secret_key = BYTES_LITERAL(PASSWORD);
        meta_fixture_command(&fixture, &command, &answer);
        cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
    }
    memcpy(fixture.config.tls, "/tls", 5);
    console = console_create(fixture.voter,
        &(struct metadata_node_options){ .env = fixture.env, .config = &fixture.config },
        (struct child_runner){ fake_start, fake_kill });
    cr_assert(console_set_password(console, BYTES_LITERAL(PASSWORD)));
}

static void set_flag(void *flag)
{
    *(bool *)flag = true;
}

/* As a node stops: the port cancels its requests, and the console waits for its children. */
static void teardown(void)
{
    unsigned answer_count = port_fixture.answer_count, running_count = started_count - ended_count;
    bool is_closed = false;

    for (unsigned i = 0; i < request_count; i++) {
        if (requests[i].on_cancel != NULL)
            requests[i].on_cancel(&requests[i]);
    }
    cr_expect_eq(killed_count, running_count);
    console_close(console, set_flag, &is_closed);
    for (unsigned i = 0; i < running_count; i++)
        (void)end_child(STATUS_CANCELLED, "", 1);
    cr_expect_eq(started_count, ended_count, "no queued request has started");
    cr_expect_eq(port_fixture.answer_count, answer_count);
    cr_assert(meta_fixture_wait(&fixture, &is_closed));
    meta_fixture_deinit(&fixture);
}

TestSuite(console_child, .init = setup, .fini = teardown);

/* A request of the console's own page. `user` NULL: on loopback, without a login. */
static struct http_admin_request of_page(const char *method, const char *path, const char *user)
{
    return (struct http_admin_request){ .method = method,
        .path = path,
        .encoded_path = path,
        .host = "localhost:9702",
        .origin = user != NULL ? "https://localhost:9702" : "http://localhost:9702",
        .fetch_site = "same-origin",
        .mark = "1",
        .user = user,
        .password = PASSWORD,
        .peer = "127.0.0.1",
        .is_secure = user != NULL };
}

static unsigned ask(struct http_admin_request request)
{
    cr_assert_lt(request_count, REQUESTS_MAX);
    requests[request_count] = request;
    port_fixture.code = WAITS;
    console_on_request(console, &requests[request_count++]);
    return port_fixture.code;
}

static bool says(const char *text)
{
    return strstr(port_fixture.body, text) != NULL;
}

Test(console_child, the_child_learns_the_request_and_its_sender)
{
    struct http_admin_request request = of_page("POST", TOPICS "/a%|b", "AK0");

    request.encoded_path = TOPICS "/a%25%7Cb";
    request.body = BYTES_LITERAL("{\"user\":\"\"}");
    port_fixture.query = (const char *const[]){ "key", "a\"\n", NULL };
    cr_assert_eq(ask(request), WAITS);
    cr_expect_str_eq(input, "{\"method\":\"POST\",\"path\":\"" TOPICS "/a%25%7Cb\",\"query\":{"
                            "\"key\":\"a\\\"\\n\"},\"user\":\"AK0\",\"actor\":\"AK0\","
                            "\"role\":null,\"instance\":\"\",\"peer\":"
                            "\"127.0.0.1\"}\n{\"user\":\"\"}");
    cr_expect_str_eq(arguments, "tidectl dev console-api --meta m:9701 --tls /tls ");
    cr_expect_eq(end_child(STATUS_OK, "{\"status\":201,\"filename\":\"a.bin\"}\nbody", 12), 201);
    cr_expect_str_eq(port_fixture.body, "body");
    cr_expect_not_null(strstr(port_fixture.headers, "X-TideMQ-Cost-Ms: 12\n"));
    cr_expect_not_null(strstr(port_fixture.headers, "attachment; filename=\"a.bin\"\n"));
    cr_expect_not_null(strstr(port_fixture.headers, "Content-Security-Policy: default-src"));
    cr_assert_eq(ask(of_page("GET", TOPICS, "@operator")), WAITS);
    cr_expect_not_null(
        strstr(input, "\"user\":\"\",\"actor\":\"@operator\",\"role\":\"operator\""));
    cr_assert_eq(ask(of_page("GET", TOPICS, NULL)), WAITS);
    cr_expect_not_null(strstr(input, "\"user\":\"\",\"actor\":\"@local\""));

    port_fixture.query = (const char *const[]){ "key", "a", "key", "b", NULL };
    cr_expect_eq(ask(of_page("GET", TOPICS, NULL)), 400);
    port_fixture.query = (const char *const[]){ "key", "\xff", NULL };
    cr_expect_eq(ask(of_page("GET", TOPICS, NULL)), 400);
    port_fixture.query = NULL;
    cr_expect_eq(ask(of_page("GET", TOPICS "/\xff", NULL)), 400);
    cr_expect_eq(ask(of_page("GET", TOPICS, "nobody")), 401);
    cr_expect_eq(ask(of_page("GET", "/topics", NULL)), 404);
    cr_expect_eq(ask(of_page("GET", "/api/v1/instances/%ff/bill", NULL)), 404);
    cr_expect_eq(ask(of_page("DELETE", "/api/v1/cluster", "@operator")), 405);
    cr_expect_eq(started_count, 3);
}

Test(console_child, requests_of_other_sites_are_refused_also_on_loopback)
{
    static const char *const origins[] = { "https://example.com", "null", "", "localhost:9702",
        "http://localhost:9703", "http://localhost:9702.example.com" };
    static const char *const users[] = { NULL, "@operator" };

    fixture.config.console_open_changes = true;
    for (size_t i = 0; i < ARRAY_COUNT(users); i++) {
        struct http_admin_request request = of_page("POST", TOPICS, users[i]);

        request.mark = NULL;
        cr_expect(ask(request) == 403 && says("X-TideMQ-Request"));
        request = of_page("POST", TOPICS, users[i]);
        for (size_t k = 0; k < ARRAY_COUNT(origins); k++) {
            request.origin = origins[k];
            cr_expect(ask(request) == 403 && says("another site"), "%s", origins[k]);
        }
        request.origin = of_page("POST", TOPICS, users[1 - i]).origin;
        cr_expect_eq(ask(request), 403, "the other scheme");
        request.origin = NULL;
        request.fetch_site = "same-site";
        cr_expect_eq(ask(request), 403);
        request.method = "GET";
        request.fetch_site = "cross-site";
        cr_expect_eq(ask(request), 403);
        cr_expect_eq(started_count, i);
        request.method = "POST";
        request.fetch_site = NULL;
        cr_expect_eq(ask(request), WAITS, "a script sends neither header");
    }
    struct http_admin_request rebound = of_page("POST", TOPICS, NULL);
    rebound.host = "example.com:9702";
    rebound.origin = "http://example.com:9702";
    cr_expect_eq(ask(rebound), 403, "a foreign name that resolves to loopback");
}

Test(console_child, a_dev_container_serves_other_hosts_but_no_other_sites)
{
    static const char *const own[] = { "localhost:40000", "192.0.2.1:1", "[::1]:1", "docker",
        "host.docker.internal:1" };
    static const char *const foreign[] = { "example.com:1", "127.0.0.1.example.com",
        "a.internal.example.com", "com.", "", NULL };
    struct http_admin_request request = of_page("GET", "/api/v1/session", NULL);

    memcpy(request.peer, "10.88.0.1", sizeof("10.88.0.1"));
    cr_expect_eq(ask(request), 403);
    fixture.config.dev_container = fixture.config.console_open_changes = true;
    for (size_t i = 0; i < ARRAY_COUNT(own); i++) {
        request.host = own[i];
        cr_expect_eq(ask(request), 200, "%s", own[i]);
    }
    for (size_t i = 0; i < ARRAY_COUNT(foreign); i++) {
        request.host = foreign[i];
        cr_expect_eq(ask(request), 403, "host %zu", i);
    }
    request = of_page("DELETE", TOPICS, NULL);
    request.origin = "http://example.com";
    cr_expect_eq(ask(request), 403);
}

Test(console_child, settings_decide_who_may_change)
{
    cr_expect(ask(of_page("DELETE", TOPICS, NULL)) == 403 && says("require a login"));
    cr_assert_eq(ask(of_page("GET", "/api/v1/session", NULL)), 200);
    cr_expect(says("{\"user\":null,\"isOperator\":true,\"role\":\"operator\",\"isPerson\":false,"
                   "\"instance\":null,\"mayChange\":false,"));
    cr_assert_eq(ask(of_page("GET", "/api/v1/session", "AK1")), 200);
    cr_expect_str_eq(port_fixture.body, "{\"user\":\"AK1\",\"isOperator\":false,\"role\":null,"
                                        "\"isPerson\":false,\"instance\":"
                                        "\"second\",\"mayChange\":true,\"why\":null}");
    fixture.config.console_open_changes = true;
    fixture.config.console_password_admin = true;
    cr_expect(ask(of_page("GET", "/api/v1/session", "@operator")) == 200 && says("administrator"));
    cr_expect(ask(of_page("GET", "/api/v1/session", NULL)) == 200 && !says("administrator"));
    cr_expect_eq(ask(of_page("DELETE", TOPICS, NULL)), WAITS);
    fixture.config.console_read_only = true;
    cr_expect(ask(of_page("DELETE", TOPICS, NULL)) == 403 && says("--console-read-only"));
    cr_expect_eq(ask(of_page("PATCH", TOPICS, "@operator")), 403);
    cr_expect(ask(of_page("GET", "/api/v1/session", "AK1")) == 200 && says("read-only"));
    cr_expect_eq(ask(of_page("GET", TOPICS, "AK1")), WAITS);
    cr_expect_eq(started_count, 2);
}

Test(console_child, changes_wait_for_the_format_that_audits_them)
{
    struct store *store = metadata_node_store(fixture.voter);
    struct meta_row row;

    cr_assert_eq(store_get(store, store_scratch(store), META_TABLE_CLUSTER, 1, 0, &row), STATUS_OK);
    meta_row_limit(&row, FORMAT_CONSOLE - 1);
    row.cluster.format = FORMAT_CONSOLE - 1;
    cr_assert_eq(store_begin(store), STATUS_OK);
    cr_assert_eq(store_put(store, &row), STATUS_OK);
    cr_assert_eq(
        store_commit(store, store_applied_index(store) + 1, store_applied_term(store)), STATUS_OK);
    cr_expect(ask(of_page("POST", TOPICS, "@operator")) == 403 && says("upgrade finalize"));
    cr_expect(ask(of_page("GET", "/api/v1/session", "AK1")) == 200 && says("upgrade finalize"));
    cr_expect_eq(ask(of_page("GET", TOPICS, "@operator")), WAITS);
}

/* Returns how many requests are accepted before the first is refused. */
static unsigned flood(const char *path, const char *user)
{
    unsigned count = 0;

    while (ask(of_page("GET", path, user)) == WAITS)
        count++;
    cr_expect_eq(port_fixture.code, 429);
    return count;
}

Test(console_child, no_login_takes_all_slots)
{
    cr_expect_eq(flood(TOPICS, "AK0"), 8 + 16);
    cr_expect_eq(started_count, 8);
    cr_expect_eq(flood(TOPICS, "AK4"), 0, "it belongs to the same instance");
    cr_expect_eq(flood(TOPICS, "AK1"), 2 + 14);
    cr_expect_eq(flood(TOPICS, "AK2"), 1 + 4);
    cr_expect_eq(flood(TOPICS, "AK3"), 1 + 2, "a further tenant starts at once");
    cr_expect_eq(flood(TOPICS, NULL), 4 + 16, "an operator still has a slot");
    cr_expect_eq(started_count, 16);
    cr_expect_eq(end_child(STATUS_OK, FINE, 1), 200);
    cr_expect_eq(started_count, 17, "one queued request takes the free slot");
}

Test(console_child, a_setting_lowers_the_number_of_children)
{
    fixture.config.console_processes = 4;
    cr_expect_eq(flood(TOPICS, "AK0"), 2 + 16);
    cr_expect_eq(flood(TOPICS, "AK1"), 1 + 14);
    cr_expect_eq(flood(TOPICS, "AK2"), 4);
    cr_expect_eq(started_count, 3);
}

Test(console_child, a_quiet_tenant_gets_the_next_free_slot)
{
    fixture.config.console_processes = 4;
    (void)flood(TOPICS, "AK0");
    (void)flood(TOPICS, "AK1");
    for (unsigned i = 0; i < 15; i++)
        (void)ask(of_page("GET", TOPICS, "AK2"));
    cr_assert_eq(ask(of_page("GET", TOPICS, "AK3")), WAITS);
    cr_expect_eq(end_child(STATUS_OK, FINE, 1), 200);
    cr_expect_not_null(strstr(input, "AK3"), "%s", input);
}

Test(console_child, greedy_tails_leave_space_for_a_quiet_tenants_tail)
{
    (void)flood(TOPICS "/a/tail", "AK0");
    (void)flood(TOPICS "/a/tail", "AK1");
    cr_expect_eq(started_count, 4 + 2);
    cr_assert_eq(ask(of_page("GET", TOPICS "/a/tail", "AK2")), WAITS);
    cr_expect_eq(started_count, 4 + 2 + 1);
}

Test(console_child, greedy_tenants_leave_calls_to_other_nodes_for_a_quiet_one)
{
    const bool never = false;

    cr_assert_not(env_sim_run_while_not(fixture.world, &never, 1000000000u));
    for (unsigned i = 0; i < 70; i++)
        (void)ask(of_page("GET", "/api/v1/instances/shop/usage", "AK0"));
    cr_expect_eq(port_fixture.code, 503);
    cr_expect_eq(console->waiting.total, 32);
    cr_expect_eq(ask(of_page("GET", "/api/v1/instances/second/usage", "AK1")), WAITS);
}

Test(console_child, live_tails_leave_slots_for_other_requests)
{
    for (unsigned i = 0; i < 10; i++)
        cr_expect_eq(ask(of_page("GET", TOPICS "/a/tail", NULL)), WAITS);
    cr_expect_eq(started_count, 4);
    cr_expect_eq(ask(of_page("GET", TOPICS, NULL)), WAITS);
    cr_expect_eq(started_count, 5);
}

Test(console_child, an_address_pays_for_the_cpu_time_of_its_children)
{
    cr_assert_eq(ask(of_page("GET", TOPICS, "AK0")), WAITS);
    cr_expect_eq(end_child(STATUS_OK, FINE, 20000), 200);
    cr_assert_eq(ask(of_page("GET", TOPICS, "AK0")), WAITS);
    cr_expect_eq(end_child(STATUS_OK, FINE, 10000), 200);
    cr_expect_eq(ask(of_page("GET", TOPICS, "AK0")), 429);
}

Test(console_child, each_failure_has_its_sentence)
{
    start_status = STATUS_NOT_FOUND;
    cr_expect(ask(of_page("GET", TOPICS, NULL)) == 503 && says("not installed") && says("PATH"));
    start_status = STATUS_OK;
    for (unsigned i = 0; i < 3; i++)
        cr_assert_eq(ask(of_page("GET", TOPICS, NULL)), WAITS);
    cr_assert_eq(ask(of_page("POST", TOPICS, "AK0")), WAITS);
    cr_expect(end_child(STATUS_OK, "usage\n", 1) == 502 && says("the node's version"));
    cr_expect(end_child(STATUS_IO, FINE, 1) == 502 && says("signal"));
    cr_expect(end_child(STATUS_TOO_LARGE, FINE, 1) == 502 && says("32 MiB"));
    cr_expect(end_child(STATUS_TIMEOUT, "", 1) == 504 && says("may or may not have happened"));
    EXPECT_EVENT("console.command_failed");
}
