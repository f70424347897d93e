/* See sim_search.h. One call is in flight at a time; one that fails is made again. */
#include "cluster-tests/sim/scenarios/messages/sim_search.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/ask.h"
#include "net/proto/search.h"

#define MS            UINT64_C(1000000)
#define CALL_MS       3000u
#define PAUSE_MS      100u
#define RECENT_EVENTS 1000u /* of the history: half of the searches are for one of these */
#define HEALED_COUNT  10u
#define HEALED_MS_MAX 120000u

struct sim_search {
    struct sim_operator *op;     /* borrowed */
    struct sim_clients *clients; /* borrowed */
    struct env *env;
    struct prng prng;
    struct rpc_peers *computes;
    struct rpc_call rpc;
    struct env_timer timer;
    bool is_calling, is_stopped, is_closed;
    uint32_t ended_count;
    const char *wrong;

    /* the search that is on; its kind is 0 between two */
    struct history_event event;
    enum search_by by;
    char text[SIM_SEARCH_TEXT_BYTES];
    uint64_t time_ms;   /* the search is only for this store time; 0: for any */
    uint64_t stored_ms; /* of the send that it has found; 0: none yet */
    uint32_t shard;
    size_t cursor_bytes;
    uint8_t cursor[SEARCH_CURSOR_BYTES_MAX];
};

static void on_timer(struct env_timer *timer);

void sim_search_key(uint64_t value, char out[SIM_SEARCH_TEXT_BYTES])
{
    (void)text_format(out, SIM_SEARCH_TEXT_BYTES, "order-%llu", (unsigned long long)value);
}

/* Repeats the last search for the store time that it has found, so that the times of runs count. */
static void choose_again(struct sim_search *search)
{
    search->event.kind = HISTORY_SEARCH;
    search->event.outcome = HISTORY_OK;
    search->event.told = 0;
    search->event.hash = 0;
    search->event.invoked_us = sim_client_now_us(search->clients);
    search->time_ms = search->stored_ms;
    search->shard = 0;
}

/* Any send, whatever it was answered. Retention may run twice as fast as time. */
static void choose(struct sim_search *search)
{
    const struct history *history = &search->clients->history;
    size_t span =
        prng_chance(&search->prng, 500) ? history->count : u64_min(history->count, RECENT_EVENTS);
    size_t i = history->count - (size_t)prng_below(&search->prng, span + 1);

    while (i < history->count && history->events[i].kind != HISTORY_SEND)
        i++;
    if (i == history->count)
        return;
    const struct history_event *send = &history->events[i];
    search->event = (struct history_event){ .kind = HISTORY_SEARCH,
        .value = send->value,
        .queue = HISTORY_NO_QUEUE,
        .offset = HISTORY_NO_OFFSET,
        .invoked_us = sim_client_now_us(search->clients),
        .hidden_ms = search->op->world->options.retention_s * 1000 / 2 };
    search->shard = 0;
    search->cursor_bytes = 0;
    search->time_ms = search->stored_ms = 0;
    search->by = prng_chance(&search->prng, 500) ? SEARCH_BY_ID : SEARCH_BY_KEY;
    if (search->by == SEARCH_BY_KEY)
        sim_search_key(send->value, search->text);
    else
        (void)text_format(search->text, sizeof(search->text), SIM_ID_FORMAT, send->process & 0xFFFF,
            (unsigned long long)send->value);
}

static enum status page_take(struct sim_search *search, struct bytes bytes, struct arena *arena)
{
    struct search_page page;

    TRY(search_page_decode(bytes, arena, &page));
    for (uint32_t i = 0; i < page.hit_count; i++) {
        struct record record;

        TRY(search_hit_record(&page.hits[i], NULL, &record));
        if (!record_has_message(record.type))
            return STATUS_INVALID;
        uint64_t hash = sim_client_hash(record.message.message_id, record.message.body);
        if (search->event.hash != 0 && search->event.hash != hash)
            return STATUS_INVALID;
        search->event.hash = hash;
        search->event.told += record.type == RECORD_MESSAGE; /* a dead letter is not enough */
        if (record.type == RECORD_MESSAGE)
            search->stored_ms = record.message.store_time_ms;
    }
    if (page.effort.unread_count > 0)
        search->event.outcome = HISTORY_INFO;
    search->cursor_bytes = page.cursor.size_bytes;
    search->shard += search->cursor_bytes == 0;
    return reader_copy(&(struct reader){ page.cursor }, search->cursor, search->cursor_bytes);
}

static void on_answer(struct rpc_call *call)
{
    struct sim_search *search = (struct sim_search *)call->context;
    struct reader in = { call->answer };
    struct ask_answer answer = { .status = call->status };
    struct arena arena;

    search->is_calling = false;
    arena_init(&arena, search->env->mem, ASK_ANSWER_BYTES_MAX);
    if ((call->status == STATUS_OK && ask_answer_next(&in, &answer) != STATUS_OK) ||
        (answer.status == STATUS_OK && page_take(search, answer.bytes, &arena) != STATUS_OK))
        search->wrong = "a search was answered with what it did not ask for";
    else if (answer.status == STATUS_INVALID)
        search->wrong = "a search's own cursor was refused";
    arena_deinit(&arena);
    if (search->shard == search->op->world->options.shards) {
        search->event.completed_us = sim_client_now_us(search->clients);
        *history_add(&search->clients->history, HISTORY_SEARCH) = search->event;
        search->ended_count += search->event.outcome == HISTORY_OK;
        search->event.kind = 0;
    }
    if (!search->is_stopped && search->wrong == NULL)
        env_timer_after_ms(search->env, &search->timer,
            answer.status == STATUS_OK && search->event.kind != 0 ? 0 : PAUSE_MS, on_timer);
}

static void on_timer(struct env_timer *timer)
{
    struct sim_search *search = CONTAINER_OF(timer, struct sim_search, timer);
    struct sim_world *world = search->op->world;
    uint8_t query_bytes[2048], request_bytes[4096];
    struct writer query = writer_make(query_bytes, sizeof(query_bytes));
    struct writer request = writer_make(request_bytes, sizeof(request_bytes));

    if (search->event.kind == 0 && search->time_ms == 0 && search->stored_ms != 0 &&
        prng_chance(&search->prng, 300))
        choose_again(search);
    if (search->event.kind == 0)
        choose(search);
    if (search->event.kind == 0) {
        env_timer_after_ms(search->env, &search->timer, PAUSE_MS, on_timer);
        return;
    }
    search_query_encode(&query, &(struct search_query){ .by = search->by,
                                    .text = bytes_from_text(search->text),
                                    .from_ms = search->time_ms,
                                    .to_ms = search->time_ms,
                                    .hit_max = 1,
                                    .body_bytes_max = UINT32_MAX,
                                    .cursor = bytes_make(search->cursor, search->cursor_bytes) });
    ask_request_encode(&request, &(struct ask_request){ .instance = { search->op->judged },
                                     .shard = search->shard,
                                     .verb = ASK_SEARCH,
                                     .bytes = writer_slice(&query) });
    ASSERT(!query.failed);
    ASSERT(!request.failed);
    search->is_calling = true;
    search->rpc = (struct rpc_call){ .method = ASK_OPERATOR,
        .payload = writer_slice(&request),
        .deadline_ns = env_now_ns(search->env) + CALL_MS * MS,
        .done = on_answer,
        .context = search };
    uint32_t number = 1 + (uint32_t)prng_below(&search->prng, world->options.compute);
    rpc_peers_call(
        search->computes, sim_world_node(world, SIM_COMPUTE, number)->uuid, &search->rpc);
}

struct sim_search *sim_search_start(struct sim_operator *op, struct sim_clients *clients)
{
    struct sim_world *world = op->world;

    if (world->options.search == 0)
        return NULL;
    struct sim_search *search =
        (struct sim_search *)mem_alloc(world->operator_env->mem, sizeof(*search));
    search->op = op;
    search->clients = clients;
    search->env = world->operator_env;
    prng_init(&search->prng, world->options.seed ^ 0x5ea2c4u);
    search->computes = rpc_peers_create(&(struct rpc_peers_options){ .env = search->env,
        .role = TLS_ROLE_COMPUTE,
        .tls = world->operator_tls,
        .cluster = world->cluster });
    for (uint32_t i = 1; i <= world->options.compute; i++) {
        const struct sim_node *node = sim_world_node(world, SIM_COMPUTE, i);
        struct env_address address;
        enum status status = text_parse_address(bytes_from_text(node->compute_config.rpc),
            address.host, sizeof(address.host), &address.port);

        ASSERT(status == STATUS_OK);
        rpc_peers_node(search->computes, node->uuid, &address);
    }
    on_timer(&search->timer);
    return search;
}

static void wait_ms(struct sim_search *search, uint64_t ms)
{
    struct sim_world *world = search->op->world;

    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
}

static void on_closed(void *context)
{
    ((struct sim_search *)context)->is_closed = true;
}

const char *sim_search_end(struct sim_search *search)
{
    if (search == NULL)
        return NULL;
    uint32_t wanted = search->ended_count + HEALED_COUNT;
    for (uint64_t ms = 0; search->ended_count < wanted && search->wrong == NULL; ms += PAUSE_MS) {
        wait_ms(search, PAUSE_MS);
        if (ms >= HEALED_MS_MAX)
            search->wrong = "searches do not end after the heal";
    }
    const char *wrong = search->wrong;
    sim_world_say(search->op->world, "%u searches have ended", search->ended_count);
    search->is_stopped = true;
    env_timer_stop(search->env, &search->timer);
    while (search->is_calling)
        wait_ms(search, 1);
    rpc_peers_close(search->computes, on_closed, search);
    while (!search->is_closed)
        wait_ms(search, 1);
    mem_free(search->env->mem, search);
    return wrong;
}
