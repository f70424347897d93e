/* Goal: a node answers with its gauges as they are now, and with nothing else. */
#include <criterion/criterion.h>

#include "base/metrics.h"
#include "net/rpc/probe_service.h"
#include "net/tests/rpc_fixture.h"

static void on_request(struct rpc_request *request, void *context)
{
    probe_service_answer((struct env *)context, request, NULL, NULL);
}

NET_SCENARIO(probe_gauges_come)
{
    struct rpc_fixture rpc = { .fixture = fixture };
    static uint64_t value;
    struct rpc_probe call = { .is_done = false };
    struct probe probe;

    metrics_register(fixture->env->metrics,
        &(struct metric){ .name = "level", .help = "", .kind = METRIC_GAUGE, .value = &value });
    metrics_register(fixture->env->metrics,
        &(struct metric){ .name = "total", .help = "", .kind = METRIC_COUNTER, .value = &value });
    rpc_fixture_server(&rpc, &(struct rpc_server_options){ .inflight_limit = 0 });
    rpc_server_handle(rpc.server, PROBE_GAUGES, UINT32_MAX, on_request, fixture->env);
    rpc_fixture_client(&rpc, &(struct rpc_client_options){ .inflight_limit = 0 });
    value = 42;
    rpc_probe_start(&call, &rpc, PROBE_GAUGES, BYTES_NONE, 30000);
    rpc_probe_wait(&call);
    cr_assert_eq(call.status, STATUS_OK);
    cr_assert_eq(probe_decode(bytes_make(call.answer, call.answer_bytes), &probe), STATUS_OK);
    cr_assert_gt(probe.wall_ms, 0);
    cr_assert_eq(probe_gauge(&probe, "level", "", 0), 42);
    cr_assert_eq(probe_gauge(&probe, "total", "", 0), 0);
    rpc_probe_deinit(&call);
    rpc_fixture_close(&rpc);
}
