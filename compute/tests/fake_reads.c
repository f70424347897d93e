/* The fake shard's operations that deliver nothing: a script says how they end; pulls read what was
 * stored, one message each, and wait when they may. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/shard/shard_unread.h"
#include "compute/shard/core/ops/core_filter.h"
#include "compute/shard/shard.h"
#include "compute/tests/fake_shard_private.h"

struct fake_reads_script fake_reads;

static const struct record_message *stored_message(
    struct shard *shard, struct topic_id topic, uint32_t queue, uint64_t offset)
{
    for (unsigned i = 0; i < shard->log->message_count; i++) {
        const struct fake_message *message = &shard->log->messages[i];

        if (message->topic.value == topic.value && message->message.queue == queue &&
            message->message.offset == offset)
            return &message->message;
    }
    return NULL;
}

struct fake_read {
    struct env *env;
    struct env_req req;
    struct shard_op *op;
};

static void on_read(struct env_req *req)
{
    struct fake_read *read = CONTAINER_OF(req, struct fake_read, req);
    struct fake_read was = *read;

    mem_free(was.env->mem, read);
    was.op->done(was.op);
}

static void later(struct shard *shard, struct shard_op *op)
{
    struct env *env = shard->options.env;
    struct fake_read *read = (struct fake_read *)mem_alloc(env->mem, sizeof(*read));

    read->env = env;
    read->op = op;
    env_defer(env, &read->req, on_read);
}

static enum status scripted(struct shard *shard, enum status *next)
{
    enum status status = *next;

    *next = STATUS_OK;
    return status == STATUS_OK && !shard_is_serving(shard) ? STATUS_NOT_OWNER : status;
}

void shard_dead_submit(struct shard *shard, struct shard_dead *op)
{
    fake_reads.last_dead = *op;
    fake_reads.dead_count++;
    cr_assert(
        text_copy(fake_reads.last_origin, sizeof(fake_reads.last_origin), op->retry.topic_name));
    op->head.status = scripted(shard, &fake_reads.next_dead);
    later(shard, &op->head);
}

void shard_recall_submit(struct shard *shard, struct shard_recall *op)
{
    fake_reads.last_recall = *op;
    fake_reads.recall_count++;
    op->head.status = scripted(shard, &fake_reads.next_recall);
    later(shard, &op->head);
}

void shard_query_submit(struct shard *shard, struct shard_query *op)
{
    fake_reads.last_query = *op;
    op->offset = fake_reads.offset;
    op->start = fake_reads.start;
    fake_reads.query_count++;
    if (fake_reads.query_count == fake_reads.fail_query_at ||
        (fake_reads.silent_queue != 0 && op->queue == fake_reads.silent_queue))
        fake_reads.next_query = STATUS_TIMEOUT;
    op->head.status = scripted(shard, &fake_reads.next_query);
    if (op->head.status == STATUS_OK && op->kind == SHARD_OFFSET_GROUP && op->time_ms == 0 &&
        fake_reads.knows_no_group && (op->queue == 0 || op->queue != fake_reads.known_queue))
        op->head.status = STATUS_NOT_FOUND;
    later(shard, &op->head);
}

void shard_offset_set_submit(struct shard *shard, struct shard_offset_set *op)
{
    fake_reads.last_set = *op;
    fake_reads.set_count++;
    op->head.status = scripted(shard, &fake_reads.next_set);
    later(shard, &op->head);
}

void shard_ask_submit(struct shard *shard, struct shard_ask *op)
{
    fake_reads.ask_count++;
    op->head.status = scripted(shard, &fake_reads.next_ask);
    op->answer = op->head.status == STATUS_OK ? op->request : BYTES_NONE;
    if (op->head.status == STATUS_OK && fake_reads.on_ask != NULL)
        op->head.status = fake_reads.on_ask(shard->options.id, op);
    later(shard, &op->head);
}

void shard_group_tallies(UNUSED struct shard *shard, core_tally_visit visit, void *context)
{
    for (unsigned i = 0; fake_reads.tally_topic.value != 0 && i < TALLY_FIGURES; i++) {
        visit(fake_reads.tally_topic, (enum tally_figure)i, fake_reads.tallies[i], context);
        if (i < TALLY_HALVES)
            fake_reads.tallies[i] = 0;
    }
}

void shard_group_lanes(UNUSED struct shard *shard,
    void (*visit)(const struct mirror_cursor *cursor, void *context), void *context)
{
    if (fake_reads.lane != NULL)
        visit(fake_reads.lane, context);
}

void shard_group_each(UNUSED struct shard *shard, core_group_visit visit, void *context)
{
    for (uint32_t i = 0; i < fake_reads.group_count; i++) {
        visit((struct group_id){ 201 + i }, &fake_reads.queue, fake_reads.buried_count, context);
        fake_reads.buried_count = 0;
    }
}

/* A classic consumer learns the queue's bounds, and is sent back to its end if it is beyond. */
static void pull_bound(struct shard *shard, struct shard_pull *op)
{
    op->min_offset = op->max_offset = 0;
    while (stored_message(shard, op->topic, op->queue, op->max_offset) != NULL)
        op->max_offset++;
    if (op->mode == SHARD_PULL_PLAIN || op->head.status != STATUS_NOT_FOUND ||
        op->offset <= op->max_offset)
        return;
    op->head.status = STATUS_INVALID;
    op->next_offset = op->max_offset;
}

void shard_pull_submit(struct shard *shard, struct shard_pull *op)
{
    fake_reads.last_pull = *op;
    fake_reads.pull_count++;
    op->head.shard = shard;
    op->is_cancelled = false;
    op->head.status = scripted(shard, &fake_reads.next_pull);
    bool is_passed = op->offset < fake_reads.unwanted_below;
    op->messages = is_passed ? NULL : stored_message(shard, op->topic, op->queue, op->offset);
    if (op->messages != NULL && op->head.status == STATUS_OK && op->mode != SHARD_PULL_LOOKUP &&
        !shard_op_may_take(&op->head, META_TOPIC_NORMAL, op->messages->body.size_bytes))
        op->head.status = STATUS_THROTTLED;
    op->message_count = op->messages != NULL && op->head.status == STATUS_OK;
    op->next_offset = op->offset + op->message_count + is_passed;
    if (op->head.status == STATUS_OK && op->message_count == 0)
        op->head.status = STATUS_NOT_FOUND;
    pull_bound(shard, op);
    if (op->head.status == STATUS_NOT_FOUND && op->is_waiting && !is_passed) {
        fake_reads.waiting_count++;
        fake_reads.waiting = op;
    } else {
        later(shard, &op->head);
    }
}

void fake_reads_wake(void)
{
    struct shard_pull *op = fake_reads.waiting;

    fake_reads.waiting_count--;
    op->is_waiting = false;
    shard_pull_submit(op->head.shard, op);
}

void shard_pull_cancel(struct shard_pull *op)
{
    if (op->is_cancelled || op->head.status != STATUS_NOT_FOUND || !op->is_waiting ||
        op->next_offset > op->offset)
        return;
    op->is_cancelled = true;
    fake_reads.waiting_count--;
    later(op->head.shard, &op->head);
}

void shard_clients_seen(struct shard *shard, const struct shard_clients *clients)
{
    cr_assert(shard_is_serving(shard));
    if (clients->count > 0)
        fake_reads.seen_client = clients->ids[0];
    fake_reads.seen_places = clients->place_count;
    fake_reads.seen_period_ms = clients->period_ms;
    fake_reads.seen_next = clients->next;
    fake_reads.seen_lost = clients->lost_count > 0 ? clients->lost[0] : 0;
    fake_reads.seen_count++;
    fake_reads.seen_client_count += clients->count;
}

void shard_each_known(struct shard *shard,
    void (*visit)(struct topic_id topic, struct group_id group, void *context), void *context)
{
    (void)shard;
    if (fake_reads.known_topic.value != 0)
        visit(fake_reads.known_topic, (struct group_id){ 0 }, context);
    for (uint32_t i = 0; fake_reads.known_group.value != 0 && i <= fake_reads.known_more; i++)
        visit(
            (struct topic_id){ 0 }, (struct group_id){ fake_reads.known_group.value + i }, context);
}

void shard_forget(struct shard *shard, struct topic_id topic, struct group_id group)
{
    cr_assert(shard_is_serving(shard));
    fake_reads.forgotten_count++;
    fake_reads.forgotten_topic = topic;
    fake_reads.forgotten_group = group;
    if (fake_reads.known_more > 0 && group.value == fake_reads.known_group.value) {
        fake_reads.known_group.value++;
        fake_reads.known_more--;
    }
}

void shard_client_gone(struct shard *shard, const struct shard_clients *clients)
{
    cr_assert(shard_is_serving(shard));
    fake_reads.gone_count++;
    fake_reads.gone_client = clients->ids[0];
}

void shard_transactions(UNUSED struct shard *shard, struct shard_transactions *sum)
{
    sum->open_count += fake_reads.hopeless_count;
    sum->hopeless_count += fake_reads.hopeless_count;
}

void shard_filter_sweep(UNUSED struct shard *shard, const struct core_filter_hooks *hooks)
{
    if (fake_reads.differing_group.value != 0)
        hooks->on_differ(fake_reads.differing_topic, fake_reads.differing_group, 2, hooks->context);
}

void shard_lite_sweep(UNUSED struct shard *shard)
{
}

struct shard_id shard_id_of(UNUSED const struct shard *shard)
{
    return (struct shard_id){ 0 };
}

/* These shards lose nothing. The simulation checks the reports with real ones. */
void shard_unread_look(UNUSED struct shard *shard)
{
}

void shard_unread_rows(UNUSED struct shard *shard, UNUSED struct loss_table *table)
{
}

const struct account *shard_unread_untold(UNUSED struct shard *shard)
{
    return NULL;
}

const struct account *shard_unread_account(
    UNUSED const struct shard *shard, UNUSED struct topic_id topic, UNUSED struct group_id group)
{
    return NULL;
}

void shard_unread_told(UNUSED struct shard *shard, UNUSED struct topic_id topic,
    UNUSED struct group_id group, UNUSED enum loss_cause cause, UNUSED uint64_t count)
{
}
