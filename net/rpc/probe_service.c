/* See probe_service.h. */
#include "net/rpc/probe_service.h"

#include "base/metrics.h"

void probe_service_answer(struct env *env, struct rpc_request *request,
    void (*more)(struct writer *out, void *context), void *context)
{
    uint8_t *bytes = (uint8_t *)mem_alloc(env->mem, PROBE_BYTES_MAX);
    struct writer out = writer_make(bytes, PROBE_BYTES_MAX);
    const struct metric *metric;

    writer_u64_le(&out, env_wall_ms(env));
    for (uint32_t i = 0; (metric = metrics_at(env->metrics, i)) != NULL; i++) {
        if (metric->kind == METRIC_GAUGE)
            probe_gauge_encode(&out, metric->name, metric->labels, *metric->value);
    }
    if (more != NULL)
        more(&out, context);
    rpc_request_answer(request, writer_done(&out), out.failed ? BYTES_NONE : writer_slice(&out));
    mem_free(env->mem, bytes);
}
