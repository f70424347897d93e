/* See sim_classic_link.h. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/conn.h"

#define NS_PER_MS   UINT64_C(1000000)
#define TICK_MS     25u
#define SILENT_MS   15000u /* every client gives up a silent connection; Go after 120 s */
#define FLAG_ANSWER 1
#define FLAG_ONEWAY 2

struct sim_classic_number sim_classic_link_text(uint64_t number)
{
    struct sim_classic_number out;

    (void)text_format(out.text, sizeof(out.text), "%" PRIu64, number);
    return out;
}

uint64_t sim_classic_link_field(
    struct sim_classic_link *link, const struct classic_answer *answer, const char *key)
{
    char text[256];
    uint64_t number;

    if (text_parse_u64(bytes_from_text(classic_field(answer, key, text)), &number) == STATUS_OK)
        return number;
    sim_classic_ledger_fail(link->ledger, "an answer with code %d lacks %s", answer->code, key);
    return 0;
}

/* ---- calls ----------------------------------------------------------------------------------- */

void sim_classic_link_call(
    struct sim_classic_link *link, struct classic_request request, struct sim_classic_call call)
{
    uint8_t bytes[CLASSIC_REQUEST_BYTES];
    uint32_t index = 0;

    ASSERT(link->conn != NULL);
    if (request.access_key == NULL)
        request.access_key = SIM_CLASSIC_KEY;
    request.secret_key = SIM_SECRET_KEY;
    if (link->kind != NULL) {
        request.language = link->kind->language;
        request.version = link->kind->version;
    }
    request.flag = call.done == NULL ? FLAG_ONEWAY : 0;
    call.opaque = request.opaque = ++link->opaque;
    call.code = request.code;
    call.asked_ms = sim_world_now_ms(link->ledger->world);
    if (call.timeout_ms == 0)
        call.timeout_ms = SIM_CLASSIC_CALL_MS;
    while (index < SIM_CLASSIC_CALLS_MAX && link->calls[index].done != NULL)
        index++;
    ASSERT(index < SIM_CLASSIC_CALLS_MAX);
    link->calls[index] = call;
    link->ledger->clients->calls++;
    conn_write(link->conn, classic_encode(link->env->mem, &request, bytes));
}

static void end_call(struct sim_classic_link *link, struct sim_classic_call *slot,
    const struct classic_answer *answer)
{
    const struct sim_classic_call call = *slot;
    int code = answer->code;

    slot->done = NULL;
    if (code != 0 && code != 19)
        sim_world_say(link->ledger->world, "classic client %u at %s: request %d: code %d %s",
            link->number, link->address.host, call.code, code, answer->remark);
    /* These codes say that the request itself is wrong. */
    if (code == 3 || code == 13 || code == 29)
        sim_classic_ledger_fail(link->ledger, "request %d is refused with code %d: %s", call.code,
            code, answer->remark);
    link->ledger->clients->calls_failed += code == SIM_CLASSIC_NO_ANSWER || code == 1;
    call.done(link, &call, answer);
}

static void take_frame(struct sim_classic_link *link, const struct classic_answer *frame)
{
    if ((frame->flag & FLAG_ANSWER) == 0) {
        if (link->handlers->on_request != NULL)
            link->handlers->on_request(link, frame);
        return;
    }
    for (uint32_t i = 0; i < SIM_CLASSIC_CALLS_MAX; i++) {
        if (link->calls[i].done != NULL && link->calls[i].opaque == frame->opaque) {
            end_call(link, &link->calls[i], frame);
            return;
        }
    }
    if (link->expired_count > 0)
        link->expired_count--;
    else
        sim_classic_ledger_fail(link->ledger, "an answer with code %d has no request", frame->code);
}

/* ---- the connection -------------------------------------------------------------------------- */

static void on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    struct sim_classic_link *link = (struct sim_classic_link *)context;
    struct classic_answer frame;

    link->heard_ms = sim_world_now_ms(link->ledger->world);
    link->got =
        (uint8_t *)mem_realloc(link->env->mem, link->got, link->got_bytes + data.size_bytes + 1);
    memcpy(link->got + link->got_bytes, data.base, data.size_bytes);
    link->got_bytes += data.size_bytes;
    while (classic_decode(bytes_make(link->got, link->got_bytes), &frame)) {
        take_frame(link, &frame);
        link->got_bytes -= frame.frame_bytes;
        memmove(link->got, link->got + frame.frame_bytes, link->got_bytes);
    }
}

static void on_secured(UNUSED struct conn *conn, UNUSED void *context)
{
}

static void on_close(UNUSED struct conn *conn, UNUSED enum status reason, void *context)
{
    struct sim_classic_link *link = (struct sim_classic_link *)context;
    const struct classic_answer none = { .code = SIM_CLASSIC_NO_ANSWER };

    link->conn = NULL;
    link->got_bytes = 0;
    link->expired_count = 0;
    for (uint32_t i = 0; i < SIM_CLASSIC_CALLS_MAX; i++) {
        if (link->calls[i].done != NULL)
            end_call(link, &link->calls[i], &none);
    }
    if (link->handlers->on_close != NULL)
        link->handlers->on_close(link);
}

static void on_connect(struct env_req *connect)
{
    static const struct conn_handlers handlers = {
        .on_secured = on_secured, .on_data = on_data, .on_close = on_close
    };
    struct sim_classic_link *link = CONTAINER_OF(connect, struct sim_classic_link, connect);
    const struct conn_options options = { .env = link->env,
        .stream = link->stream,
        .tls = link->ledger->world->client_tls[link->number % SIM_MACHINES],
        .is_client = true,
        .handlers = &handlers,
        .context = link };

    link->is_connecting = false;
    link->heard_ms = sim_world_now_ms(link->ledger->world);
    if (connect->status == STATUS_OK)
        link->conn = conn_create(&options);
}

static void begin_connect(struct sim_classic_link *link)
{
    link->address.port = 8081;
    (void)text_format(link->address.host, sizeof(link->address.host), "c%u",
        1 + (unsigned)prng_below(&link->prng, link->ledger->world->options.compute));
    link->is_connecting = true;
    env_connect(link->env, &link->connect, &link->address, &link->stream, on_connect);
}

void sim_classic_link_reconnect(struct sim_classic_link *link)
{
    if (link->conn != NULL && conn_is_open(link->conn))
        conn_close(link->conn, 0);
}

static bool closes_after(const struct sim_classic_link *link, int code, uint64_t now_ms)
{
    if (link->kind == NULL || now_ms > link->heard_ms + SILENT_MS)
        return true;
    if (code == 11) /* The timeout of an asynchronous pull closes nothing. */
        return false;
    return code == 38 ? link->kind->closes_after_members_timeout : link->kind->closes_after_timeout;
}

/* Ends the calls that have timed out. Returns true if the client closes its connection instead. */
static bool expire_calls(struct sim_classic_link *link, uint64_t now_ms)
{
    const struct classic_answer none = { .code = SIM_CLASSIC_NO_ANSWER };

    for (uint32_t i = 0; i < SIM_CLASSIC_CALLS_MAX; i++) {
        struct sim_classic_call *call = &link->calls[i];

        if (call->done == NULL || now_ms <= call->asked_ms + call->timeout_ms)
            continue;
        if (closes_after(link, call->code, now_ms))
            return true;
        link->expired_count++;
        end_call(link, call, &none);
    }
    return false;
}

static void on_timer(struct env_timer *timer)
{
    struct sim_classic_link *link = CONTAINER_OF(timer, struct sim_classic_link, timer);
    uint64_t now_ms = sim_world_now_ms(link->ledger->world);

    env_timer_after_ms(
        link->env, &link->timer, prng_between(&link->prng, 1, 2 * TICK_MS), on_timer);
    if (link->is_stopped || expire_calls(link, now_ms))
        sim_classic_link_reconnect(link);
    else if (link->conn == NULL && !link->is_connecting)
        begin_connect(link);
    else if (link->conn != NULL && conn_is_open(link->conn))
        link->handlers->on_tick(link, now_ms);
}

void sim_classic_link_start(struct sim_classic_link *link, struct sim_classic_ledger *ledger,
    uint32_t number, const struct sim_classic_handlers *handlers)
{
    link->ledger = ledger;
    link->handlers = handlers;
    link->number = number;
    link->env = ledger->world->machine_env[number % SIM_MACHINES];
    prng_init(&link->prng, (ledger->world->options.seed << 8 | number) ^ 0xC1A551Cu);
    env_timer_after_ms(link->env, &link->timer, TICK_MS, on_timer);
}

void sim_classic_link_stop(struct sim_classic_link *link)
{
    struct sim_world *world = link->ledger->world;

    link->is_stopped = true;
    while (link->conn != NULL || link->is_connecting)
        sim_world_run_until(world, env_sim_now_ns(world->sim) + TICK_MS * NS_PER_MS);
    env_timer_stop(link->env, &link->timer);
    mem_free(link->env->mem, link->got);
    link->got = NULL;
}
