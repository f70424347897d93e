/* See traffic.h. Samples are kept in four rings, newest first. A ring takes a sample whenever the
 * cluster's time enters a new period. A counter that has no history was 0 at every sample. */
#define uthash_malloc(size)    mem_alloc(traffic->options.env->mem, size)
#define uthash_free(ptr, size) mem_free(traffic->options.env->mem, ptr)

#include "compute/admin/traffic.h"

#include "base/hash.h"
#include "net/proto/format.h"

#define QUERY_MS     UINT64_C(1000)
#define SPAN_MS_MIN  1000u
#define RING_COUNT   4
#define SAMPLE_COUNT 41

static_assert(SAMPLE_COUNT < 64, "a point has a bit for each sample");
static_assert(sizeof(struct traffic_filter) == 24, "a part of the format");
static_assert(sizeof(struct traffic_figures) == 512, "a part of the format");

static const struct ring {
    uint32_t period_s, first, count;
} rings[RING_COUNT] = { { 10, 0, 7 }, { 600, 7, 7 }, { 3600, 14, 25 }, { 86400, 39, 2 } };

/* The sample at which each window begins. The last one is never taken, and so stays 0. */
static const uint8_t window_samples[TRAFFIC_WINDOW_COUNT] = {
    [TRAFFIC_TEN_SECONDS] = 1,
    [TRAFFIC_MINUTE] = 6,
    [TRAFFIC_TEN_MINUTES] = 7 + 1,
    [TRAFFIC_HOUR] = 7 + 6,
    [TRAFFIC_DAY] = 14 + 24,
    [TRAFFIC_TODAY] = 39,
    [TRAFFIC_SINCE_YESTERDAY] = 39 + 1,
    [TRAFFIC_SINCE_START] = SAMPLE_COUNT,
};

struct history_key {
    uint64_t topic, group;
};

/* Samples with the same value share a point, so a quiet counter takes little memory. */
struct point {
    uint64_t samples; /* one bit for each */
    uint64_t messages, bytes;
};

struct history {
    struct history_key key;
    uint64_t round;       /* in which its counter was last seen */
    struct point *points; /* owned; oldest first. A sample without a point is 0. */
    uint32_t point_count;
    UT_hash_handle hh;
};

struct traffic {
    struct traffic_options options;
    struct history *histories; /* at most TRAFFIC_ROWS_MAX between two rounds */
    uint64_t round;
    uint64_t periods[RING_COUNT]; /* of each ring's newest sample; 0: it has none */
    uint64_t taken, shifted; /* during a round: the due rings' newest samples, and their others */
    uint64_t times_ms[SAMPLE_COUNT + 1];
};

/* ---- samples --------------------------------------------------------------------------------- */

static struct history_key key_of(const struct metering_counter *counter)
{
    return (struct history_key){ counter->topic.value,
        counter->is_sent ? UINT64_MAX : counter->group.value };
}

static struct history *find_history(struct traffic *traffic, struct history_key key)
{
    struct history *history = NULL;

    HASH_FIND(hh, traffic->histories, &key, sizeof(key), history);
    return history;
}

static void drop_history(struct traffic *traffic, struct history *history)
{
    HASH_DEL(traffic->histories, history);
    mem_free(traffic->options.env->mem, history->points);
    mem_free(traffic->options.env->mem, history);
}

static struct point window_start(const struct history *history, unsigned window)
{
    for (uint32_t i = history == NULL ? 0 : history->point_count; i-- > 0;) {
        if ((history->points[i].samples >> window_samples[window] & 1) != 0)
            return history->points[i];
    }
    return (struct point){ 0 };
}

static void push_sample(
    const struct traffic *traffic, struct history *history, const struct metering_counter *counter)
{
    struct point newest = { traffic->taken, counter->message_count, counter->body_bytes };
    uint32_t count = 0;

    for (uint32_t i = 0; i < history->point_count; i++) {
        struct point point = history->points[i];

        point.samples = (point.samples & ~(traffic->taken | traffic->shifted)) |
                        (point.samples << 1 & traffic->shifted);
        if (point.messages == newest.messages && point.bytes == newest.bytes)
            newest.samples |= point.samples;
        else if (point.samples != 0)
            history->points[count++] = point;
    }
    ASSERT(count < SAMPLE_COUNT);
    if (history->point_count != count + 1)
        history->points = (struct point *)mem_realloc(
            traffic->options.env->mem, history->points, (count + 1) * sizeof(newest));
    history->points[count] = newest;
    history->point_count = count + 1;
}

static void advance_ring(struct traffic *traffic, const struct ring *ring)
{
    uint64_t *newest_ms = traffic->times_ms + ring->first;

    memmove(newest_ms + 1, newest_ms, (ring->count - 1) * sizeof(*newest_ms));
    *newest_ms = env_now_ms(traffic->options.env);
    traffic->taken |= UINT64_C(1) << ring->first;
    traffic->shifted |= ((UINT64_C(1) << ring->count) - 2) << ring->first;
}

static void sample_counter(const struct metering_counter *counter, void *context)
{
    struct traffic *traffic = (struct traffic *)context;
    struct history *history = find_history(traffic, key_of(counter));

    if (history == NULL) {
        history = (struct history *)mem_alloc(traffic->options.env->mem, sizeof(*history));
        history->key = key_of(counter);
        HASH_ADD(hh, traffic->histories, key, sizeof(history->key), history);
    }
    /* The counter was dropped, and has begun again. */
    if (history->point_count > 0 &&
        history->points[history->point_count - 1].messages > counter->message_count)
        history->point_count = 0;
    history->round = traffic->round;
    push_sample(traffic, history, counter);
}

void traffic_sample(struct traffic *traffic)
{
    uint64_t now_s = cluster_view_time_ms(traffic->options.view) / 1000;
    struct history *history, *next;

    traffic->taken = traffic->shifted = 0;
    for (unsigned i = 0; i < RING_COUNT; i++) {
        uint64_t period = now_s / rings[i].period_s;

        if (traffic->periods[i] != 0 && traffic->periods[i] != period)
            advance_ring(traffic, &rings[i]);
        traffic->periods[i] = period;
    }
    if (traffic->taken == 0)
        return;
    traffic->round++;
    metering_each_counter(traffic->options.metering, sample_counter, traffic);
    HASH_ITER(hh, traffic->histories, history, next)
    {
        if (history->round != traffic->round)
            drop_history(traffic, history);
    }
}

/* ---- this node's figures --------------------------------------------------------------------- */

struct measuring {
    struct traffic *traffic;
    struct traffic_filter filter;
    struct traffic_figures figures;
};

static void measure_counter(const struct metering_counter *counter, void *context)
{
    struct measuring *measuring = (struct measuring *)context;
    const struct traffic_filter *filter = &measuring->filter;

    if ((filter->topic.value != 0 && filter->topic.value != counter->topic.value) ||
        (filter->group.value != 0 && !counter->is_sent &&
            filter->group.value != counter->group.value))
        return;
    const struct view_topic *topic =
        cluster_view_topic_by_id(measuring->traffic->options.view, counter->topic);
    if (topic == NULL || topic->instance.value != filter->instance.value)
        return;
    const struct history *history = find_history(measuring->traffic, key_of(counter));
    struct traffic_flow *flow =
        counter->is_sent ? &measuring->figures.sent : &measuring->figures.received;
    for (unsigned i = 0; i < TRAFFIC_WINDOW_COUNT; i++) {
        const struct point start = window_start(history, i);

        flow->messages[i].total += u64_max(counter->message_count, start.messages) - start.messages;
        flow->bytes[i].total += u64_max(counter->body_bytes, start.bytes) - start.bytes;
    }
}

uint64_t traffic_age_ms(const struct traffic *traffic)
{
    return env_now_ms(traffic->options.env) - traffic->times_ms[SAMPLE_COUNT];
}

static uint64_t rate_per_1000_s(const struct traffic *traffic, unsigned window, uint64_t total)
{
    uint64_t span_ms = u64_max(
        env_now_ms(traffic->options.env) - traffic->times_ms[window_samples[window]], SPAN_MS_MIN);

    /* In two parts, because the product of a large total would overflow. */
    return total / span_ms * 1000000 + total % span_ms * 1000000 / span_ms;
}

static void set_rates(const struct traffic *traffic, struct traffic_amount *amounts)
{
    for (unsigned i = 0; i < TRAFFIC_WINDOW_COUNT; i++)
        amounts[i].per_1000_s = rate_per_1000_s(traffic, i, amounts[i].total);
}

struct rate_walk {
    struct traffic *traffic;
    struct instance_id instance;
    void (*visit)(const struct metering_counter *counter, uint64_t per_1000_s, void *context);
    void *context;
};

static void visit_rate(const struct metering_counter *counter, void *context)
{
    const struct rate_walk *walk = (const struct rate_walk *)context;
    const struct history *history = find_history(walk->traffic, key_of(counter));
    uint64_t before = window_start(history, TRAFFIC_TEN_SECONDS).messages;

    if (counter->message_count <= before)
        return;
    const struct view_topic *topic =
        cluster_view_topic_by_id(walk->traffic->options.view, counter->topic);
    if (topic != NULL && topic->instance.value == walk->instance.value)
        walk->visit(counter,
            rate_per_1000_s(walk->traffic, TRAFFIC_TEN_SECONDS, counter->message_count - before),
            walk->context);
}

void traffic_each_rate(struct traffic *traffic, struct instance_id instance,
    void (*visit)(const struct metering_counter *counter, uint64_t per_1000_s, void *context),
    void *context)
{
    struct rate_walk walk = { traffic, instance, visit, context };

    metering_each_counter(traffic->options.metering, visit_rate, &walk);
}

static struct traffic_figures measure(struct traffic *traffic, struct traffic_filter filter)
{
    struct measuring measuring = { .traffic = traffic, .filter = filter };

    metering_each_counter(traffic->options.metering, measure_counter, &measuring);
    set_rates(traffic, measuring.figures.sent.messages);
    set_rates(traffic, measuring.figures.sent.bytes);
    set_rates(traffic, measuring.figures.received.messages);
    set_rates(traffic, measuring.figures.received.bytes);
    return measuring.figures;
}

static void on_request(struct rpc_request *request, void *context)
{
    struct traffic_filter filter;

    if (request->payload.size_bytes != sizeof(filter)) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    memcpy(&filter, request->payload.base, sizeof(filter));
    const struct traffic_figures figures = measure((struct traffic *)context, filter);
    rpc_request_answer(request, STATUS_OK, bytes_make(&figures, sizeof(figures)));
}

/* ---- all nodes' figures ---------------------------------------------------------------------- */

struct node_call {
    struct traffic_query *op;
    struct rpc_call rpc;
};

static void add_flow(struct traffic_flow *sum, const struct traffic_flow *part)
{
    for (unsigned i = 0; i < TRAFFIC_WINDOW_COUNT; i++) {
        sum->messages[i].total += part->messages[i].total;
        sum->messages[i].per_1000_s += part->messages[i].per_1000_s;
        sum->bytes[i].total += part->bytes[i].total;
        sum->bytes[i].per_1000_s += part->bytes[i].per_1000_s;
    }
}

static void take_part(struct traffic_query *op, const struct traffic_figures *part)
{
    add_flow(&op->figures.sent, &part->sent);
    add_flow(&op->figures.received, &part->received);
    if (--op->open_count == 0)
        op->done(op);
}

static void on_answer(struct rpc_call *rpc)
{
    struct node_call *call = CONTAINER_OF(rpc, struct node_call, rpc);
    struct mem *mem = call->op->traffic->options.env->mem;
    struct traffic_figures part = { 0 };

    if (rpc->status == STATUS_OK && rpc->answer.size_bytes == sizeof(part))
        memcpy(&part, rpc->answer.base, sizeof(part));
    take_part(call->op, &part);
    mem_free(mem, call);
}

static void ask_node(const struct view_node *node, void *context)
{
    struct traffic_query *op = (struct traffic_query *)context;
    const struct traffic_options *options = &op->traffic->options;

    if (uuid_equal(node->uuid, options->self->uuid) ||
        !forward_is_up(options->forwarder, node->uuid))
        return;
    struct node_call *call = (struct node_call *)mem_alloc(options->env->mem, sizeof(*call));
    call->op = op;
    call->rpc = (struct rpc_call){ .method = TRAFFIC_QUERY,
        .payload = bytes_make(&op->filter, sizeof(op->filter)),
        .deadline_ns = env_now_ns(options->env) + QUERY_MS * 1000000u,
        .done = on_answer };
    op->open_count++;
    forward_call_node(options->forwarder, node->uuid, &call->rpc);
}

static void on_begun(struct env_req *req)
{
    struct traffic_query *op = CONTAINER_OF(req, struct traffic_query, req);
    struct cluster_view *view = op->traffic->options.view;
    const struct traffic_figures here = measure(op->traffic, op->filter);

    if (*cluster_view_format(view) >= FORMAT_CLASSIC)
        cluster_view_each_compute(view, ask_node, op);
    take_part(op, &here);
}

void traffic_query_submit(struct traffic *traffic, struct traffic_query *op)
{
    op->traffic = traffic;
    op->figures = (struct traffic_figures){ 0 };
    op->open_count = 1; /* this node */
    env_defer(traffic->options.env, &op->req, on_begun);
}

/* ---- lifetime -------------------------------------------------------------------------------- */

struct traffic *traffic_create(const struct traffic_options *options)
{
    struct traffic *traffic = (struct traffic *)mem_alloc(options->env->mem, sizeof(*traffic));

    traffic->options = *options;
    for (unsigned i = 0; i <= SAMPLE_COUNT; i++)
        traffic->times_ms[i] = env_now_ms(options->env);
    return traffic;
}

void traffic_destroy(struct traffic *traffic)
{
    while (traffic->histories != NULL)
        drop_history(traffic, traffic->histories);
    mem_free(traffic->options.env->mem, traffic);
}

void traffic_serve(struct traffic *traffic, struct rpc_server *server)
{
    rpc_server_handle(server, TRAFFIC_QUERY, 1u << TLS_ROLE_COMPUTE, on_request, traffic);
}
