/* See message_search.h. One step of one shard is on its way at a time. A scroll is base64url of:
 * a checksum u32 of the question and of the rest, the shard's number u32, and its cursor. */
#include "compute/admin/message_search.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/broker/backoff.h"

#define SCROLL_HEAD_BYTES 8u
#define PAGE_BYTES        (1u << 20) /* no further step above it */
#define ARENA_BYTES_MAX   (64u << 20)

struct message_search_run {
    struct message_searcher *searcher; /* borrowed */
    struct message_search *op;         /* borrowed */
    struct env_req req;
    struct ask_all ask;
    struct arena arena; /* of the requests, and of the answers that have messages */
    uint64_t last_step_ns;
    bool is_cancelled;
    bool only_waiting; /* the shards leave out timers that have ended */
    uint32_t shard;
    size_t cursor_bytes;
    uint8_t cursor[SEARCH_CURSOR_BYTES_MAX];
    size_t page_bytes;
    uint32_t count, count_max;
    uint32_t charged_count;
    struct backoff backoff;
    struct env_timer timer;                 /* while it backs off */
    struct message_search_run *prev, *next; /* among the node's; prev NULL: it is not */
    struct record_message messages[MESSAGE_SEARCH_PAGE_MAX];
};

static void run_ask(struct message_search_run *run);

/* ---- the scroll ------------------------------------------------------------------------------ */

/* It tells a mistake, and proves nothing: a shard takes any cursor. */
static uint32_t scroll_sum(const struct message_search_run *run)
{
    const struct message_search *op = run->op;
    const uint64_t words[] = { op->instance.value, op->by, op->topic.value, run->shard };
    uint32_t sum = crc32c(0, words, sizeof(words));

    sum = crc32c(sum, op->text.base, op->text.size_bytes);
    return crc32c(sum, run->cursor, run->cursor_bytes);
}

static void scroll_encode(struct message_search_run *run)
{
    uint8_t bytes[SCROLL_HEAD_BYTES + SEARCH_CURSOR_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    writer_u32_le(&out, scroll_sum(run));
    writer_u32_le(&out, run->shard);
    writer_copy(&out, run->cursor, run->cursor_bytes);
    enum status status = text_base64_url(writer_slice(&out), run->op->next, sizeof(run->op->next));
    ASSERT(status == STATUS_OK);
}

static enum status scroll_decode(struct message_search_run *run)
{
    uint8_t bytes[SCROLL_HEAD_BYTES + SEARCH_CURSOR_BYTES_MAX];
    size_t size_bytes = sizeof(bytes);
    uint32_t sum;

    if (text_parse_base64_url(run->op->scroll, bytes, &size_bytes) != STATUS_OK)
        return STATUS_INVALID;
    struct reader in = { bytes_make(bytes, size_bytes) };
    TRY(reader_u32_le(&in, &sum));
    TRY(reader_u32_le(&in, &run->shard));
    run->cursor_bytes = reader_left(&in);
    TRY(reader_copy(&in, run->cursor, run->cursor_bytes));
    return sum == scroll_sum(run) && run->shard < SHARDS_PER_INSTANCE_MAX ? STATUS_OK
                                                                          : STATUS_INVALID;
}

/* ---- steps ----------------------------------------------------------------------------------- */

static void run_end(struct message_search_run *run, enum status status)
{
    struct message_search *op = run->op;

    if (run->prev != NULL)
        DL_DELETE(run->searcher->searches, run);
    op->status = status;
    op->messages = run->messages;
    op->message_count = status == STATUS_OK ? run->count : 0;
    op->run = NULL;
    op->done(op);
    arena_deinit(&run->arena);
    mem_free(run->searcher->env->mem, run);
}

/* A timer that waits for long is written again, so a search can find several records of it. */
static bool run_has(const struct message_search_run *run, const struct record_message *message)
{
    for (uint32_t i = 0; i < run->count; i++) {
        const struct record_message *known = &run->messages[i];

        if (bytes_equal(known->message_id, message->message_id) &&
            known->delivery_time_ms == message->delivery_time_ms &&
            known->born_time_ms == message->born_time_ms)
            return true;
    }
    return false;
}

/* Takes each message once, and so no resent copy. A half message is hidden until its commit. */
static enum status run_take(struct message_search_run *run, const struct search_hit *hit)
{
    struct search_hit kept = { .record = arena_copy(&run->arena, hit->record) };
    struct record record;

    if (kept.record.base == NULL)
        return STATUS_OVERLOAD;
    TRY(search_hit_record(&kept, &run->arena, &record));
    if (!record_has_message(record.type) || run->count == run->count_max)
        return STATUS_INVALID;
    if (record.type == RECORD_RESEND || topic_is_half(record.message.topic))
        return STATUS_OK;
    if (record.type == RECORD_TIMER || record.type == RECORD_CARRY) {
        if (!run->only_waiting || run_has(run, &record.message))
            return STATUS_OK;
        record.message.queue = record.timer.queue;
        record.message.offset = 0; /* as the answer to its send said */
    }
    record.message.topic = search_topic_of(record.message.topic);
    run->messages[run->count++] = record.message;
    run->page_bytes += hit->record.size_bytes;
    return STATUS_OK;
}

static enum status run_read(struct message_search_run *run, struct bytes answer)
{
    struct search_page page;

    TRY(search_page_decode(answer, &run->arena, &page));
    if (page.effort.unread_count > 0)
        return STATUS_CORRUPT;
    for (uint32_t i = 0; i < page.hit_count; i++)
        TRY(run_take(run, &page.hits[i]));
    struct reader cursor = { page.cursor };
    run->cursor_bytes = page.cursor.size_bytes;
    run->shard += run->cursor_bytes == 0;
    return reader_copy(&cursor, run->cursor, run->cursor_bytes);
}

static void run_step(struct message_search_run *run);

static void run_on_timer(struct env_timer *timer)
{
    struct message_search_run *run = CONTAINER_OF(timer, struct message_search_run, timer);

    backoff_end(&run->backoff);
    run_step(run);
}

/* False: it backs off, or has ended. */
static bool run_charge(struct message_search_run *run)
{
    struct message_search *op = run->op;
    struct message_searcher *searcher = run->searcher;

    for (; run->charged_count < run->count; run->charged_count++) {
        if (admission_found(searcher->admission, op->instance, &run->messages[run->charged_count],
                &op->refusal))
            continue;
        uint64_t at_ns = backoff_begin(&run->backoff, searcher->backoffs, op->instance,
            &op->refusal, 0, op->until_ns, op->until_ns);
        if (at_ns == 0)
            run_end(run, STATUS_THROTTLED);
        else
            env_timer_start(searcher->env, &run->timer, at_ns, run_on_timer);
        return false;
    }
    return true;
}

/* A shard has answered. */
static void run_step(struct message_search_run *run)
{
    const struct view_instance *instance =
        cluster_view_instance(run->searcher->view, run->op->instance);

    if (run->is_cancelled || run->searcher->self->is_stopping) {
        run_end(run, run->is_cancelled ? STATUS_CANCELLED : STATUS_UNAVAILABLE);
        return;
    }
    if (!run_charge(run))
        return;
    if (instance == NULL || run->shard >= instance->shard_count) {
        run_end(run, STATUS_OK);
    } else if (run->count == run->count_max || run->page_bytes >= PAGE_BYTES ||
               env_now_ns(run->searcher->env) >= run->last_step_ns) {
        scroll_encode(run);
        run_end(run, STATUS_OK);
    } else {
        run_ask(run);
    }
}

static void run_on_asked(struct ask_all *ask)
{
    struct message_search_run *run = (struct message_search_run *)ask->context;
    enum status status = ask_all_status(ask);

    if (status == STATUS_OK)
        status = run_read(run, ask->answers[0].bytes);
    if (status == STATUS_OK)
        run_step(run);
    else
        run_end(run, status);
}

static void run_ask(struct message_search_run *run)
{
    const struct message_search *op = run->op;
    const struct search_query query = { .by = op->by,
        .topic = op->topic,
        .text = op->text,
        .from_ms = op->from_ms,
        .to_ms = op->to_ms,
        .hit_max = run->count_max - run->count,
        .body_bytes_max = UINT32_MAX,
        .cursor = bytes_make(run->cursor, run->cursor_bytes),
        .only_waiting = run->only_waiting };
    size_t size_bytes = search_query_bytes(&query);
    struct writer out = writer_make(arena_space(&run->arena, size_bytes), size_bytes);

    if (out.base == NULL) {
        run_end(run, STATUS_OVERLOAD);
        return;
    }
    search_query_encode(&out, &query);
    ASSERT(!out.failed);
    run->ask = (struct ask_all){ .request = { .instance = op->instance,
                                     .shard = run->shard,
                                     .verb = ASK_SEARCH,
                                     .bytes = writer_slice(&out) },
        .until_ns = op->until_ns,
        .done = run_on_asked,
        .context = run };
    ask_all_submit(run->searcher->asker, &run->ask);
}

/* A step may read much and find nothing, which no quota counts. */
static bool run_enter(struct message_search_run *run)
{
    uint32_t count = 0;

    for (const struct message_search_run *other = run->searcher->searches; other != NULL;
        other = other->next)
        count += other->op->instance.value == run->op->instance.value;
    if (count == MESSAGE_SEARCH_OPEN_MAX)
        return false;
    DL_APPEND(run->searcher->searches, run);
    return true;
}

static void run_on_begun(struct env_req *req)
{
    struct message_search_run *run = CONTAINER_OF(req, struct message_search_run, req);
    const struct message_search *op = run->op;

    if (run->is_cancelled)
        run_end(run, STATUS_CANCELLED);
    else if (run->count_max == 0 || op->text.size_bytes > RECORD_TEXT_BYTES_MAX ||
             (op->scroll.size_bytes > 0 && scroll_decode(run) != STATUS_OK))
        run_end(run, STATUS_INVALID);
    else if (!run_enter(run))
        run_end(run, STATUS_IN_USE);
    else
        run_ask(run);
}

void message_search_submit(struct message_searcher *searcher, struct message_search *op)
{
    struct message_search_run *run =
        (struct message_search_run *)mem_alloc(searcher->env->mem, sizeof(*run));
    uint64_t now_ns = env_now_ns(searcher->env);

    ASSERT(op->by != SEARCH_BY_PLACE);
    run->searcher = searcher;
    run->op = op;
    run->only_waiting = *cluster_view_format(searcher->view) >= FORMAT_MESSAGING;
    run->count_max = (uint32_t)u64_min(op->message_max, MESSAGE_SEARCH_PAGE_MAX);
    run->last_step_ns = now_ns + (u64_max(op->until_ns, now_ns) - now_ns) / 2;
    op->run = run;
    op->next[0] = 0;
    arena_init(&run->arena, searcher->env->mem, ARENA_BYTES_MAX);
    env_defer(searcher->env, &run->req, run_on_begun);
}

void message_search_cancel(struct message_search *op)
{
    if (op->run == NULL)
        return;
    op->run->is_cancelled = true;
    ask_all_cancel(&op->run->ask);
}
