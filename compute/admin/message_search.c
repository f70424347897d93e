/* See message_search.h. A page takes the shards in their order. The shard whose turn it is, the
 * head, gives its hits to the page.
 *
 * In a search by id or key, the later shards search ahead meanwhile, and keep their first hits. A
 * shard that becomes the head gives those hits to the page. If they do not fit, or if a step has
 * failed, the shard repeats its steps as the head. So a scroll needs only the head's cursor.
 *
 * A scroll is base64url of: a checksum u32 of the question and of the rest, the head's number u32,
 * and its cursor. */
#include "compute/admin/message_search.h"

#include "base/fair_share.h"
#include "base/assert.h"
#include "base/checksum.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/broker/backoff.h"

#define SCROLL_HEAD_BYTES 8u
#define PAGE_BYTES        (1u << 20) /* no further step above it */
#define ARENA_BYTES_MAX   (64u << 20)
#define NODE_SEARCHES_MAX 256u
#define AHEAD_HITS_MAX    8u          /* that a shard keeps before it is the head */
#define AHEAD_BODY_BYTES  (16u << 10) /* a larger message waits until its shard is the head */
#define ONE_ANSWER_PARTS  8u          /* of the time: no step begins in the last one */

struct kept_cursor {
    size_t size_bytes;
    uint8_t bytes[SEARCH_CURSOR_BYTES_MAX];
};

/* The search in one shard. */
struct shard_search {
    struct message_search_run *run; /* borrowed */
    struct ask_all ask;
    uint8_t *request;
    bool is_asking;
    bool is_ahead; /* its steps were begun before it was the head */
    bool is_done;
    uint64_t reach_ms;         /* as in struct search_reach */
    struct kept_cursor next;   /* of its next step */
    struct kept_cursor resume; /* before its first hit that the page does not have */
    uint32_t hit_count;
    struct bytes hits[AHEAD_HITS_MAX]; /* records, in the run's arena */
};

struct message_search_run {
    struct message_searcher *searcher; /* borrowed */
    struct message_search *op;         /* borrowed */
    struct env_req req;
    struct arena arena;      /* of the messages */
    struct arena page_arena; /* of one answer */
    uint64_t last_step_ns;
    bool is_cancelled;
    bool only_waiting; /* the shards leave out timers that have ended */
    bool is_backing_off;
    bool is_ending; /* it waits only for the steps in flight */
    enum status outcome;
    struct shard_search *shards; /* by number */
    uint32_t shard_count, head;
    uint32_t asking_count;
    size_t page_bytes, ahead_bytes;
    uint32_t count, count_max;
    uint32_t charged_count;
    struct backoff backoff;
    struct env_timer timer;                 /* while it backs off */
    struct message_search_run *prev, *next; /* among the node's; prev NULL: it is not */
    struct record_message messages[MESSAGE_SEARCH_PAGE_MAX];
};

static void run_step(struct message_search_run *run);

static enum status cursor_keep(struct bytes cursor, struct kept_cursor *out)
{
    if (cursor.size_bytes > sizeof(out->bytes))
        return STATUS_INVALID;
    out->size_bytes = cursor.size_bytes;
    return reader_copy(&(struct reader){ cursor }, out->bytes, out->size_bytes);
}

/* ---- the scroll ------------------------------------------------------------------------------ */

/* It tells a mistake, and proves nothing: a shard takes any cursor. */
static uint32_t scroll_sum(
    const struct message_search *op, uint32_t shard, const struct kept_cursor *cursor)
{
    const uint64_t words[] = { op->instance.value, op->by, op->topic.value, shard };
    uint32_t sum = crc32c(0, words, sizeof(words));

    sum = crc32c(sum, op->text.base, op->text.size_bytes);
    return crc32c(sum, cursor->bytes, cursor->size_bytes);
}

static void scroll_encode(
    struct message_search *op, uint32_t shard, const struct kept_cursor *cursor)
{
    uint8_t bytes[SCROLL_HEAD_BYTES + SEARCH_CURSOR_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    writer_u32_le(&out, scroll_sum(op, shard, cursor));
    writer_u32_le(&out, shard);
    writer_copy(&out, cursor->bytes, cursor->size_bytes);
    enum status status = text_base64_url(writer_slice(&out), op->next, sizeof(op->next));
    ASSERT(status == STATUS_OK);
}

static enum status scroll_decode(
    const struct message_search *op, uint32_t *shard, struct kept_cursor *cursor)
{
    uint8_t bytes[SCROLL_HEAD_BYTES + SEARCH_CURSOR_BYTES_MAX];
    size_t size_bytes = sizeof(bytes);
    uint32_t sum;

    if (text_parse_base64_url(op->scroll, bytes, &size_bytes) != STATUS_OK)
        return STATUS_INVALID;
    struct reader in = { bytes_make(bytes, size_bytes) };
    TRY(reader_u32_le(&in, &sum));
    TRY(reader_u32_le(&in, shard));
    TRY(cursor_keep(in.rest, cursor));
    return sum == scroll_sum(op, *shard, cursor) && *shard < SHARDS_PER_INSTANCE_MAX
               ? STATUS_OK
               : STATUS_INVALID;
}

/* ---- the end --------------------------------------------------------------------------------- */

static void run_tell(struct message_search_run *run)
{
    struct message_search *op = run->op;
    struct mem *mem = run->searcher->env->mem;

    if (run->prev != NULL)
        DL_DELETE(run->searcher->searches, run);
    op->status = run->outcome;
    op->messages = run->messages;
    op->message_count = run->outcome == STATUS_OK ? run->count : 0;
    op->run = NULL;
    op->done(op);
    for (uint32_t i = 0; i < run->shard_count; i++)
        mem_free(mem, run->shards[i].request);
    mem_free(mem, run->shards);
    arena_deinit(&run->page_arena);
    arena_deinit(&run->arena);
    mem_free(mem, run);
}

static void run_cancel_steps(struct message_search_run *run)
{
    for (uint32_t i = 0; i < run->shard_count; i++) {
        if (run->shards[i].is_asking)
            ask_all_cancel(&run->shards[i].ask);
    }
}

static void run_end(struct message_search_run *run, enum status status)
{
    run->is_ending = true;
    run->outcome = status;
    if (run->asking_count == 0)
        run_tell(run);
    else
        run_cancel_steps(run);
}

/* ---- the page -------------------------------------------------------------------------------- */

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

/* Takes each message once, and so no resent copy. A half message is hidden until its commit.
 * `kept` is a record in the run's arena. */
static enum status run_take(struct message_search_run *run, struct bytes kept)
{
    struct record record;

    if (kept.base == NULL)
        return STATUS_OVERLOAD;
    TRY(search_hit_record(&(struct search_hit){ .record = kept }, &run->arena, &record));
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
    run->page_bytes += kept.size_bytes;
    return STATUS_OK;
}

static bool run_is_full(const struct message_search_run *run)
{
    return run->count == run->count_max || run->page_bytes >= PAGE_BYTES;
}

static bool run_is_late(const struct message_search_run *run)
{
    return env_now_ns(run->searcher->env) >= run->last_step_ns;
}

/* Gives the hits that a shard has found ahead to the page, or rewinds the shard. */
static enum status run_adopt(struct message_search_run *run, struct shard_search *shard)
{
    uint32_t hit_count = shard->hit_count;

    shard->hit_count = 0;
    shard->is_ahead = false;
    if (hit_count > 0 && (run_is_full(run) || hit_count > run->count_max - run->count)) {
        shard->next = shard->resume;
        shard->is_done = false;
        shard->reach_ms = 0;
        return STATUS_OK;
    }
    for (uint32_t i = 0; i < hit_count; i++)
        TRY(run_take(run, shard->hits[i]));
    shard->resume = shard->next;
    return STATUS_OK;
}

/* No further page will be asked for, so this one gets all hits so far, whatever their order. */
static enum status run_give_up(struct message_search_run *run)
{
    struct message_search *op = run->op;
    bool is_known = true;

    op->is_late = true;
    for (uint32_t i = run->head; i < run->shard_count; i++) {
        struct shard_search *shard = &run->shards[i];

        if (shard->hit_count > run->count_max - run->count) {
            shard->hit_count = run->count_max - run->count;
            is_known = false;
        }
        TRY(run_adopt(run, shard));
        is_known &= shard->is_done || shard->reach_ms != 0;
        op->reach_ms = u64_max(op->reach_ms, shard->is_done ? 0 : shard->reach_ms);
    }
    op->reach_ms = is_known ? op->reach_ms : 0;
    return STATUS_OK;
}

static void run_on_timer(struct env_timer *timer)
{
    struct message_search_run *run = CONTAINER_OF(timer, struct message_search_run, timer);

    run->is_backing_off = false;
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
        run->is_backing_off = at_ns != 0;
        if (at_ns == 0)
            run_end(run, STATUS_THROTTLED);
        else
            env_timer_start(searcher->env, &run->timer, at_ns, run_on_timer);
        return false;
    }
    return true;
}

/* ---- steps ----------------------------------------------------------------------------------- */

static enum status head_take(struct shard_search *shard, const struct search_page *page)
{
    struct message_search_run *run = shard->run;

    for (uint32_t i = 0; i < page->hit_count; i++)
        TRY(run_take(run, arena_copy(&run->arena, page->hits[i].record)));
    return cursor_keep(page->cursor, &shard->resume);
}

/* A search with one answer may end before a shard becomes the head, so it needs whole messages. */
static uint32_t body_bytes_max(const struct shard_search *shard)
{
    return shard->is_ahead && !shard->run->op->is_one_answer ? AHEAD_BODY_BYTES : UINT32_MAX;
}

/* Keeps all hits of the step, or none. */
static enum status ahead_take(struct shard_search *shard, const struct search_page *page)
{
    struct message_search_run *run = shard->run;

    if (page->hit_count > AHEAD_HITS_MAX - shard->hit_count ||
        (page->hit_count > 0 && run->ahead_bytes >= PAGE_BYTES))
        return STATUS_OVERLOAD;
    for (uint32_t i = 0; i < page->hit_count; i++) {
        const struct search_hit *hit = &page->hits[i];
        struct bytes *kept = &shard->hits[shard->hit_count + i];

        if (hit->body_bytes > body_bytes_max(shard))
            return STATUS_OVERLOAD;
        run->ahead_bytes += hit->record.size_bytes;
        *kept = arena_copy(&run->arena, hit->record);
    }
    shard->hit_count += page->hit_count;
    return shard->hit_count == 0 ? cursor_keep(page->cursor, &shard->resume) : STATUS_OK;
}

static enum status shard_read(struct shard_search *shard)
{
    struct arena *arena = &shard->run->page_arena;
    struct search_page page;

    TRY(ask_all_status(&shard->ask));
    arena_reset(arena);
    TRY(search_page_decode(shard->ask.answers[0].bytes, arena, &page));
    if (page.effort.unread_count > 0)
        return STATUS_CORRUPT;
    if (page.cursor.size_bytes > SEARCH_CURSOR_BYTES_MAX)
        return STATUS_INVALID;
    TRY(shard->is_ahead ? ahead_take(shard, &page) : head_take(shard, &page));
    shard->is_done = page.cursor.size_bytes == 0;
    if (page.reach.time_ms != 0)
        shard->reach_ms = page.reach.time_ms;
    return cursor_keep(page.cursor, &shard->next);
}

static void shard_ask(struct shard_search *shard);

static void shard_on_answer(struct shard_search *shard, enum status status)
{
    struct message_search_run *run = shard->run;
    bool is_silent = status == STATUS_UNAVAILABLE || status_class(status) == STATUS_CLASS_UNCERTAIN;

    if (shard != &run->shards[run->head]) {
        if (status == STATUS_OK && !shard->is_done && shard->hit_count < AHEAD_HITS_MAX &&
            !run->is_cancelled && !run_is_late(run))
            shard_ask(shard);
    } else if (status == STATUS_OK || shard->is_ahead) {
        if (!run->is_backing_off)
            run_step(run);
    } else if (is_silent && run->op->is_one_answer) {
        run->last_step_ns = 0; /* the router has given up; the hits of other shards still count */
        run_step(run);
    } else {
        run_end(run, status);
    }
}

static void shard_on_asked(struct ask_all *ask)
{
    struct shard_search *shard = (struct shard_search *)ask->context;
    struct message_search_run *run = shard->run;

    shard->is_asking = false;
    run->asking_count--;
    if (run->is_ending && run->asking_count == 0)
        run_tell(run);
    else if (run->is_ending || run->op->is_late)
        return;
    else
        shard_on_answer(shard, shard_read(shard));
}

static void shard_ask(struct shard_search *shard)
{
    struct message_search_run *run = shard->run;
    const struct message_search *op = run->op;
    const struct search_query query = { .by = op->by,
        .topic = op->topic,
        .text = op->text,
        .from_ms = op->from_ms,
        .to_ms = op->to_ms,
        .hit_max =
            shard->is_ahead ? AHEAD_HITS_MAX - shard->hit_count : run->count_max - run->count,
        .body_bytes_max = body_bytes_max(shard),
        .cursor = bytes_make(shard->next.bytes, shard->next.size_bytes),
        .only_waiting = run->only_waiting };
    size_t size_bytes = search_query_bytes(&query);

    shard->request = (uint8_t *)mem_realloc(run->searcher->env->mem, shard->request, size_bytes);
    struct writer out = writer_make(shard->request, size_bytes);

    search_query_encode(&out, &query);
    ASSERT(!out.failed);
    shard->ask = (struct ask_all){ .request = { .instance = op->instance,
                                       .shard = (uint32_t)(shard - run->shards),
                                       .verb = ASK_SEARCH,
                                       .bytes = writer_slice(&out) },
        .until_ns = op->until_ns,
        .done = shard_on_asked,
        .context = shard };
    shard->is_asking = true;
    run->asking_count++;
    ask_all_submit(run->searcher->asker, &shard->ask);
}

/* Moves the head past the shards that are done, and takes the hits that they have found ahead. */
static enum status run_advance(struct message_search_run *run)
{
    for (; run->head < run->shard_count; run->head++) {
        struct shard_search *head = &run->shards[run->head];

        if (head->is_ahead && !head->is_asking)
            TRY(run_adopt(run, head));
        if (head->is_done)
            continue;
        bool gives_up = run->op->is_one_answer && run_is_late(run) && !run_is_full(run);

        return gives_up ? run_give_up(run) : STATUS_OK;
    }
    return STATUS_OK;
}

/* The head has answered, or a backoff is over. */
static void run_step(struct message_search_run *run)
{
    struct message_search *op = run->op;
    const struct view_instance *instance = cluster_view_instance(run->searcher->view, op->instance);
    enum status status = op->is_late ? STATUS_OK : run_advance(run);

    if (run->is_cancelled || run->searcher->self->is_stopping)
        status = run->is_cancelled ? STATUS_CANCELLED : STATUS_UNAVAILABLE;
    if (status != STATUS_OK) {
        run_end(run, status);
        return;
    }
    if (!run_charge(run))
        return;
    if (instance == NULL || run->head == run->shard_count) {
        if (instance != NULL && run->head < instance->shard_count) /* the instance has grown */
            scroll_encode(op, run->head, &(struct kept_cursor){ 0 });
        run_end(run, STATUS_OK);
    } else if (op->is_late || run_is_full(run) || (!op->is_one_answer && run_is_late(run))) {
        scroll_encode(op, run->head, &run->shards[run->head].resume);
        run_end(run, STATUS_OK);
    } else if (!run->shards[run->head].is_asking) {
        shard_ask(&run->shards[run->head]);
    }
}

/* ---- the beginning --------------------------------------------------------------------------- */

/* A step may read much and find nothing, which no quota counts. */
static bool run_enter(struct message_search_run *run)
{
    struct fair_use use = { .limit = NODE_SEARCHES_MAX };

    for (const struct message_search_run *other = run->searcher->searches; other != NULL;
        other = other->next) {
        use.total++;
        use.own += other->op->instance.value == run->op->instance.value;
    }
    if (use.own == MESSAGE_SEARCH_OPEN_MAX || !fair_share_admits(use, 1))
        return false;
    DL_APPEND(run->searcher->searches, run);
    return true;
}

static void run_begin(struct message_search_run *run, const struct kept_cursor *cursor)
{
    const struct view_instance *instance =
        cluster_view_instance(run->searcher->view, run->op->instance);

    run->shard_count = u32_max(instance == NULL ? 0 : instance->shard_count, run->head + 1);
    run->shards = (struct shard_search *)mem_alloc(
        run->searcher->env->mem, run->shard_count * sizeof(*run->shards));
    run->shards[run->head].next = run->shards[run->head].resume = *cursor;
    for (uint32_t i = run->head; i < run->shard_count; i++) {
        struct shard_search *shard = &run->shards[i];

        shard->run = run;
        shard->is_ahead = i > run->head && run->op->by != SEARCH_BY_TIME;
        if (i == run->head || shard->is_ahead)
            shard_ask(shard);
    }
}

static void run_on_begun(struct env_req *req)
{
    struct message_search_run *run = CONTAINER_OF(req, struct message_search_run, req);
    const struct message_search *op = run->op;
    struct kept_cursor cursor = { 0 };

    if (run->is_cancelled)
        run_end(run, STATUS_CANCELLED);
    else if (run->count_max == 0 || op->text.size_bytes > RECORD_TEXT_BYTES_MAX ||
             (op->scroll.size_bytes > 0 && scroll_decode(op, &run->head, &cursor) != STATUS_OK))
        run_end(run, STATUS_INVALID);
    else if (!run_enter(run))
        run_end(run, STATUS_IN_USE);
    else
        run_begin(run, &cursor);
}

void message_search_submit(struct message_searcher *searcher, struct message_search *op)
{
    struct message_search_run *run =
        (struct message_search_run *)mem_alloc(searcher->env->mem, sizeof(*run));
    uint64_t now_ns = env_now_ns(searcher->env);
    uint64_t left_ns = u64_max(op->until_ns, now_ns) - now_ns;

    ASSERT(op->by != SEARCH_BY_PLACE);
    run->searcher = searcher;
    run->op = op;
    run->only_waiting = *cluster_view_format(searcher->view) >= FORMAT_MESSAGING;
    run->count_max = (uint32_t)u64_min(op->message_max, MESSAGE_SEARCH_PAGE_MAX);
    run->last_step_ns = now_ns + left_ns - left_ns / (op->is_one_answer ? ONE_ANSWER_PARTS : 2);
    op->run = run;
    op->next[0] = 0;
    op->is_late = false;
    op->reach_ms = 0;
    arena_init(&run->page_arena, searcher->env->mem, ARENA_BYTES_MAX);
    arena_init(&run->arena, searcher->env->mem, ARENA_BYTES_MAX);
    env_defer(searcher->env, &run->req, run_on_begun);
}

void message_search_cancel(struct message_search *op)
{
    if (op->run == NULL)
        return;
    op->run->is_cancelled = true;
    run_cancel_steps(op->run);
}
