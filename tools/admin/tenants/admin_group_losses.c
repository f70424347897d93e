/* Asks the shards which messages a group has lost (net/proto/loss.h). */
#include "tools/admin/tenants/admin_group_query.h"

int admin_group_losses_ask(struct admin_meta *meta, struct group_id group, struct topic_id topic,
    const char *what, struct loss_table *out)
{
    const uint64_t wanted[] = { group.value, topic.value };
    const struct ask_request request = { .instance = meta->instance.id,
        .shard = ASK_EVERY_SHARD,
        .verb = ASK_GROUP_LOSSES,
        .bytes = bytes_make(wanted, sizeof(wanted)) };
    struct admin_asked asked;

    if (admin_view_format(&meta->view) < FORMAT_LOSSES)
        return ADMIN_DONE;
    ADMIN_TRY(admin_ask(meta, &request, what, &asked));
    int code = admin_ask_report(meta->admin, &request, &asked, STATUS_OK, what);
    for (uint32_t i = 0; code == ADMIN_DONE && i < asked.count; i++) {
        if (loss_table_read(out, meta->admin->mem, asked.answers[i].bytes) != STATUS_OK)
            code = admin_fail(meta->admin, ADMIN_FAILED, what, NULL,
                "cannot read the response of shard %u", asked.answers[i].shard);
    }
    admin_ask_free(meta, &asked);
    return code;
}

static struct json_value *loss_json(
    const char *topic, enum loss_cause cause, const struct loss_count *lost)
{
    struct json_value *object = json_make_object();

    json_put_text(object, "topic", topic);
    json_put_text(object, "cause", loss_cause_name(cause));
    json_put_u64(object, "count", lost->count);
    json_put_bool(object, "upperBound", lost->is_bound != 0);
    json_put_u64(object, "lastAgeMs", lost->age_ms);
    return object;
}

int admin_group_losses_put(struct admin_group_query *query, struct json_value *object)
{
    struct loss_table table = { 0 };
    int code =
        admin_group_losses_ask(query->meta, query->group, query->only.id, query->what, &table);

    if (code == ADMIN_DONE && query->format >= FORMAT_LOSSES) {
        struct json_value *list = json_make_array();
        uint64_t total = 0;

        for (uint32_t i = 0; i < table.count; i++) {
            const struct loss_row *row = &table.rows[i];
            struct admin_group_topic topic;

            if (loss_total(row) == 0 || !admin_group_query_topic(query, row->topic, &topic))
                continue;
            total += loss_total(row);
            for (unsigned cause = 0; cause < LOSS_CAUSES; cause++) {
                if (row->by[cause].count > 0)
                    json_append(
                        list, loss_json(topic.name, (enum loss_cause)cause, &row->by[cause]));
            }
        }
        json_put_u64(object, "lost", total);
        json_put(object, "losses", list);
    }
    loss_table_free(&table, query->meta->admin->mem);
    return code;
}
