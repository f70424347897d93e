/* See core_transaction.h. A record may change a half_set: no pointer into one is used behind it. */
#include "compute/shard/core/transaction/core_transaction.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_tally.h"
#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/send/core_send.h"
#include "compute/shard/core/transaction/core_transaction_private.h"

#define CHECK_BYTES_MAX   (1u << 20) /* of the messages in one answer; at least one */
#define TRIES_MAX         64u        /* of one message within a minute, each rolled back */
#define CARRY_MAX         64u        /* in one call */
#define ARENA_BYTES_MAX   (1u << 20) /* keys' and properties' slices */
#define BACKOFF_INTERVALS 4u         /* check intervals: two minutes by default */
#define REPORT_MS_MAX     1000u      /* between two reports of a gateway */

/* ---- finding --------------------------------------------------------------------------------- */

struct shard_queue *core_half_queue_next(
    const struct shard_state *state, struct topic_id topic, uint32_t *i)
{
    *i = u32_max(*i, shard_state_queue_index(state, topic_half(topic), 0));
    while (*i < state->queue_count && topic_is_half(state->queues[*i]->topic)) {
        struct shard_queue *queue = state->queues[(*i)++];

        if (topic.value != 0 && queue->topic.value != topic_half(topic).value)
            break;
        if (queue->halves != NULL)
            return queue;
    }
    return NULL;
}

/* NULL: no such transaction ever began here. */
static struct shard_queue *queue_of(const struct shard_core *core, const struct transaction_id *id)
{
    struct shard_queue *queue = shard_state_queue(&core->state, topic_half(id->topic), id->queue);

    if (queue == NULL || queue->halves == NULL || id->number >= queue->next_offset)
        return NULL;
    const struct half *half = half_set_find(queue->halves, id->number);
    return half == NULL || half->tag == id->tag ? queue : NULL;
}

/* AGAIN: its block has to be loaded. NOT_FOUND: that was lost, and given up. */
static enum status message_find(struct shard_core *core, const struct shard_queue *queue,
    const struct half *half, struct message_cursor *cursor)
{
    if (half->position < core->state.trim)
        return STATUS_NOT_FOUND;
    cursor->block = shard_core_block(core, half->position);
    if (cursor->block == NULL) {
        enum status status = shard_core_unreadable(core, half->position);

        ASSERT(status != STATUS_OK);
        return status;
    }
    int64_t found = raw_block_find(cursor->block, 0, queue->topic, queue->queue, half->offset);
    if (found < 0 || cursor->block->messages[found].offset != half->offset)
        return STATUS_NOT_FOUND;
    cursor->message = (uint32_t)found;
    return STATUS_OK;
}

static bool is_due(const struct shard_core *core, const struct half *half)
{
    return (half->parked_ms != 0 || core_half_has_checks_left(core, half)) &&
           core_half_next_check_ms(half) <= core->now_ms;
}

/* The kinds of transaction that a poll has found for the producers of its gateway. */
struct found {
    bool has_open, has_parked;
};

static void found_note(struct found *found, const struct half *half)
{
    *(half->parked_ms != 0 ? &found->has_parked : &found->has_open) = true;
}

/* Parked transactions keep no shard awake, and their checks write nothing. */
static enum status poll_status(struct ask_work *work, struct found found, bool has_answer)
{
    work->is_no_use = work->needs_no_proof = !found.has_open;
    if (has_answer || found.has_open)
        return has_answer ? STATUS_OK : STATUS_IN_USE;
    return found.has_parked ? TRANSACTION_ONLY_PARKED : STATUS_NOT_FOUND;
}

/* ---- senders --------------------------------------------------------------------------------- */

/* Gateways report, and the owner looks at its transactions, at least this often. */
static uint64_t report_period_ms(const struct shard_core *core)
{
    return u64_min(core->limits.transaction_check_ms / 4, REPORT_MS_MAX);
}

/* The owner is able to take reports now. A gap that is too short to make a connected sender look
 * gone is ignored. */
static void listen_on(const struct shard_core *core, struct half_set *set)
{
    uint64_t gap_ms_max = core->limits.transaction_check_ms / 2 + report_period_ms(core);
    bool has_gap = core->now_ms < set->listened_ms || core->now_ms - set->listened_ms > gap_ms_max;

    if ((has_gap || shard_core_format(core) < FORMAT_MESSAGING) &&
        !BUG(core, new_owner_asks_anybody))
        set->listening_ms = core->now_ms;
    set->listened_ms = core->now_ms;
}

/* For how long since `time_ms` the owner has been listening. */
static uint64_t silence_ms(
    const struct shard_core *core, const struct half_set *set, uint64_t time_ms)
{
    return core->now_ms - u64_min(core->now_ms, u64_max(time_ms, set->listening_ms));
}

/* Clients reconnect with a backoff that grows during an outage, up to two minutes. A check that was
 * overdue when the owner began to listen shows such an outage, so the sender gets as long again. */
static uint64_t expected_back_ms(
    const struct shard_core *core, const struct half_set *set, const struct half *half)
{
    uint64_t overdue_ms = set->listening_ms - u64_min(set->listening_ms, half->check_at_ms);

    if (core->slept_to_ms != 0)
        return 0;
    return set->listening_ms +
           u64_min(overdue_ms, BACKOFF_INTERVALS * core->limits.transaction_check_ms);
}

/* May `client` be asked? The sender may have left up to one period after its last report. */
static bool may_ask(const struct shard_core *core, const struct half_set *set,
    const struct half *half, uint64_t client)
{
    return shard_core_format(core) < FORMAT_MESSAGING || BUG(core, check_asks_anybody) ||
           transaction_is_sender(client, half->sender.client) ||
           silence_ms(
               core, set, u64_max(half->sender.heard_ms, expected_back_ms(core, set, half))) >=
               core->limits.transaction_check_ms + report_period_ms(core);
}

/* Only the slices of a checkpoint name senders, but the half message does. Statuses as of
 * message_find(). */
static enum status sender_learn(
    struct shard_core *core, const struct shard_queue *queue, struct half *half)
{
    struct message_cursor cursor;
    struct record_message message;

    if (half->sender.is_known)
        return STATUS_OK;
    TRY(message_find(core, queue, half, &cursor));
    TRY(record_message_peek(core_find_body(&cursor), &message));
    half_learn(half, &message, core->now_ms);
    return STATUS_OK;
}

/* `group` is 0 for a gRPC producer. A message that is not read yet may be of any group. */
static bool is_of_group(
    UNUSED const struct shard_core *core, const struct half *half, uint64_t group)
{
    return !half->sender.is_known || half->sender.group == group ||
           BUG(core, check_asks_other_group);
}

struct dues {
    struct transaction_senders senders;
    struct transaction_due list[TRANSACTION_DUES_MAX];
    uint32_t count;
    uint64_t load_from, load_position; /* as in struct offer */
    struct found found;                /* of the senders that take checks */
};

static void dues_add(struct dues *dues, struct transaction_due due)
{
    if (dues->count == TRANSACTION_DUES_MAX)
        return;
    for (uint32_t i = dues->count; i > 0; i--) {
        if (dues->list[i - 1].client == due.client &&
            dues->list[i - 1].topic.value == due.topic.value)
            return;
    }
    dues->list[dues->count++] = due;
}

static void senders_hear(
    struct shard_core *core, const struct shard_queue *queue, struct dues *dues)
{
    struct half_set *set = queue->halves;

    listen_on(core, set);
    for (uint32_t i = 0; i < half_set_count(set); i++) {
        struct half *half = half_set_at(set, i);
        bool is_wanted = dues->senders.wants_dues && !core->is_full && is_due(core, half);
        struct transaction_sender sender;

        /* The wait for a sender begins when it is known, and a greeting should find it over. */
        bool should_learn = is_wanted || (dues->senders.wants_dues && half->parked_ms != 0);
        if (should_learn && sender_learn(core, queue, half) == STATUS_AGAIN &&
            half->position >= dues->load_from)
            dues->load_position = u64_min(dues->load_position, half->position);
        if (!half->sender.is_known || half->sender.group != 0 ||
            !transaction_senders_find(&dues->senders, half->sender.client, &sender))
            continue;
        if (sender.takes_checks)
            half->sender.stream_ms = core->now_ms;
        if (silence_ms(core, set, half->sender.stream_ms) < dues->senders.wait_ms)
            half->sender.heard_ms = core->now_ms;
        if (sender.takes_checks)
            found_note(&dues->found, half);
        if (is_wanted && sender.takes_checks)
            dues_add(dues, (struct transaction_due){ topic_of_half(queue->topic), sender.client });
    }
}

enum status core_ask_transaction_senders(struct shard_core *core, struct ask_work *work)
{
    uint64_t *load_from = (uint64_t *)core_ask_state(work, sizeof(*load_from));
    struct dues dues = { .load_from = *load_from, .load_position = SHARD_NO_POSITION };
    const struct shard_queue *queue;

    TRY(transaction_senders_decode(work->request, &dues.senders));
    for (uint32_t i = 0;
        (queue = core_half_queue_next(&core->state, (struct topic_id){ 0 }, &i)) != NULL;)
        senders_hear(core, queue, &dues);
    for (uint32_t i = 0; i < dues.count; i++)
        transaction_due_encode(core_ask_answer(work, sizeof(dues.list[i])), &dues.list[i]);
    if (dues.count == 0 && dues.load_position != SHARD_NO_POSITION) {
        *load_from = dues.load_position + 1;
        return core_ask_load(core, work, dues.load_position);
    }
    return poll_status(work, dues.found, dues.count > 0);
}

/* ---- records --------------------------------------------------------------------------------- */

void core_half_roll_back(struct shard_core *core, struct transaction_id id, uint32_t by)
{
    (void)shard_core_write(core,
        &(struct record){ .type = RECORD_ROLLBACK,
            .half = { .topic = id.topic, .queue = id.queue, .number = id.number, .by = by } });
    core->transactions.rollback_count++;
    if (by == TRANSACTION_BY_LOSS)
        shard_state_lost_add(&core->lost_halves, id.topic, 1);
    core_tally_add(core, id.topic, TALLY_ROLLBACKS);
}

static void write_check(
    struct shard_core *core, struct transaction_id id, uint64_t check_at_ms, uint32_t check_count)
{
    (void)shard_core_write(core, &(struct record){ .type = RECORD_CHECK,
                                     .half = { .topic = id.topic,
                                         .queue = id.queue,
                                         .number = id.number,
                                         .check_at_ms = check_at_ms,
                                         .check_count = check_count } });
}

/* `record` is a COMMIT or a HALF, and has the half message as it lies in the log. */
static enum status write_at_end(struct shard_core *core, struct record *record)
{
    struct record_message *message = &record->message;
    size_t size_bytes = record_bytes(record);

    if (size_bytes > BLOCK_RAW_BYTES_MAX)
        return STATUS_CORRUPT; /* no send takes such a message */
    if (shard_core_is_overloaded(core, size_bytes, false))
        return STATUS_OVERLOAD;
    if (record->type != RECORD_HALF) {
        message->topic = topic_of_half(message->topic);
        message->delivery_time_ms = 0;
    }
    const struct shard_queue *to = shard_state_queue(&core->state, message->topic, message->queue);
    message->offset = to == NULL ? 0 : to->next_offset;
    message->store_time_ms = u64_max(core->now_ms, core->state.time_ms);
    (void)shard_core_write(core, record);
    if (record->type != RECORD_HALF && core->interest_count > 0)
        core_interest_on_message(core, message);
    return STATUS_OK;
}

/* Removes what a classic client has added for the checks, so that a consumer that forwards the
 * message begins no transaction. For the gateways of FORMAT_SETTINGS, the lack of PGROUP is enough.
 */
static void drop_half_properties(struct record_message *message, bool only_group)
{
    /* The decoder has put the array into our arena. */
    struct record_property *kept = (struct record_property *)(uintptr_t)message->properties;
    uint32_t count = 0;

    for (uint32_t i = 0; i < message->property_count; i++) {
        struct bytes key = kept[i].key;

        if (!bytes_equal(key, bytes_from_text("PGROUP")) &&
            (only_group ||
                (!bytes_equal(key, bytes_from_text("TRAN_MSG")) &&
                    !bytes_equal(key, bytes_from_text("CHECK_IMMUNITY_TIME_IN_SECONDS")))))
            kept[count++] = kept[i];
    }
    message->property_count = count;
    message->classic.producer_group = 0;
}

/* Writes the message under the cursor again, in `record`. */
static enum status write_again(
    struct shard_core *core, const struct message_cursor *cursor, struct record *record)
{
    struct arena arena;

    if (core->is_full && record->type != RECORD_HALF) /* a trim waits for that */
        return STATUS_FULL;
    struct raw_block *block = raw_block_ref(cursor->block);
    if (block == core->open)
        shard_core_close(core); /* what is written below moves an open block's bytes */
    arena_init(&arena, core->mem, ARENA_BYTES_MAX);
    enum status status = record_message_decode(core_find_body(cursor), &arena, &record->message);
    if (status == STATUS_OK && record->type == RECORD_COMMIT &&
        record->message.classic.producer_group != 0)
        drop_half_properties(&record->message, shard_core_format(core) >= FORMAT_SETTINGS);
    if (status == STATUS_OK)
        status = write_at_end(core, record);
    arena_deinit(&arena);
    raw_block_unref(block);
    return status == STATUS_INVALID ? STATUS_CORRUPT : status;
}

/* ---- begin and end --------------------------------------------------------------------------- */

/* An application may try again with the message of a transaction that it has just rolled back, and
 * in some clients that has one id for ever. Each such time counts as another client's. */
static bool find_resend(const struct shard_core *core, struct record_message *message)
{
    uint64_t now_ms = u64_max(core->now_ms, core->state.time_ms);

    for (uint32_t i = 0; i < TRIES_MAX; i++, message->client++) {
        const struct sent_id *sent = sent_ids_find(&core->state.ids, sent_ids_key(message), now_ms);

        if (sent == NULL)
            return false;
        const struct shard_queue *queue =
            shard_state_queue(&core->state, message->topic, sent->queue);
        if (queue == NULL || queue->halves == NULL || sent->offset >= queue->next_offset ||
            half_set_find(queue->halves, sent->offset) != NULL ||
            half_set_outcome(queue->halves, sent->offset, queue->next_offset) != HALF_ROLLED_BACK)
            return true;
    }
    return sent_ids_find(&core->state.ids, sent_ids_key(message), now_ms) != NULL;
}

static uint32_t open_max(const struct shard_core *core)
{
    return (uint32_t)u64_min(core->limits.transaction_open_max,
        shard_core_format(core) < FORMAT_LOSSES ? HALF_WHOLE_MAX : HALF_LIST_MAX);
}

enum status core_transaction_send(struct shard_core *core, struct shard_send *op)
{
    struct record_message message = op->messages[0];
    struct shard_send half = *op;

    if (op->message_count != 1 || op->topic.value >= TOPIC_RETRY_BIT)
        return STATUS_INVALID;
    if (shard_core_format(core) < FORMAT_TYPES)
        return STATUS_UNAVAILABLE; /* the gateway's view is a moment ahead of this node's */
    half.topic = message.topic = topic_half(op->topic);
    half.messages = &message;
    if (message.delivery_time_ms == 0)
        message.delivery_time_ms = core->limits.transaction_first_ms;
    bool is_resend = find_resend(core, &message);
    const struct shard_queue *queue = shard_state_queue(&core->state, half.topic, op->queue);
    if (!is_resend && queue != NULL && queue->halves != NULL &&
        queue->halves->open.count >= open_max(core))
        return STATUS_IN_USE;
    enum status status = core_send(core, &half);
    half.topic = op->topic;
    half.messages = op->messages;
    *op = half;
    core->transactions.half_count += status == STATUS_OK && !is_resend;
    return status;
}

static enum status commit(struct shard_core *core, struct ask_work *work,
    const struct shard_queue *queue, const struct half *half, uint32_t by)
{
    struct record record = { .type = RECORD_COMMIT, .half = { .number = half->number, .by = by } };
    struct message_cursor cursor;
    enum status status = message_find(core, queue, half, &cursor);

    if (status == STATUS_AGAIN)
        return core_ask_load(core, work, half->position);
    if (status == STATUS_NOT_FOUND) {
        core_half_roll_back(core, core_half_id(queue, half), TRANSACTION_BY_LOSS);
        return STATUS_CONFLICT;
    }
    TRY(status);
    TRY(write_again(core, &cursor, &record));
    core->transactions.commit_count++;
    core_tally_add(core, record.message.topic, TALLY_COMMITS);
    return STATUS_OK;
}

/* A planted bug. */
static void commit_again(struct shard_core *core, const struct shard_queue *queue, uint64_t number)
{
    struct message_cursor cursor = core_find_from(queue, number);

    if (core_find(core, queue, number, &cursor) == STATUS_OK)
        (void)!write_again(core, &cursor, &(struct record){ .type = RECORD_MESSAGE });
}

enum status core_ask_transaction_end(struct shard_core *core, struct ask_work *work)
{
    struct transaction_end end;

    TRY(transaction_end_decode(work->request, &end));
    const struct shard_queue *queue = queue_of(core, &end.id);
    if (queue == NULL)
        return STATUS_NOT_FOUND;
    const struct half *half = half_set_find(queue->halves, end.id.number);
    if (half != NULL && half->parked_ms != 0 && end.is_commit && BUG(core, late_commit_refused))
        return STATUS_CONFLICT;
    if (half != NULL && end.is_commit)
        return commit(core, work, queue, half, end.by);
    if (half != NULL) {
        core_half_roll_back(core, end.id, end.by);
        return STATUS_OK;
    }
    enum half_outcome outcome = half_set_outcome(queue->halves, end.id.number, queue->next_offset);
    if (outcome == HALF_FORGOTTEN)
        return STATUS_EXPIRED;
    if (BUG(core, committed_twice) && end.is_commit && outcome == HALF_COMMITTED)
        commit_again(core, queue, end.id.number);
    if (BUG(core, any_end_is_ok))
        return STATUS_OK;
    return (outcome == HALF_COMMITTED) == end.is_commit ? STATUS_OK : STATUS_CONFLICT;
}

/* ---- checks ---------------------------------------------------------------------------------- */

struct offer {
    uint64_t client; /* that will get the checks; 0: not told */
    uint64_t group;  /* of that client, if it is a classic one */
    uint32_t count, count_max;
    uint64_t size_bytes;
    uint64_t load_from;     /* this ask has tried the blocks below it */
    uint64_t load_position; /* of the first behind them that is due, and not in memory */
    struct found found;     /* of the topic and group */
    bool has_written;
};

static bool offer_is_full(const struct offer *offer)
{
    return offer->count == offer->count_max || offer->size_bytes >= CHECK_BYTES_MAX;
}

static void offer_one(struct shard_core *core, struct ask_work *work, struct offer *offer,
    struct half *half, struct transaction_check check)
{
    struct writer *out = core_ask_answer(work, transaction_check_bytes(&check));
    uint64_t interval_ms = core->limits.transaction_check_ms;
    uint32_t count = check.attempt - 1;

    transaction_check_encode(out, &check);
    offer->count++;
    offer->size_bytes += check.message.size_bytes;
    if (half->parked_ms != 0) {
        half->sender.again_ms = core->now_ms + TRANSACTION_SLOW_INTERVALS * interval_ms;
        return;
    }
    if (BUG(core, unheard_checks_count))
        count++;
    write_check(
        core, check.id, core->now_ms + (BUG(core, checks_without_pause) ? 0 : interval_ms), count);
}

/* IN_USE: only its sender may be asked yet. DENIED: it is of another group. Else as message_find().
 * After NOT_FOUND it has been rolled back. */
static enum status offer_half(struct shard_core *core, struct ask_work *work,
    const struct shard_queue *queue, struct half *half, struct offer *offer)
{
    struct message_cursor cursor;
    enum status status = sender_learn(core, queue, half);

    if (status == STATUS_OK && !is_of_group(core, half, offer->group))
        return STATUS_DENIED;
    if (status == STATUS_OK && !may_ask(core, queue->halves, half, offer->client))
        return STATUS_IN_USE;
    if (status == STATUS_OK)
        status = message_find(core, queue, half, &cursor);
    if (status == STATUS_AGAIN && half->position >= offer->load_from)
        offer->load_position = u64_min(offer->load_position, half->position);
    offer->has_written |= status == STATUS_NOT_FOUND;
    if (status == STATUS_NOT_FOUND)
        core_half_roll_back(core, core_half_id(queue, half), TRANSACTION_BY_LOSS);
    if (status == STATUS_OK)
        offer_one(core, work, offer, half,
            (struct transaction_check){
                core_half_id(queue, half), half->check_count + 1, core_find_body(&cursor) });
    return status;
}

/* One whose block cannot be read holds up no other. After a rollback, the next one takes its index
 * and waits a round. */
static void offer_queue(struct shard_core *core, struct ask_work *work,
    const struct shard_queue *queue, struct offer *offer)
{
    listen_on(core, queue->halves);
    for (uint32_t i = 0; i < half_set_count(queue->halves) && !offer_is_full(offer); i++) {
        struct half *half = half_set_at(queue->halves, i);

        if (!is_of_group(core, half, offer->group))
            continue;
        found_note(&offer->found, half);
        if (is_due(core, half))
            (void)offer_half(core, work, queue, half, offer);
    }
}

enum status core_ask_transaction_check(struct shard_core *core, struct ask_work *work)
{
    uint64_t *load_from = (uint64_t *)core_ask_state(work, sizeof(*load_from));
    struct offer offer = { .load_from = *load_from, .load_position = SHARD_NO_POSITION };
    struct reader in = { work->request };
    const struct shard_queue *queue;
    struct topic_id topic;

    TRY(reader_u64_le(&in, &topic.value));
    offer.count_max = TRANSACTION_CHECKS_MAX;
    if (reader_left(&in) > 0)
        TRY(reader_u32_le(&in, &offer.count_max));
    if (reader_left(&in) > 0)
        TRY(reader_u64_le(&in, &offer.client));
    if (reader_left(&in) > 0)
        TRY(reader_u64_le(&in, &offer.group));
    if (topic.value == 0 || reader_left(&in) != 0 || offer.count_max == 0 ||
        offer.count_max > TRANSACTION_CHECKS_MAX)
        return STATUS_INVALID;
    if (core->is_full)
        return STATUS_FULL; /* no commit would be taken: checks would be used up for nothing */
    for (uint32_t i = 0; (queue = core_half_queue_next(&core->state, topic, &i)) != NULL;)
        offer_queue(core, work, queue, &offer);
    if (offer.count == 0 && offer.load_position != SHARD_NO_POSITION) {
        *load_from = offer.load_position + 1; /* the core remembers one unreadable block only */
        return core_ask_load(core, work, offer.load_position);
    }
    offer.found.has_open |= offer.has_written;
    return poll_status(work, offer.found, offer.count > 0);
}

/* Returns false if the greeting cannot pass a transaction yet. The gateway continues behind the
 * last check that it gets, so none may be left out before that. */
static bool greet_queue(struct shard_core *core, struct ask_work *work,
    const struct shard_queue *queue, const struct transaction_greeting *greeting,
    struct offer *offer)
{
    const struct half_list *parked = &queue->halves->parked;
    bool is_first = topic_of_half(queue->topic).value == greeting->from.topic.value &&
                    queue->queue == greeting->from.queue;

    listen_on(core, queue->halves);
    for (uint32_t i = is_first ? half_list_index(parked, greeting->from.number) : 0;
        i < parked->count;) {
        enum status status = offer_half(core, work, queue, &parked->at[i], offer);

        if (offer_is_full(offer) || offer->load_position != SHARD_NO_POSITION ||
            (status == STATUS_AGAIN && offer->count > 0) ||
            (status == STATUS_IN_USE && greeting->is_patient))
            return false;
        i += status != STATUS_NOT_FOUND;
    }
    return true;
}

enum status core_ask_transaction_greet(struct shard_core *core, struct ask_work *work)
{
    uint64_t *load_from = (uint64_t *)core_ask_state(work, sizeof(*load_from));
    struct offer offer = { .load_from = *load_from, .load_position = SHARD_NO_POSITION };
    struct transaction_greeting greeting;
    const struct shard_queue *queue;

    TRY(transaction_greeting_decode(work->request, &greeting));
    if (core->is_full)
        return STATUS_FULL;
    offer.client = greeting.client;
    offer.group = greeting.group;
    offer.count_max = greeting.count_max;
    uint32_t i =
        shard_state_queue_index(&core->state, topic_half(greeting.from.topic), greeting.from.queue);
    while ((queue = core_half_queue_next(&core->state, greeting.topic, &i)) != NULL &&
           greet_queue(core, work, queue, &greeting, &offer))
        continue;
    if (offer.count > 0)
        return STATUS_OK;
    if (offer.load_position != SHARD_NO_POSITION) {
        *load_from = offer.load_position + 1;
        return core_ask_load(core, work, offer.load_position);
    }
    return queue != NULL ? STATUS_IN_USE : STATUS_NOT_FOUND;
}

struct group_dues {
    struct bytes members;
    struct transaction_group_due list[TRANSACTION_DUES_MAX];
    uint32_t count;
    uint64_t load_from, load_position; /* as in struct offer */
    struct found found;                /* that are, or may be, of one of the groups */
    bool has_written;
};

static void group_dues_add(struct group_dues *dues, struct transaction_group_due due)
{
    if (dues->count == TRANSACTION_DUES_MAX)
        return;
    for (uint32_t i = dues->count; i > 0; i--) {
        const struct transaction_group_due *other = &dues->list[i - 1];

        if (other->topic.value == due.topic.value && other->member.group == due.member.group &&
            other->member.client == due.member.client)
            return;
    }
    dues->list[dues->count++] = due;
}

/* It reads every message whose group is not known, because a gateway lets the shard sleep only if
 * none of them is for its producers. */
static void members_hear(
    struct shard_core *core, const struct shard_queue *queue, struct group_dues *dues)
{
    struct half_set *set = queue->halves;

    listen_on(core, set);
    for (uint32_t i = 0; i < half_set_count(set); i++) {
        struct half *half = half_set_at(set, i);
        enum status status = sender_learn(core, queue, half);
        struct transaction_member member;

        if (status == STATUS_AGAIN && half->position >= dues->load_from)
            dues->load_position = u64_min(dues->load_position, half->position);
        if (status != STATUS_OK)
            found_note(&dues->found, half);
        if (status == STATUS_NOT_FOUND && !core->is_full) {
            core_half_roll_back(core, core_half_id(queue, half), TRANSACTION_BY_LOSS);
            dues->has_written = true;
        }
        if (status != STATUS_OK || !transaction_members_find(dues->members, half->sender.group,
                                       half->sender.client, &member))
            continue;
        found_note(&dues->found, half);
        if (member.client != 0)
            half->sender.heard_ms = core->now_ms;
        if (!core->is_full && is_due(core, half) && may_ask(core, set, half, member.client))
            group_dues_add(
                dues, (struct transaction_group_due){ topic_of_half(queue->topic), member });
    }
}

enum status core_ask_transaction_members(struct shard_core *core, struct ask_work *work)
{
    uint64_t *load_from = (uint64_t *)core_ask_state(work, sizeof(*load_from));
    struct group_dues dues = {
        .members = work->request, .load_from = *load_from, .load_position = SHARD_NO_POSITION
    };
    const struct shard_queue *queue;

    if (work->request.size_bytes % TRANSACTION_MEMBER_BYTES != 0)
        return STATUS_INVALID;
    for (uint32_t i = 0;
        (queue = core_half_queue_next(&core->state, (struct topic_id){ 0 }, &i)) != NULL;)
        members_hear(core, queue, &dues);
    for (uint32_t i = 0; i < dues.count; i++)
        transaction_group_due_encode(core_ask_answer(work, sizeof(dues.list[i])), &dues.list[i]);
    if (dues.has_written)
        return STATUS_OK;
    if (dues.count == 0 && dues.load_position != SHARD_NO_POSITION) {
        *load_from = dues.load_position + 1;
        return core_ask_load(core, work, dues.load_position);
    }
    return poll_status(work, dues.found, dues.count > 0);
}

/* The last check has a whole interval for its answer, however long it was on its way. */
enum status core_ask_transaction_checked(struct shard_core *core, struct ask_work *work)
{
    struct reader in = { work->request };
    struct found found = { 0 };

    for (uint32_t i = 0; i < TRANSACTION_CHECKS_MAX && reader_left(&in) > 0; i++) {
        struct transaction_check check;

        TRY(transaction_check_decode(&in, &check));
        const struct shard_queue *queue = queue_of(core, &check.id);
        const struct half *half =
            queue == NULL ? NULL : half_set_find(queue->halves, check.id.number);
        found.has_open |= half == NULL || half->parked_ms == 0;
        if (half != NULL && check.attempt != half->check_count + 1)
            continue; /* it was counted */
        core->transactions.check_count++;
        if (half == NULL || half->parked_ms != 0)
            continue;
        bool is_last = check.attempt >= core->limits.transaction_check_count;
        write_check(core, check.id,
            is_last ? core->now_ms + core->limits.transaction_check_ms : half->check_at_ms,
            check.attempt);
    }
    return reader_left(&in) == 0 ? poll_status(work, found, true) : STATUS_INVALID;
}

/* ---- what is open ---------------------------------------------------------------------------- */

bool core_transaction_is_used(const struct shard_state *state)
{
    return core_half_queue_next(state, (struct topic_id){ 0 }, &(uint32_t){ 0 }) != NULL;
}

void core_transaction_tally(struct shard_core *core, struct shard_transactions *sum)
{
    const struct shard_queue *queue;

    sum->half_count += core->transactions.half_count;
    sum->commit_count += core->transactions.commit_count;
    sum->rollback_count += core->transactions.rollback_count;
    sum->check_count += core->transactions.check_count;
    core->transactions = (struct shard_transactions){ 0 };
    for (uint32_t i = 0;
        (queue = core_half_queue_next(&core->state, (struct topic_id){ 0 }, &i)) != NULL;) {
        const struct half_list *open = &queue->halves->open;

        if (!shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false)) /* it takes reports */
            listen_on(core, queue->halves);
        sum->open_count += open->count;
        sum->parked_count += queue->halves->parked.count;
        for (uint32_t k = 0; k < open->count; k++) {
            const struct half *half = &open->at[k];

            sum->hopeless_count += core_half_is_hopeless(core, half);
            sum->oldest_ms =
                u64_max(sum->oldest_ms, core->now_ms - u64_min(core->now_ms, half->stored_ms));
        }
    }
    sum->hopeless_count += core_transaction_expiry_ms(core) <= core->now_ms;
}

/* ---- retention ------------------------------------------------------------------------------- */

/* Returns the queue of the transaction whose message lies in the lowest block, or NULL. */
static const struct shard_queue *find_lowest(
    const struct shard_state *state, const struct half **lowest)
{
    const struct shard_queue *queue, *found = NULL;

    *lowest = NULL;
    for (uint32_t i = 0;
        (queue = core_half_queue_next(state, (struct topic_id){ 0 }, &i)) != NULL;) {
        const struct half *half = half_set_lowest(queue->halves);

        if (half != NULL && (*lowest == NULL || half->position < (*lowest)->position)) {
            *lowest = half;
            found = queue;
        }
    }
    return found;
}

uint64_t core_transaction_lowest(const struct shard_state *state)
{
    const struct half *half;

    return find_lowest(state, &half) == NULL ? UINT64_MAX : half->position;
}

enum status core_transaction_carry(struct shard_core *core, uint64_t end, uint64_t *load_position)
{
    *load_position = SHARD_NO_POSITION;
    for (uint32_t left = CARRY_MAX;; left--) {
        const struct half *half;
        const struct shard_queue *queue = find_lowest(&core->state, &half);
        struct message_cursor cursor;

        if (queue == NULL || half->position >= end)
            return STATUS_OK;
        if (left == 0)
            return STATUS_AGAIN;
        enum status status = message_find(core, queue, half, &cursor);
        if (status == STATUS_NOT_FOUND) {
            core_half_roll_back(core, core_half_id(queue, half), TRANSACTION_BY_LOSS);
            continue;
        }
        if (status == STATUS_AGAIN)
            *load_position = half->position;
        TRY(status);
        TRY(write_again(core, &cursor,
            &(struct record){ .type = RECORD_HALF, .half = { .number = half->number } }));
    }
}
