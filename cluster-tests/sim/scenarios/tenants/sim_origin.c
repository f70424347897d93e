/* See sim_origin.h. A retry's number travels as the message's flag. */
#include "cluster-tests/sim/scenarios/tenants/sim_origin.h"

#include "base/text.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

#define RETRY_COUNT 12u
#define LINK_NUMBER 200u
#define PATIENCE_MS 120000u
#define STEP_NS     UINT64_C(100000000)
#define RETRY_TOPIC "%RETRY%again"

/* Places in a message of the classic protocol whose hosts are IPv4. */
#define FLAG_AT      16u
#define RECONSUME_AT 72u

struct sim_origin {
    struct sim_classic_link link;
    struct sim_classic_ledger ledger; /* the link reports to these two */
    struct sim_clients clients;
    bool is_secret[RETRY_COUNT], is_seen[RETRY_COUNT];
    uint32_t sent_count, seen_count;
    uint64_t offset;
    bool is_calling, is_free;
};

static struct sim_origin *origin_of(struct sim_classic_link *link)
{
    return CONTAINER_OF(link, struct sim_origin, link);
}

static uint32_t number_at(struct bytes message, size_t at)
{
    struct reader in = { bytes_after(message, u64_min(at, message.size_bytes)) };
    uint32_t number;

    return reader_u32_be(&in, &number) == STATUS_OK ? number : UINT32_MAX;
}

/* Returns NULL, or what is wrong. */
static const char *see(struct sim_origin *origin, struct bytes message)
{
    uint32_t number = number_at(message, FLAG_AT);

    if (number >= RETRY_COUNT || number_at(message, 0) > message.size_bytes)
        return "a retry was never sent";
    if (origin->is_secret[number] && !origin->is_free)
        return "a denied user got a retry of the topic";
    if (number_at(message, RECONSUME_AT) != 1)
        return "a postponed retry has used an attempt";
    if (origin->is_seen[number] && origin->ledger.world->options.faults == 0)
        return "a retry came twice without a fault";
    origin->seen_count += !origin->is_seen[number];
    origin->is_seen[number] = true;
    return NULL;
}

static void on_pulled(struct sim_classic_link *link, UNUSED const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_origin *origin = origin_of(link);

    origin->is_calling = false;
    if (answer->code != 0 && (answer->code < 19 || answer->code > 21))
        return;
    origin->offset = sim_classic_link_field(link, answer, "nextBeginOffset");
    for (struct bytes rest = answer->body; rest.size_bytes > 0;
        rest = bytes_after(rest, number_at(rest, 0))) {
        const char *fault = see(origin, rest);

        if (fault != NULL) {
            sim_classic_ledger_fail(&origin->ledger, "%s", fault);
            return;
        }
    }
    origin->is_free |= origin->is_seen[RETRY_COUNT - 1];
    for (uint32_t i = 0; i < RETRY_COUNT && origin->is_free; i++) {
        if (!origin->is_secret[i] && !origin->is_seen[i])
            sim_classic_ledger_fail(&origin->ledger, "an allowed retry was left out");
    }
}

static void on_sent(struct sim_classic_link *link, UNUSED const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    origin_of(link)->is_calling = false;
    origin_of(link)->sent_count += answer->code == 0;
}

static void on_tick(struct sim_classic_link *link, UNUSED uint64_t now_ms)
{
    struct sim_origin *origin = origin_of(link);
    const struct sim_classic_number number = sim_classic_link_text(origin->sent_count);
    const struct sim_classic_number offset = sim_classic_link_text(origin->offset);

    if (origin->is_calling)
        return;
    origin->is_calling = true;
    if (origin->sent_count < RETRY_COUNT) {
        const char *properties =
            origin->is_secret[origin->sent_count] ? "RETRY_TOPIC\1secret\2" : "RETRY_TOPIC\1open\2";
        /* A birth in the future gives the shortest delay. */
        const struct classic_request send = { .code = 310,
            .access_key = SIM_ORIGIN_FREE,
            .is_binary = true,
            .fields = { "a", "p", "b", RETRY_TOPIC, "e", "0", "f", "0", "g", "9000000000000", "h",
                number.text, "i", properties, "j", "1" },
            .body = "retry" };

        sim_classic_link_call(link, send, (struct sim_classic_call){ .done = on_sent });
        return;
    }
    const struct classic_request pull = { .code = 11,
        .access_key = origin->is_free ? SIM_ORIGIN_FREE : SIM_ORIGIN_DENIED,
        .fields = { "consumerGroup", "again", "queueId", "0", "queueOffset", offset.text,
            "suspendTimeoutMillis", "1000", "sysFlag", "2", "topic", RETRY_TOPIC } };
    sim_classic_link_call(link, pull, (struct sim_classic_call){ .done = on_pulled });
}

struct sim_origin *sim_origin_start(struct sim_world *world)
{
    static const struct sim_classic_handlers handlers = { .on_tick = on_tick };
    struct sim_origin *origin =
        (struct sim_origin *)mem_alloc(world->operator_env->mem, sizeof(*origin));

    origin->ledger.world = world;
    origin->ledger.clients = &origin->clients;
    sim_classic_link_start(&origin->link, &origin->ledger, LINK_NUMBER, &handlers);
    for (uint32_t i = 0; i + 1 < RETRY_COUNT; i++)
        origin->is_secret[i] = i == 1 || prng_below(&origin->link.prng, 2) == 0;
    return origin;
}

void sim_origin_end(struct sim_origin *origin, char *why, size_t why_bytes)
{
    struct sim_world *world = origin->ledger.world;
    uint64_t until_ms = sim_world_now_ms(world) + PATIENCE_MS;

    while (origin->seen_count < RETRY_COUNT && origin->ledger.why[0] == 0 &&
           sim_world_now_ms(world) < until_ms)
        sim_world_run_until(world, env_sim_now_ns(world->sim) + STEP_NS);
    if (origin->seen_count < RETRY_COUNT)
        sim_classic_ledger_fail(
            &origin->ledger, "only %u of %u retries have arrived", origin->seen_count, RETRY_COUNT);
    sim_classic_link_stop(&origin->link);
    (void)text_copy(why, why_bytes, bytes_from_text(origin->ledger.why));
    mem_free(world->operator_env->mem, origin);
}
