/* Copies which dead letters are handled (net/proto/handled.h). A look tells how many are in each
 * queue. When that changes, a step reads the queue's bitmap, and sends the target what is new.
 *
 * A resend marks its letter too, and `message dlq resend --all` skips a handled letter. So a mark
 * must not reach the standby before the resent copy does. A bitmap is therefore sent only if it is
 * older than the last look, and if the group's queues of copies are copied as far as that look has
 * seen them. */
#include "base/assert.h"
#include "base/checksum.h"
#include "net/proto/handled.h"
#include "tools/mirror/tidemq/tidemq_private.h"

#define QUEUES_AT_ONCE 32u

/* The bitmap of one lane. Marks are only added, and only a trim removes them, so equal values of
 * `from` and `count` mean an equal bitmap. */
struct known_marks {
    uint64_t key;              /* a hash of the lane, and of its group's ids in both clusters */
    uint64_t from, count;      /* as the look before has told them */
    bool is_copied;            /* the target has that bitmap */
    struct mirror_buffer sent; /* the words that the target is known to have */
};

struct tidemq_handled {
    struct mirror_link link;    /* to the target */
    struct mirror_buffer known; /* sorted struct known_marks */
};

struct lane_step {
    struct tidemq *source;
    struct handled_copy head;
    uint32_t source_shard;
    struct mirror_problem *problem;
    uint64_t next;    /* the target had the letters below this offset */
    uint64_t missing; /* marks that the target lacked */
};

/* ---- one lane -------------------------------------------------------------------------------- */

static bool page_send(struct lane_step *step, const struct handled_word *page, uint32_t count)
{
    struct mem *mem = step->source->admin->mem;
    struct mirror_ask *ask = mirror_asks_create(mem, 1);
    struct handled_copied copied = { 0 };

    ASSERT(count <= HANDLED_WORDS_MAX);
    *ask = (struct mirror_ask){ .verb = ASK_MIRROR_HANDLED, .shard = step->head.lane.shard };
    mirror_buffer_add(&ask->request, mem, &step->head, sizeof(step->head));
    mirror_buffer_add(&ask->request, mem, page, count * sizeof(*page));
    bool is_fine = mirror_asks_run(&step->source->handled->link, "target", ask, 1, step->problem);
    if (ask->answer.used_bytes == sizeof(copied))
        memcpy(&copied, ask->answer.base, sizeof(copied));
    mirror_asks_destroy(mem, ask, 1);
    step->next = u64_min(step->next, copied.next);
    step->missing += copied.count;
    return is_fine;
}

/* Sends the bits of `words` that `sent` lacks. */
static bool words_send(struct lane_step *step, struct bytes words, struct bytes sent)
{
    struct handled_word page[HANDLED_WORDS_MAX], word;
    uint32_t count = 0;

    for (struct reader in = { words }; reader_copy(&in, &word, sizeof(word)) == STATUS_OK;) {
        word.bits &= ~handled_words_find(sent, word.number);
        if (word.bits != 0)
            page[count++] = word;
        if (count < HANDLED_WORDS_MAX)
            continue;
        if (!page_send(step, page, count))
            return false;
        count = 0;
    }
    return count == 0 || page_send(step, page, count);
}

/* The target has ignored the marks of the letters that it does not have yet. */
static void sent_store(const struct lane_step *step, struct bytes words, struct known_marks *known)
{
    struct handled_word word;

    known->sent.used_bytes = 0;
    known->is_copied = true;
    for (struct reader in = { words }; reader_copy(&in, &word, sizeof(word)) == STATUS_OK;) {
        uint64_t taken = handled_bits_between(word.number, 0, step->next);

        known->is_copied = known->is_copied && (word.bits & ~taken) == 0;
        word.bits &= taken;
        mirror_buffer_add(&known->sent, step->source->admin->mem, &word, sizeof(word));
    }
}

/* `known` is NULL for a question. */
static bool lane_copy(struct lane_step *step, struct known_marks *known)
{
    struct mem *mem = step->source->admin->mem;
    const struct handled_question question = { step->head.source_group, 1 };
    struct mirror_ask *ask = mirror_asks_create(mem, 1);
    struct handled_queue queue = { 0 };
    struct bytes words = BYTES_NONE;

    *ask = (struct mirror_ask){ .verb = ASK_HANDLED_LIST, .shard = step->source_shard };
    mirror_buffer_add(&ask->request, mem, &question, sizeof(question));
    bool is_fine = mirror_asks_run(&step->source->link, "source", ask, 1, step->problem);
    if (is_fine &&
        handled_answer_decode(mirror_buffer_bytes(&ask->answer), &queue, &words) != STATUS_OK)
        is_fine = mirror_ask_explain_answer("source", step->source_shard, step->problem);
    if (is_fine && known == NULL) {
        is_fine = words_send(step, words, BYTES_NONE);
    } else if (is_fine && queue.min_offset == known->from && queue.handled_count == known->count) {
        is_fine = words_send(step, words, mirror_buffer_bytes(&known->sent));
        if (is_fine)
            sent_store(step, words, known);
    }
    mirror_asks_destroy(mem, ask, 1);
    return is_fine;
}

/* ---- all lanes ------------------------------------------------------------------------------- */

static struct lane_step lane_begin(struct tidemq *source, struct admin_meta *target,
    const struct mirror_letters *letters, struct mirror_problem *problem)
{
    ASSERT(topic_is_dead(letters->lane.topic));
    if (source->handled == NULL) {
        source->handled =
            (struct tidemq_handled *)mem_alloc(source->admin->mem, sizeof(*source->handled));
        mirror_link_init(&source->handled->link, target, target->instance.id);
    }
    return (struct lane_step){ .source = source,
        .head = { .lane = letters->lane, .source_group = letters->group },
        .source_shard = letters->queue->id,
        .problem = problem,
        .next = UINT64_MAX };
}

/* Moves the lane's entry out of the list of the step before. */
static struct known_marks known_take(
    struct tidemq_handled *handled, const struct mirror_letters *letters)
{
    const uint64_t parts[] = { letters->group.value, letters->lane.topic.value, letters->lane.key };
    struct known_marks taken = { .key = checksum_xxh3(bytes_make(parts, sizeof(parts))) };
    struct known_marks *known =
        (struct known_marks *)mirror_buffer_find(&handled->known, sizeof(*known), taken.key);

    if (known != NULL) {
        taken = *known;
        known->sent = (struct mirror_buffer){ 0 };
    }
    return taken;
}

static void known_free(struct mirror_buffer *all, struct mem *mem)
{
    struct known_marks known;

    for (struct reader in = { mirror_buffer_bytes(all) };
        reader_copy(&in, &known, sizeof(known)) == STATUS_OK;)
        mirror_buffer_free(&known.sent, mem);
    mirror_buffer_free(all, mem);
}

bool tidemq_handled_copy(struct mirror_source *base, struct admin_meta *target,
    const struct mirror_letters *lanes, uint32_t count, bool *has_more,
    struct mirror_problem *problem)
{
    struct tidemq *source = tidemq_of(base);
    struct mirror_buffer all = { 0 };
    uint32_t left_count = QUEUES_AT_ONCE;
    bool is_fine = true;

    for (const struct mirror_letters *letters = lanes; count > 0; letters++, count--) {
        const struct mirror_queue *queue = letters->queue;
        struct lane_step step = lane_begin(source, target, letters, problem);
        struct known_marks known = known_take(source->handled, letters);
        bool is_new = known.from != queue->handled_from || known.count != queue->handled_count;

        known.from = queue->handled_from;
        known.count = queue->handled_count;
        known.is_copied = known.is_copied && !is_new;
        if (!known.is_copied && letters->is_ready && is_fine) {
            if (is_new || left_count == 0)
                *has_more = true;
            else
                is_fine = lane_copy(&step, &known);
            left_count -= left_count > 0 && known.is_copied;
        }
        mirror_buffer_add(&all, source->admin->mem, &known, sizeof(known));
    }
    if (source->handled != NULL) {
        known_free(&source->handled->known, source->admin->mem);
        mirror_buffer_sort(&all, sizeof(struct known_marks));
        source->handled->known = all;
    }
    return is_fine;
}

bool tidemq_handled_compare(struct mirror_source *base, struct admin_meta *target,
    const struct mirror_letters *letters, uint64_t *out_count, struct mirror_problem *problem)
{
    struct lane_step step = lane_begin(tidemq_of(base), target, letters, problem);

    step.head.is_question = 1;
    bool is_fine = lane_copy(&step, NULL);
    *out_count = step.missing;
    return is_fine;
}

void tidemq_handled_close(struct tidemq *source)
{
    if (source->handled != NULL)
        known_free(&source->handled->known, source->admin->mem);
    mem_free(source->admin->mem, source->handled);
}
