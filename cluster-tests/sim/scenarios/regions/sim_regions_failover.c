/* The failover, and the judgement of what the groups get after it. See sim_regions_model.h.
 *
 * The report of the switch gives each topic a *horizon*: the time of the report less its lag. A
 * message that the source had stored by then is *owed* to each group that has not consumed it. A
 * group gets an owed message by consuming. Only a message that the standby has as a dead letter may
 * need a resend there, unless the source had resent that letter before the horizon. */
#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions_model.h"

#define CLOCK_MS     (UINT64_C(2) * SIM_TIME_APART_MS_MAX) /* between the times of two nodes */
#define DRAIN_MS_MAX 60000u /* delays, retries and invisible times end sooner */
#define POLL_MS      200u

struct promise {
    uint64_t horizons_ms[SIM_REGIONS_TOPICS]; /* 0: nothing is promised */
    bool has_gap[SIM_REGIONS_GROUPS];
};

/* ---- the report ------------------------------------------------------------------------------ */

static bool is_named(const struct json_value *gaps, const char *name)
{
    for (size_t i = 0; i < json_count(gaps); i++) {
        if (strstr(json_get_text(json_at(gaps, i), "subject", ""), name) != NULL)
            return true;
    }
    return false;
}

/* The lag at the top also covers a topic that the standby does not have. */
static void promise_read(
    const struct json_value *report, uint64_t report_ms, struct promise *promise)
{
    const struct json_value *topics = json_get(report, "topics"), *gaps = json_get(report, "gaps");

    for (uint32_t number = 0; number < SIM_REGIONS_TOPICS; number++) {
        const struct sim_regions_name name = sim_regions_name('t', number);
        uint64_t lag_ms = json_get_u64(report, "lagMs", UINT64_MAX);

        for (size_t i = 0; i < json_count(topics); i++) {
            if (strcmp(json_get_text(json_at(topics, i), "topic", ""), name.text) == 0)
                lag_ms = u64_min(lag_ms, json_get_u64(json_at(topics, i), "lagMs", UINT64_MAX));
        }
        promise->horizons_ms[number] =
            is_named(gaps, name.text) ? 0 : report_ms - u64_min(report_ms, lag_ms);
    }
    for (uint32_t number = 0; number < SIM_REGIONS_GROUPS; number++)
        promise->has_gap[number] = is_named(gaps, sim_regions_name('g', number).text);
}

/* The lag is read at some moment of the command, so its beginning is the safe time. After a calm,
 * the report cannot excuse anything. */
static bool switch_all(struct sim_actor *actor, struct promise *promise)
{
    struct sim_regions *regions = actor->regions;
    struct json_value *report = NULL;
    uint64_t began_ms = 0;
    int code = ADMIN_UNREACHABLE;

    while (code == ADMIN_UNREACHABLE || code == ADMIN_UNCERTAIN) {
        json_release(report);
        sim_program_sleep(&actor->program, POLL_MS);
        began_ms = sim_regions_now_ms(regions);
        code = sim_regions_tool(actor, SIM_STANDBY, &report, "mirror switch --all --source-gone");
    }
    sim_regions_show(actor, report);
    promise_read(report, began_ms, promise);
    json_release(report);
    if (code != ADMIN_DONE)
        sim_regions_fail(regions, "`mirror switch --all --source-gone` exits with %d", code);
    for (uint32_t i = 0; regions->quiet_ms != 0 && i < SIM_REGIONS_TOPICS; i++) {
        if (promise->horizons_ms[i] == 0 && regions->topics[i].life.id != 0 &&
            !sim_regions_is_local(regions, i))
            sim_regions_fail(regions, "after a calm, the report promises nothing for t%u", i);
        promise->horizons_ms[i] = u64_max(promise->horizons_ms[i], regions->quiet_ms + 1);
    }
    if (regions->quiet_ms != 0)
        memset(promise->has_gap, 0, sizeof(promise->has_gap));
    return code == ADMIN_DONE;
}

/* ---- what is owed ---------------------------------------------------------------------------- */

/* Returns true if the source would have delivered the message, or kept it as a dead letter. */
static bool is_due_to(
    const struct sim_regions *regions, const struct sim_sent *sent, uint32_t number)
{
    const struct sim_regions_group *group = &regions->groups[number];
    uint64_t visible_ms = u64_max(sent->began_ms, sent->due_ms - u64_min(sent->due_ms, CLOCK_MS));

    return sent->stored_ms != 0 && !sent->is_recall_tried && sent->topic_id != 0 &&
           sent->topic_id == regions->topics[sent->topic].life.id && group->life.id != 0 &&
           sent->group_ids[number] == group->life.id &&
           sent->began_ms > group->life.since_ms + CLOCK_MS &&
           visible_ms > group->skipped_ms[sent->topic] && sent->fates[number].consumed_ms == 0;
}

static bool is_owed(const struct sim_regions *regions, const struct promise *promise,
    const struct sim_sent *sent, uint32_t group)
{
    return is_due_to(regions, sent, group) && !promise->has_gap[group] &&
           u64_max(sent->stored_ms, sent->fates[group].rewound_ms) <
               promise->horizons_ms[sent->topic];
}

static bool needs_resend(const struct promise *promise, const struct sim_sent *sent, uint32_t group)
{
    const struct sim_fate *fate = &sent->fates[group];

    return fate->letter_count >
           (fate->resent_ms < promise->horizons_ms[sent->topic] ? fate->resent_count : 0);
}

static void figures_count(struct sim_regions *regions, const struct promise *promise)
{
    struct sim_regions_figures *figures = &regions->figures;

    for (const struct sim_sent *sent = regions->sent; sent < regions->sent + regions->sent_count;
        sent++) {
        for (uint32_t group = 0; group < SIM_REGIONS_GROUPS; group++) {
            const struct sim_fate *fate = &sent->fates[group];

            if (!is_owed(regions, promise, sent, group)) {
                figures->excused_count += is_due_to(regions, sent, group);
                continue;
            }
            figures->owed_count++;
            figures->owed_delayed_count += sent->due_ms != 0;
            figures->owed_failed_count += fate->has_failed;
            figures->owed_resent_count +=
                fate->resent_count > 0 && !needs_resend(promise, sent, group);
        }
    }
}

/* ---- consuming ------------------------------------------------------------------------------- */

/* A paused group and a topic that cannot be read are copies of the source's, and no loss. */
static void open_up(struct sim_actor *actor)
{
    struct sim_regions *regions = actor->regions;
    uint32_t counts[SIM_REGIONS_VALUES_MAX];

    for (uint32_t i = 0; i < SIM_REGIONS_TOPICS; i++) {
        struct json_value *topic;

        (void)sim_regions_insist(
            actor, SIM_STANDBY, &topic, "topic update t%u --permission read-write", i);
        regions->topics[i].queue_count = (uint32_t)json_get_u64(topic, "queues", 0);
        json_release(topic);
    }
    for (uint32_t i = 0; i < SIM_REGIONS_GROUPS; i++) {
        (void)sim_regions_insist(actor, SIM_STANDBY, NULL, "group resume g%u", i);
        while (!sim_regions_letters(actor, SIM_STANDBY, i, false, counts))
            sim_program_sleep(&actor->program, POLL_MS);
        for (uint32_t value = 0; value < regions->sent_count; value++)
            regions->sent[value].fates[i].letter_count = counts[value];
    }
    for (uint32_t i = 0; i < SIM_REGIONS_GROUPS; i++)
        sim_regions_start(&regions->consumers[i], sim_regions_consume);
}

static void miss(struct sim_regions *regions, const struct promise *promise, uint32_t value,
    uint32_t group, bool with_letters)
{
    const struct sim_sent *sent = &regions->sent[value];
    const struct sim_fate *fate = &sent->fates[group];

    sim_regions_fail(regions,
        "after the failover%s, g%u does not get message %u of t%u%s%s%s%s; it was stored at "
        "%" PRIu64 " ms, and the report promises all until %" PRIu64 " ms",
        with_letters ? " and a resend" : "", group, value, sent->topic,
        sent->due_ms != 0 ? ", delayed" : "", fate->has_failed ? ", failed" : "",
        fate->resent_count > 0 ? ", resent" : "", fate->rewound_ms != 0 ? ", rewound" : "",
        sent->stored_ms, promise->horizons_ms[sent->topic]);
}

static void drain(struct sim_actor *actor, const struct promise *promise, bool with_letters)
{
    struct sim_regions *regions = actor->regions;
    uint64_t until_ms = sim_regions_now_ms(regions) + DRAIN_MS_MAX;

    for (uint32_t value = 0; value < regions->sent_count; value++) {
        const struct sim_sent *sent = &regions->sent[value];

        for (uint32_t group = 0; group < SIM_REGIONS_GROUPS; group++) {
            if (!is_owed(regions, promise, sent, group) ||
                (!with_letters && needs_resend(promise, sent, group)))
                continue;
            while (!sent->fates[group].is_got && sim_regions_now_ms(regions) < until_ms)
                sim_program_sleep(&actor->program, POLL_MS);
            if (!sent->fates[group].is_got)
                miss(regions, promise, value, group, with_letters);
        }
    }
}

/* ---- what must not be there ------------------------------------------------------------------ */

/* A switched topic makes its own timers due, so a recall after a partial switch may be too late. */
static void topic_audit(struct sim_actor *actor, const struct promise *promise, uint32_t number)
{
    struct sim_regions *regions = actor->regions;
    uint32_t values[SIM_REGIONS_VALUES_MAX], count;
    bool is_stored[SIM_REGIONS_VALUES_MAX] = { false };
    struct admin_meta *meta;

    while ((meta = sim_regions_look(actor, SIM_STANDBY)) == NULL)
        sim_program_sleep(&actor->program, POLL_MS);
    const struct meta_row *row = admin_view_find(
        &meta->view, META_TABLE_TOPIC, meta->instance.id, sim_regions_name('t', number).text);
    const struct meta_topic topic = row != NULL ? row->topic : (struct meta_topic){ .number = 0 };

    for (uint32_t queue = 0; queue < topic.queue_count; queue++) {
        while (!sim_regions_read(actor, SIM_STANDBY, &topic, queue, values, &count))
            sim_program_sleep(&actor->program, POLL_MS);
        for (uint32_t i = 0; i < count; i++) {
            const struct sim_sent *sent = &regions->sent[values[i]];

            if (is_stored[values[i]] || sent->topic != number)
                sim_regions_fail(regions, "t%u has message %u once too often", number, values[i]);
            if (sent->recalled_ms != 0 && sent->recalled_ms < promise->horizons_ms[number] &&
                sent->topic_id != 0 && sent->topic_id == regions->topics[number].life.id &&
                !sim_regions_is_local(regions, number))
                sim_regions_fail(regions, "t%u has the recalled message %u", number, values[i]);
            is_stored[values[i]] = true;
        }
    }
}

void sim_regions_fail_over(struct sim_program *program)
{
    struct sim_actor *actor = sim_regions_actor(program);
    struct sim_regions *regions = actor->regions;
    struct promise promise;
    uint64_t due_ms = 0;

    ASSERT(regions->side == SIM_STANDBY);
    sim_regions_check_local(actor);
    if (!switch_all(actor, &promise))
        return;
    open_up(actor);
    figures_count(regions, &promise);
    drain(actor, &promise, false);
    for (uint32_t i = 0; i < SIM_REGIONS_GROUPS && regions->why[0] == 0; i++)
        (void)sim_regions_insist(actor, SIM_STANDBY, NULL, "message dlq resend g%u --all", i);
    drain(actor, &promise, true);
    for (uint32_t i = 0; i < SIM_REGIONS_GROUPS; i++)
        sim_program_kill(&regions->consumers[i].program);
    for (uint32_t value = 0; value < regions->sent_count; value++)
        due_ms = u64_max(due_ms, regions->sent[value].due_ms + CLOCK_MS);
    sim_program_sleep(program, due_ms - u64_min(due_ms, sim_regions_now_ms(regions)));
    for (uint32_t i = 0; i < SIM_REGIONS_TOPICS; i++)
        topic_audit(actor, &promise, i);
    while (!sim_regions_count_copies(actor))
        sim_program_sleep(program, POLL_MS);
}
