/* See sim_classic.h. */
#include "cluster-tests/sim/scenarios/classic/sim_classic.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_close.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_consumer.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_late.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_limit.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_producer.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_reset.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_route.h"
#include "cluster-tests/sim/scenarios/growth/sim_grow.h"
#include "cluster-tests/sim/scenarios/tenants/sim_settings.h"

#define NS_PER_MS    UINT64_C(1000000)
#define PRODUCERS    3u
#define LIMIT_LINK   255u /* it starts first, but the history numbers the producers from 0 */
#define LATE_LINK    254u
#define CLOSE_LINK   253u
#define FILL_MS_MAX  60000u
#define LOOK_MS      100u
#define SERVE_MS_MAX 10000u
#define DRAIN_MS_MAX 180000u /* members that are gone, and their locks, expire within this time */
#define AUDIT_MS_MAX 60000u  /* for each queue */
#define QUIET_MS     1000u

static_assert(SIM_GROW_QUEUES_MAX <= SIM_CLASSIC_QUEUES_MAX, "the clients can follow a growth");

/* It reads the queues of the topic, then those of the retries, then those of the dead letters. */
struct auditor {
    struct sim_classic_link link;
    uint32_t index;
    uint64_t offset;
    bool is_busy;
};

struct sim_classic {
    struct sim_operator *op;
    struct sim_classic_ledger ledger;
    struct sim_classic_producer producers[PRODUCERS];
    struct sim_classic_consumers groups[SIM_CLASSIC_GROUP_COUNT];
    struct sim_classic_reset reset, stuck;
    struct sim_classic_route route;
    struct sim_classic_limit limit;
    struct sim_settings settings;
    uint64_t paused_value; /* the last one that was sent before the concurrent group was paused */
    struct auditor auditor;
    uint32_t link_count;
    char text[200];
};

/* A storage node that starts after the heal finds its disk lost only then. */
static void wait_a_moment(struct sim_classic *classic)
{
    struct sim_world *world = classic->op->world;

    sim_world_run_until(world, env_sim_now_ns(world->sim) + LOOK_MS * NS_PER_MS);
    sim_operator_replace(classic->op);
}

struct sim_classic *sim_classic_start(
    struct sim_operator *op, const struct sim_nemesis *nemesis, struct sim_clients *clients)
{
    struct sim_world *world = op->world;
    struct sim_classic *classic =
        (struct sim_classic *)mem_alloc(world->operator_env->mem, sizeof(*classic));
    struct sim_classic_ledger *ledger = &classic->ledger;
    const struct meta_row user = { .table = META_TABLE_USER,
        .user = { .instance = op->instance,
            .access_key = BYTES_LITERAL(SIM_CLASSIC_KEY),
            .secret_key = BYTES_LITERAL(SIM_SECRET_KEY),
            .is_admin = true } };

    ASSERT(u64_max(world->options.queues, world->options.shards) <= SIM_CLASSIC_QUEUES_MAX);
    classic->op = op;
    ledger->world = world;
    ledger->op = op;
    ledger->clients = clients;
    ledger->queue_count = ledger->write_count = (uint32_t)world->options.queues;
    ledger->shard_count = (uint32_t)world->options.shards;
    (void)sim_operator_topic(0, ledger->topic);
    if (sim_operator_command(op, &user, META_USER_CREATE) != STATUS_OK)
        sim_classic_ledger_fail(ledger, "the user could not be created: %.200s", op->text);
    if (op->growth != NULL)
        sim_classic_late_leave(ledger, LATE_LINK);
    sim_classic_limit_start(&classic->limit, op, ledger, LIMIT_LINK);
    for (uint32_t i = 0; i < PRODUCERS; i++)
        sim_classic_producer_start(&classic->producers[i], ledger, classic->link_count++);
    for (uint32_t i = 0; i < SIM_CLASSIC_GROUP_COUNT; i++) {
        sim_classic_consumer_start(
            &classic->groups[i], ledger, (enum sim_classic_group)i, classic->link_count);
        classic->link_count += SIM_CLASSIC_MEMBERS;
    }
    sim_classic_reset_start(&classic->reset, ledger, classic->link_count++, false);
    sim_classic_reset_start(&classic->stuck, ledger, classic->link_count++, true);
    ledger->nemesis = nemesis;
    ledger->begun_ms = sim_world_now_ms(world);
    const char *why = sim_settings_begin(
        &classic->settings, op, clients, classic->groups[SIM_CLASSIC_CONCURRENT].name);
    if (why != NULL)
        sim_classic_ledger_fail(ledger, "%s", why);
    /* The route must stay the same from here on, but the write count has changed it. */
    sim_classic_route_start(&classic->route, ledger, classic->link_count++);
    classic->paused_value = ledger->value_count;
    ledger->has_own_levels = world->options.settings != 0;
    ledger->begun_ms = sim_world_now_ms(world);
    return classic;
}

static const char *consume_all(struct sim_classic *classic)
{
    struct sim_classic_ledger *ledger = &classic->ledger;
    uint64_t quiet_ms = 0;

    ledger->is_draining = true;
    for (uint64_t ms = 0; ms < DRAIN_MS_MAX && quiet_ms < QUIET_MS; ms += LOOK_MS) {
        if (ledger->why[0] != 0)
            return NULL;
        wait_a_moment(classic);
        quiet_ms = sim_classic_ledger_owed(ledger) == 0 ? quiet_ms + LOOK_MS : 0;
    }
    uint64_t value = sim_classic_ledger_owed(ledger);
    if (value == 0)
        return NULL;
    const struct sim_classic_entry *entry = &ledger->entries[value];
    (void)text_format(classic->text, sizeof(classic->text),
        "the %s group has not consumed value %" PRIu64 " of queue %u after %u s%s",
        entry->is_done[SIM_CLASSIC_CONCURRENT] ? "orderly" : "concurrent", value, entry->queue,
        DRAIN_MS_MAX / 1000, classic->limit.is_full ? " at the storage limit" : "");
    return classic->text;
}

static const char *consume_all_at_limit(struct sim_classic *classic)
{
    for (uint64_t ms = 0; ms < FILL_MS_MAX && !classic->limit.is_full; ms += LOOK_MS)
        wait_a_moment(classic);
    if (!classic->limit.is_full)
        return "the instance has not reached its storage limit";
    return consume_all(classic);
}

static const char *drain(struct sim_classic *classic)
{
    struct sim_classic_ledger *ledger = &classic->ledger;
    const uint64_t *sends = &ledger->deeds[SIM_CLASSIC_SENDS];

    if (classic->limit.fills) {
        const char *why = consume_all_at_limit(classic);

        if (why != NULL)
            return why;
        sim_classic_limit_lift(&classic->limit);
        ledger->is_draining = false;
    }
    uint64_t sends_before = *sends;
    for (uint64_t ms = 0; ms < SERVE_MS_MAX && *sends == sends_before; ms += LOOK_MS)
        wait_a_moment(classic);
    if (*sends == sends_before)
        return "no classic send was answered after the heal";
    return consume_all(classic);
}

static void resume(struct sim_classic *classic)
{
    struct sim_classic_ledger *ledger = &classic->ledger;

    if (ledger->world->options.settings == 0)
        return;
    for (uint64_t value = classic->paused_value + 1; value <= ledger->value_count; value++) {
        if (ledger->entries[value].is_done[SIM_CLASSIC_CONCURRENT] ||
            ledger->entries[value].back_count > 0)
            sim_classic_ledger_fail(ledger, "the paused group has received value %" PRIu64, value);
    }
    const char *why = sim_settings_resume(&classic->settings, ledger->clients);
    if (why != NULL)
        sim_classic_ledger_fail(ledger, "%s", why);
}

const char *sim_classic_drain(struct sim_classic *classic)
{
    resume(classic);
    const char *why = drain(classic);

    classic->ledger.is_draining = true;
    /* The auditor could not tell a throttled pull from the end of a queue. */
    sim_classic_limit_lift(&classic->limit);
    classic->ledger.last_epochs = sim_classic_ledger_epochs(&classic->ledger);
    return why;
}

/* ---- the audit ------------------------------------------------------------------------------- */

static bool is_audit_over(const struct auditor *auditor)
{
    const struct sim_classic_ledger *ledger = auditor->link.ledger;

    return auditor->index == ledger->queue_count + 2 * ledger->shard_count;
}

static void on_audited(struct sim_classic_link *link, UNUSED const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct auditor *auditor = CONTAINER_OF(link, struct auditor, link);
    struct sim_classic_ledger *ledger = link->ledger;
    struct reader in = { answer->body };
    struct sim_classic_message message;

    auditor->is_busy = false;
    if (answer->code == 19 &&
        sim_classic_link_field(link, answer, "maxOffset") == auditor->offset) {
        auditor->index++;
        auditor->offset = 0;
    }
    while (answer->code == 0 && sim_classic_ledger_read(ledger, &in, &message)) {
        auditor->offset = message.offset + 1;
        if (auditor->index < ledger->queue_count) {
            sim_classic_ledger_see(ledger, &message);
            message.entry->is_audited = true;
            continue;
        }
        message.entry->copy_count++;
        if (auditor->index >= ledger->queue_count + ledger->shard_count) {
            message.entry->is_audited_dead = true;
            ledger->deeds[SIM_CLASSIC_DEAD_LETTERS]++;
            message.entry->round_counts[SIM_CLASSIC_RETRIES_MAX]++;
        } else if (message.reconsume_count >= 1 &&
                   message.reconsume_count <= SIM_CLASSIC_RETRIES_MAX) {
            message.entry->round_counts[message.reconsume_count - 1]++;
        } else {
            sim_classic_ledger_fail(ledger, "value %" PRIu64 " is stored as retry %u",
                message.value, message.reconsume_count);
        }
    }
}

static void on_auditor_tick(struct sim_classic_link *link, UNUSED uint64_t now_ms)
{
    struct auditor *auditor = CONTAINER_OF(link, struct auditor, link);
    const struct sim_classic_ledger *ledger = link->ledger;
    const char *topic = ledger->topic;
    uint32_t id = auditor->index;

    if (auditor->is_busy || is_audit_over(auditor))
        return;
    if (id >= ledger->queue_count) {
        id -= ledger->queue_count;
        topic = id < ledger->shard_count ? SIM_CLASSIC_RETRY : SIM_CLASSIC_DEAD;
        id %= ledger->shard_count;
    }
    const struct sim_classic_number queue = sim_classic_link_text(id);
    const struct sim_classic_number offset = sim_classic_link_text(auditor->offset);
    const struct classic_request request = { .code = 11,
        .fields = { "consumerGroup", "TOOLS_CONSUMER", "queueId", queue.text, "queueOffset",
            offset.text, "topic", topic } };
    auditor->is_busy = true;
    sim_classic_link_call(link, request, (struct sim_classic_call){ .done = on_audited });
}

static void stop_clients(struct sim_classic *classic)
{
    for (uint32_t i = 0; i < PRODUCERS; i++)
        sim_classic_link_stop(&classic->producers[i].link);
    for (uint32_t i = 0; i < SIM_CLASSIC_GROUP_COUNT; i++) {
        for (uint32_t k = 0; k < classic->groups[i].member_count; k++)
            sim_classic_link_stop(&classic->groups[i].members[k].link);
    }
    sim_classic_link_stop(&classic->reset.link);
    sim_classic_link_stop(&classic->stuck.link);
    sim_classic_link_stop(&classic->route.link);
    sim_classic_limit_stop(&classic->limit);
}

const char *sim_classic_audit(struct sim_classic *classic)
{
    static const struct sim_classic_handlers handlers = { .on_tick = on_auditor_tick };
    struct auditor *auditor = &classic->auditor;

    stop_clients(classic);
    if (classic->op->growth != NULL) {
        classic->ledger.queue_count = classic->op->growth->topics[0].row.queue_count;
        classic->ledger.shard_count = classic->op->shard_count;
    }
    sim_classic_link_start(&auditor->link, &classic->ledger, classic->link_count++, &handlers);
    for (uint64_t ms = 0; ms < AUDIT_MS_MAX && !is_audit_over(auditor);) {
        uint32_t index = auditor->index;

        wait_a_moment(classic);
        ms = auditor->index == index ? ms + LOOK_MS : 0;
    }
    sim_classic_link_stop(&auditor->link);
    if (!is_audit_over(auditor))
        return "the queues could not be read to their ends after a power cut";
    sim_classic_ledger_judge(&classic->ledger);
    sim_classic_close_run(classic->op, &classic->ledger, CLOSE_LINK);
    if (classic->op->growth != NULL)
        sim_classic_late_return(&classic->ledger, LATE_LINK);
    return NULL;
}

/* ---- the end --------------------------------------------------------------------------------- */

/* The checker's rules for dead letters are those of gRPC, so it gets only the topic's messages. */
static void dump_topic(struct sim_classic *classic)
{
    struct history *history = &classic->ledger.clients->history;
    uint32_t topic = history_name(history, bytes_from_text(classic->ledger.topic));
    size_t kept_count = 0;

    sim_operator_dump(classic->op, history, NULL);
    for (size_t i = 0; i < history->count; i++) {
        if (history->events[i].topic == topic)
            history->events[kept_count++] = history->events[i];
    }
    history->count = kept_count;
}

const char *sim_classic_judge(struct sim_classic *classic)
{
    static const char *const names[SIM_CLASSIC_DEED_COUNT] = { "sends", "retries",
        "lists of members", "locks", "resets", "transaction checks", "dead letters" };
    struct sim_classic_ledger *ledger = &classic->ledger;
    const struct sim_options *options = &ledger->world->options;

    dump_topic(classic);
    for (uint32_t i = 0; i < SIM_CLASSIC_DEED_COUNT; i++) {
        sim_world_say(ledger->world, "classic: %" PRIu64 " %s", ledger->deeds[i], names[i]);
        if (ledger->deeds[i] == 0 && options->faults == 0 && options->seconds >= 10)
            sim_classic_ledger_fail(ledger, "a run without faults had no %s", names[i]);
    }
    return ledger->why[0] != 0 ? ledger->why : NULL;
}

void sim_classic_destroy(struct sim_classic *classic)
{
    mem_free(classic->op->world->operator_env->mem, classic);
}
