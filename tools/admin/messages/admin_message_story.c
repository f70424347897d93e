/* The operation `message story`: searches until core/story.h has all, and words it. */
#include <inttypes.h>

#include "base/text.h"
#include "net/proto/transaction.h"
#include "tools/admin/messages/admin_message_find.h"
#include "tools/admin/messages/core/story.h"
#include "tools/admin/tenants/admin_group_query.h"

#define DETAIL_BYTES 512

struct shard_standing {
    uint32_t shard;
    struct search_standing standing;
};

struct telling {
    struct admin *admin;
    struct story story;
    struct shard_standing *standings;
    uint32_t standing_count;
    struct loss_table accounts; /* they say how each group reads; empty if that is not needed */
    uint64_t
        to_ms; /* the end of --time; 0: none. It picks the message, and does not cut its life */
    struct topic_id topic; /* of --topic, which does the same; 0: any */
    bool is_in_time;       /* a record with the message is, in that topic */
    uint64_t sent_ms;      /* the store time of the newest send among these records; 0: none */
    bool is_late;          /* the time ran out, so events and standings may be missing */
};

/* An import keeps ids, so two topics can have messages with one id. Retries and dead letters lie in
 * topics of their groups, and stay part of the story. */
static bool is_of_other_topic(const struct telling *telling, const struct record *record)
{
    struct topic_id topic = search_topic_of(record->message.topic);

    if (record->type == RECORD_MOVE)
        topic = record->move.topic;
    if (topic_is_retry(topic) && record->message.classic.origin.value != 0)
        topic = record->message.classic.origin;
    return telling->topic.value != 0 && topic_owner_group(telling->topic).value == 0 &&
           topic_owner_group(topic).value == 0 && topic.value != telling->topic.value;
}

static bool on_hit(struct admin_search *search, uint32_t shard, const struct search_hit *hit,
    const struct record *record)
{
    struct telling *telling = (struct telling *)search->context;

    if (search->query.by == SEARCH_BY_ID && is_of_other_topic(telling, record))
        return true;
    if (search->query.by == SEARCH_BY_ID &&
        (telling->topic.value == 0 ||
            search_topic_of(record->message.topic).value == telling->topic.value) &&
        (telling->to_ms == 0 || record->message.store_time_ms <= telling->to_ms)) {
        telling->is_in_time = true;
        if (record->type == RECORD_MESSAGE || record->type == RECORD_TIMER)
            telling->sent_ms = u64_max(telling->sent_ms, record->message.store_time_ms);
        admin_message_narrow(search, record);
    }
    story_add(&telling->story, shard, hit, record);
    return !telling->story.is_cut;
}

static void on_standing(
    struct admin_search *search, uint32_t shard, const struct search_standing *standing)
{
    struct telling *telling = (struct telling *)search->context;

    if (telling->standing_count < SEARCH_STANDINGS_MAX)
        telling->standings[telling->standing_count++] = (struct shard_standing){ shard, *standing };
}

/* ---- words ----------------------------------------------------------------------------------- */

/* A resent copy has no queue or offset that users could name. */
static void place_put(const struct telling *telling, struct json_value *object, uint32_t shard,
    struct search_place place)
{
    if (story_is_resent(&telling->story, shard, place))
        place.queue = QUEUE_RESENT_FIRST;
    admin_search_put_place(telling->admin->service, object, place);
}

/* Of an object with place_put(). */
static void place_text(
    const struct story *story, const struct json_value *object, char *out, size_t out_bytes)
{
    const char *topic = json_get_text(object, "topic", "");
    uint64_t queue = json_get_u64(object, "queue", UINT64_MAX);

    if (queue == UINT64_MAX)
        (void)text_format(out, out_bytes, "%s", topic);
    else if (queue >= LITE_QUEUE_FIRST)
        (void)text_format(out, out_bytes, "%s, lite topic %s, offset %" PRIu64, topic,
            story->lite_topic, json_get_u64(object, "offset", 0));
    else
        (void)text_format(out, out_bytes, "%s, queue %" PRIu64 ", offset %" PRIu64, topic, queue,
            json_get_u64(object, "offset", 0));
}

/* Of what happens before a group can get it. */
static void early_text(
    const struct story_event *event, const char *place, const char *until, char *out)
{
    static const char *const deciders[] = { [TRANSACTION_BY_PRODUCER] = "a producer",
        [TRANSACTION_BY_OPERATOR] = "an operator",
        [TRANSACTION_BY_CHECKS] = "the server, after the last check",
        [TRANSACTION_BY_LOSS] = "the server, because the message's block was lost",
        [TRANSACTION_BY_EXPIRY] = "the server, because it expired while it was parked" };
    const char *by = api_json_word(deciders, ARRAY_COUNT(deciders), event->by);

    if (event->kind == STORY_WAITING)
        (void)text_format(out, DETAIL_BYTES, "sent to %s, to be delivered at %s", place, until);
    else if (event->kind == STORY_CARRIED)
        (void)text_format(
            out, DETAIL_BYTES, "still waiting; rewritten so that retention does not remove it");
    else if (event->kind == STORY_RECALLED)
        (void)text_format(out, DETAIL_BYTES, "the message will not be delivered");
    else if (event->kind == STORY_DUE)
        (void)text_format(out, DETAIL_BYTES, "now in %s", place);
    else if (event->kind == STORY_HALF)
        (void)text_format(out, DETAIL_BYTES, "sent to %s, in a transaction", place);
    else if (event->kind == STORY_CHECKED && event->by == TRANSACTION_BY_CHECKS)
        (void)text_format(
            out, DETAIL_BYTES, "parked after %u checks without a decision", event->count);
    else if (event->kind == STORY_CHECKED)
        (void)text_format(out, DETAIL_BYTES,
            "checks known to have reached a producer: %u; next check at %s", event->count, until);
    else if (event->kind == STORY_COMMITTED)
        (void)text_format(out, DETAIL_BYTES, "by %s; now in %s", by, place);
    else
        (void)text_format(out, DETAIL_BYTES, "by %s", by);
}

static const char *skip_text(const struct story_event *event)
{
    static const char *const texts[] = {
        [RECORD_SKIP_EXPIRED] = "the message expired before the group had finished it",
        [RECORD_SKIP_PURGED] = "the message was purged before the group had finished it",
        [RECORD_SKIP_RESET] = "a reset skipped the message before the group had finished it",
        [RECORD_SKIP_EARLIER] = "the group began to read after this message",
    };

    return api_json_word(texts, ARRAY_COUNT(texts), event->skip_kind);
}

static void detail_text(const struct story_event *event, const char *place, char *out)
{
    char until[TEXT_TIME_BYTES];

    text_time(event->until_ms, until);
    switch ((int)event->kind) {
    case STORY_SENT:
        (void)text_format(out, DETAIL_BYTES, "to %s", place);
        return;
    case STORY_DELIVERED:
        (void)text_format(out, DETAIL_BYTES, "attempt %u, invisible until %s%s%s", event->attempt,
            until, topic_is_dead(event->place.topic) ? ", from " : "",
            topic_is_dead(event->place.topic) ? place : "");
        return;
    case STORY_RENEWED:
        (void)text_format(out, DETAIL_BYTES, "attempt %u, renewal %u, invisible until %s",
            event->attempt, event->count, until);
        return;
    case STORY_SUSPECTED:
        (void)text_format(out, DETAIL_BYTES,
            "attempt %u had no answer, so it waits to be tried alone", event->attempt);
        return;
    case STORY_NACKED:
    case STORY_RETURNED:
    case STORY_OVERDUE:
    case STORY_ALONE:
        (void)text_format(
            out, DETAIL_BYTES, "attempt %u, visible again at %s", event->attempt, until);
        return;
    case STORY_ACKNOWLEDGED:
        (void)text_format(out, DETAIL_BYTES, "attempt %u", event->attempt);
        return;
    case STORY_RETRIED:
        (void)text_format(out, DETAIL_BYTES, "a consumer sent it back for retry %u%s%s",
            event->count, event->until_ms != 0 ? ", due at " : "",
            event->until_ms != 0 ? until : "");
        return;
    case STORY_DEAD:
        (void)text_format(out, DETAIL_BYTES, "after attempt %u, to %s", event->attempt, place);
        return;
    case STORY_RESENT:
        (void)text_format(out, DETAIL_BYTES, "to %s, for this group only", place);
        return;
    case STORY_RESET:
        (void)text_format(out, DETAIL_BYTES, "to offset %" PRIu64 ", %s", event->from.offset,
            event->from.offset > event->place.offset ? "which is after this message"
                                                     : "so the group can receive this message");
        return;
    case STORY_SKIPPED:
        (void)text_format(out, DETAIL_BYTES, "%s%s", skip_text(event),
            (event->skip_flags & RECORD_SKIP_IS_BOUND) != 0
                ? ", unless its filter rejects the message, or it had read and not committed it"
                : "");
        return;
    case STORY_MOVED:
        (void)text_format(out, DETAIL_BYTES, "the shard moved from %s, epoch %" PRIu64,
            event->before[0] != 0 ? event->before : "an unknown node", event->owner.epoch);
        return;
    case STORY_REOPENED:
        (void)text_format(
            out, DETAIL_BYTES, "the shard was reopened, epoch %" PRIu64, event->owner.epoch);
        return;
    default:
        early_text(event, place, until, out);
    }
}

static struct json_value *event_json(const struct telling *telling, const struct story_event *event)
{
    const struct admin_meta *meta = telling->admin->service;
    struct json_value *object = json_make_object();
    char place[DETAIL_BYTES], detail[DETAIL_BYTES] = "";

    api_json_put_time(object, "at", event->time_ms);
    json_put_text(object, "event", story_word(event->kind));
    json_put_text(object, "node", event->owner.name[0] == 0 ? NULL : event->owner.name);
    json_put_u64(object, "epoch", event->owner.epoch);
    admin_search_put_position(meta, object, event->shard, event->position);
    admin_search_put_group(meta, object, event->group);
    place_put(telling, object, event->shard, event->place);
    if (event->attempt != 0)
        json_put_u64(object, "attempt", event->attempt);
    if (event->until_ms != 0)
        api_json_put_time(object, "until", event->until_ms);
    if (event->kind == STORY_MOVED)
        json_put_text(object, "from", event->before[0] == 0 ? NULL : event->before);
    place_text(&telling->story, object, place, sizeof(place));
    if (event->kind == STORY_RESET && story_is_resent(&telling->story, event->shard, event->place))
        (void)text_format(detail, sizeof(detail), "to a position %s the resent copy",
            event->from.offset > event->place.offset ? "after" : "before");
    else
        detail_text(event, place, detail);
    if ((event->kind == STORY_WAITING || event->kind == STORY_CARRIED ||
            event->kind == STORY_HALF) &&
        admin_search_is_deleted(meta, event->place.topic))
        (void)text_format(detail + strlen(detail), sizeof(detail) - strlen(detail),
            "; its topic was deleted later");
    json_put_text(object, "detail", detail);
    return object;
}

/* Explains an offset that is past the message, although no event has ended it for the group. */
static const char *passed_text(
    const struct telling *telling, const struct search_standing *standing)
{
    const struct loss_row *account =
        loss_table_find(&telling->accounts, standing->place.topic, standing->group);
    uint64_t traits = account == NULL ? 0 : account->traits;

    if (telling->is_late)
        return "the search ran out of time before it found the reason";
    if (traits == (LOSS_RECEIVES | LOSS_FILTERS))
        return "the group's filter has rejected it";
    if ((traits & LOSS_COMMITS) != 0)
        return "a classic or pull consumer has read it, or its filter has rejected it";
    return "a classic or pull consumer has read it, or it was skipped";
}

/* Returns the state's word. */
static const char *standing_text(
    const struct telling *telling, const struct shard_standing *at, char *detail)
{
    const struct search_standing *standing = &at->standing;
    const struct story_event *end = story_end_of(&telling->story, at->shard, standing);
    char time[TEXT_TIME_BYTES];

    text_time(standing->visible_at_ms, time);
    switch (standing->state) {
    case SEARCH_READY:
        (void)text_format(detail, DETAIL_BYTES, "the group has not reached the message yet");
        return "ready";
    case SEARCH_IN_FLIGHT:
        (void)text_format(
            detail, DETAIL_BYTES, "attempt %u, invisible until %s", standing->attempt, time);
        return "inflight";
    case SEARCH_DUE:
        (void)text_format(
            detail, DETAIL_BYTES, "after attempt %u, visible since %s", standing->attempt, time);
        return "ready";
    case SEARCH_HELD:
        (void)text_format(
            detail, DETAIL_BYTES, "waiting for an earlier message of its message group");
        return "waiting";
    case SEARCH_DONE:
        break;
    }
    if (end != NULL && end->kind != STORY_SKIPPED)
        return story_word(end->kind);
    (void)text_format(detail, DETAIL_BYTES, "the group's offset is past it: %s",
        end != NULL ? skip_text(end) : passed_text(telling, standing));
    return "passed";
}

static struct json_value *standing_json(
    const struct telling *telling, const struct shard_standing *at)
{
    struct json_value *object = json_make_object();
    const struct meta_row *group =
        admin_message_row(telling->admin->service, META_TABLE_GROUP, at->standing.group.value);
    char detail[DETAIL_BYTES] = "";

    admin_search_put_group(telling->admin->service, object, at->standing.group);
    place_put(telling, object, at->shard, at->standing.place);
    json_put_text(object, "state", standing_text(telling, at, detail));
    if (at->standing.state != SEARCH_DONE && group != NULL && group->group.is_paused)
        (void)text_format(
            detail + strlen(detail), sizeof(detail) - strlen(detail), "; the group is paused");
    json_put_text(object, "detail", detail);
    return object;
}

static bool is_past(const struct telling *telling, const struct shard_standing *at)
{
    for (uint32_t i = 0; i < telling->standing_count; i++) {
        const struct shard_standing *other = &telling->standings[i];

        if (other != at && other->shard == at->shard &&
            story_is_superseded(&telling->story, at->shard, &at->standing, &other->standing))
            return true;
    }
    return false;
}

/* Says why no group has a standing. */
static const char *no_standing_text(const struct telling *telling)
{
    const struct story *story = &telling->story;
    bool was_delivered = false;

    if (telling->is_late)
        return "The search ran out of time, so the state in each group is not known.";
    for (uint32_t i = 0; i < story->event_count; i++) {
        if (admin_search_is_deleted(telling->admin->service, story->events[i].place.topic))
            return "The message's topic was deleted, so no group can receive the message any more.";
        was_delivered |= story->events[i].kind == STORY_DELIVERED;
    }
    if (!was_delivered)
        return "The message is not in a queue that any group has started to read.";
    return story->lite_topic[0] != 0 ? "The message's lite topic has expired, or the groups that "
                                       "received the message were deleted."
                                     : "The groups that received the message were deleted.";
}

/* ---- the command ----------------------------------------------------------------------------- */

static struct json_value *story_json(const struct telling *telling)
{
    struct json_value *object = json_make_object();
    struct json_value *events = json_make_array(), *groups = json_make_array();

    for (uint32_t i = 0; i < telling->story.event_count; i++)
        json_append(events, event_json(telling, &telling->story.events[i]));
    for (uint32_t i = 0; i < telling->standing_count; i++) {
        if (!is_past(telling, &telling->standings[i]))
            json_append(groups, standing_json(telling, &telling->standings[i]));
    }
    json_put_bytes(object, "messageId", telling->story.id);
    json_put(object, "events", events);
    json_put(object, "groups", groups);
    json_put_bool(object, "more", telling->story.is_cut);
    if (telling->story.is_cut)
        admin_note(telling->admin,
            "note: the message has more than %u events or %u copies; the rest are not shown",
            STORY_EVENTS_MAX, STORY_COPIES_MAX);
    return object;
}

/* Finds the events at each place that no search has covered yet. */
static int places_follow(struct telling *telling, struct admin_search *search)
{
    while (!search->is_late && story_next(&telling->story, &search->shard, &search->query))
        ADMIN_TRY(admin_search_run(search));
    return ADMIN_DONE;
}

/* Searches within --time first, so that a shorter range continues a search that ran out of time.
 * The copies after that range, such as dead letters, come last. */
static int story_find(struct telling *telling, struct admin_search *search)
{
    search->query.topic = (struct topic_id){ 0 };
    ADMIN_TRY(admin_search_run(search));
    if (!telling->is_in_time)
        return admin_message_no_id(search);
    if (search->reach_ms != 0) /* the continued search must find the send again */
        search->reach_ms = u64_max(search->reach_ms, telling->sent_ms);
    struct search_query later = search->query;

    search->needs_whole_range = true;
    ADMIN_TRY(places_follow(telling, search));
    if (telling->to_ms != 0 && !search->is_late) {
        uint32_t silent_count = search->silent_count;

        later.from_ms = telling->to_ms + 1;
        later.to_ms = 0;
        search->query = later;
        search->shard = ASK_EVERY_SHARD;
        search->silent_count = 0; /* so that no shard counts twice */
        ADMIN_TRY(admin_search_run(search));
        search->silent_count = u32_max(search->silent_count, silent_count);
        ADMIN_TRY(places_follow(telling, search));
    }
    telling->is_late = search->is_late;
    story_finish(&telling->story);
    return ADMIN_DONE;
}

/* Without the accounts, the story only says less about a group that has passed the message. */
static void accounts_read(struct telling *telling)
{
    for (uint32_t i = 0; !telling->is_late && i < telling->standing_count; i++) {
        const struct shard_standing *at = &telling->standings[i];

        if (at->standing.state != SEARCH_DONE ||
            story_end_of(&telling->story, at->shard, &at->standing) != NULL)
            continue;
        if (admin_group_losses_ask(telling->admin->service, (struct group_id){ 0 },
                at->standing.place.topic, "message story", &telling->accounts) != ADMIN_DONE)
            telling->admin->error.code = ADMIN_DONE;
        return;
    }
}

int admin_message_tell(struct admin *admin, const struct admin_args *args, struct json_value **out,
    const char **why_no_group)
{
    struct admin_search search;
    char what[128];

    ADMIN_TRY(admin_message_by_id(admin, args, what, &search));
    struct telling telling = {
        .admin = admin, .to_ms = search.query.to_ms, .topic = search.query.topic
    };
    search.on_hit = on_hit;
    search.on_standing = on_standing;
    search.context = &telling;
    story_init(&telling.story, admin->mem, search.query.text);
    telling.standings = (struct shard_standing *)mem_alloc(
        admin->mem, SEARCH_STANDINGS_MAX * sizeof(*telling.standings));
    int code = story_find(&telling, &search);
    if (code == ADMIN_DONE) {
        accounts_read(&telling);
        *out = story_json(&telling);
        *why_no_group = no_standing_text(&telling);
        code = admin_search_check(&search, code);
    }
    story_deinit(&telling.story);
    loss_table_free(&telling.accounts, admin->mem);
    mem_free(admin->mem, telling.standings);
    return code;
}

static int tell(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    const char *why_no_group;

    return admin_message_tell(admin, args, out, &why_no_group);
}

static const struct admin_flag id_flags[] = {
    MESSAGE_FLAG_TIME,
    ADMIN_FLAG(TEXT, "topic", "TOPIC", "only the message that was in this topic", .is_http = true),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

const struct admin_command admin_message_story = ADMIN_COMMAND("message", "story", "ID",
    "Show the history of a message and its state in each group",
    "tidectl message story 0156F7E71C361B21BC024CCDBE00000000", id_flags, 1, 1,
    .kind = &admin_search_kind, .is_view = true, .run = tell);
