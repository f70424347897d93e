/* See admin_purge.h. The time of a purge comes from the shards, because this machine's clock may be
 * wrong. It is fixed before the order, so the order can be retried. */
#include "tools/admin/tenants/admin_purge.h"

#include "base/text.h"
#include "net/proto/purge.h"
#include "tools/admin/admin_ask.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/messages/message_from.h"

#define WHAT     "topic purge"
#define AHEAD_MS 2000u /* the longest wait for a shard's clock */

struct purging {
    struct admin *admin;
    const char *name;
    struct purge_request request;

    /* Of the last answers. */
    struct purge_counts sum;
    uint64_t earliest_ms, latest_ms; /* the shards' times */
};

static const struct admin_kind topics = { "topic", META_TABLE_TOPIC, true, NULL };

static const struct admin_flag flags[] = {
    ADMIN_FLAG(TEXT, "before", "TIME",
        "remove only the messages stored before this time, such as 2026-12-18T12:00:00Z or -15m",
        .is_http = true),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

static enum status add_answer(struct purging *purging, struct reader in)
{
    struct purge_counts counts;

    TRY(reader_copy(&in, &counts, sizeof(counts)));
    purging->sum.removed_count += counts.removed_count;
    purging->sum.newer_count += counts.newer_count;
    purging->sum.delivery_count += counts.delivery_count;
    purging->sum.timer_count += counts.timer_count;
    purging->sum.transaction_count += counts.transaction_count;
    purging->earliest_ms = u64_min(purging->earliest_ms, counts.now_ms);
    purging->latest_ms = u64_max(purging->latest_ms, counts.now_ms);
    return STATUS_OK;
}

static int ask(struct purging *purging, enum ask_verb verb)
{
    struct admin *admin = purging->admin;
    char detail[sizeof("before=") + TEXT_TIME_BYTES] = "before=";
    struct admin_asked asked;

    text_time(purging->request.before_ms, detail + strlen(detail));
    const struct ask_request request = { .instance = admin->service->instance.id,
        .shard = ASK_EVERY_SHARD,
        .verb = (uint16_t)verb,
        .note = { .subject = bytes_from_text(purging->name), .detail = bytes_from_text(detail) },
        .bytes = bytes_make(&purging->request, sizeof(purging->request)) };
    purging->sum = (struct purge_counts){ 0 };
    purging->earliest_ms = UINT64_MAX;
    purging->latest_ms = 0;
    ADMIN_TRY(admin_ask(admin->service, &request, WHAT, &asked));
    int code = admin_ask_report(admin, &request, &asked, STATUS_OK, WHAT);
    for (uint32_t i = 0; i < asked.count; i++) {
        if (add_answer(purging, (struct reader){ asked.answers[i].bytes }) != STATUS_OK &&
            code == ADMIN_DONE)
            code = admin_fail(admin, verb == ASK_TOPIC_PURGE ? ADMIN_UNCERTAIN : ADMIN_FAILED, WHAT,
                NULL, "cannot read the response of shard %u", asked.answers[i].shard);
    }
    admin_ask_free(admin->service, &asked);
    return code;
}

/* Sets the time of the purge, and waits until every shard has reached it. */
static int choose_time(struct purging *purging, const char *text)
{
    struct admin *admin = purging->admin;

    ADMIN_TRY(ask(purging, ASK_PURGE_PLAN));
    uint64_t limit_ms = purging->earliest_ms + AHEAD_MS;
    struct message_from before = { MESSAGE_FROM_TIME, u64_min(purging->latest_ms + 1, limit_ms) };
    if (text != NULL && (message_from_parse(text, purging->earliest_ms, &before) != STATUS_OK ||
                            before.kind != MESSAGE_FROM_TIME))
        return admin_fail(admin, ADMIN_USAGE, "--before",
            "use a time such as 2026-12-18T12:00:00Z, or a relative time such as -15m",
            "invalid value \"%s\"", text);
    if (before.value > limit_ms)
        return admin_fail(admin, ADMIN_USAGE, "--before",
            "check the time zone, or leave out this flag to remove all stored messages",
            "%s is in the future", text);
    uint64_t deadline_ns = admin_deadline_ns(admin);
    while (purging->earliest_ms < before.value) {
        if (!admin_pause(admin, before.value - purging->earliest_ms, deadline_ns))
            return admin_fail(admin, ADMIN_UNREACHABLE, WHAT, "use a longer --timeout",
                "the time ran out before the purge began; nothing was removed");
        ADMIN_TRY(ask(purging, ASK_PURGE_PLAN));
    }
    purging->request.before_ms = before.value;
    return ADMIN_DONE;
}

static struct json_value *result_json(const struct purging *purging, bool is_complete)
{
    struct json_value *object = json_make_object();
    char before[TEXT_TIME_BYTES];

    text_time(purging->request.before_ms, before);
    json_put_text(object, "topic", purging->name);
    json_put_text(object, "before", before);
    json_put_bool(object, "dryRun", purging->admin->is_dry_run);
    json_put_bool(object, "complete", is_complete);
    json_put_u64(object, "removed", purging->sum.removed_count);
    json_put_u64(object, "newer", purging->sum.newer_count);
    json_put_u64(object, "sparedDeliveries", purging->sum.delivery_count);
    json_put_u64(object, "sparedDelayed", purging->sum.timer_count);
    json_put_u64(object, "sparedTransactions", purging->sum.transaction_count);
    json_put_u64(object, "instanceRetentionMs", purging->admin->service->instance.retention_ms);
    return object;
}

static int purge(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct purging purging = { .admin = admin, .name = args->words[0] };
    const char *before = admin_args_text(args, "before", NULL);
    struct meta_row row;

    ADMIN_TRY(admin_kind_find(admin, args, &row));
    if (admin_view_format(&admin->service->view) < FORMAT_GROWTH)
        return admin_fail(admin, ADMIN_CONFLICT, WHAT,
            "run `tidectl cluster upgrade finalize` first",
            "a purge needs format %u of the cluster; nothing was removed", FORMAT_GROWTH);
    if (row.topic.mirror == META_MIRROR_FOLLOWING && before == NULL)
        return admin_fail(admin, ADMIN_CONFLICT, WHAT,
            "purge the topic at its source first, and then here with --before and that purge's "
            "time",
            "topic %s is a mirror, which does not copy removed messages again; nothing was removed",
            purging.name);
    purging.request.topic = row.topic.id;
    purging.request.spares_copies = row.topic.mirror == META_MIRROR_FOLLOWING;
    ADMIN_TRY(choose_time(&purging, before));
    if (purging.request.spares_copies != 0)
        admin_advise(admin,
            "note: a mirror keeps the messages that a group has yet to receive, and "
            "counts them as newer");
    int code = ask(&purging, admin->is_dry_run ? ASK_PURGE_PLAN : ASK_TOPIC_PURGE);
    if (code == ADMIN_DONE || !admin->is_dry_run)
        *out = result_json(&purging, code == ADMIN_DONE);
    return code;
}

const struct admin_command admin_purge_topic = ADMIN_COMMAND("topic", "purge",
    "NAME [--before TIME]", "Remove a topic's stored messages, and keep the topic",
    "tidectl topic purge clicks --before -1h", flags, 1, 1, .kind = &topics, .run = purge);
