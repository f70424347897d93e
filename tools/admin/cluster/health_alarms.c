/* See health_alarms.h. */
#include "tools/admin/cluster/health_alarms.h"

#include "base/text.h"

/* Several nodes may name the same group and topic. */
struct gathering {
    struct health_loss *losses;
    uint32_t count;
};

static const struct meta_row *row_of(
    const struct admin_view *view, enum meta_table table, uint64_t id)
{
    for (const struct meta_row *row = admin_view_next(view, table, NULL); row != NULL;
        row = admin_view_next(view, table, row)) {
        uint64_t own = table == META_TABLE_GROUP   ? row->group.id.value
                       : table == META_TABLE_TOPIC ? row->topic.id.value
                                                   : row->instance.id.value;

        if (own == id)
            return row;
    }
    return NULL;
}

/* Returns false if the topic was deleted meanwhile. */
static bool name_topic(
    const struct admin_view *view, struct topic_id id, char out[NAME_BYTES_MAX + 1])
{
    const struct group_id owner = topic_owner_group(id);
    const struct meta_row *topic = owner.value != 0 ? row_of(view, META_TABLE_GROUP, owner.value)
                                                    : row_of(view, META_TABLE_TOPIC, id.value);

    if (topic == NULL)
        return false;
    const struct bytes name = owner.value != 0 ? topic->group.name : topic->topic.name;
    const char *prefix = topic_is_retry(id) ? "%RETRY%" : "%DLQ%";
    (void)text_format(
        out, NAME_BYTES_MAX + 1, "%s%.*s", owner.value != 0 ? prefix : "", ADMIN_TEXT(name));
    return true;
}

/* ---- losses ---------------------------------------------------------------------------------- */

/* Returns false if the group or the topic was deleted meanwhile. */
static bool name(const struct admin_view *view, struct health_loss *loss)
{
    const struct meta_row *group = row_of(view, META_TABLE_GROUP, loss->alarm.row.group.value);
    const struct meta_row *instance =
        group == NULL ? NULL : row_of(view, META_TABLE_INSTANCE, group->group.instance.value);

    if (instance == NULL || !name_topic(view, loss->alarm.row.topic, loss->topic))
        return false;
    loss->group = group->group.name;
    loss->instance = instance->instance.name;
    loss->has_own_retention = loss->alarm.retention_ms != instance->instance.retention_ms;
    return true;
}

static void add(
    const struct admin_view *view, struct gathering *all, const struct loss_alarm *alarm)
{
    for (uint32_t i = 0; i < all->count; i++) {
        struct loss_row *row = &all->losses[i].alarm.row;

        if (row->topic.value == alarm->row.topic.value &&
            row->group.value == alarm->row.group.value) {
            loss_row_add(row, &alarm->row);
            return;
        }
    }
    if (all->count == LOSS_ALARMS_MAX)
        return;
    all->losses[all->count].alarm = *alarm;
    all->count += name(view, &all->losses[all->count]);
}

void health_losses_gather(struct admin_meta *meta, uint64_t limit_ms, struct health_facts *facts)
{
    struct gathering all = { 0 };

    for (uint32_t i = 0; i < facts->node_count; i++) {
        const struct health_node *node = &facts->nodes[i];
        struct loss_alarm alarm;
        struct reader in;

        if (!node->detects[HEALTH_EXPIRING] && !node->detects[HEALTH_LOSING])
            continue;
        if (all.losses == NULL)
            all.losses = (struct health_loss *)arena_alloc(
                &meta->arena, LOSS_ALARMS_MAX * sizeof(*all.losses));
        if (all.losses == NULL || admin_meta_call_node(meta, &node->row, LOSS_ALARMS, BYTES_NONE,
                                      limit_ms, &in.rest) != STATUS_OK)
            continue;
        while (reader_copy(&in, &alarm, sizeof(alarm)) == STATUS_OK)
            add(&meta->view, &all, &alarm);
    }
    facts->losses = all.losses;
    facts->loss_count = all.count;
}

/* ---- ceilings -------------------------------------------------------------------------------- */

/* Returns false if the instance, the group or the topic was deleted meanwhile. */
static bool name_ceiling(const struct admin_view *view, struct health_ceiling *ceiling)
{
    struct ceiling_hit *hit = &ceiling->hit;
    const struct meta_row *instance = row_of(view, META_TABLE_INSTANCE, hit->instance.value);
    const struct meta_row *group = row_of(view, META_TABLE_GROUP, hit->group.value);

    /* The error may quote a client's text. */
    hit->text[sizeof(hit->text) - 1] = 0;
    for (char *at = hit->text; *at != 0; at++)
        *at = (char)(*at >= ' ' && *at <= '~' ? *at : '?');
    ceiling->instance = instance == NULL ? BYTES_NONE : instance->instance.name;
    ceiling->group = group == NULL ? BYTES_NONE : group->group.name;
    return (instance != NULL || hit->instance.value == 0) &&
           (hit->group.value == 0 ||
               (group != NULL && name_topic(view, hit->topic, ceiling->topic)));
}

/* Returns the entry that has the hit now, or NULL. */
static struct health_ceiling *add_hit(const struct admin_view *view, struct health_ceiling *all,
    uint32_t *count, const struct ceiling_hit *hit)
{
    for (uint32_t i = 0; i < *count; i++) {
        struct ceiling_hit *known = &all[i].hit;

        if (known->instance.value != hit->instance.value || known->ceiling != hit->ceiling ||
            known->group.value != hit->group.value)
            continue;
        known->count += hit->count;
        known->lasting_ms = u64_max(known->lasting_ms, hit->lasting_ms);
        return &all[i];
    }
    if (*count == CEILING_HITS_MAX)
        return NULL;
    all[*count] = (struct health_ceiling){ .hit = *hit };
    return name_ceiling(view, &all[*count]) ? &all[(*count)++] : NULL;
}

void health_ceilings_gather(struct admin_meta *meta, uint64_t limit_ms, struct health_facts *facts)
{
    struct health_ceiling *all = NULL;

    for (uint32_t i = 0; i < facts->node_count; i++) {
        const struct health_node *node = &facts->nodes[i];
        struct ceiling_hit hit;
        struct reader in;

        if (node->mark_count > 0 && all == NULL)
            all =
                (struct health_ceiling *)arena_alloc(&meta->arena, CEILING_HITS_MAX * sizeof(*all));
        if (node->mark_count == 0 || all == NULL ||
            admin_meta_call_node(
                meta, &node->row, CEILING_REPORT, BYTES_NONE, limit_ms, &in.rest) != STATUS_OK)
            continue;
        while (reader_copy(&in, &hit, sizeof(hit)) == STATUS_OK) {
            struct health_ceiling *ceiling = add_hit(&meta->view, all, &facts->ceiling_count, &hit);

            if (ceiling != NULL)
                health_list_add(ceiling->nodes, sizeof(ceiling->nodes), node->row.name);
        }
    }
    facts->ceilings = all;
}
