/* When calls start, and what is counted. The protocols are in bench_grpc.c and bench_nats.c. */
#include "base/assert.h"
#include "base/text.h"
#include "net/hmac.h"
#include "tools/tidebench/bench_load.h"

#define RETRY_MS 5
#define TICK_NS  1000000u /* open loop: what is due is looked for this often */

static const struct bench_protocol *const protocols[] = { [BENCH_SEND] = &bench_grpc,
    [BENCH_RECEIVE] = &bench_receive,
    [BENCH_NATS] = &bench_nats,
    [BENCH_CLASSIC_SEND] = &bench_classic_send,
    [BENCH_CLASSIC_PULL] = &bench_classic_pull,
    [BENCH_PRODUCER] = &bench_producer };

static void call_start(struct bench_call *call);
static void on_phase_end(struct env_timer *timer);

void bench_load_fail(struct bench_load *load, struct bytes text, int code)
{
    if (load->result.failed_count++ == 0)
        (void)text_format(load->result.first_failure, sizeof(load->result.first_failure),
            "code %d: %.*s", code, (int)text.size_bytes, (const char *)text.base);
}

static void on_retry(struct env_timer *timer)
{
    struct bench_call *call = CONTAINER_OF(timer, struct bench_call, timer);

    if (!call->connection->load->is_over && call->connection->link != NULL)
        call_start(call);
}

static void call_start(struct bench_call *call)
{
    struct bench_load *load = call->connection->load;

    if (load->config->messages != 0 && load->config->warmup_ms == 0 &&
        load->options.kind != BENCH_RECEIVE && load->options.kind != BENCH_CLASSIC_PULL &&
        load->sequence * load->config->batch >= load->config->messages)
        return; /* so many, and no more */
    uint64_t sequence = load->sequence++;
    call->is_good = false;
    if (load->config->rate == 0)
        call->started_ns = env_now_ns(load->options.env);
    if (load->protocol->start(call, (uint32_t)(sequence % BENCH_BODIES))) {
        call->connection->running++;
        return;
    }
    load->sequence--; /* the peer allows more streams once its settings have come */
    env_timer_after_ms(load->options.env, &call->timer, RETRY_MS, on_retry);
}

/* ---- open loop ------------------------------------------------------------------------------ */

static struct bench_call *idle_take(struct bench_load *load)
{
    for (uint32_t i = 0; i < load->config->connections; i++) {
        struct bench_connection *connection =
            &load->connections[load->next_connection++ % load->config->connections];
        struct bench_call *call = connection->idle;

        if (call == NULL || connection->link == NULL)
            continue;
        connection->idle = call->next_idle;
        return call;
    }
    return NULL;
}

/* Starts what is due and has a call to go with. */
static void pump(struct bench_load *load)
{
    uint64_t now_ns = env_now_ns(load->options.env);
    struct bench_call *call;

    while (!load->is_over && load->due_ns <= now_ns && (call = idle_take(load)) != NULL) {
        call->started_ns = load->due_ns;
        load->due_ns += load->gap_ns;
        call_start(call);
    }
}

static void on_tick(struct env_timer *timer)
{
    struct bench_load *load = CONTAINER_OF(timer, struct bench_load, tick);

    pump(load);
    if (!load->is_over)
        env_timer_start(load->options.env, timer,
            u64_max(load->due_ns, env_now_ns(load->options.env) + TICK_NS), on_tick);
}

/* ---- from the protocol ---------------------------------------------------------------------- */

void bench_load_on_open(struct bench_connection *connection)
{
    struct bench_load *load = connection->load;

    load->open_count++;
    for (uint32_t i = 0; i < load->config->inflight; i++) {
        struct bench_call *call = &connection->calls[i];

        if (load->config->rate == 0) {
            call_start(call);
            continue;
        }
        call->next_idle = connection->idle;
        connection->idle = call;
    }
    if (load->config->rate == 0 || load->open_count != load->config->connections)
        return;
    load->due_ns = env_now_ns(load->options.env);
    env_timer_start(load->options.env, &load->tick, load->due_ns, on_tick);
}

void bench_load_on_answer(struct bench_call *call, bool is_alive)
{
    struct bench_connection *connection = call->connection;
    struct bench_load *load = connection->load;
    uint64_t waited_ns = env_now_ns(load->options.env) - call->started_ns;

    connection->running--;
    if (load->options.on_answer != NULL)
        load->options.on_answer(call->is_good, waited_ns, load->options.context);
    if (call->is_good)
        load->result.total_count += call->message_count;
    if (load->is_measuring && call->is_good) {
        load->result.message_count += call->message_count;
        bench_histogram_add(&load->result.latency, waited_ns / 1000u);
        if (load->config->messages > 0 && load->result.message_count >= load->config->messages)
            env_timer_start(load->options.env, &load->timer, 0, on_phase_end);
    }
    if (load->is_over) {
        if (connection->running == 0 && connection->link != NULL)
            load->protocol->close(connection);
    } else if (is_alive && load->config->rate == 0) {
        call_start(call);
    } else if (is_alive) {
        call->next_idle = connection->idle;
        connection->idle = call;
        pump(load);
    }
}

void bench_load_on_closed(struct bench_connection *connection, enum status reason)
{
    struct bench_load *load = connection->load;

    if (!load->is_over)
        bench_load_fail(load, bytes_from_text(status_text(reason)), -1);
    connection->link = NULL;
    if (++load->closed_count == load->config->connections)
        load->options.on_done(load->options.context);
}

/* ---- life ----------------------------------------------------------------------------------- */

static void on_phase_end(struct env_timer *timer)
{
    struct bench_load *load = CONTAINER_OF(timer, struct bench_load, timer);
    uint64_t now_ns = env_now_ns(load->options.env);

    load->is_measuring = !load->is_measuring;
    load->options.on_phase(load->is_measuring, load->options.context);
    if (load->is_measuring) {
        load->begun_ns = now_ns;
        env_timer_after_ms(load->options.env, &load->timer, load->config->seconds, on_phase_end);
        return;
    }
    load->result.measured_ns = now_ns - load->begun_ns;
    load->is_over = true;
    for (uint32_t i = 0; i < load->config->connections; i++) {
        if (load->connections[i].link != NULL && load->connections[i].running == 0)
            load->protocol->close(&load->connections[i]);
    }
}

static void connection_init(struct bench_load *load, uint32_t number)
{
    struct bench_connection *connection = &load->connections[number];

    connection->load = load;
    connection->number = number;
    connection->calls = (struct bench_call *)mem_alloc(
        load->options.env->mem, load->config->inflight * sizeof(*connection->calls));
    for (uint32_t i = 0; i < load->config->inflight; i++) {
        connection->calls[i].connection = connection;
        connection->calls[i].index = i;
    }
    connection->link = load->protocol->open(connection);
}

struct bench_load *bench_load_start(const struct bench_load_options *options)
{
    struct mem *mem = options->env->mem;
    struct bench_load *load = (struct bench_load *)mem_alloc(mem, sizeof(*load));

    const struct bench_config *config = load->config = options->config;
    load->options = *options;
    load->protocol = protocols[options->kind];
    if (config->rate > 0)
        load->gap_ns = UINT64_C(1000000000) * config->batch / config->rate;
    load->signer = (struct bench_signer){
        .env = options->env, .access_key = config->access_key, .language = "C"
    };
    load->signer.key = hmac_key_create(mem, HMAC_SHA1, bytes_from_text(config->secret_key));
    arena_init(&load->arena, mem, 1u << 20);
    load->corpus.group_count = config->message_groups;
    load->corpus.topic_count = config->topics;
    load->corpus.has_births = load->config->rate != 0;
    load->corpus.is_delayed = config->delay_ms != 0 || config->due_at_ms != 0;
    bench_corpus_init(&load->corpus, mem, config->topic, config->size, (uint32_t)config->batch,
        env_random(options->env), config->noise);
    load->connections =
        (struct bench_connection *)mem_alloc(mem, config->connections * sizeof(*load->connections));
    for (uint32_t i = 0; i < config->connections; i++)
        connection_init(load, i);
    env_timer_after_ms(options->env, &load->timer, config->warmup_ms, on_phase_end);
    return load;
}

void bench_load_destroy(struct bench_load *load)
{
    struct mem *mem = load->options.env->mem;

    env_timer_stop(load->options.env, &load->timer);
    env_timer_stop(load->options.env, &load->tick);
    for (uint32_t i = 0; i < load->config->connections; i++) {
        ASSERT(load->connections[i].link == NULL);
        for (uint32_t k = 0; k < load->config->inflight; k++) {
            env_timer_stop(load->options.env, &load->connections[i].calls[k].timer);
            mem_free(mem, load->connections[i].calls[k].state);
        }
        mem_free(mem, load->connections[i].calls);
    }
    mem_free(mem, load->connections);
    bench_corpus_deinit(&load->corpus);
    arena_deinit(&load->arena);
    hmac_key_destroy(load->signer.key);
    mem_free(mem, load);
}
