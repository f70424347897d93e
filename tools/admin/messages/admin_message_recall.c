/* The operation `message recall`: cancels the delayed messages that have an id. */
#include "base/text.h"
#include "compute/shard/core/sent_ids.h"
#include "tools/admin/messages/admin_message_find.h"

#define TIMERS_MAX 64u /* delayed messages with one id; a producer's retries can store several */

struct json_value *admin_message_recalled(const struct admin *admin, const char *id)
{
    struct json_value *object = json_make_object();

    json_put_text(object, "messageId", id);
    json_put_bool(object, "recalled", !admin->is_dry_run);
    if (admin->is_dry_run)
        json_put_bool(object, "dryRun", true);
    return object;
}

struct timer {
    uint32_t shard;
    uint64_t number, due_ms, key;
};

struct timers {
    struct timer found[TIMERS_MAX];
    uint32_t count;
    bool has_more;
    bool is_queued; /* a message with the id is in a queue already */
};

static bool on_timer(struct admin_search *search, uint32_t shard,
    UNUSED const struct search_hit *hit, const struct record *record)
{
    struct timers *timers = (struct timers *)search->context;
    struct record_message sent = record->message;

    admin_message_narrow(search, record);
    if (!topic_is_timers(sent.topic)) {
        timers->is_queued |= sent.message_type == META_TOPIC_DELAY;
        return true;
    }
    for (uint32_t i = 0; i < timers->count; i++) {
        if (timers->found[i].shard == shard && timers->found[i].number == sent.offset)
            return true;
    }
    timers->has_more = timers->count == TIMERS_MAX;
    sent.topic = search->query.topic;
    if (!timers->has_more)
        timers->found[timers->count++] =
            (struct timer){ shard, sent.offset, sent.delivery_time_ms, sent_ids_key(&sent) };
    return !timers->has_more;
}

/* Sets `*is_late` if the timer's time has come. */
static int timer_recall(
    const struct admin_search *search, const char *topic, const struct timer *timer, bool *is_late)
{
    struct admin *admin = search->meta->admin;
    uint8_t bytes[4 * sizeof(uint64_t)];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct admin_asked asked;

    if (admin->is_dry_run) {
        *is_late |= timer->due_ms <= env_wall_ms(admin->env);
        return ADMIN_DONE;
    }
    writer_u64_le(&out, search->query.topic.value);
    writer_u64_le(&out, timer->number);
    writer_u64_le(&out, timer->due_ms);
    writer_u64_le(&out, timer->key);
    const struct ask_request request = { .shard = timer->shard,
        .verb = ASK_RECALL,
        .note = { bytes_from_text(topic), bytes_from_text(search->what), false },
        .bytes = writer_slice(&out) };
    ADMIN_TRY(admin_message_ask(search->meta, request, STATUS_EXPIRED, search->what, &asked));
    *is_late |= asked.answers[0].status == STATUS_EXPIRED;
    admin_ask_free(search->meta, &asked);
    return ADMIN_DONE;
}

static int recall(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct timers timers = { 0 };
    char what[128];
    bool is_late = false;

    ADMIN_TRY(admin_kind_begin(admin, args, &admin_search_kind));
    struct admin_search search = { .meta = admin->service,
        .what = what,
        .shard = ASK_EVERY_SHARD,
        .query = { .by = SEARCH_BY_ID,
            .text = bytes_from_text(args->words[1]),
            .hit_max = TIMERS_MAX,
            .body_bytes_max = UINT32_MAX }, /* a timer's key has a hash of the whole body */
        .on_hit = on_timer,
        .context = &timers };

    (void)text_format(what, sizeof(what), "message %.100s", args->words[1]);
    ADMIN_TRY(admin_message_check_format(admin->service, what));
    ADMIN_TRY(admin_search_topic(admin->service, args->words[0], &search.query.topic));
    ADMIN_TRY(admin_search_time(admin, args, &search.query));
    ADMIN_TRY(admin_search_run(&search));
    if (timers.has_more)
        return admin_fail(admin, ADMIN_REFUSED, what, "recall each by its handle",
            "more than %u delayed messages have this id, so none was recalled", TIMERS_MAX);
    if (timers.count == 0 && !timers.is_queued)
        return admin_search_none(&search, "no delayed message of this topic has this id",
            "with --instance, give the message id and not the recall handle");
    for (uint32_t i = 0; i < timers.count; i++)
        ADMIN_TRY(timer_recall(&search, args->words[0], &timers.found[i], &is_late));
    if (is_late || timers.is_queued)
        return admin_fail(admin, ADMIN_CONFLICT, what, NULL,
            "too late to recall the message: its delivery time has come");
    *out = admin_message_recalled(admin, args->words[1]);
    return admin_search_check(&search, ADMIN_DONE);
}

static const struct admin_flag recall_flags[] = {
    ADMIN_FLAG(TEXT, "instance", "NAME", "recall by message id, as an operator in this instance"),
    ADMIN_FLAG(TEXT, "time", "FROM[..TO]", "search for the id only in this time range, such as -2h",
        .needs = "instance"),
    ADMIN_FLAG_CLIENT(.not_with = "instance"),
    { 0 },
};

const struct admin_command admin_message_recall = ADMIN_COMMAND("message", "recall",
    "TOPIC HANDLE | TOPIC ID --instance NAME", "Cancel a DELAY message that is not due yet",
    "tidectl message recall reminders HANDLE", recall_flags, 2, 2, .run = recall);
