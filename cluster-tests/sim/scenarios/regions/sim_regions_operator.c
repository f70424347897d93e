/* The standby's operator before the failover. Each round counts the copied messages, continues the
 * topics that were created again, and makes the partial switch when it is due. See
 * sim_regions_model.h. */
#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions_model.h"
#include "net/proto/mirror_read.h"
#include "tools/admin/admin_ask.h"

#define TIMEOUT_MS     3000u
#define COMMAND_BEGINS "`tidectl "
#define LOCAL_TPS      7777u /* these values are never set at the source */
#define LOCAL_ATTEMPTS 9u
#define LOCAL_RULE     "local"

enum way { WAY_ROTATE, WAY_DELETE, WAY_GRANT, WAY_COUNT };

/* ---- counting the copies --------------------------------------------------------------------- */

static uint64_t count_of(const struct admin_asked *asked, struct topic_id topic)
{
    struct mirror_fact fact;
    uint64_t count = 0;

    for (uint32_t i = 0; i < asked->count; i++) {
        struct reader in = { asked->answers[i].bytes };

        while (reader_copy(&in, &fact, sizeof(fact)) == STATUS_OK) {
            ASSERT(fact.kind != MIRROR_FACT_MORE);
            if (fact.topic.value == topic.value &&
                (fact.kind == MIRROR_FACT_QUEUE || fact.kind == MIRROR_FACT_CUT_QUEUE))
                count += fact.count;
        }
    }
    return count;
}

static void count_check(struct sim_actor *actor, const struct admin_asked *asked,
    enum meta_table table, const char *name, struct sim_life *life)
{
    const struct admin_meta *meta = actor->metas[SIM_STANDBY];
    const struct meta_row *row = admin_view_find(&meta->view, table, meta->instance.id, name);
    uint64_t count = row == NULL                 ? 0
                     : table == META_TABLE_TOPIC ? count_of(asked, row->topic.id)
                                                 : count_of(asked, topic_dead(row->group.id));

    if (count < life->copied_count)
        sim_regions_fail(actor->regions, "the standby had %" PRIu64 " %s of %s, and has %" PRIu64,
            life->copied_count, table == META_TABLE_TOPIC ? "messages" : "dead letters", name,
            count);
    life->copied_count = count;
}

bool sim_regions_count_copies(struct sim_actor *actor)
{
    struct sim_regions *regions = actor->regions;
    struct admin_meta *meta = sim_regions_look(actor, SIM_STANDBY);
    const struct mirror_look look = { 0 };
    struct admin_asked asked;

    if (meta == NULL)
        return false;
    const struct ask_request request = { .instance = meta->instance.id,
        .shard = ASK_EVERY_SHARD,
        .verb = ASK_MIRROR_LOOK,
        .bytes = bytes_make(&look, sizeof(look)) };

    if (admin_ask(meta, &request, "count", &asked) != ADMIN_DONE)
        return false;
    bool is_whole = meta->view.is_whole &&
                    admin_ask_report(meta->admin, &request, &asked, STATUS_NOT_FOUND, "count") == 0;

    for (uint32_t i = 0; is_whole && i < SIM_REGIONS_TOPICS; i++)
        count_check(actor, &asked, META_TABLE_TOPIC, sim_regions_name('t', i).text,
            &regions->topics[i].life);
    for (uint32_t i = 0; is_whole && i < SIM_REGIONS_GROUPS; i++)
        count_check(actor, &asked, META_TABLE_GROUP, sim_regions_name('g', i).text,
            &regions->groups[i].life);
    admin_ask_free(meta, &asked);
    return is_whole;
}

/* ---- topics that were created again ---------------------------------------------------------- */

/* The command is not repeated without a new look, because the mirror may have continued. */
static void topic_continue(struct sim_actor *actor, uint32_t number, const char *hint)
{
    struct sim_regions *regions = actor->regions;
    struct sim_regions_topic *topic = &regions->topics[number];
    const char *begin = strstr(hint, COMMAND_BEGINS);
    const char *end = begin != NULL ? strchr(begin + 1, '`') : NULL;

    if (end == NULL || strstr(end, COMMAND_BEGINS) != NULL) {
        sim_regions_fail(regions, "the hint for t%u does not name one command: %s", number, hint);
        return;
    }
    if (topic->life.count < 2) {
        sim_regions_fail(regions, "t%u was not created again, but needs this: %s", number, hint);
        return;
    }
    begin += strlen(COMMAND_BEGINS);
    topic->life.copied_count = 0;
    if (sim_regions_tool(actor, SIM_STANDBY, NULL, "%.*s", (int)(end - begin), begin) == ADMIN_DONE)
        regions->figures.continued_count++;
}

static void topics_continue(struct sim_actor *actor)
{
    struct sim_regions *regions = actor->regions;
    struct json_value *status = NULL;
    bool has_any = false;

    for (uint32_t i = 0; i < SIM_REGIONS_TOPICS; i++)
        has_any |= regions->topics[i].life.count > 1;
    if (has_any)
        (void)sim_regions_tool(actor, SIM_STANDBY, &status, "mirror status --from-context source");
    const struct json_value *topics = json_get(status, "topics");

    for (size_t i = 0; i < json_count(topics); i++) {
        const struct json_value *topic = json_at(topics, i);
        uint32_t number = (uint32_t)(json_get_text(topic, "topic", "")[1] - '0');

        ASSERT(number < SIM_REGIONS_TOPICS);
        if (strstr(json_get_text(topic, "why", ""), "created again") != NULL)
            topic_continue(actor, number, json_get_text(topic, "hint", ""));
    }
    json_release(status);
}

/* ---- the partial switch ---------------------------------------------------------------------- */

static void user_change(struct sim_actor *actor)
{
    struct sim_local *local = &actor->regions->local;
    struct json_value *result = NULL;
    int code;

    local->way = (uint32_t)prng_below(&actor->prng, WAY_COUNT);
    if (local->way == WAY_ROTATE)
        code = sim_regions_insist(actor, SIM_STANDBY, &result, "user rotate u0");
    else if (local->way == WAY_DELETE)
        code = sim_regions_insist(actor, SIM_STANDBY, NULL, "user delete u0");
    else
        code = sim_regions_insist(
            actor, SIM_STANDBY, NULL, "acl grant u0 --group " LOCAL_RULE " --actions sub");
    if (code != ADMIN_DONE) /* the source has deleted the user, or the deletion was repeated */
        local->way = WAY_COUNT;
    (void)text_copy(local->secret, sizeof(local->secret),
        bytes_from_text(json_get_text(result, "secretKey", "")));
    json_release(result);
}

static void switch_partly(struct sim_actor *actor)
{
    struct sim_local *local = &actor->regions->local;

    local->is_switching = true;
    if (sim_regions_tool(actor, SIM_STANDBY, NULL,
            "mirror switch t0 --force --from-context source") != ADMIN_DONE)
        return;
    actor->program.admin->timeout_ms = 10 * TIMEOUT_MS; /* a late request would undo a later one */
    user_change(actor);
    (void)sim_regions_insist(
        actor, SIM_STANDBY, NULL, "topic update t0 --max-send-tps %u", LOCAL_TPS);
    local->has_group = sim_regions_insist(actor, SIM_STANDBY, NULL,
                           "group update g0 --max-attempts %u", LOCAL_ATTEMPTS) == ADMIN_DONE;
    local->is_done = true;
}

static bool is_user_kept(struct sim_actor *actor)
{
    const struct sim_local *local = &actor->regions->local;
    struct admin_meta *meta = actor->metas[SIM_STANDBY];
    const struct meta_row *row =
        admin_view_find(&meta->view, META_TABLE_USER, meta->instance.id, "u0");
    char secret[ADMIN_SECRET_BYTES];

    if (local->way == WAY_COUNT)
        return true;
    if (row == NULL || local->way == WAY_DELETE)
        return row == NULL && local->way == WAY_DELETE;
    if (local->way == WAY_GRANT)
        return memmem(row->user.rules.base, row->user.rules.size_bytes, LOCAL_RULE,
                   strlen(LOCAL_RULE)) != NULL;
    return !sim_regions_secret(meta, "u0", secret) || strcmp(secret, local->secret) == 0;
}

void sim_regions_check_local(struct sim_actor *actor)
{
    struct sim_regions *regions = actor->regions;
    struct admin_meta *meta = regions->local.is_done ? sim_regions_look(actor, SIM_STANDBY) : NULL;

    if (meta == NULL)
        return;
    const struct meta_row *topic =
        admin_view_find(&meta->view, META_TABLE_TOPIC, meta->instance.id, "t0");
    const struct meta_row *group =
        admin_view_find(&meta->view, META_TABLE_GROUP, meta->instance.id, "g0");

    if (topic == NULL || topic->topic.max_send_tps != LOCAL_TPS)
        sim_regions_fail(regions, "a change of the switched topic t0 was undone");
    else if (regions->local.has_group &&
             (group == NULL || group->group.max_attempts != LOCAL_ATTEMPTS))
        sim_regions_fail(regions, "a change of group g0 after the first switch was undone");
    else if (!is_user_kept(actor))
        sim_regions_fail(regions, "a change of user u0 after the first switch was undone");
}

/* The switched topic may get the same queues here and at the source, but in other shards. */
static void standby_grow(struct sim_actor *actor)
{
    struct sim_regions *regions = actor->regions;

    if (!sim_regions_has(regions, SIM_REGIONS_GROW_HERE) || regions->is_calm ||
        !prng_chance(&actor->prng, 400))
        return;
    regions->figures.kinds[SIM_REGIONS_GROW_HERE] += sim_regions_add_shards(actor, SIM_STANDBY);
    if (regions->local.is_done)
        (void)sim_regions_tool(actor, SIM_STANDBY, NULL, "topic update t0 --queues %u",
            (uint32_t)prng_between(&actor->prng, 2, SIM_REGIONS_QUEUES_MAX));
}

void sim_regions_operate(struct sim_program *program)
{
    struct sim_actor *actor = sim_regions_actor(program);
    struct sim_regions *regions = actor->regions;

    program->admin->timeout_ms = TIMEOUT_MS;
    (void)sim_regions_count_copies(actor);
    topics_continue(actor);
    standby_grow(actor);
    sim_regions_check_local(actor);
    if (regions->switch_ms != 0 && sim_regions_now_ms(regions) >= regions->switch_ms &&
        !regions->local.is_done)
        switch_partly(actor);
}
