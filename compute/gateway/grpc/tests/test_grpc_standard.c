/* Health checks and reflection over the wire, without credentials. Goal: health follows the node's
 * readiness, every symbol is found with the files that it needs, and a bad request ends a call. */
#include <criterion/criterion.h>
#include <grpc/health/v1/health.pb-c.h>
#include <grpc/reflection/v1/reflection.pb-c.h>
#include <tide/outline.pb-c.h>

#include "compute/tests/compute_fixture.h"
#include "net/grpc/grpc.h"

#define CHECK      "/grpc.health.v1.Health/Check"
#define WATCH      "/grpc.health.v1.Health/Watch"
#define REFLECTION "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
#define ASKS(name) GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_##name

enum { SERVING = 1, NOT_SERVING, SERVICE_UNKNOWN };

static struct compute_fixture r;
static const struct caller anonymous = { .is_unsigned = true, .has_no_id = true };

static void open_fixture(void)
{
    compute_fixture_config(&r);
    r.config.connection_limit = 30;
    compute_fixture_open(&r, 1);
}

static void close_fixture(void)
{
    compute_fixture_close(&r);
}

TestSuite(grpc_standard, .init = open_fixture, .fini = close_fixture);

static void ask_health(struct asked *asked, const char *path, const char *service)
{
    Grpc__Health__V1__HealthCheckRequest request = GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;

    request.service = (char *)(uintptr_t)service;
    ask_start(&r, asked, path, &request.base, &anonymous, 0);
    compute_fixture_run_ms(&r, 100);
}

static int health_in(const struct asked *asked, unsigned i)
{
    return (int)((const Grpc__Health__V1__HealthCheckResponse *)asked_unpack(
                     asked, i, &grpc__health__v1__health_check_response__descriptor))
        ->status;
}

Test(grpc_standard, a_check_says_what_readyz_says)
{
    struct asked asked;

    ask_health(&asked, CHECK, "");
    cr_assert(asked.is_done && asked.grpc_code == 0 && health_in(&asked, 0) == SERVING);
    ask_health(&asked, CHECK, "apache.rocketmq.v2.MessagingService");
    cr_assert_eq(health_in(&asked, 0), SERVING);
    ask_health(&asked, CHECK, "apache.rocketmq.v2.Other");
    cr_assert(asked.is_done && asked.grpc_code == 5 && asked.frame_count == 0);
    r.node->self.is_registered = false;
    ask_health(&asked, CHECK, "");
    cr_assert_eq(health_in(&asked, 0), NOT_SERVING);
    r.node->self.is_registered = true;
}

Test(grpc_standard, a_watch_hears_each_change_until_the_node_stops)
{
    static struct asked watch, unknown;

    ask_health(&watch, WATCH, "");
    ask_health(&unknown, WATCH, "none");
    compute_fixture_run_ms(&r, 400000);
    cr_assert(!watch.is_done && watch.frame_count == 1 && health_in(&watch, 0) == SERVING);
    r.node->self.is_registered = false;
    compute_fixture_run_ms(&r, 300);
    r.node->self.is_registered = true;
    compute_fixture_run_ms(&r, 300);
    cr_assert(health_in(&watch, 1) == NOT_SERVING && health_in(&watch, 2) == SERVING);
    compute_node_stop(r.node);
    ask_wait(&watch);
    cr_assert(watch.frame_count == 4 && health_in(&watch, 3) == NOT_SERVING);
    cr_assert_eq(watch.grpc_code, 14);
    cr_assert(unknown.frame_count == 1 && health_in(&unknown, 0) == SERVICE_UNKNOWN);
}

Test(grpc_standard, streams_without_credentials_have_a_limit)
{
    static struct asked watches[4], check;

    for (unsigned i = 0; i < 4; i++)
        ask_health(&watches[i], WATCH, "");
    cr_assert(!watches[2].is_done && watches[3].is_done && watches[3].grpc_code == 8);
    ask_health(&check, CHECK, "");
    cr_assert_eq(health_in(&check, 0), SERVING);
    grpc_client_cancel(watches[0].call);
    compute_fixture_run_ms(&r, 100);
    ask_health(&watches[3], WATCH, "");
    cr_assert_not(watches[3].is_done);
}

static const Grpc__Reflection__V1__ServerReflectionResponse *reflect(
    const char *path, int what, const char *name)
{
    Grpc__Reflection__V1__ServerReflectionRequest request =
        GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__INIT;
    struct asked asked;

    request.message_request_case =
        (Grpc__Reflection__V1__ServerReflectionRequest__MessageRequestCase)what;
    request.list_services = (char *)(uintptr_t)name; /* all its texts share this place */
    ask_start(&r, &asked, path, &request.base, &anonymous, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked.grpc_code, 0);
    return (const Grpc__Reflection__V1__ServerReflectionResponse *)asked_unpack(
        &asked, 0, &grpc__reflection__v1__server_reflection_response__descriptor);
}

/* The name of the first file in the answer; "": it was not found. */
static const char *file_found(int what, const char *name, size_t *count)
{
    const Grpc__Reflection__V1__ServerReflectionResponse *answer = reflect(REFLECTION, what, name);
    struct ProtobufCMessage *file;

    if (answer->message_response_case ==
        GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_ERROR_RESPONSE) {
        cr_assert_eq(answer->error_response->error_code, 5);
        return "";
    }
    const ProtobufCBinaryData *first = answer->file_descriptor_response->file_descriptor_proto;
    *count = answer->file_descriptor_response->n_file_descriptor_proto;
    cr_assert_eq(grpc_unpack(&tide__outline__file__descriptor, &r.arena,
                     bytes_make(first->data, first->len), &file),
        STATUS_OK);
    return ((const Tide__Outline__File *)file)->name;
}

Test(grpc_standard, each_listed_service_is_described)
{
    const Grpc__Reflection__V1__ListServiceResponse *list = reflect(
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", ASKS(LIST_SERVICES), "")
                                                                ->list_services_response;
    size_t count;

    cr_assert_eq(list->n_service, 5);
    cr_expect_str_eq(list->service[0]->name, "apache.rocketmq.v2.MessagingService");
    for (size_t i = 0; i < list->n_service; i++)
        cr_expect_str_neq(
            file_found(ASKS(FILE_CONTAINING_SYMBOL), list->service[i]->name, &count), "");
}

Test(grpc_standard, a_symbol_comes_with_the_files_that_it_needs)
{
    static const struct {
        const char *symbol, *file;
        size_t count;
    } cases[] = {
        { "apache.rocketmq.v2.MessagingService.SendMessage", "apache/rocketmq/v2/service.proto",
            4 },
        { "apache.rocketmq.v2.Message.body", "apache/rocketmq/v2/definition.proto", 3 },
        { "apache.rocketmq.v2.GZIP", "apache/rocketmq/v2/definition.proto", 3 },
        { "grpc.health.v1.HealthCheckResponse.ServingStatus", "grpc/health/v1/health.proto", 1 },
        { "apache.rocketmq.v2.MessagingService.None", "", 0 },
        { "apache.rocketmq.v2.Message.", "", 0 },
        { "apache.rocketmq.v2", "", 0 },
        { "tide.outline.Set", "", 0 },
        { "", "", 0 },
    };
    size_t count;

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        count = 0;
        cr_expect_str_eq(file_found(ASKS(FILE_CONTAINING_SYMBOL), cases[i].symbol, &count),
            cases[i].file, "%zu", i);
        cr_expect_eq(count, cases[i].count, "%zu", i);
    }
    cr_expect_str_eq(file_found(ASKS(FILE_BY_FILENAME), cases[0].file, &count), cases[0].file);
    cr_expect_str_eq(file_found(ASKS(FILE_BY_FILENAME), "none.proto", &count), "");
}

Test(grpc_standard, a_request_that_is_no_protobuf_ends_its_call)
{
    const char *const paths[] = { WATCH, REFLECTION };
    struct asked asked;

    for (size_t i = 0; i < ARRAY_COUNT(paths); i++) {
        ask_stream(&r, &asked, paths[i], &anonymous);
        grpc_client_send(asked.call, BYTES_LITERAL("\x0a\x7f"));
        ask_wait(&asked);
        cr_expect_eq(asked.grpc_code, 3);
    }
}
