/* `group delete --topic` removes a group's offsets and losses in one topic. It refuses while a
 * member subscribes to the topic, because that member would skip or repeat messages. */
#include "base/text.h"
#include "tools/admin/tenants/admin_group_query.h"

#define PRESENT_MS 10000u /* a consumer may be between two polls for so long */

static bool subscribes(const struct json_value *member, const char *topic)
{
    const struct json_value *subscriptions = json_get(member, "subscriptions");
    bool is_present = json_get_bool(member, "connected", false) ||
                      json_get_u64(member, "silentMs", 0) < PRESENT_MS;

    for (size_t i = 0; is_present && i < json_count(subscriptions); i++) {
        if (strcmp(json_get_text(json_at(subscriptions, i), "topic", ""), topic) == 0)
            return true;
    }
    return false;
}

static int check_members(struct admin_group_query *query, struct json_value *found)
{
    size_t count = 0;

    ADMIN_TRY(admin_group_members_grpc(query, found));
    ADMIN_TRY(admin_group_members_classic(query, found));
    const struct json_value *members = json_get(found, "members");
    for (size_t i = 0; i < json_count(members); i++)
        count += subscribes(json_at(members, i), query->only.name);
    if (count == 0)
        return ADMIN_DONE;
    return admin_fail(query->meta->admin, ADMIN_CONFLICT, query->what,
        "stop these consumers first; `tidectl group show` lists them",
        "%zu of its members still subscribe to topic %s; nothing was changed", count,
        query->only.name);
}

/* Finds whether the group has a position or an account in the topic, and its lag there. */
static int look(struct admin_group_query *query, bool *is_subscribed, uint64_t *lag_count)
{
    bool is_answered[SHARDS_PER_INSTANCE_MAX] = { false };
    struct loss_table accounts = { 0 };
    struct group_lag lag;

    ADMIN_TRY(admin_group_query_lag(query, &lag, is_answered));
    int code =
        admin_group_losses_ask(query->meta, query->group, query->only.id, query->what, &accounts);
    *is_subscribed = accounts.count > 0;
    loss_table_free(&accounts, query->meta->admin->mem);
    for (uint32_t i = 0; i < lag.count; i++) {
        if (lag.queues[i].topic.value != query->only.id.value)
            continue;
        *is_subscribed = true;
        *lag_count += group_queue_lag(&lag.queues[i]);
    }
    return code;
}

int admin_group_offsets_delete(struct admin_group_query *query, const char *group)
{
    const uint64_t wanted[] = { query->group.value, query->only.id.value };
    char detail[sizeof("topic=") + NAME_BYTES_MAX];
    struct admin_asked asked;

    (void)text_format(detail, sizeof(detail), "topic=%s", query->only.name);
    const struct ask_request request = { .instance = query->meta->instance.id,
        .shard = ASK_EVERY_SHARD,
        .verb = ASK_GROUP_UNSUBSCRIBE,
        .note = { .subject = bytes_from_text(group), .detail = bytes_from_text(detail) },
        .bytes = bytes_make(wanted, sizeof(wanted)) };
    ADMIN_TRY(admin_ask(query->meta, &request, query->what, &asked));
    int code = admin_ask_report(query->meta->admin, &request, &asked, STATUS_OK, query->what);
    admin_ask_free(query->meta, &asked);
    return code;
}

int admin_group_unsubscribe(struct admin_group_query *query, struct json_value *object)
{
    struct admin *admin = query->meta->admin;
    bool is_subscribed = false;
    uint64_t lag_count = 0;

    if (topic_is_retry(query->only.id))
        return admin_fail(admin, ADMIN_USAGE, "--topic",
            "to skip the retries, use `tidectl group reset`",
            "a group cannot leave a topic of retries");
    if (query->format < FORMAT_LOSSES)
        return admin_fail(admin, ADMIN_CONFLICT, query->what,
            "run `tidectl cluster upgrade finalize` first",
            "--topic needs format %u of the cluster; nothing was changed", FORMAT_LOSSES);
    struct json_value *found = json_make_object();
    int code = check_members(query, found);
    json_release(found);
    ADMIN_TRY(code);
    ADMIN_TRY(look(query, &is_subscribed, &lag_count));
    if (is_subscribed && !admin->is_dry_run)
        ADMIN_TRY(admin_group_offsets_delete(query, json_get_text(object, "group", "")));
    json_put_text(object, "outcome", is_subscribed ? "unsubscribed" : "unchanged");
    json_put_text(object, "topic", query->only.name);
    json_put_u64(object, "lag", lag_count);
    if (admin->is_dry_run)
        json_put_bool(object, "dryRun", true);
    return ADMIN_DONE;
}
