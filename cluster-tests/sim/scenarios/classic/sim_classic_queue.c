/* See sim_classic_queue.h. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_queue.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/classic/sim_classic_consumer.h"
#include "cluster-tests/sim/scenarios/tenants/sim_settings.h"

#define PULL_MS       30000u
#define AGAIN_MS      300u
#define AIM_MS_MAX    3000u /* a request waits only for a fault that begins so soon */
#define SPREAD_MS     500u  /* a server may give up so long before the client does */
#define COPY_ATTEMPTS 3u
#define COPY_LEVEL    3u /* the delay level of a first retry */

static struct sim_classic_member *member_of(struct sim_classic_link *link)
{
    return CONTAINER_OF(link, struct sim_classic_member, link);
}

static uint64_t now_of(const struct sim_classic_member *member)
{
    return sim_world_now_ms(member->link.ledger->world);
}

static bool is_orderly(const struct sim_classic_member *member)
{
    return member->group->kind == SIM_CLASSIC_ORDERLY;
}

static bool is_retry(uint32_t index)
{
    return index >= SIM_CLASSIC_QUEUES_MAX;
}

static const char *topic_of(const struct sim_classic_member *member, uint32_t index)
{
    return is_retry(index) ? SIM_CLASSIC_RETRY : member->link.ledger->topic;
}

static uint32_t queue_id_of(uint32_t index)
{
    return is_retry(index) ? index - SIM_CLASSIC_QUEUES_MAX : index;
}

static bool may_consume(const struct sim_classic_member *member, uint32_t index)
{
    const struct sim_classic_queue *queue = &member->queues[index];

    return queue->is_assigned && (!is_orderly(member) || queue->held_until_ms > now_of(member));
}

static void ask(struct sim_classic_member *member, uint32_t index, struct classic_request request,
    sim_classic_done done, uint64_t timeout_ms)
{
    ASSERT(!member->queues[index].is_busy);
    member->queues[index].is_busy = true;
    member->queues[index].was_dropped = false;
    sim_classic_link_call(&member->link, request,
        (struct sim_classic_call){ .done = done, .argument = index, .timeout_ms = timeout_ms });
}

/* Returns the call's queue, or NULL if the member has dropped it meanwhile. */
static struct sim_classic_queue *end_call(
    struct sim_classic_link *link, const struct sim_classic_call *call)
{
    struct sim_classic_queue *queue = &member_of(link)->queues[call->argument];

    queue->is_busy = false;
    return queue->was_dropped ? NULL : queue;
}

static void step_later(const struct sim_classic_member *member, struct sim_classic_queue *queue,
    enum sim_classic_step step)
{
    queue->step = step;
    queue->step_ms = now_of(member) + AGAIN_MS;
}

/* Offset queries and send-backs follow a successful request at once, so they would seldom meet a
 * fault. Therefore some wait for the next long fault, as in a busy client. They fail near its end,
 * so that the client's reaction succeeds. Returns true if the queue's next step waits. */
static bool aim_at_fault(
    struct sim_classic_member *member, struct sim_classic_queue *queue, uint64_t timeout_ms)
{
    const struct sim_classic_ledger *ledger = member->link.ledger;
    uint64_t fail_ms =
        prng_between(&member->link.prng, timeout_ms - SPREAD_MS, timeout_ms + SPREAD_MS);

    if (!prng_chance(&member->link.prng, 200))
        return false;
    for (uint32_t i = 0; i < ledger->nemesis->count; i++) {
        const struct sim_op *fault = &ledger->nemesis->ops[i];
        uint64_t at_ms = ledger->begun_ms + fault->at_us / 1000;
        uint64_t end_ms = ledger->begun_ms +
                          u64_min(fault->until_us / 1000, ledger->world->options.seconds * 1000);

        if (at_ms < now_of(member) || at_ms > now_of(member) + AIM_MS_MAX ||
            end_ms < at_ms + fail_ms)
            continue;
        queue->step_ms = end_ms - fail_ms;
        return true;
    }
    return false;
}

/* ---- offsets --------------------------------------------------------------------------------- */

void sim_classic_queue_commit(struct sim_classic_member *member, uint32_t index)
{
    const struct sim_classic_number offset = sim_classic_link_text(member->queues[index].offset);
    const struct sim_classic_number id = sim_classic_link_text(queue_id_of(index));
    const struct classic_request request = { .code = 15,
        .is_binary = true,
        .fields = { "commitOffset", offset.text, "consumerGroup", member->group->name, "queueId",
            id.text, "topic", topic_of(member, index) } };

    if (member->queues[index].may_commit)
        sim_classic_link_call(&member->link, request, (struct sim_classic_call){ 0 });
}

void sim_classic_queue_drop(struct sim_classic_queue *queue)
{
    queue->step = SIM_CLASSIC_QUERY;
    queue->has_offset = queue->may_commit = queue->pulls_negative = false;
    queue->was_dropped = true;
}

static void start_at(const struct sim_classic_member *member, struct sim_classic_queue *queue,
    uint64_t offset, bool is_stored)
{
    bool asks_again = is_orderly(member) && member->link.kind->starts_twice && !queue->has_offset;

    queue->step = asks_again ? SIM_CLASSIC_QUERY : SIM_CLASSIC_PULL;
    queue->offset = offset;
    queue->has_offset = true;
    queue->may_commit = is_stored;
    queue->began_at_zero = offset == 0;
}

/* A client ignores a failure only when it computes the start for the second time. */
static void fail_start(
    const struct sim_classic_member *member, struct sim_classic_queue *queue, bool ignores)
{
    queue->pulls_negative = queue->has_offset && ignores;
    step_later(member, queue, queue->pulls_negative ? SIM_CLASSIC_PULL : SIM_CLASSIC_QUERY);
}

static void on_searched(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_queue *queue = end_call(link, call);

    if (queue == NULL)
        return;
    if (answer->code == 0)
        start_at(member_of(link), queue, sim_classic_link_field(link, answer, "offset"), false);
    else
        fail_start(member_of(link), queue, link->kind->ignores_failed_search);
}

/* A consumer that starts at a time starts its retries at their end. */
static void search(struct sim_classic_member *member, uint32_t index)
{
    const struct sim_classic_number id = sim_classic_link_text(queue_id_of(index));
    const struct classic_request end = { .code = 30,
        .fields = { "queueId", id.text, "topic", topic_of(member, index) } };
    const struct classic_request time = { .code = 29,
        .fields = { "queueId", id.text, "timestamp", "1", "topic", topic_of(member, index) } };
    bool is_by_time = member->group->start == SIM_CLASSIC_FROM_TIME && !is_retry(index);

    ask(member, index, is_by_time ? time : end, on_searched, SIM_CLASSIC_CALL_MS);
}

static void on_queried(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_member *member = member_of(link);
    struct sim_classic_queue *queue = end_call(link, call);
    enum sim_classic_start start = member->group->start;

    if (queue == NULL)
        return;
    if (answer->code == 0)
        start_at(member, queue, sim_classic_link_field(link, answer, "offset"), true);
    else if (answer->code != 22 &&
             !sim_classic_kind_reacts(link->kind->query, answer->code, SIM_CLASSIC_ASSUMES_NONE))
        fail_start(member, queue, link->kind->ignores_failed_query);
    else if (start == SIM_CLASSIC_FROM_FIRST ||
             (start == SIM_CLASSIC_FROM_LAST && is_retry(call->argument)))
        start_at(member, queue, 0, false);
    else
        queue->step = SIM_CLASSIC_SEARCH;
}

static void query(struct sim_classic_member *member, uint32_t index)
{
    const struct sim_classic_number id = sim_classic_link_text(queue_id_of(index));
    const struct classic_request request = { .code = 14,
        .fields = { "consumerGroup", member->group->name, "queueId", id.text, "topic",
            topic_of(member, index) } };

    ask(member, index, request, on_queried, member->link.kind->query_ms);
}

bool sim_classic_queue_is_starting(const struct sim_classic_member *member)
{
    for (uint32_t i = 0; i < member->group->queue_count; i++) {
        const struct sim_classic_queue *queue = &member->queues[i];

        if (queue->step == SIM_CLASSIC_SEARCH ||
            (queue->step == SIM_CLASSIC_QUERY && queue->is_busy && !queue->was_dropped))
            return true;
    }
    return false;
}

/* ---- the listener, and messages that it fails ------------------------------------------------ */

static void advance(struct sim_classic_member *member, uint32_t index)
{
    struct sim_classic_queue *queue = &member->queues[index];

    queue->step = SIM_CLASSIC_PULL;
    queue->offset = queue->current.offset + 1;
    queue->may_commit = true;
    member->group->ends[index] = u64_max(member->group->ends[index], queue->offset);
}

/* Returns the count that the listener sees. */
static uint32_t retry_count_of(const struct sim_classic_queue *queue)
{
    return queue->current.reconsume_count + queue->local_retry_count;
}

/* The client believes that the server has taken the message back after so many retries. */
static void hand_over(struct sim_classic_member *member, uint32_t index, uint32_t retry_count)
{
    struct sim_classic_entry *entry = member->queues[index].current.entry;

    if (retry_count >= SIM_CLASSIC_RETRIES_MAX)
        entry->is_dead = entry->is_done[member->group->kind] = true;
    advance(member, index);
}

static void on_copy_sent(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_queue *queue = end_call(link, call);
    int code = answer->code;
    /* A timeout has used up the time of all attempts. */
    bool is_repeated = code == 1 || code == 14 || code == 16 || code == 17 ||
                       (code == SIM_CLASSIC_NO_ANSWER &&
                           now_of(member_of(link)) < call->asked_ms + call->timeout_ms);

    if (queue == NULL)
        return;
    if (code == 0)
        hand_over(member_of(link), call->argument, retry_count_of(queue));
    else if (!is_repeated || queue->copy_attempt_count == COPY_ATTEMPTS)
        step_later(member_of(link), queue, SIM_CLASSIC_LISTEN);
}

static void send_copy(struct sim_classic_member *member, uint32_t index)
{
    struct sim_classic_queue *queue = &member->queues[index];
    struct sim_classic_ledger *ledger = member->link.ledger;
    const struct sim_classic_message *message = &queue->current;
    const struct sim_classic_number count = sim_classic_link_text(retry_count_of(queue) + 1);
    const struct sim_classic_number max = sim_classic_link_text(SIM_CLASSIC_RETRIES_MAX);
    const struct sim_classic_number id =
        sim_classic_link_text(prng_below(&member->link.prng, ledger->shard_count));
    struct bytes key = sim_classic_ledger_property(message->properties, "UNIQ_KEY");
    struct bytes origin = sim_classic_ledger_property(message->properties, "ORIGIN_MESSAGE_ID");
    char properties[256];

    if (origin.size_bytes == 0)
        origin = key;
    (void)text_format(properties, sizeof(properties),
        "UNIQ_KEY\1%.*s\2ORIGIN_MESSAGE_ID\1%.*s\2RETRY_TOPIC\1%s\2DELAY\1%u\2" SIM_VALUE
        "\1%016" PRIX64 "\2",
        (int)key.size_bytes, (const char *)key.base, (int)origin.size_bytes,
        (const char *)origin.base, ledger->topic, COPY_LEVEL + retry_count_of(queue),
        message->value);
    const struct classic_request request = { .code = 310,
        .fields = { "a", "CLIENT_INNER_PRODUCER", "b", SIM_CLASSIC_RETRY, "e", id.text, "f", "0",
            "i", properties, "j", count.text, "l", max.text },
        .body = (const char *)message->body.base,
        .body_bytes = message->body.size_bytes };
    queue->copy_attempt_count++;
    /* The copy names no stored message, and two messages may have the same id. So no server can
     * know whether the failed send-back has stored this message already. */
    sim_classic_ledger_send_back(ledger, message->entry, true);
    ask(member, index, request, on_copy_sent, SIM_CLASSIC_CALL_MS);
}

static void on_sent_back(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_queue *queue = end_call(link, call);
    struct sim_classic_reactions reactions = link->kind->send_back;

    if (queue == NULL)
        return;
    if (answer->code == 0 ||
        sim_classic_kind_reacts(reactions, answer->code, SIM_CLASSIC_ASSUMES_SUCCESS))
        hand_over(member_of(link), call->argument, queue->current.reconsume_count);
    else if (sim_classic_kind_reacts(reactions, answer->code, SIM_CLASSIC_SENDS_COPY))
        queue->step = SIM_CLASSIC_COPY;
    else
        step_later(member_of(link), queue, SIM_CLASSIC_LISTEN);
}

static void send_back(struct sim_classic_member *member, uint32_t index)
{
    struct sim_classic_queue *queue = &member->queues[index];
    const struct sim_classic_number physical = sim_classic_link_text(queue->current.physical);
    const struct sim_classic_number max = sim_classic_link_text(SIM_CLASSIC_RETRIES_MAX);
    const struct classic_request request = { .code = 36,
        .is_binary = true,
        .fields = { "delayLevel", "1", "group", member->group->name, "maxReconsumeTimes", max.text,
            "offset", physical.text } };

    queue->copy_attempt_count = 0;
    if (member->link.ledger->has_own_levels && queue->current.entry->back_count == 0)
        queue->current.entry->retry_floor_ms = now_of(member) + SIM_SETTINGS_RETRY_FLOOR_MS;
    /* An application may read a message again on purpose, and may then retry it again. */
    sim_classic_ledger_send_back(
        member->link.ledger, queue->current.entry, queue->current.offset < queue->back_end);
    queue->back_end = u64_max(queue->back_end, queue->current.offset + 1);
    ask(member, index, request, on_sent_back, member->link.kind->send_back_ms);
}

/* A concurrent listener fails one message in six once, and a third of those every time. */
static void call_listener(struct sim_classic_member *member, uint32_t index)
{
    struct sim_classic_queue *queue = &member->queues[index];

    if (!is_orderly(member) && queue->current.value % (retry_count_of(queue) == 0 ? 6 : 18) == 0) {
        queue->step = SIM_CLASSIC_SEND_BACK;
        (void)aim_at_fault(member, queue, SIM_CLASSIC_CALL_MS);
        return;
    }
    queue->current.entry->is_done[member->group->kind] = true;
    advance(member, index);
}

/* ---- pulling --------------------------------------------------------------------------------- */

static void keep(struct sim_classic_queue *queue, const struct sim_classic_message *message)
{
    size_t body_bytes = message->body.size_bytes;

    ASSERT(body_bytes + message->properties.size_bytes <= sizeof(queue->space));
    memcpy(queue->space, message->body.base, body_bytes);
    memcpy(queue->space + body_bytes, message->properties.base, message->properties.size_bytes);
    queue->current = *message;
    queue->current.body.base = queue->space;
    queue->current.properties.base = queue->space + body_bytes;
    queue->local_retry_count = 0;
}

/* The member stops at a message that fails, and later pulls the following ones again. */
static void consume(struct sim_classic_member *member, uint32_t index, struct bytes body)
{
    struct sim_classic_ledger *ledger = member->link.ledger;
    struct sim_classic_consumers *group = member->group;
    struct sim_classic_message message;
    struct reader in = { body };

    while (member->queues[index].step == SIM_CLASSIC_PULL &&
           sim_classic_ledger_read(ledger, &in, &message)) {
        if (message.offset != member->queues[index].offset || message.offset > group->ends[index])
            sim_classic_ledger_fail(ledger,
                "%s gets offset %" PRIu64 " of %s/%u out of order: it pulls at %" PRIu64
                ", and its group has reached %" PRIu64,
                member->id, message.offset, topic_of(member, index), queue_id_of(index),
                member->queues[index].offset, group->ends[index]);
        if (is_retry(index) != (message.reconsume_count > 0) ||
            message.reconsume_count > u64_min(message.entry->back_count, SIM_CLASSIC_RETRIES_MAX))
            sim_classic_ledger_fail(ledger, "value %" PRIu64 " comes from %s as retry %u",
                message.value, topic_of(member, index), message.reconsume_count);
        if (is_retry(index) && now_of(member) < message.entry->retry_floor_ms)
            sim_classic_ledger_fail(
                ledger, "value %" PRIu64 " is retried before its delay level", message.value);
        if (is_retry(index))
            ledger->deeds[SIM_CLASSIC_RETRIES]++;
        else
            sim_classic_ledger_see(ledger, &message);
        keep(&member->queues[index], &message);
        call_listener(member, index);
    }
}

static bool pull_commits(const struct sim_classic_queue *queue)
{
    return queue->may_commit && queue->offset > 0;
}

static void on_pulled(struct sim_classic_link *link, const struct sim_classic_call *call,
    const struct classic_answer *answer)
{
    struct sim_classic_member *member = member_of(link);
    struct sim_classic_queue *queue = end_call(link, call);

    if (queue == NULL || !may_consume(member, call->argument))
        return;
    if (answer->code != 0 && (answer->code < 19 || answer->code > 21)) {
        step_later(member, queue, SIM_CLASSIC_PULL);
        return;
    }
    uint64_t next = sim_classic_link_field(link, answer, "nextBeginOffset");
    /* The server may correct a start. consume() notices if that skips a message. It may also take a
     * group without a position for one of a recreated topic, which only repeats messages. */
    bool starts_over = answer->code == 21 && next == 0 && queue->began_at_zero;
    if (answer->code != 0 && (queue->pulls_negative || !pull_commits(queue) || starts_over)) {
        queue->began_at_zero = next == 0;
        queue->offset = next;
        queue->may_commit = true;
    }
    queue->pulls_negative = false;
    if (answer->code == 0) {
        if (!link->ledger->is_draining)
            queue->step_ms = now_of(member) + prng_below(&link->prng, member->group->listen_ms_max);
        consume(member, call->argument, answer->body);
    }
    /* The group has no filter, is never reset, and no message expires. */
    if (queue->step == SIM_CLASSIC_PULL && next != queue->offset)
        sim_classic_ledger_fail(link->ledger,
            "code %d moves %s from offset %" PRIu64 " to %" PRIu64 " in %s/%u", answer->code,
            member->id, queue->offset, next, topic_of(member, call->argument),
            queue_id_of(call->argument));
    /* Clients also drop a queue, and take it again, after a long time without a pull. */
    if (answer->code == 21 ||
        (queue->step == SIM_CLASSIC_PULL && aim_at_fault(member, queue, link->kind->query_ms))) {
        sim_classic_queue_commit(member, call->argument);
        sim_classic_queue_drop(queue);
    }
}

static void pull(struct sim_classic_member *member, uint32_t index)
{
    const struct sim_classic_number offset = sim_classic_link_text(member->queues[index].offset);
    const struct sim_classic_number id = sim_classic_link_text(queue_id_of(index));
    const struct sim_classic_number park = sim_classic_link_text(member->link.kind->park_ms);
    const struct classic_request request = { .code = 11,
        .fields = { "commitOffset", offset.text, "consumerGroup", member->group->name, "maxMsgNums",
            member->link.ledger->has_own_levels ? SIM_SETTINGS_PULL_TEXT : "8", "queueId", id.text,
            "queueOffset", member->queues[index].pulls_negative ? "-1" : offset.text, "subVersion",
            "1", "suspendTimeoutMillis", park.text, "sysFlag",
            pull_commits(&member->queues[index]) ? "3" : "2", "topic", topic_of(member, index) } };

    ask(member, index, request, on_pulled, PULL_MS);
}

void sim_classic_queue_step(struct sim_classic_member *member, uint32_t index)
{
    struct sim_classic_queue *queue = &member->queues[index];

    if (queue->is_busy)
        return;
    bool is_due = now_of(member) >= queue->step_ms && may_consume(member, index);
    switch (queue->step) {
    case SIM_CLASSIC_QUERY:
        if (is_due && !sim_classic_queue_is_starting(member))
            query(member, index);
        break;
    case SIM_CLASSIC_SEARCH:
        search(member, index);
        break;
    case SIM_CLASSIC_PULL:
        if (is_due)
            pull(member, index);
        break;
    case SIM_CLASSIC_SEND_BACK:
        if (is_due)
            send_back(member, index);
        break;
    case SIM_CLASSIC_LISTEN:
        if (is_due) {
            queue->local_retry_count++;
            call_listener(member, index);
        }
        break;
    case SIM_CLASSIC_COPY:
        send_copy(member, index);
        break;
    }
}
