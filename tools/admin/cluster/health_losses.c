/* See health_losses.h. */
#include "tools/admin/cluster/health_losses.h"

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

/* Returns false if the group or the topic was deleted meanwhile. */
static bool name(const struct admin_view *view, struct health_loss *loss)
{
    const struct topic_id id = loss->alarm.row.topic;
    const struct group_id owner = topic_owner_group(id);
    const struct meta_row *group = row_of(view, META_TABLE_GROUP, loss->alarm.row.group.value);
    const struct meta_row *topic = owner.value != 0 ? row_of(view, META_TABLE_GROUP, owner.value)
                                                    : row_of(view, META_TABLE_TOPIC, id.value);
    const struct meta_row *instance =
        group == NULL ? NULL : row_of(view, META_TABLE_INSTANCE, group->group.instance.value);

    if (topic == NULL || instance == NULL)
        return false;
    const struct bytes topic_name = owner.value != 0 ? topic->group.name : topic->topic.name;
    const char *prefix = topic_is_retry(id) ? "%RETRY%" : "%DLQ%";
    (void)text_format(loss->topic, sizeof(loss->topic), "%s%.*s", owner.value != 0 ? prefix : "",
        ADMIN_TEXT(topic_name));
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
