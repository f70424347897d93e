/* See sim_recreate.h. */
#include "cluster-tests/sim/scenarios/classic/sim_recreate.h"

#include <inttypes.h>

#include "base/text.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

#define NS_PER_MS   UINT64_C(1000000)
#define TOPIC       "recreated"
#define NEW_BODY    "of the new topic"
#define CONSUMERS   4u
#define LOOK_MS     100u
#define WAIT_MS_MAX 120000u

struct consumer {
    struct sim_classic_link link;
    bool is_broadcast, is_busy;
    bool is_known;    /* this connection has had a heartbeat */
    bool is_admitted; /* it has got new messages on such a connection */
    uint64_t offset, stale_offset;
    uint64_t seen_count; /* of the new topic */
    uint64_t paused_until_ms;
};

struct recreate {
    struct sim_classic_ledger ledger;
    struct sim_operator *op;
    struct sim_classic_link producer;
    bool is_new, is_sending;
    uint64_t end_offset, wanted_end_offset;
    struct consumer consumers[CONSUMERS];
};

static struct recreate *run_of(const struct sim_classic_link *link)
{
    return CONTAINER_OF(link->ledger, struct recreate, ledger);
}

/* ---- the producer ---------------------------------------------------------------------------- */

static void on_sent(struct sim_classic_link *link, UNUSED const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    run_of(link)->is_sending = false;
    if (answer->code != 0)
        return;
    run_of(link)->end_offset = sim_classic_link_field(link, answer, "queueOffset") + 1;
    link->ledger->clients->sends_ok++;
}

static void on_producer_tick(struct sim_classic_link *link, UNUSED uint64_t now_ms)
{
    struct recreate *run = run_of(link);
    const struct classic_request request = { .code = 10,
        .fields = { "producerGroup", "p", "queueId", "0", "topic", TOPIC },
        .body = run->is_new ? NEW_BODY : "old" };

    if (run->is_sending || run->end_offset >= run->wanted_end_offset)
        return;
    run->is_sending = true;
    sim_classic_link_call(link, request, (struct sim_classic_call){ .done = on_sent });
}

/* ---- the consumers --------------------------------------------------------------------------- */

static struct consumer *consumer_of(struct sim_classic_link *link)
{
    return CONTAINER_OF(link, struct consumer, link);
}

static const char *group_of(const struct consumer *consumer)
{
    return consumer->is_broadcast ? "everyone" : "polling";
}

static void ask(struct consumer *consumer, struct classic_request request, sim_classic_done done)
{
    consumer->is_busy = true;
    sim_classic_link_call(&consumer->link, request,
        (struct sim_classic_call){ .done = done, .argument = run_of(&consumer->link)->is_new });
}

static void on_heartbeat(struct sim_classic_link *link, UNUSED const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    consumer_of(link)->is_busy = false;
    consumer_of(link)->is_known = answer->code == 0;
}

static void send_heartbeat(struct consumer *consumer)
{
    char body[400];

    (void)text_format(body, sizeof(body),
        "{\"clientID\":\"c%u\",\"consumerDataSet\":[{\"groupName\":\"%s\","
        "\"consumeType\":\"CONSUME_ACTIVELY\",\"messageModel\":\"%s\","
        "\"subscriptionDataSet\":[{\"topic\":\"" TOPIC "\",\"subString\":\"*\"}]}]}",
        consumer->link.number, group_of(consumer),
        consumer->is_broadcast ? "BROADCASTING" : "CLUSTERING");
    ask(consumer, (struct classic_request){ .code = 34, .body = body }, on_heartbeat);
}

static void on_pulled(struct sim_classic_link *link, UNUSED const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct consumer *consumer = consumer_of(link);

    consumer->is_busy = false;
    if (answer->code != 0 && (answer->code < 19 || answer->code > 21))
        return;
    uint64_t next = sim_classic_link_field(link, answer, "nextBeginOffset");
    /* At its stale offset, a broadcasting consumer looks as if it had restarted from its file. */
    bool is_uncertain = consumer->is_broadcast && consumer->offset == consumer->stale_offset;
    if (next < consumer->offset && consumer->is_admitted && !is_uncertain)
        sim_classic_ledger_fail(link->ledger, "consumer %u is sent back again, from %" PRIu64,
            link->number, consumer->offset);
    if (next < consumer->offset && consumer->is_broadcast)
        consumer->stale_offset = consumer->offset;
    if (classic_has(answer, NEW_BODY)) {
        if (consumer->offset > consumer->seen_count)
            sim_classic_ledger_fail(link->ledger, "consumer %u skips from %" PRIu64 " to %" PRIu64,
                link->number, consumer->seen_count, consumer->offset);
        consumer->seen_count = u64_max(consumer->seen_count, next);
        consumer->is_admitted |= consumer->is_known;
    }
    consumer->offset = next;
}

static void pull(struct consumer *consumer)
{
    const struct sim_classic_number offset = sim_classic_link_text(consumer->offset);
    const struct classic_request request = { .code = 361,
        .fields = { "consumerGroup", group_of(consumer), "maxMsgNums", "4", "queueId", "0",
            "queueOffset", offset.text, "subscription", "*", "suspendTimeoutMillis", "100",
            "sysFlag", "22", "topic", TOPIC } };

    ask(consumer, request, on_pulled);
}

static void on_position(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    bool is_new = call->argument != 0;

    consumer_of(link)->is_busy = false;
    if (is_new && answer->code == 0 && sim_classic_link_field(link, answer, "offset") != 0)
        sim_classic_ledger_fail(link->ledger, "a stale commit has moved the group");
}

/* The application never polls the new messages, so the client repeats its last commit. */
static void commit_stale_offset(struct consumer *consumer)
{
    const struct sim_classic_number offset = sim_classic_link_text(consumer->stale_offset);
    const struct classic_request commit = { .code = 15,
        .fields = { "commitOffset", offset.text, "consumerGroup", group_of(consumer), "queueId",
            "0", "topic", TOPIC } };
    const struct classic_request query = { .code = 14,
        .fields = { "consumerGroup", group_of(consumer), "queueId", "0", "topic", TOPIC } };

    sim_classic_link_call(&consumer->link, commit, (struct sim_classic_call){ 0 });
    ask(consumer, query, on_position);
}

static void on_consumer_tick(struct sim_classic_link *link, uint64_t now_ms)
{
    struct consumer *consumer = consumer_of(link);
    uint64_t draw = prng_below(&link->prng, 40);

    if (consumer->is_busy)
        return;
    if (draw == 0)
        sim_classic_link_reconnect(link);
    else if (draw < 8)
        send_heartbeat(consumer);
    else if (draw < 16 && !consumer->is_broadcast && consumer->stale_offset != 0)
        commit_stale_offset(consumer);
    else if (now_ms >= consumer->paused_until_ms)
        pull(consumer);
}

static void on_consumer_close(struct sim_classic_link *link)
{
    consumer_of(link)->is_known = false;
}

/* ---- the run --------------------------------------------------------------------------------- */

static bool has_caught_up(const struct recreate *run)
{
    for (uint32_t i = 0; i < CONSUMERS; i++) {
        const struct consumer *consumer = &run->consumers[i];

        if ((run->is_new ? consumer->seen_count : consumer->offset) < run->end_offset)
            return false;
    }
    return run->end_offset >= run->wanted_end_offset;
}

static void send_and_consume(struct recreate *run, uint64_t count)
{
    struct sim_world *world = run->op->world;

    run->wanted_end_offset = run->end_offset + count;
    for (uint64_t ms = 0; !has_caught_up(run) && run->ledger.why[0] == 0; ms += LOOK_MS) {
        if (ms >= WAIT_MS_MAX)
            sim_classic_ledger_fail(&run->ledger, "the consumers do not reach the topic's end");
        sim_world_run_until(world, env_sim_now_ns(world->sim) + LOOK_MS * NS_PER_MS);
        sim_operator_replace(run->op);
    }
}

static void command(struct recreate *run, const struct meta_row *row, enum meta_command_type type)
{
    if (sim_operator_command(run->op, row, type) != STATUS_OK)
        sim_classic_ledger_fail(&run->ledger, "a command has failed: %.200s", run->op->text);
}

static void start_clients(struct recreate *run)
{
    static const struct sim_classic_handlers producing = { .on_tick = on_producer_tick };
    static const struct sim_classic_handlers consuming = { .on_tick = on_consumer_tick,
        .on_close = on_consumer_close };
    const struct meta_row user = { .table = META_TABLE_USER,
        .user = { .instance = run->op->instance,
            .access_key = BYTES_LITERAL(SIM_CLASSIC_KEY),
            .secret_key = BYTES_LITERAL(SIM_SECRET_KEY) } };

    command(run, &user, META_USER_CREATE);
    sim_classic_link_start(&run->producer, &run->ledger, CONSUMERS, &producing);
    for (uint32_t i = 0; i < CONSUMERS; i++) {
        run->consumers[i].is_broadcast = i > 0;
        sim_classic_link_start(&run->consumers[i].link, &run->ledger, i, &consuming);
    }
}

bool sim_recreate_run(struct sim_operator *op, struct sim_nemesis *nemesis,
    struct sim_clients *clients, char *why, size_t why_bytes)
{
    struct sim_world *world = op->world;
    struct recreate *run = (struct recreate *)mem_alloc(world->operator_env->mem, sizeof(*run));
    struct prng *prng = &run->producer.prng;
    const struct meta_row topic = { .table = META_TABLE_TOPIC,
        .topic = { .instance = op->instance,
            .name = BYTES_LITERAL(TOPIC),
            .type = META_TOPIC_NORMAL,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 1 } };

    run->op = op;
    run->ledger.world = world;
    run->ledger.clients = clients;
    command(run, &topic, META_TOPIC_CREATE);
    start_clients(run);
    send_and_consume(run, prng_between(prng, 1, 20));
    for (uint32_t i = 0; i < CONSUMERS; i++) {
        run->consumers[i].stale_offset = run->consumers[i].offset;
        run->consumers[i].paused_until_ms = sim_world_now_ms(world) + prng_below(prng, 3000);
    }
    command(run, &topic, META_TOPIC_DELETE);
    command(run, &topic, META_TOPIC_CREATE);
    run->is_new = true;
    run->wanted_end_offset = prng_below(prng, 3) == 0 ? run->end_offset : prng_below(prng, 100);
    run->end_offset = 0;
    sim_nemesis_run(nemesis, world->options.seconds * 1000);
    sim_nemesis_heal(nemesis);
    send_and_consume(run, 25);

    sim_classic_link_stop(&run->producer);
    for (uint32_t i = 0; i < CONSUMERS; i++)
        sim_classic_link_stop(&run->consumers[i].link);
    (void)text_format(why, why_bytes, "%s", run->ledger.why);
    mem_free(world->operator_env->mem, run);
    return why[0] == 0;
}
