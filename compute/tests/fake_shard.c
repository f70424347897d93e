/* See fake_shard.h. */
#include "compute/tests/fake_shard.h"

#include <criterion/criterion.h>

#include "base/list.h"
#include "compute/shard/shard_meter.h"
#include "compute/tests/fake_shard_private.h"

struct fake_shard_script fake_shard;
static struct shard *shards[SHARDS_MAX];
static unsigned shard_count;
static struct fake_log *logs[SHARDS_MAX];
static unsigned fake_log_count;
static struct mem logs_mem;

void fake_shard_reset(void)
{
    fake_shard = (struct fake_shard_script){ .answer_ms = 1 };
    memset(&fake_reads, 0, sizeof(fake_reads));
    shard_count = 0;
    mem_release_all(&logs_mem);
    mem_init(&logs_mem, 0);
    fake_log_count = 0;
}

static struct fake_log *log_of(struct shard_id id)
{
    for (unsigned i = 0; i < fake_log_count; i++) {
        if (logs[i]->id == id.value)
            return logs[i];
    }
    cr_assert_lt(fake_log_count, SHARDS_MAX);
    struct fake_log *log = (struct fake_log *)mem_alloc(&logs_mem, sizeof(*log));
    log->id = id.value;
    arena_init(&log->arena, &logs_mem, MIB(64));
    logs[fake_log_count++] = log;
    return log;
}

static uint64_t time_ms(const struct shard *shard)
{
    return shard->options.time(shard->options.time_context);
}

/* ---- life ------------------------------------------------------------------------------------ */

static void on_begin(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, timer);

    if (fake_shard.is_held || shard->is_closing)
        return;
    shard->is_serving = true;
    shard->options.on_serving(shard, shard->options.context);
}

struct shard *shard_create(const struct shard_options *options)
{
    struct shard *shard = (struct shard *)mem_alloc(options->env->mem, sizeof(*shard));

    cr_assert_lt(shard_count, SHARDS_MAX);
    shard->options = *options;
    shard->log = log_of(options->id);
    shards[shard_count++] = shard;
    fake_shard.create_count++;
    fake_shard.alike_count = options->alike_count;
    fake_shard.drift_ms = options->drift_ms;
    fake_shard.lost_count = options->lost_count;
    fake_shard.pace = options->pace;
    env_timer_after_ms(options->env, &shard->timer, 1, on_begin);
    return shard;
}

void fake_shard_serve(void)
{
    fake_shard.is_held = false;
    for (unsigned i = 0; i < shard_count; i++) {
        if (shards[i] != NULL && !shards[i]->is_serving && !shards[i]->is_closing)
            env_timer_after_ms(shards[i]->options.env, &shards[i]->timer, 1, on_begin);
    }
}

void fake_shard_depose(struct shard_id id)
{
    for (unsigned i = 0; i < shard_count; i++) {
        if (shards[i] == NULL || shards[i]->options.id.value != id.value)
            continue;
        shards[i]->is_serving = false;
        shards[i]->options.on_deposed(shards[i], STATUS_DEPOSED, shards[i]->options.context);
        return;
    }
}

void shard_cache(struct shard *shard, uint64_t bytes_max)
{
    (void)shard;
    fake_shard.cache_bytes = bytes_max;
}

uint64_t shard_state_bytes(struct shard *shard)
{
    (void)shard;
    return 0;
}

void shard_restrict(struct shard *shard, enum shard_restriction restriction)
{
    (void)shard;
    (void)restriction;
}

void shard_set_reserve_used(UNUSED struct shard *shard, UNUSED bool is_used)
{
}

void shard_storage_changed(UNUSED struct shard *shard)
{
}

void shard_cold_on_row(
    UNUSED struct shard *shard, UNUSED const struct meta_shard *row, UNUSED bool has_bucket)
{
}

void shard_retain(struct shard *shard, uint64_t retention_ms)
{
    (void)shard;
    fake_shard.retention_ms = retention_ms;
    fake_shard.retain_count++;
}

bool shard_is_serving(const struct shard *shard)
{
    return shard->is_serving;
}

void shard_loss_report(const struct shard *shard, struct shard_report *out)
{
    *out = fake_shard.report;
    if (shard->is_serving)
        *out = (struct shard_report){ .state = SHARD_REPORT_SERVES };
}

static void on_closed(struct env_req *req)
{
    struct shard *shard = CONTAINER_OF(req, struct shard, close_req);
    struct env *env = shard->options.env;
    void (*closed)(void *context) = shard->closed;
    void *context = shard->closed_context;

    if (shard->ops != NULL) { /* what is in flight comes back first */
        env_defer(env, req, on_closed);
        return;
    }
    for (unsigned i = 0; i < shard_count; i++) {
        if (shards[i] == shard)
            shards[i] = NULL;
    }
    env_timer_stop(env, &shard->timer);
    env_timer_stop(env, &shard->wake);
    mem_free(env->mem, shard);
    closed(context);
}

static void on_answer(struct env_timer *timer);
static void arm_wake(struct shard *shard);

void shard_close(struct shard *shard, bool release, void (*closed)(void *context), void *context)
{
    struct fake_op *op;

    (void)release;
    fake_shard.close_count++;
    shard->is_closing = true;
    shard->is_serving = false;
    shard->closed = closed;
    shard->closed_context = context;
    DL_FOREACH(shard->ops, op)
    {
        env_timer_after_ms(shard->options.env, &op->timer, 0, on_answer);
    }
    env_defer(shard->options.env, &shard->close_req, on_closed);
}

/* ---- operations ------------------------------------------------------------------------------ */

static void submit(struct shard *shard, enum fake_kind kind, void *op)
{
    struct fake_op *entry = (struct fake_op *)mem_alloc(shard->options.env->mem, sizeof(*entry));

    entry->kind = kind;
    entry->op = op;
    entry->shard = shard;
    DL_APPEND(shard->ops, entry);
    env_timer_after_ms(shard->options.env, &entry->timer, fake_shard.answer_ms, on_answer);
}

static enum status scripted(enum status *next)
{
    enum status status = *next;

    *next = STATUS_OK;
    return status;
}

static struct bytes keep(struct shard *shard, struct bytes text)
{
    return text.size_bytes == 0 ? text : arena_copy(&shard->log->arena, text);
}

static void keep_message(
    struct shard *shard, struct record_message *to, const struct record_message *from)
{
    struct bytes *keys =
        (struct bytes *)arena_alloc(&shard->log->arena, (from->key_count + 1) * sizeof(*keys));
    struct record_property *properties = (struct record_property *)arena_alloc(
        &shard->log->arena, (from->property_count + 1) * sizeof(*properties));

    *to = *from;
    to->message_id = keep(shard, from->message_id);
    to->tag = keep(shard, from->tag);
    to->body = keep(shard, from->body);
    to->born_host = keep(shard, from->born_host);
    to->trace_context = keep(shard, from->trace_context);
    to->message_group = keep(shard, from->message_group);
    to->origin_topic = keep(shard, from->origin_topic);
    for (uint32_t i = 0; i < from->key_count; i++)
        keys[i] = keep(shard, from->keys[i]);
    for (uint32_t i = 0; i < from->property_count; i++)
        properties[i] = (struct record_property){ keep(shard, from->properties[i].key),
            keep(shard, from->properties[i].value) };
    to->keys = keys;
    to->properties = properties;
}

static void fire(struct shard_interest *interest)
{
    DL_DELETE(interest->shard->interests, interest);
    interest->shard = NULL;
    interest->is_firing = false;
    interest->ready(interest);
}

/* The oldest of a group. */
static void wake_group(struct shard *shard, struct topic_id topic, struct group_id group)
{
    struct shard_interest *interest;

    DL_FOREACH(shard->interests, interest)
    {
        if (interest->topic.value == topic.value && interest->group.value == group.value) {
            fire(interest);
            return;
        }
    }
}

/* A message wakes one poll of each group: those that are here now. */
static void wake_each_group(struct shard *shard, struct topic_id topic)
{
    struct group_id groups[GROUPS_MAX];
    unsigned count = 0;
    struct shard_interest *interest;

    DL_FOREACH(shard->interests, interest)
    {
        unsigned i = 0;

        while (i < count && groups[i].value != interest->group.value)
            i++;
        if (interest->topic.value != topic.value || i < count)
            continue;
        cr_assert_lt(count, GROUPS_MAX);
        groups[count++] = interest->group;
    }
    for (unsigned i = 0; i < count; i++)
        wake_group(shard, topic, groups[i]);
}

static void do_send(struct shard *shard, struct shard_send *op)
{
    uint64_t offset = 0;

    op->head.status = scripted(&fake_shard.next_send);
    if (op->head.status == STATUS_OK && !shard->is_serving)
        op->head.status = STATUS_NOT_OWNER;
    fake_shard.last_shard = shard->options.id;
    fake_shard.last_client = op->messages[0].client;
    fake_shard.last_source = op->source != NULL ? *op->source : (struct record_receipt){ 0 };
    for (unsigned i = 0; i < shard->log->message_count; i++)
        offset += shard->log->messages[i].topic.value == op->topic.value &&
                  shard->log->messages[i].message.queue == op->queue;
    op->first_offset = offset;
    op->store_time_ms = time_ms(shard);
    for (uint32_t i = 0; i < op->message_count && op->head.status == STATUS_OK; i++) {
        cr_assert_lt(shard->log->message_count, MESSAGES_MAX);
        struct fake_message *to = &shard->log->messages[shard->log->message_count++];

        to->topic = op->topic;
        keep_message(shard, &to->message, &op->messages[i]);
        to->message.queue = op->queue;
        if (i < SEND_MESSAGES_MAX)
            op->offsets[i] = offset;
        to->message.offset = offset++;
        to->message.store_time_ms = op->store_time_ms;
    }
    bool is_stored = op->head.status == STATUS_OK;
    struct topic_id topic = op->topic;
    op->head.done(&op->head);
    if (is_stored)
        wake_each_group(shard, topic);
}

static struct fake_delivery *delivery_of(struct fake_message *message, struct group_id group)
{
    for (unsigned i = 0; i < GROUPS_MAX; i++) {
        struct fake_delivery *delivery = &message->deliveries[i];

        if (delivery->attempt == 0)
            delivery->group = group;
        if (delivery->group.value == group.value)
            return delivery;
    }
    cr_assert(false, "too many groups");
    return NULL;
}

static bool matches(const struct fake_message *message, const struct shard_receive *op)
{
    if (message->topic.value != op->topic.value)
        return false;
    if (message->message.queue % op->queue_step != op->queue_first)
        return false;
    return filter_matches(&op->filter, &message->message);
}

static void do_receive(struct shard *shard, struct shard_receive *op, bool is_cancelled)
{
    struct record_message found[RECEIVE_MESSAGES_MAX];
    uint64_t now_ms = time_ms(shard);

    op->head.status = scripted(&fake_shard.next_receive);
    if (op->head.status == STATUS_OK && !shard->is_serving)
        op->head.status = STATUS_NOT_OWNER;
    op->message_count = 0;
    for (unsigned i = 0; i < shard->log->message_count && op->head.status == STATUS_OK &&
                         !is_cancelled && op->message_count < op->message_max;
         i++) {
        struct fake_message *message = &shard->log->messages[i];
        struct fake_delivery *delivery = delivery_of(message, op->group);

        if (!matches(message, op) || delivery->is_acked ||
            (delivery->attempt > 0 && delivery->until_ms > now_ms))
            continue;
        if (!shard_op_may_take(&op->head, META_TOPIC_NORMAL, message->message.body.size_bytes)) {
            op->head.status = op->message_count == 0 ? STATUS_THROTTLED : STATUS_OK;
            break;
        }
        delivery->attempt++;
        delivery->until_ms = now_ms + op->invisible_ms;
        found[op->message_count] = message->message;
        found[op->message_count].attempt = delivery->attempt;
        found[op->message_count++].invisible_until_ms = delivery->until_ms;
    }
    fake_shard.receive_count++;
    fake_shard.last_invisible_ms = op->invisible_ms;
    fake_shard.last_message_max = op->message_max;
    fake_shard.last_tag_count = op->filter.tag_count;
    op->messages = found;
    op->epoch = FAKE_EPOCH;
    if (op->head.status == STATUS_OK && op->message_count == 0)
        op->head.status = STATUS_NOT_FOUND;
    op->head.done(&op->head);
    memset(found, 0xEE, sizeof(found)); /* they are valid until done returns */
}

void shard_each_blocked(
    UNUSED struct shard *shard, UNUSED blocked_visit visit, UNUSED void *context)
{
}

static struct fake_delivery *delivery_find(struct shard *shard, struct topic_id topic,
    uint32_t queue, uint64_t offset, struct group_id group)
{
    for (unsigned i = 0; i < shard->log->message_count; i++) {
        struct fake_message *message = &shard->log->messages[i];

        if (message->topic.value == topic.value && message->message.queue == queue &&
            message->message.offset == offset)
            return delivery_of(message, group);
    }
    return NULL;
}

static enum status receipt_status(
    struct shard *shard, const struct fake_delivery *delivery, uint32_t attempt)
{
    if (!shard->is_serving)
        return STATUS_NOT_OWNER;
    if (delivery == NULL || delivery->attempt == 0)
        return STATUS_NOT_FOUND;
    if (delivery->is_acked)
        return STATUS_OK;
    return delivery->attempt != attempt || delivery->until_ms <= time_ms(shard) ? STATUS_EXPIRED
                                                                                : STATUS_OK;
}

static void do_ack(struct shard *shard, struct shard_ack *op)
{
    struct fake_delivery *delivery =
        delivery_find(shard, op->topic, op->queue, op->offset, op->group);

    op->head.status = scripted(&fake_shard.next_ack);
    if (op->head.status == STATUS_OK)
        op->head.status = receipt_status(shard, delivery, op->attempt);
    if (op->head.status == STATUS_OK)
        delivery->is_acked = true;
    op->head.done(&op->head);
}

static void do_invisible(struct shard *shard, struct shard_invisible *op)
{
    struct fake_delivery *delivery =
        delivery_find(shard, op->topic, op->queue, op->offset, op->group);

    op->head.status = scripted(&fake_shard.next_invisible);
    fake_shard.last_change_ms = op->invisible_ms;
    fake_shard.change_count++;
    if (op->head.status == STATUS_OK)
        op->head.status = receipt_status(shard, delivery, op->attempt);
    if (op->head.status == STATUS_OK) {
        delivery->until_ms = time_ms(shard) + op->invisible_ms;
        op->invisible_until_ms = delivery->until_ms;
    }
    op->head.done(&op->head);
}

static void on_answer(struct env_timer *timer)
{
    struct fake_op *entry = CONTAINER_OF(timer, struct fake_op, timer);
    struct shard *shard = entry->shard;
    struct fake_op was = *entry;

    DL_DELETE(shard->ops, entry);
    mem_free(shard->options.env->mem, entry);
    switch (was.kind) {
    case FAKE_SEND:
        do_send(shard, (struct shard_send *)was.op);
        break;
    case FAKE_RECEIVE:
        do_receive(shard, (struct shard_receive *)was.op, was.is_cancelled);
        break;
    case FAKE_ACK:
        do_ack(shard, (struct shard_ack *)was.op);
        break;
    case FAKE_INVISIBLE:
    default:
        do_invisible(shard, (struct shard_invisible *)was.op);
        break;
    }
    arm_wake(shard);
}

void shard_send_submit(struct shard *shard, struct shard_send *op)
{
    fake_shard.send_count++;
    submit(shard, FAKE_SEND, op);
}

void shard_receive_submit(struct shard *shard, struct shard_receive *op)
{
    fake_reads.last_receive = *op;
    submit(shard, FAKE_RECEIVE, op);
}

void shard_receive_cancel(struct shard_receive *op)
{
    struct fake_op *entry;

    fake_shard.cancel_count++;
    for (unsigned i = 0; i < shard_count; i++) {
        if (shards[i] == NULL)
            continue;
        DL_FOREACH(shards[i]->ops, entry)
        {
            if (entry->op == op)
                entry->is_cancelled = true;
        }
    }
}

void shard_ack_submit(struct shard *shard, struct shard_ack *op)
{
    submit(shard, FAKE_ACK, op);
}

void shard_invisible_submit(struct shard *shard, struct shard_invisible *op)
{
    submit(shard, FAKE_INVISIBLE, op);
}

static bool has_something(struct shard *shard, const struct shard_interest *interest)
{
    uint64_t now_ms = time_ms(shard);

    for (unsigned i = 0; i < shard->log->message_count; i++) {
        struct fake_delivery *delivery = delivery_of(&shard->log->messages[i], interest->group);

        if (shard->log->messages[i].topic.value == interest->topic.value && !delivery->is_acked &&
            (delivery->attempt == 0 || delivery->until_ms <= now_ms))
            return true;
    }
    return false;
}

static void on_wake(struct env_timer *timer);

/* When the next thing is to be told. */
static void arm_wake(struct shard *shard)
{
    uint64_t now_ms = time_ms(shard), at_ms = UINT64_MAX;
    const struct shard_interest *interest;

    if (shard->log->message_count == 0)
        return;
    DL_FOREACH(shard->interests, interest)
    {
        if (interest->is_firing)
            at_ms = now_ms;
    }
    for (unsigned i = 0; i < shard->log->message_count && shard->interests != NULL; i++) {
        for (unsigned k = 0; k < GROUPS_MAX; k++) {
            const struct fake_delivery *delivery = &shard->log->messages[i].deliveries[k];

            if (delivery->attempt > 0 && !delivery->is_acked &&
                delivery->until_ms > shard->announced_ms)
                at_ms = u64_min(at_ms, u64_max(now_ms, delivery->until_ms));
        }
    }
    if (at_ms != UINT64_MAX)
        env_timer_after_ms(shard->options.env, &shard->wake, at_ms - now_ms, on_wake);
}

/* Once each, as the shard does: who was added while something was there, and one poll for each
 * delivery whose time ran out. A hint that a poll loses is lost here too. */
static void on_wake(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, wake);
    uint64_t now_ms = time_ms(shard), since_ms = shard->announced_ms;
    struct shard_interest *interest, *next;

    shard->announced_ms = now_ms;
    DL_FOREACH_SAFE(shard->interests, interest, next)
    {
        if (interest->is_firing) {
            fire(interest);
            break; /* it may have changed the list */
        }
    }
    for (unsigned i = 0; i < shard->log->message_count; i++) {
        const struct fake_message *message = &shard->log->messages[i];

        for (unsigned k = 0; k < GROUPS_MAX; k++) {
            const struct fake_delivery *delivery = &message->deliveries[k];

            if (delivery->attempt > 0 && !delivery->is_acked && delivery->until_ms > since_ms &&
                delivery->until_ms <= now_ms)
                wake_group(shard, message->topic, delivery->group);
        }
    }
    arm_wake(shard);
}

void shard_interest_add(struct shard *shard, struct shard_interest *interest)
{
    interest->shard = shard;
    interest->is_firing = has_something(shard, interest);
    DL_APPEND(shard->interests, interest);
    arm_wake(shard);
}

void shard_interest_remove(struct shard_interest *interest)
{
    struct shard *shard = interest->shard;

    if (shard == NULL)
        return;
    DL_DELETE(shard->interests, interest);
    interest->shard = NULL;
    if (interest->is_firing) { /* the hint is for somebody */
        struct shard_interest *other;

        DL_FOREACH(shard->interests, other)
        {
            if (other->topic.value == interest->topic.value &&
                other->group.value == interest->group.value) {
                other->is_firing = true;
                break;
            }
        }
    }
    interest->is_firing = false;
}

void shard_meter_rules(struct shard *shard, const struct capacity *capacity)
{
    (void)shard;
    fake_shard.unit_bytes = capacity_unit_bytes(capacity);
}

struct quota_load shard_meter_load(const struct shard *shard, uint64_t second)
{
    (void)shard;
    (void)second;
    return (struct quota_load){ 0 };
}

void shard_meter_settled(struct shard *shard, uint64_t second)
{
    (void)shard;
    fake_shard.unsettled_second = second;
}

void shard_meter_cut(struct shard *shard, const struct bill_ask *ask, struct bill_buffer *out)
{
    struct bill_cut cut = { .shard = ask->shard, .position = ask->from + 1 };

    (void)shard;
    BILL_PUT(out, BILL_CUT, cut);
}

void shard_figures(UNUSED const struct shard *shard, struct shard_figures *out)
{
    *out = (struct shard_figures){ .epoch = FAKE_EPOCH, .lac = 6, .state = "serving" };
}

void shard_abandon(UNUSED struct shard *shard)
{
}
