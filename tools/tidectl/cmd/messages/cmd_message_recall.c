/* tidectl message recall, and the delivery time of a message that is sent. */
#include <apache/rocketmq/v2/service.pb-c.h>
#include <stdio.h>

#include "base/text.h"
#include "compute/shard/core/sent_ids.h"
#include "net/proto/limits.h"
#include "tools/admin/admin_ask.h"
#include "tools/admin/messages/message_from.h"
#include "tools/tidectl/cmd/messages/cmd_message.h"
#include "tools/tidectl/cmd/messages/cmd_message_find.h"
#include "tools/tidectl/cmd/messages/message_sender.h"

#define TIMERS_MAX 64u /* delayed messages with one id; a producer's retries can store several */

int cmd_message_due(const struct admin_args *args, uint64_t wall_ms, uint64_t *out_ms)
{
    const char *text = admin_args_text(args, "deliver-at", NULL);
    bool has_delay = admin_args_number(args, "delay", 0) == admin_args_number(args, "delay", 1);
    struct message_from at;

    *out_ms = 0;
    if (has_delay && text != NULL)
        return tool_fail(
            ADMIN_USAGE, "--delay", NULL, "use either --delay or --deliver-at, not both");
    if (has_delay)
        *out_ms = wall_ms + u64_min(admin_args_number(args, "delay", 0), INT64_MAX);
    if (text == NULL)
        return ADMIN_DONE;
    if (message_from_parse(text, wall_ms, &at) != STATUS_OK || at.kind != MESSAGE_FROM_TIME)
        return tool_fail(ADMIN_USAGE, "--deliver-at",
            "for example, --deliver-at 2027-01-31T09:00:00Z", "\"%s\" is not a time", text);
    if (message_from_is_before_1970(text))
        return tool_fail(ADMIN_USAGE, "--deliver-at",
            "for example, --deliver-at 2027-01-31T09:00:00Z", "%s is before 1970 in UTC", text);
    *out_ms = u64_max(at.value, 1);
    return ADMIN_DONE;
}

static int recalled_print(struct admin *admin, const char *id)
{
    if (!tool_is_json()) {
        printf("%s ", admin->is_dry_run ? "would recall" : "recalled");
        message_print_text(id);
        printf("\n");
        return ADMIN_DONE;
    }
    struct json_value *object = json_make_object();
    json_put_text(object, "messageId", id);
    json_put_bool(object, "recalled", !admin->is_dry_run);
    if (admin->is_dry_run)
        json_put_bool(object, "dryRun", true);
    return tool_print_json(admin, object);
}

/* ---- by id, as an operator ------------------------------------------------------------------- */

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

    cmd_message_narrow(search, record);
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
    const struct ask_request request = { .instance = search->meta->instance.id,
        .shard = timer->shard,
        .verb = ASK_RECALL,
        .note = { bytes_from_text(topic), bytes_from_text(search->what), false },
        .bytes = writer_slice(&out) };
    int code = admin_ask(search->meta, &request, search->what, &asked);
    if (code == ADMIN_DONE)
        code =
            admin_ask_report(search->meta->admin, &request, &asked, STATUS_EXPIRED, search->what);
    *is_late |= code == ADMIN_DONE && asked.answers[0].status == STATUS_EXPIRED;
    admin_ask_free(search->meta, &asked);
    return code;
}

static int recall_by_id(struct admin *admin, const struct admin_args *args)
{
    struct timers timers = { 0 };
    char what[128];
    bool is_late = false;
    int code = admin_kind_begin(admin, args, &admin_search_kind);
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
    if (code == ADMIN_DONE)
        code = message_sender_check_format(admin->service, what);
    if (code == ADMIN_DONE)
        code = admin_search_topic(admin->service, args->words[0], &search.query.topic);
    if (code == ADMIN_DONE)
        code = admin_search_run(&search);
    if (code == ADMIN_DONE && timers.has_more)
        return tool_fail(ADMIN_REFUSED, what, "recall each by its handle",
            "more than %u delayed messages have this id, so none was recalled", TIMERS_MAX);
    if (code == ADMIN_DONE && timers.count == 0 && !timers.is_queued)
        return admin_search_none(&search, "no delayed message of this topic has this id",
            "with --instance, give the message id and not the recall handle");
    for (uint32_t i = 0; code == ADMIN_DONE && i < timers.count; i++)
        code = timer_recall(&search, args->words[0], &timers.found[i], &is_late);
    if (code != ADMIN_DONE)
        return code;
    if (is_late || timers.is_queued)
        return tool_fail(ADMIN_CONFLICT, what, NULL,
            "too late to recall the message: its delivery time has come");
    return admin_search_check(&search, recalled_print(admin, args->words[1]));
}

/* ---- by handle, as a client ------------------------------------------------------------------ */

struct recalled {
    int code;
    char text[512];
    char id[NAME_BYTES_MAX + 1];
};

static void on_answer(void *context, const void *message)
{
    struct recalled *recalled = (struct recalled *)context;
    const Apache__Rocketmq__V2__RecallMessageResponse *answer =
        (const Apache__Rocketmq__V2__RecallMessageResponse *)message;

    if (answer->status == NULL)
        return;
    recalled->code = (int)answer->status->code;
    (void)text_copy(
        recalled->text, sizeof(recalled->text), bytes_from_text(answer->status->message));
    (void)text_copy(recalled->id, sizeof(recalled->id), bytes_from_text(answer->message_id));
}

static int recall_by_handle(struct admin *admin, const struct admin_args *args)
{
    Apache__Rocketmq__V2__RecallMessageRequest request =
        APACHE__ROCKETMQ__V2__RECALL_MESSAGE_REQUEST__INIT;
    Apache__Rocketmq__V2__Resource topic = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    struct recalled recalled = { 0 };
    struct admin_client_call call = { .method = "RecallMessage",
        .request = &request.base,
        .timeout_ms = admin->timeout_ms,
        .answer = &apache__rocketmq__v2__recall_message_response__descriptor,
        .on_message = on_answer,
        .context = &recalled };
    struct admin_client_config config;
    struct admin_client *client;

    ADMIN_TRY(admin_client_load(admin, admin_args_text(args, "client", NULL), &config));
    ADMIN_TRY(admin_client_open(admin, &config, admin_deadline_ns(admin), false, &client));
    topic.name = (char *)(uintptr_t)args->words[0];
    request.topic = &topic;
    request.recall_handle = (char *)(uintptr_t)args->words[1];
    admin_client_run(client, &call);
    if (call.status != STATUS_OK)
        return tool_fail(admin_code_of(call.status), topic.name, NULL, "%s", call.text);
    if (recalled.code == 0)
        return tool_fail(ADMIN_UNCERTAIN, topic.name, NULL, "cannot read the server's response");
    if (recalled.code != CODE_OK)
        return tool_fail(admin_client_code(recalled.code), topic.name, NULL, "%s", recalled.text);
    return recalled_print(admin, recalled.id);
}

int cmd_message_recall(struct admin *admin, const struct admin_args *args)
{
    if (admin_args_has(args, "instance"))
        return recall_by_id(admin, args);
    if (admin->is_dry_run)
        return tool_fail(ADMIN_USAGE, "--dry-run", "-h lists the flags",
            "this command does not support it without --instance");
    return recall_by_handle(admin, args);
}
