/* See mirror_ask.h. */
#include "tools/mirror/mirror_ask.h"

#include <stdlib.h>

#include "base/assert.h"

#define RETRY_MS            100u
#define UNKNOWN_RETRIES_MAX 5u /* see is_topic_gone() */

/* ---- buffers --------------------------------------------------------------------------------- */

void mirror_buffer_add(struct mirror_buffer *buffer, struct mem *mem, const void *base, size_t size)
{
    if (size == 0)
        return;
    if (size > buffer->size_bytes - buffer->used_bytes) {
        buffer->size_bytes = 2 * buffer->used_bytes + size;
        buffer->base = (uint8_t *)mem_realloc(mem, buffer->base, buffer->size_bytes);
    }
    memcpy(buffer->base + buffer->used_bytes, base, size);
    buffer->used_bytes += size;
}

void mirror_buffer_free(struct mirror_buffer *buffer, struct mem *mem)
{
    mem_free(mem, buffer->base);
    *buffer = (struct mirror_buffer){ 0 };
}

static int id_compare(const void *left, const void *right)
{
    uint64_t a, b;

    memcpy(&a, left, sizeof(a));
    memcpy(&b, right, sizeof(b));
    return (a > b) - (a < b);
}

void mirror_buffer_sort(struct mirror_buffer *buffer, size_t item_bytes)
{
    if (buffer->base != NULL)
        qsort(buffer->base, buffer->used_bytes / item_bytes, item_bytes, id_compare);
}

void *mirror_buffer_find(const struct mirror_buffer *buffer, size_t item_bytes, uint64_t id)
{
    if (buffer->base == NULL)
        return NULL;
    return bsearch(&id, buffer->base, buffer->used_bytes / item_bytes, item_bytes, id_compare);
}

/* ---- problems -------------------------------------------------------------------------------- */

bool mirror_ask_explain(const struct mirror_call *call, const char *side, bool is_passing,
    struct mirror_problem *problem)
{
    if (call->status == STATUS_FULL)
        return mirror_problem_set(problem, ADMIN_UNREACHABLE,
            "raise the instance's storage limit with `tidectl instance update`, or add storage",
            "shard %u of the %s has no space left", call->shard, side);
    if (is_passing)
        (void)mirror_problem_set(problem, ADMIN_UNREACHABLE, NULL,
            "shard %u of the %s is not available: %s", call->shard, side,
            status_text(call->status));
    else
        (void)mirror_problem_set(problem, admin_code_of(call->status), NULL,
            "shard %u of the %s refused the request %s: %s", call->shard, side,
            ask_name(call->verb), status_text(call->status));
    return mirror_problem_hint(problem, MIRROR_HEALTH_HINT("%s"), side);
}

bool mirror_ask_explain_answer(const char *side, uint32_t shard, struct mirror_problem *problem)
{
    return mirror_problem_set(problem, ADMIN_FAILED,
        "use the tidectl of the newer of the two clusters",
        "the answer of shard %u of the %s cannot be read", shard, side);
}

bool mirror_ask_explain_meta(
    const char *side, enum status status, const char *sentence, struct mirror_problem *problem)
{
    enum admin_code code = admin_code_of(status);
    bool has_sentence = sentence != NULL && sentence[0] != 0;

    if (code != ADMIN_UNREACHABLE && code != ADMIN_UNCERTAIN)
        return mirror_problem_set(problem, code, NULL, "the %s's metadata service refuses: %s",
            side, has_sentence ? sentence : status_text(status));
    (void)mirror_problem_set(problem, ADMIN_UNREACHABLE, NULL,
        "the %s's metadata service does not answer%s%s", side, has_sentence ? ": " : "",
        has_sentence ? sentence : "");
    return mirror_problem_hint(problem, MIRROR_HEALTH_HINT("%s"), side);
}

/* ---- asking ---------------------------------------------------------------------------------- */

struct mirror_ask *mirror_asks_create(struct mem *mem, uint32_t count)
{
    return (struct mirror_ask *)mem_alloc(mem, (count + 1) * sizeof(struct mirror_ask));
}

void mirror_asks_destroy(struct mem *mem, struct mirror_ask *asks, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        mirror_buffer_free(&asks[i].request, mem);
        mirror_buffer_free(&asks[i].answer, mem);
    }
    mem_free(mem, asks);
}

static void ask_on_timer(struct env_timer *timer)
{
    struct mirror_ask *ask = CONTAINER_OF(timer, struct mirror_ask, timer);

    mirror_link_call((struct mirror_link *)ask->call.context, &ask->call);
}

/* A node that does not know the topic of an order may be a moment behind. If that lasts, the topic
 * was deleted, and only a new picture helps. */
static bool is_topic_gone(struct mirror_ask *ask)
{
    return (ask->verb == ASK_MIRROR_TIMERS_COPY || ask->verb == ASK_MIRROR_APPEND) &&
           ask->call.status == STATUS_NOT_FOUND && ++ask->unknown_count > UNKNOWN_RETRIES_MAX;
}

static void ask_on_done(struct mirror_call *call)
{
    struct mirror_ask *ask = CONTAINER_OF(call, struct mirror_ask, call);
    struct admin *admin = ((struct mirror_link *)call->context)->meta->admin;

    if (ask->is_missing_empty && call->is_answered && call->status == STATUS_NOT_FOUND)
        call->status = STATUS_OK;
    if (call->status != STATUS_OK && mirror_link_is_transient(call) && !is_topic_gone(ask) &&
        env_now_ns(admin->env) + MIRROR_NS_PER_MS * 2 * RETRY_MS < call->deadline_ns) {
        env_timer_after_ms(admin->env, &ask->timer, RETRY_MS, ask_on_timer);
        return;
    }
    if (call->status == STATUS_OK)
        mirror_buffer_add(&ask->answer, admin->mem, call->answer.base, call->answer.size_bytes);
    ASSERT(*ask->open_count > 0);
    if (--*ask->open_count == 0)
        admin_wake(admin);
}

void mirror_asks_send(struct mirror_link *link, struct mirror_ask *asks, uint32_t count,
    uint64_t deadline_ns, bool is_missing_empty)
{
    struct admin *admin = link->meta->admin;
    uint32_t open_count = 0;

    for (struct mirror_ask *ask = asks; ask < asks + count; ask++) {
        ask->answer.used_bytes = 0;
        ask->call = (struct mirror_call){ .verb = ask->verb,
            .shard = ask->shard,
            .bytes = mirror_buffer_bytes(&ask->request),
            .deadline_ns = deadline_ns,
            .is_urgent = true,
            .done = ask_on_done,
            .context = link };
        if (ask->verb == 0)
            continue;
        ask->open_count = &open_count;
        ask->is_missing_empty = is_missing_empty;
        ask->unknown_count = 0;
        open_count++;
        mirror_link_call(link, &ask->call);
    }
    while (open_count > 0)
        (void)admin_wait(admin, 0); /* each call has a deadline of its own */
    for (uint32_t i = 0; i < count; i++)
        asks[i].open_count = NULL;
}

bool mirror_asks_run(struct mirror_link *link, const char *side, struct mirror_ask *asks,
    uint32_t count, struct mirror_problem *problem)
{
    mirror_asks_send(link, asks, count, admin_deadline_ns(link->meta->admin), true);
    for (uint32_t i = 0; i < count; i++) {
        const struct mirror_call *call = &asks[i].call;

        if (call->status == STATUS_OK)
            continue;
        /* CONFLICT: another mirror has changed the timers' cursors, which are now read again. */
        (void)mirror_ask_explain(
            call, side, mirror_link_is_transient(call) || call->status == STATUS_CONFLICT, problem);
        problem->is_of_target = strcmp(side, "target") == 0;
        return false;
    }
    return true;
}
