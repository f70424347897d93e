/* Tells what the stored states of mirrors say (meta/mirrors.h): to tools, and in metrics. Only the
 * leader does so, because their ages need the cluster time. */
#include "base/assert.h"
#include "base/metrics.h"
#include "base/text.h"
#include "meta/mirrors.h"
#include "meta/node/metadata_node_private.h"

enum mirror_figure { MIRROR_GAPS, MIRROR_LAG };

static bool knows_time(const struct metadata_node *node)
{
    return node->sm.now == NODE_SERVING && node->reconcile.is_leading &&
           cluster_clock_is_known(&node->propose.clock);
}

void service_mirrors_on_request(struct rpc_request *request, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct reader in = { request->payload };
    struct mirror_states states;
    struct instance_id first;
    struct arena arena;

    if (!knows_time(node)) {
        service_refuse(
            node, request, leader_lookup_leads(node) ? STATUS_UNAVAILABLE : STATUS_NOT_LEADER);
        return;
    }
    if (reader_u64_le(&in, &first.value) != STATUS_OK) {
        service_refuse(node, request, STATUS_INVALID);
        return;
    }
    arena_init(&arena, node->env->mem, MIRRORS_ARENA_BYTES);
    struct writer out = writer_make(
        mem_realloc(node->env->mem, NULL, MIRROR_STATES_BYTES_MAX), MIRROR_STATES_BYTES_MAX);
    enum status status =
        mirrors_read(node->store, &arena, first, cluster_clock_ms(&node->propose.clock), &states);

    if (status == STATUS_OK)
        mirror_states_encode(&out, &states);
    ASSERT(!out.failed);
    rpc_request_answer(request, status, writer_slice(&out));
    mem_free(node->env->mem, out.base);
    arena_deinit(&arena);
}

/* An instance has a series only while one of its states is active. */
static MUST_USE enum status figure_put(const struct metrics_family *family,
    struct metrics_page *page, struct arena *arena, const struct mirror_states *states)
{
    const struct metadata_node *node = (const struct metadata_node *)family->context;
    char labels[METRICS_FAMILY_LABELS_BYTES_MAX];
    uint64_t gap_count = 0, lag_ms = 0;
    bool is_active = false;
    struct meta_row row;

    for (const struct mirror_state *state = states->all; state < states->all + states->count;
        state++) {
        if (!state->is_active)
            continue;
        is_active = true;
        gap_count += state->head.gap_count;
        lag_ms = u64_max(lag_ms, mirror_state_behind_ms(state, states->now_ms));
    }
    if (!is_active)
        return STATUS_OK;
    TRY(store_get(node->store, arena, META_TABLE_INSTANCE, states->instance.value, 0, &row));
    (void)text_format(labels, sizeof(labels), "instance_id=\"%.*s\"",
        (int)row.instance.name.size_bytes, (const char *)row.instance.name.base);
    metrics_put(page, family, labels, family->index == MIRROR_GAPS ? gap_count : lag_ms);
    return STATUS_OK;
}

static void collect(const struct metrics_family *family, struct metrics_page *page)
{
    struct metadata_node *node = (struct metadata_node *)family->context;
    uint64_t *next_id = metrics_cursor(page);
    enum status status = STATUS_OK;
    struct mirror_states states;
    struct arena arena;

    if (!knows_time(node))
        return;
    arena_init(&arena, node->env->mem, MIRRORS_ARENA_BYTES);
    do {
        arena_reset(&arena);
        status = mirrors_read(node->store, &arena, (struct instance_id){ *next_id },
            cluster_clock_ms(&node->propose.clock), &states);
        if (status != STATUS_OK || states.instance.value == 0)
            break;
        *next_id = states.instance.value + 1;
        metrics_spend(page, states.count);
        status = figure_put(family, page, &arena, &states);
    } while (status == STATUS_OK && !metrics_must_pause(page));
    arena_deinit(&arena);
    if (status != STATUS_OK)
        LOG_EVENT(node->env, LOG_WARN, "metrics.incomplete", "status=%s", status_name(status));
}

void service_mirrors_register_metrics(struct metadata_node *node)
{
#define METRIC(type, figure, text, about)                                                          \
    metrics_register_family(node->env->metrics,                                                    \
        &(struct metrics_family){ text, about, METRIC_##type, collect, node, figure });
#include "meta/mirror_metrics.def"
#undef METRIC
}
