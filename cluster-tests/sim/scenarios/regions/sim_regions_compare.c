/* Compares the two clusters after a calm, without the mirror's code, and then asks the shipped
 * `mirror status --verify`. A difference is no failure yet, because the mirror may be behind. The
 * standby may have more than the source, because it keeps what the source has deleted. See
 * sim_regions_model.h. */
#include <inttypes.h>
#include <stdarg.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions_model.h"

/* Notes the difference, and returns false. */
PRINTF_LIKE(2, 3) static bool differ(struct sim_actor *actor, const char *format, ...)
{
    va_list values;

    va_start(values, format);
    (void)vsnprintf(actor->regions->difference, sizeof(actor->regions->difference), format, values);
    va_end(values);
    sim_world_say(actor->program.world, "not equal yet: %s", actor->regions->difference);
    return false;
}

/* Copies the row of each side. A missing row is marked as deleted. */
static void rows_find(
    const struct sim_actor *actor, enum meta_table table, const char *name, struct meta_row *rows)
{
    for (unsigned side = 0; side < SIM_SIDE_COUNT; side++) {
        const struct admin_meta *meta = actor->metas[side];
        const struct meta_row *row = admin_view_find(&meta->view, table, meta->instance.id, name);

        rows[side] = row != NULL ? *row : (struct meta_row){ .deleted = true };
    }
}

/* ---- topics ---------------------------------------------------------------------------------- */

/* A switched topic stores a delayed message when its own timer fires, so its order may differ. */
static bool queue_compare(
    struct sim_actor *actor, uint32_t number, const struct meta_row *rows, uint32_t queue)
{
    uint32_t values[SIM_SIDE_COUNT][SIM_REGIONS_VALUES_MAX], counts[SIM_SIDE_COUNT];

    for (unsigned side = 0; side < SIM_SIDE_COUNT; side++) {
        if (!sim_regions_read(
                actor, (enum sim_side)side, &rows[side].topic, queue, values[side], &counts[side]))
            return differ(actor, "queue %u of t%u cannot be read", queue, number);
    }
    for (uint32_t i = 0; i < counts[SIM_SOURCE]; i++) {
        uint32_t at = sim_regions_is_local(actor->regions, number) ? 0 : i;

        while (at < counts[SIM_STANDBY] && values[SIM_STANDBY][at] != values[SIM_SOURCE][i])
            at++;
        if (at >= counts[SIM_STANDBY] || (at != i && !sim_regions_is_local(actor->regions, number)))
            return differ(actor, "the standby lacks message %u at offset %u of queue %u of t%u",
                values[SIM_SOURCE][i], i, queue, number);
    }
    return sim_regions_is_local(actor->regions, number) ||
           counts[SIM_SOURCE] == counts[SIM_STANDBY] ||
           differ(actor, "the standby has more messages in queue %u of t%u", queue, number);
}

static bool has_same_queues(const struct meta_topic *here, const struct meta_topic *there)
{
    return here->queue_count == there->queue_count &&
           here->ordered_queue_count == there->ordered_queue_count &&
           here->initial_queue_count == there->initial_queue_count &&
           here->asked_queue_count == there->asked_queue_count &&
           here->open_queue_count == there->open_queue_count &&
           here->classic_queue_count == there->classic_queue_count;
}

/* A switched topic may have got queues of its own. */
static bool topic_compare(struct sim_actor *actor, uint32_t number)
{
    struct meta_row rows[SIM_SIDE_COUNT];
    const struct meta_topic *there = &rows[SIM_SOURCE].topic, *here = &rows[SIM_STANDBY].topic;

    rows_find(actor, META_TABLE_TOPIC, sim_regions_name('t', number).text, rows);
    if (rows[SIM_SOURCE].deleted)
        return true;
    if (rows[SIM_STANDBY].deleted)
        return differ(actor, "the standby lacks t%u", number);
    if (here->type != there->type || here->queue_count < there->queue_count ||
        (!sim_regions_is_local(actor->regions, number) && !has_same_queues(here, there)))
        return differ(actor, "t%u has another type or other queues", number);
    if (!sim_regions_is_local(actor->regions, number) &&
        (here->permission != there->permission || here->max_send_tps != there->max_send_tps ||
            here->growth != there->growth || here->uses != there->uses ||
            here->retention_ms != there->retention_ms ||
            meta_topic_write_queues(here) != meta_topic_write_queues(there)))
        return differ(actor, "t%u has other settings", number);
    for (uint32_t queue = 0; queue < there->queue_count; queue++) {
        if (!queue_compare(actor, number, rows, queue))
            return false;
    }
    return true;
}

/* ---- groups ---------------------------------------------------------------------------------- */

/* Reads where the group stands in each queue. A queue without a position gets UINT64_MAX. */
static bool positions_read(
    struct sim_actor *actor, enum sim_side side, uint32_t group, uint32_t topic, uint64_t *offsets)
{
    struct json_value *result;
    int code =
        sim_regions_tool(actor, side, &result, "group show g%u --topic t%u --lag", group, topic);
    const struct json_value *queues = json_get(json_at(json_get(result, "topics"), 0), "queues");

    memset(offsets, 0xff, SIM_REGIONS_QUEUES_MAX * sizeof(*offsets));
    for (size_t i = 0; i < json_count(queues); i++) {
        uint64_t queue = json_get_u64(json_at(queues, i), "queue", UINT64_MAX);

        if (queue < SIM_REGIONS_QUEUES_MAX)
            offsets[queue] = json_get_u64(json_at(queues, i), "consumed", UINT64_MAX);
    }
    json_release(result);
    return code == ADMIN_DONE;
}

static bool positions_compare(struct sim_actor *actor, uint32_t group, uint32_t topic)
{
    uint64_t there[SIM_REGIONS_QUEUES_MAX], here[SIM_REGIONS_QUEUES_MAX];

    if (actor->regions->topics[topic].life.id == 0 || sim_regions_is_local(actor->regions, topic))
        return true;
    if (!positions_read(actor, SIM_SOURCE, group, topic, there) ||
        !positions_read(actor, SIM_STANDBY, group, topic, here))
        return differ(actor, "the positions of g%u in t%u cannot be read", group, topic);
    for (uint32_t queue = 0; queue < SIM_REGIONS_QUEUES_MAX; queue++) {
        if (there[queue] != here[queue] && (there[queue] != UINT64_MAX || here[queue] != 0))
            return differ(actor,
                "g%u stands at %" PRId64 " in queue %u of t%u, and at %" PRId64 " at the standby",
                group, (int64_t)there[queue], queue, topic, (int64_t)here[queue]);
    }
    return true;
}

static bool letters_compare(struct sim_actor *actor, uint32_t group)
{
    uint32_t there[SIM_REGIONS_VALUES_MAX], here[SIM_REGIONS_VALUES_MAX];
    bool has_one_life = actor->regions->groups[group].life.count == 1;

    if (!sim_regions_letters(actor, SIM_SOURCE, group, false, there) ||
        !sim_regions_letters(actor, SIM_STANDBY, group, false, here))
        return differ(actor, "the dead letters of g%u cannot be listed", group);
    for (uint32_t value = 0; value < actor->regions->sent_count; value++) {
        if (here[value] < there[value] || (has_one_life && here[value] > there[value]))
            return differ(actor, "g%u has %u dead letters of message %u, and %u at the standby",
                group, there[value], value, here[value]);
    }
    return true;
}

static bool group_compare(struct sim_actor *actor, uint32_t number)
{
    struct meta_row rows[SIM_SIDE_COUNT];
    const struct meta_group *there = &rows[SIM_SOURCE].group, *here = &rows[SIM_STANDBY].group;

    rows_find(actor, META_TABLE_GROUP, sim_regions_name('g', number).text, rows);
    if (rows[SIM_SOURCE].deleted || actor->regions->groups[number].life.id == 0)
        return true;
    if (rows[SIM_STANDBY].deleted)
        return differ(actor, "the standby lacks g%u", number);
    if (!actor->regions->local.is_switching &&
        (here->fifo != there->fifo || here->max_attempts != there->max_attempts ||
            here->retry != there->retry || here->retry_fixed_ms != there->retry_fixed_ms ||
            here->max_receive_tps != there->max_receive_tps || here->is_paused != there->is_paused))
        return differ(actor, "g%u has other settings", number);
    for (uint32_t topic = 0; topic < SIM_REGIONS_TOPICS; topic++) {
        if (!positions_compare(actor, number, topic))
            return false;
    }
    return letters_compare(actor, number);
}

/* ---- users ----------------------------------------------------------------------------------- */

static bool user_compare(struct sim_actor *actor, uint32_t number)
{
    const struct sim_regions_name name = sim_regions_name('u', number);
    char secrets[SIM_SIDE_COUNT][ADMIN_SECRET_BYTES];
    struct meta_row rows[SIM_SIDE_COUNT];
    const struct meta_user *there = &rows[SIM_SOURCE].user, *here = &rows[SIM_STANDBY].user;

    rows_find(actor, META_TABLE_USER, name.text, rows);
    if (sim_regions_is_local(actor->regions, number) ||
        (rows[SIM_SOURCE].deleted && rows[SIM_STANDBY].deleted))
        return true;
    if (rows[SIM_SOURCE].deleted || rows[SIM_STANDBY].deleted)
        return differ(
            actor, "only the %s has u%u", rows[SIM_SOURCE].deleted ? "standby" : "source", number);
    if (here->enabled != there->enabled || here->is_admin != there->is_admin ||
        here->is_restricted != there->is_restricted || !bytes_equal(here->rules, there->rules) ||
        !bytes_equal(here->networks, there->networks))
        return differ(actor, "u%u has other rights or networks", number);
    for (unsigned side = 0; side < SIM_SIDE_COUNT; side++) {
        if (!sim_regions_secret(actor->metas[side], name.text, secrets[side]))
            return differ(actor, "the secret of u%u cannot be read", number);
    }
    return strcmp(secrets[SIM_SOURCE], secrets[SIM_STANDBY]) == 0 ||
           differ(actor, "u%u has another secret", number);
}

/* ---- the mirror's own opinion ---------------------------------------------------------------- */

/* The lag has to reach into the calm, so that the failover afterwards may lose nothing. */
static bool status_agrees(struct sim_actor *actor)
{
    struct sim_regions *regions = actor->regions;
    uint64_t calm_ms = sim_regions_now_ms(regions) - regions->quiet_ms;
    struct json_value *status;
    int code = sim_regions_tool(
        actor, SIM_STANDBY, &status, "mirror status --from-context source --verify");
    const struct json_value *gaps = json_get(status, "gaps");
    /* The source may have changed the user before the switch, and the operator after it. */
    bool has_conflict = regions->local.is_done && json_count(gaps) == 1 &&
                        strcmp(json_get_text(json_at(gaps, 0), "subject", ""), "user u0") == 0;
    /* With a gap, only single topics have a lag. */
    const struct json_value *lagging =
        has_conflict ? json_at(json_get(status, "topics"), 1) : status;
    bool agrees = false;

    sim_regions_show(actor, status);
    if (json_count(gaps) > 0 && !has_conflict)
        (void)differ(actor, "`mirror status` has a gap: %s: %s",
            json_get_text(json_at(gaps, 0), "subject", ""),
            json_get_text(json_at(gaps, 0), "why", ""));
    else if (code != ADMIN_DONE && (code != ADMIN_FAILED || !has_conflict))
        (void)differ(actor, "`mirror status --verify` exits with %d", code);
    else if (json_get_u64(lagging, "lagMs", UINT64_MAX) >= calm_ms)
        (void)differ(actor, "`mirror status` has a lag from before the calm");
    else if (!regions->local.is_switching && !json_get_bool(status, "caughtUp", false))
        (void)differ(actor, "`mirror status` does not say that the mirror has caught up");
    else
        agrees = true;
    json_release(status);
    return agrees;
}

static bool instance_compare(struct sim_actor *actor)
{
    const struct meta_instance *there = &actor->metas[SIM_SOURCE]->instance;
    const struct meta_instance *here = &actor->metas[SIM_STANDBY]->instance;

    if (here->shard_count < there->shard_count &&
        here->shard_count < sim_regions_max_shards(&actor->regions->worlds[SIM_STANDBY]->options))
        return differ(
            actor, "the standby has %u of %u shards", here->shard_count, there->shard_count);
    return actor->regions->local.is_switching ||
           (meta_instance_pull_messages(here) == meta_instance_pull_messages(there) &&
               here->auto_queues == there->auto_queues) ||
           differ(actor, "the instance has other settings");
}

void sim_regions_compare(struct sim_program *program)
{
    struct sim_actor *actor = sim_regions_actor(program);
    struct sim_regions *regions = actor->regions;
    bool is_equal = (sim_regions_look(actor, SIM_SOURCE) != NULL &&
                        sim_regions_look(actor, SIM_STANDBY) != NULL) ||
                    differ(actor, "a cluster does not answer");

    if (is_equal && regions->switch_ms != 0 && !regions->local.is_done)
        is_equal = differ(actor, "the partial switch has not succeeded");
    is_equal = is_equal && instance_compare(actor);
    for (uint32_t i = 0; is_equal && i < SIM_REGIONS_USERS; i++)
        is_equal = user_compare(actor, i);
    for (uint32_t i = 0; is_equal && i < SIM_REGIONS_TOPICS; i++)
        is_equal = topic_compare(actor, i);
    for (uint32_t i = 0; is_equal && i < SIM_REGIONS_GROUPS; i++)
        is_equal = group_compare(actor, i);
    ASSERT(is_equal || regions->difference[0] != 0);
    if (is_equal && status_agrees(actor))
        regions->difference[0] = 0;
}
