/* See sim_classic_close.h. The client has its own topic and group, which no other check sees. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_close.h"

#include "net/conn.h"

#define NS_PER_MS     UINT64_C(1000000)
#define TOPIC         "parting"
#define BODY_BYTES    15000u
#define UNREAD_PULLS  80u /* their answers are more than the network and the node's buffer hold */
#define LOOK_MS       50u
#define SETTLE_MS     500u
#define PAUSE_MS      20u
#define ASKING_MS_MAX 30000u

#define LOCK(number, client)                                                                       \
    ((struct classic_request){ .code = (number),                                                   \
        .body = "{\"consumerGroup\":\"" TOPIC "\",\"clientId\":\"" client                          \
                "\",\"mqSet\":[{\"topic\":\"" TOPIC "\",\"queueId\":0}]}" })

struct parting {
    struct sim_classic_link link;
    struct classic_request request; /* it is repeated until it succeeds */
    bool is_asking, is_busy;
    uint64_t offset; /* of the answer */
    bool is_granted;
};

static struct classic_request about_queue(int code, const char *commit_offset)
{
    return (struct classic_request){ .code = code,
        .fields = { "commitOffset", commit_offset, "consumerGroup", TOPIC, "maxMsgNums", "1",
            "queueId", "0", "queueOffset", "0", "topic", TOPIC } };
}

static struct classic_request send_of(const uint8_t *body, size_t size_bytes)
{
    return (struct classic_request){ .code = 310,
        .fields = { "a", TOPIC, "b", TOPIC, "e", "0" },
        .body = (const char *)body,
        .body_bytes = size_bytes };
}

static void run_ms(struct parting *parting, uint64_t ms)
{
    struct sim_world *world = parting->link.ledger->world;

    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * NS_PER_MS);
}

static void on_answer(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct parting *parting = CONTAINER_OF(link, struct parting, link);

    parting->is_busy = false;
    if (answer->code != 0)
        return;
    parting->is_asking = false;
    parting->is_granted = classic_has(answer, "queueId");
    if (call->code == 14 || call->code == 30)
        parting->offset = sim_classic_link_field(link, answer, "offset");
}

static void on_ignored(UNUSED struct sim_classic_link *link,
    UNUSED const struct sim_classic_call *call, UNUSED const struct classic_answer *answer)
{
}

static void on_tick(struct sim_classic_link *link, UNUSED uint64_t now_ms)
{
    struct parting *parting = CONTAINER_OF(link, struct parting, link);

    if (!parting->is_asking || parting->is_busy)
        return;
    parting->is_busy = true;
    sim_classic_link_call(link, parting->request, (struct sim_classic_call){ .done = on_answer });
}

/* Returns false if the request keeps failing. */
static bool ask(struct parting *parting, struct classic_request request)
{
    parting->request = request;
    parting->is_asking = true;
    for (uint64_t ms = 0; ms < ASKING_MS_MAX && parting->is_asking; ms += LOOK_MS)
        run_ms(parting, LOOK_MS);
    if (parting->is_asking)
        sim_classic_ledger_fail(
            parting->link.ledger, "request %d of the closing client keeps failing", request.code);
    return !parting->is_asking;
}

/* Returns false if the connection has closed too early, so that nothing is promised. */
static bool close_behind_requests(struct parting *parting)
{
    struct sim_classic_link *link = &parting->link;
    struct sim_world *world = link->ledger->world;
    const struct sim_classic_call unread = { .done = on_ignored };

    if (link->conn == NULL || !conn_is_open(link->conn))
        return false;
    conn_read_pause(link->conn);
    for (uint32_t i = 0; i < UNREAD_PULLS; i++)
        sim_classic_link_call(link, about_queue(11, "0"), unread);
    run_ms(parting, SETTLE_MS);
    if (link->conn == NULL)
        return false;
    sim_classic_link_call(link, LOCK(41, "gone"), unread);
    run_ms(parting, LOOK_MS); /* The node keeps the first request, and the others stay unread. */
    sim_classic_link_call(link, about_queue(15, "1"), unread);
    sim_classic_link_call(
        link, send_of((const uint8_t *)"last", 4), (struct sim_classic_call){ .done = NULL });
    run_ms(parting, LOOK_MS);
    for (uint32_t i = 0; i < world->count; i++) {
        if (strcmp(world->nodes[i].name, link->address.host) == 0)
            env_sim_node_pause(
                world->nodes[i].machine, env_sim_now_ns(world->sim) + PAUSE_MS * NS_PER_MS);
    }
    sim_classic_link_reconnect(link);
    return true;
}

/* Returns false if the answer to that query stays below `least`. */
static bool reaches(struct parting *parting, int code, uint64_t least)
{
    for (uint32_t i = 0; i < ASKING_MS_MAX / SETTLE_MS && ask(parting, about_queue(code, "0"));
        i++) {
        if (parting->offset >= least)
            return true;
        run_ms(parting, SETTLE_MS);
    }
    return false;
}

/* Returns true if the client that was gone has got its lock. */
static bool take_steps(struct parting *parting)
{
    struct sim_classic_ledger *ledger = parting->link.ledger;
    uint8_t body[BODY_BYTES];

    prng_fill(&parting->link.prng, body, sizeof(body));
    if (!ask(parting, send_of(body, sizeof(body))) || !ask(parting, about_queue(15, "0")) ||
        !ask(parting, about_queue(11, "0")) || !ask(parting, about_queue(30, "0")))
        return false;
    uint64_t end = parting->offset;
    if (!close_behind_requests(parting))
        return false;
    if (!reaches(parting, 14, 1))
        sim_classic_ledger_fail(ledger, "a commit just before the close is lost");
    else if (!reaches(parting, 30, end + 1))
        sim_classic_ledger_fail(ledger, "a one-way send just before the close is lost");
    else
        return ask(parting, LOCK(41, "next")) && !parting->is_granted;
    return false;
}

void sim_classic_close_run(
    struct sim_operator *op, struct sim_classic_ledger *ledger, uint32_t number)
{
    static const struct sim_classic_handlers handlers = { .on_tick = on_tick };
    const struct meta_row topic = { .table = META_TABLE_TOPIC,
        .topic = { .instance = op->instance,
            .name = BYTES_LITERAL(TOPIC),
            .type = META_TOPIC_NORMAL,
            .queue_count = 1 } };
    struct parting parting = { .is_asking = false };

    if (sim_operator_command(op, &topic, META_TOPIC_CREATE) != STATUS_OK) {
        sim_classic_ledger_fail(ledger, "a topic could not be created: %.200s", op->text);
        return;
    }
    sim_classic_link_start(&parting.link, ledger, number, &handlers);
    /* In rare runs a write succeeds just before the reset arrives. The node then reads on, and
     * cannot know that the client is gone. A node that ignores the reset does so every time. */
    if (take_steps(&parting) && ask(&parting, LOCK(42, "gone")) && take_steps(&parting))
        sim_classic_ledger_fail(ledger, "a client that was gone has got a lock");
    sim_classic_link_stop(&parting.link);
}
