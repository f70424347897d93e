/* Reads messages from a TideMQ source. All reads of one shard travel in one request, and a shard
 * has one request at a time. So a round trip brings up to MIRROR_READ_BYTES from each shard, and
 * thousands of idle queues cost one small request. The source holds no request open: reads that may
 * wait are sent again every POLL_MS. */
#include "base/assert.h"
#include "base/list.h"
#include "tools/admin/admin_limit.h"
#include "tools/mirror/tidemq/tidemq_private.h"

#define POLL_MS   100u
#define GATHER_MS 5u /* the reads that follow an answer share the next request */
/* A request may carry megabytes over a slow link, so it gets more time than --timeout. */
#define CALL_MS           60000u
#define OPEN_MAX          16u          /* requests to all shards */
#define WAITED_BYTES      (128u << 10) /* for a read that has waited */
#define LISTS_BYTES_MAX   (256u << 20) /* for the decoded messages of one slice */
#define SLICE_MESSAGE_MAX 32768u

struct pending {
    struct mirror_read *read; /* NULL: it was cancelled while its request was open */
    struct shard_reads *shard;
    struct mirror_wish wish;
    uint64_t until_ns; /* it may wait until then */
    bool is_sent;
    bool is_fresh; /* the shard has not been asked for it yet */
    struct pending *prev, *next;
};

struct shard_reads {
    struct tidemq *source;
    struct pending *waiting;
    struct mirror_buffer sent;   /* pointers to pendings, in the order of the wishes */
    struct mirror_buffer wishes; /* the request */
    struct mirror_call call;
    bool is_open;
    uint64_t sent_ns;
    struct env_timer timer;
    uint64_t timer_ns;   /* 0: the timer does not run */
    uint64_t failing_ns; /* since then every request has failed; 0: the last one has not */
};

struct tidemq_reader {
    uint32_t open_count;
    struct shard_reads shards[SHARDS_PER_INSTANCE_MAX]; /* the source may grow */
};

static struct pending **sent_of(const struct shard_reads *shard, uint32_t *out_count)
{
    *out_count = (uint32_t)(shard->sent.used_bytes / sizeof(struct pending *));
    return (struct pending **)(void *)shard->sent.base;
}

/* ---- ending reads ---------------------------------------------------------------------------- */

/* Frees the pending, and returns its read. Returns NULL if that was cancelled. */
static struct mirror_read *pending_end(struct pending **slot)
{
    struct pending *pending = *slot;
    struct mirror_read *read = pending->read;

    mem_free(pending->shard->source->admin->mem, pending);
    *slot = NULL;
    if (read == NULL)
        return NULL;
    read->work = NULL;
    read->problem = NULL;
    read->messages = NULL;
    read->message_count = 0;
    return read;
}

static void fail_sent(struct shard_reads *shard, const struct mirror_problem *problem)
{
    uint32_t count;
    struct pending **sent = sent_of(shard, &count);

    for (uint32_t i = 0; i < count; i++) {
        struct mirror_read *read = sent[i] == NULL ? NULL : pending_end(&sent[i]);

        if (read == NULL)
            continue;
        read->status = problem->code == ADMIN_UNREACHABLE ? STATUS_UNAVAILABLE : STATUS_INVALID;
        read->problem = problem;
        read->done(read);
    }
}

/* A topic's id means nothing at the target, so a retry or a dead letter keeps only the name. */
static void origin_name(
    const struct tidemq *source, struct arena *arena, struct record_message *message)
{
    const struct admin_view *view = &source->meta->view;
    const struct meta_row *row = NULL;

    while (!message->has_origin_topic && message->classic.origin.value != 0 &&
           (row = admin_view_next(view, META_TABLE_TOPIC, row)) != NULL) {
        if (row->topic.id.value != message->classic.origin.value)
            continue;
        message->origin_topic = arena_copy(arena, row->topic.name);
        message->has_origin_topic = message->origin_topic.base != NULL;
    }
    message->classic.origin.value = 0;
}

static void slice_explain(const struct mirror_slice *slice, const struct mirror_wish *wish,
    uint32_t shard, struct mirror_problem *problem)
{
    (void)mirror_problem_set(problem,
        slice->status == STATUS_CORRUPT ? ADMIN_CHECK_FAILED : ADMIN_UNREACHABLE,
        MIRROR_HEALTH_HINT("source"),
        "shard %u of the source cannot read the block with offset %llu of queue %u: %s", shard,
        (unsigned long long)wish->offset, wish->queue, status_text((enum status)slice->status));
}

static enum status slice_deliver(struct shard_reads *shard, struct pending **slot,
    const struct mirror_slice *slice, struct bytes blobs, struct arena *arena)
{
    struct record_message *messages;
    struct mirror_problem problem;

    if (*slot == NULL)
        return STATUS_INVALID;
    const struct mirror_wish wish = (*slot)->wish;
    arena_reset(arena);
    TRY(tidemq_answer_messages(&wish, slice, blobs, arena, &messages));
    struct mirror_read *read = pending_end(slot);
    if (read == NULL)
        return STATUS_OK;
    for (uint64_t i = 0; i < slice->message_count; i++)
        origin_name(shard->source, arena, &messages[i]);
    read->status = (enum status)slice->status;
    read->min_offset = slice->min_offset;
    read->max_offset = slice->max_offset;
    read->messages = messages;
    read->message_count = (uint32_t)slice->message_count;
    if (read->status != STATUS_OK && read->status != STATUS_NOT_FOUND) {
        slice_explain(slice, &wish, shard->call.shard, &problem);
        read->problem = &problem;
    }
    read->done(read);
    return STATUS_OK;
}

static void answer_deliver(struct shard_reads *shard, struct bytes answer)
{
    struct reader in = { answer };
    struct mirror_problem problem;
    struct mirror_slice slice;
    struct arena arena;
    struct bytes blobs;
    enum status status;
    uint32_t count;
    struct pending **sent = sent_of(shard, &count);

    arena_init(&arena, shard->source->admin->mem, LISTS_BYTES_MAX);
    while ((status = tidemq_answer_slice(&in, count, &slice, &blobs)) == STATUS_OK &&
           (status = slice_deliver(shard, &sent[slice.wish], &slice, blobs, &arena)) == STATUS_OK)
        continue;
    arena_deinit(&arena);
    if (status == STATUS_END)
        return;
    (void)mirror_ask_explain_answer("source", shard->call.shard, &problem);
    fail_sent(shard, &problem);
}

/* ---- requests -------------------------------------------------------------------------------- */

static void shard_on_timer(struct env_timer *timer);

static void shard_schedule(struct shard_reads *shard, uint64_t delay_ms)
{
    struct env *env = shard->source->admin->env;
    uint64_t at_ns = env_now_ns(env) + delay_ms * MIRROR_NS_PER_MS;

    if (shard->is_open || shard->waiting == NULL ||
        (shard->timer_ns != 0 && shard->timer_ns <= at_ns))
        return;
    shard->timer_ns = at_ns;
    env_timer_start(env, &shard->timer, at_ns, shard_on_timer);
}

/* Unanswered reads come first in the next request, so a busy queue cannot starve the others. But if
 * the request had no space for all reads, those that were left out come first. */
static void take_back(struct shard_reads *shard)
{
    struct pending *back = NULL;
    uint32_t count;
    struct pending **sent = sent_of(shard, &count);

    for (uint32_t i = 0; i < count; i++) {
        if (sent[i] == NULL)
            continue;
        if (sent[i]->read == NULL) {
            (void)pending_end(&sent[i]);
            continue;
        }
        sent[i]->is_sent = false;
        DL_APPEND(back, sent[i]);
    }
    if (count == MIRROR_READ_WISHES_MAX) {
        DL_CONCAT(shard->waiting, back);
    } else {
        DL_CONCAT(back, shard->waiting);
        shard->waiting = back;
    }
    shard->sent.used_bytes = 0;
}

static void note_idle(struct shard_reads *shard)
{
    uint32_t count;
    struct pending **sent = sent_of(shard, &count);

    for (uint32_t i = 0; i < count; i++)
        sent[i]->wish.bytes_max = (uint32_t)u64_min(sent[i]->wish.bytes_max, WAITED_BYTES);
}

/* A short outage, such as a failover, is bridged without a word. */
static void shard_fail(struct shard_reads *shard)
{
    struct admin *admin = shard->source->admin;
    uint64_t now_ns = env_now_ns(admin->env);
    struct mirror_problem problem;

    if (shard->failing_ns == 0)
        shard->failing_ns = shard->sent_ns;
    if (mirror_link_is_transient(&shard->call) && !admin_limit_is_over(admin) &&
        now_ns - shard->failing_ns < admin->timeout_ms * MIRROR_NS_PER_MS)
        return;
    (void)mirror_ask_explain(&shard->call, "source",
        mirror_link_is_transient(&shard->call) || shard->call.status == STATUS_CONFLICT, &problem);
    fail_sent(shard, &problem);
}

static void shard_on_done(struct mirror_call *call)
{
    struct shard_reads *shard = CONTAINER_OF(call, struct shard_reads, call);
    bool is_idle = call->is_answered && call->status == STATUS_NOT_FOUND;
    bool is_soon = call->status == STATUS_OK;

    ASSERT(shard->is_open);
    ASSERT(shard->source->reader->open_count > 0);
    if (is_idle || call->status == STATUS_OK)
        shard->failing_ns = 0;
    if (is_idle)
        note_idle(shard);
    else if (call->status == STATUS_OK)
        answer_deliver(shard, call->answer);
    else
        shard_fail(shard);
    take_back(shard);
    shard->is_open = false;
    shard->source->reader->open_count--;
    for (const struct pending *at = shard->waiting; is_idle && at != NULL; at = at->next)
        is_soon = is_soon || at->is_fresh;
    shard_schedule(shard, is_soon ? GATHER_MS : POLL_MS);
}

static void shard_on_timer(struct env_timer *timer)
{
    struct shard_reads *shard = CONTAINER_OF(timer, struct shard_reads, timer);
    struct tidemq *source = shard->source;
    struct admin *admin = source->admin;
    uint64_t now_ns = env_now_ns(admin->env);

    ASSERT(!shard->is_open);
    shard->timer_ns = 0;
    if (shard->waiting == NULL || source->reader->open_count == OPEN_MAX) {
        shard_schedule(shard, GATHER_MS);
        return;
    }
    shard->wishes.used_bytes = 0;
    for (uint32_t i = 0; i < MIRROR_READ_WISHES_MAX && shard->waiting != NULL; i++) {
        struct pending *pending = shard->waiting;

        DL_DELETE(shard->waiting, pending);
        pending->is_sent = true;
        pending->is_fresh = false;
        pending->wish.may_wait = now_ns < pending->until_ns;
        mirror_buffer_add(
            &shard->sent, admin->mem, (const void *)&pending, sizeof(struct pending *));
        mirror_buffer_add(&shard->wishes, admin->mem, &pending->wish, sizeof(pending->wish));
    }
    shard->is_open = true;
    shard->sent_ns = now_ns;
    source->reader->open_count++;
    shard->call = (struct mirror_call){ .verb = ASK_MIRROR_READ,
        .shard = (uint32_t)(shard - source->reader->shards),
        .bytes = mirror_buffer_bytes(&shard->wishes),
        .deadline_ns = admin_limit_call_ns(admin, now_ns + CALL_MS * MIRROR_NS_PER_MS),
        .done = shard_on_done };
    mirror_link_call(&source->link, &shard->call);
}

/* ---- the interface --------------------------------------------------------------------------- */

void tidemq_read(struct mirror_source *base, struct mirror_read *read)
{
    struct tidemq *source = tidemq_of(base);
    struct admin *admin = source->admin;
    struct pending *pending = (struct pending *)mem_alloc(admin->mem, sizeof(*pending));

    ASSERT(read->queue < read->topic->queue_count);
    if (source->reader == NULL)
        source->reader = (struct tidemq_reader *)mem_alloc(admin->mem, sizeof(*source->reader));
    struct shard_reads *shard =
        &source->reader->shards[tidemq_shard_of(source, read->topic, read->queue)];
    shard->source = source;
    *pending = (struct pending){ .read = read,
        .shard = shard,
        .wish = { .topic = read->topic->settings.id,
            .offset = read->offset,
            .queue = read->queue,
            .message_max = (uint32_t)u64_min(read->message_max, SLICE_MESSAGE_MAX),
            .bytes_max = read->bytes_max },
        .until_ns = env_now_ns(admin->env) + read->wait_ms * MIRROR_NS_PER_MS,
        .is_fresh = true };
    read->work = pending;
    DL_APPEND(shard->waiting, pending);
    shard_schedule(shard, shard->failing_ns != 0 ? POLL_MS : 1);
}

void tidemq_read_cancel(UNUSED struct mirror_source *base, struct mirror_read *read)
{
    struct pending *pending = (struct pending *)read->work;

    if (pending == NULL)
        return;
    read->work = NULL;
    pending->read = NULL;
    if (pending->is_sent)
        return;
    DL_DELETE(pending->shard->waiting, pending);
    (void)pending_end(&pending);
}

void tidemq_read_close(struct tidemq *source)
{
    for (uint32_t i = 0; source->reader != NULL && i < SHARDS_PER_INSTANCE_MAX; i++) {
        struct shard_reads *shard = &source->reader->shards[i];

        if (shard->is_open) {
            mirror_link_cancel(&shard->call);
            take_back(shard);
        }
        ASSERT(shard->waiting == NULL);
        env_timer_stop(source->admin->env, &shard->timer);
        mirror_buffer_free(&shard->sent, source->admin->mem);
        mirror_buffer_free(&shard->wishes, source->admin->mem);
    }
    mem_free(source->admin->mem, source->reader);
}
