/* See health_mirrors.h. */
#include "tools/admin/cluster/health_mirrors.h"

#include "net/proto/mirror.h"
#include "tools/admin/admin_ask.h"
#include "tools/admin/cluster/admin_mirrors.h"

static bool is_following(const struct meta_row *row)
{
    return row->topic.mirror == META_MIRROR_FOLLOWING;
}

static bool has_following_topic(const struct admin_view *view, struct instance_id instance)
{
    const struct meta_row *row = NULL;

    do
        row = admin_view_next_of(view, META_TABLE_TOPIC, instance, row);
    while (row != NULL && !is_following(row));
    return row != NULL;
}

/* Returns the topic's cursor with the largest lag; its lag is 0 if the topic has none. */
static struct mirror_cursor worst_cursor(const struct admin_asked *asked, struct topic_id topic)
{
    struct mirror_cursor worst = { .lag_ms = 0 }, cursor;

    for (uint32_t i = 0; i < asked->count; i++) {
        struct reader in = { asked->answers[i].bytes };

        while (reader_copy(&in, &cursor, sizeof(cursor)) == STATUS_OK) {
            if (cursor.lane.topic.value == topic.value && cursor.lag_ms > worst.lag_ms)
                worst = cursor;
        }
    }
    return worst;
}

/* The lanes of a topic that has stopped lag too, but the finding about its gap says more. */
static bool is_gap(const struct mirror_states *states, const struct meta_topic *topic)
{
    const struct mirror_state *state = mirror_states_find(states, topic->id);

    for (uint32_t i = 0; state != NULL && i < state->entry_count; i++) {
        if (state->entries[i].kind == MIRROR_STATE_GAP &&
            bytes_equal(mirror_state_topic_name(&state->entries[i]), topic->name))
            return true;
    }
    return false;
}

static void add_topic(
    const struct admin_asked *asked, const struct meta_topic *topic, struct health_mirror *out)
{
    const struct mirror_cursor worst = worst_cursor(asked, topic->id);

    if (worst.lag_ms <= HEALTH_MIRROR_LAG_MS || is_gap(&out->states, topic))
        return;
    out->topic_count++;
    if (worst.lag_ms <= out->lag_ms)
        return;
    out->topic = topic->name;
    out->lag_ms = worst.lag_ms;
    out->is_stopped = worst.runner.id == 0 || worst.silent_ms >= MIRROR_LEASE_MS;
    out->is_unknown = !mirror_cursor_is_reported(&worst);
}

/* An instance whose shards do not answer is left out, because other findings report those. */
static void ask_instance(struct admin_meta *meta, uint64_t limit_ms, struct health_mirror *out)
{
    const struct ask_request request = {
        .instance = out->instance->id, .shard = ASK_EVERY_SHARD, .verb = ASK_MIRROR_CURSORS
    };
    struct admin *admin = meta->admin;
    const uint64_t timeout_ms = admin->timeout_ms;
    const struct meta_row *shard =
        admin_view_next_of(&meta->view, META_TABLE_SHARD, request.instance, NULL);
    /* A node that owns no shard of the instance may hang, which must not hide the lag. */
    const struct meta_node *owner =
        shard != NULL ? admin_view_node(&meta->view, shard->shard.owner.node) : NULL;
    struct admin_asked asked;

    admin->timeout_ms = limit_ms;
    bool is_answered = admin_ask_via(meta, owner, &request, "mirror", &asked) == ADMIN_DONE &&
                       admin_ask_report(admin, &request, &asked, STATUS_OK, "mirror") == ADMIN_DONE;
    admin->timeout_ms = timeout_ms;
    admin->error.code = ADMIN_DONE;
    ADMIN_VIEW_EACH_OF (row, &meta->view, META_TABLE_TOPIC, request.instance) {
        if (is_answered && is_following(row))
            add_topic(&asked, &row->topic, out);
    }
    admin_ask_free(meta, &asked);
}

/* `mirrors` has an entry for each instance of the facts. Returns the highest instance id up to
 * which all states were read. */
static uint64_t states_read(struct admin_meta *meta, uint64_t limit_ms,
    const struct health_facts *facts, struct health_mirror *mirrors)
{
    struct mirror_states states = { .count = 0 };

    do {
        struct instance_id first = { states.instance.value + 1 };
        uint64_t deadline_ns = env_now_ns(meta->admin->env) + limit_ms * UINT64_C(1000000);

        if (admin_mirrors_read(meta, first, deadline_ns, &meta->arena, &states) != STATUS_OK)
            return first.value - 1;
        if (states.instance.value < first.value)
            break;
        for (uint32_t i = 0; i < facts->instance_count; i++) {
            if (facts->instances[i].id.value == states.instance.value)
                mirrors[i].states = states;
        }
    } while (states.instance.value < UINT64_MAX);
    return UINT64_MAX;
}

void health_mirrors_gather(struct admin_meta *meta, uint64_t limit_ms, struct health_facts *facts)
{
    struct health_mirror *mirrors = (struct health_mirror *)mem_alloc(
        meta->admin->mem, (facts->instance_count + 1) * sizeof(*mirrors));
    bool is_behind = false;

    for (uint32_t i = 0; i < facts->node_count; i++)
        is_behind |= facts->nodes[i].mirror_lag_ms > HEALTH_MIRROR_LAG_MS;
    facts->mirrors = mirrors;
    uint64_t read_id = states_read(meta, 2 * limit_ms, facts, mirrors);
    for (uint32_t i = 0; i < facts->instance_count; i++) {
        struct health_mirror mirror = { .instance = &facts->instances[i],
            .states = mirrors[i].states };

        mirror.is_unread = mirror.instance->id.value > read_id &&
                           has_following_topic(&meta->view, mirror.instance->id);
        if (is_behind && has_following_topic(&meta->view, mirror.instance->id))
            ask_instance(meta, limit_ms, &mirror);
        if (mirror.topic_count > 0 || mirror.states.count > 0 || mirror.is_unread)
            mirrors[facts->mirror_count++] = mirror;
    }
}
