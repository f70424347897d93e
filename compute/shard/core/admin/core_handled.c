/* See core_handled.h. A mark is idempotent, so an order may write before its last call. */
#include "compute/shard/core/admin/core_handled.h"

#include "base/assert.h"
#include "compute/shard/core/ops/loads/core_find.h"

static_assert(HANDLED_WORD_BITS == OFFSET_SET_WORD_BITS, "words travel as they are stored");
static_assert(OFFSET_SET_WORDS_MAX * sizeof(struct handled_word) < ASK_ANSWER_BYTES_MAX,
    "all words fit an answer");

static uint64_t stored_bits(const struct shard_queue *letters, uint64_t number)
{
    return letters->handled == NULL ? 0 : offset_set_bits(letters->handled, number);
}

bool core_handled_has(const struct shard_queue *letters, uint64_t offset)
{
    return (stored_bits(letters, offset_set_word(offset)) & offset_set_bit(offset)) != 0;
}

bool core_handled_mark(
    struct shard_core *core, const struct shard_queue *letters, struct handled_word word)
{
    ASSERT(shard_core_format(core) >= HANDLED_FORMAT);
    ASSERT(topic_is_dead(letters->topic));
    uint64_t before = stored_bits(letters, word.number);
    uint64_t bits = word.bits & ~before &
                    handled_bits_between(word.number, letters->min_offset, letters->next_offset);

    if (bits == 0)
        return true;
    if (before == 0 && letters->handled != NULL &&
        letters->handled->word_count == OFFSET_SET_WORDS_MAX)
        return false;
    if (BUG(core, handled_forgets_neighbours) && before != 0)
        return true;
    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_HANDLED,
                  .handled = { letters->topic, letters->queue, word.number, bits } });
    return true;
}

enum status core_handled_mark_trimmed(struct shard_core *core, struct ask_work *work,
    const struct shard_queue *letters, uint64_t *position)
{
    const struct queue_index_entry *first = queue_index_first(&letters->index);
    uint64_t from = letters->min_offset;

    if (first == NULL || core->state.trim == 0 || first->position > core->state.trim)
        return STATUS_OK;
    struct message_cursor cursor = core_find_from(letters, from);
    cursor.position = u64_max(cursor.position, *position);
    enum status status = core_find(core, letters, from, &cursor);
    *position = cursor.position;
    if (status == STATUS_AGAIN) /* a block that cannot be read must not fail the order */
        return core_ask_load(core, work, cursor.position) == STATUS_AGAIN ? STATUS_AGAIN
                                                                          : STATUS_OK;
    uint64_t end = status == STATUS_OK ? core_find_offset(&cursor) : from;
    for (uint64_t number = offset_set_word(from); number <= offset_set_word(end); number++)
        (void)core_handled_mark(core, letters,
            (struct handled_word){ number, handled_bits_between(number, from, end) });
    return STATUS_OK;
}

/* Finds the group's dead letters in this shard. *out is NULL if it never had any. */
static enum status letters_find(const struct shard_core *core, const struct ask_work *work,
    struct group_id group, const struct shard_queue **out)
{
    if (shard_core_format(core) < HANDLED_FORMAT)
        return STATUS_VERSION;
    if (group.value == 0 || group.value >= TOPIC_RETRY_BIT)
        return STATUS_INVALID;
    *out = shard_state_queue(&core->state, topic_dead(group), work->shard_number);
    return STATUS_OK;
}

enum status core_ask_handled_mark(struct shard_core *core, struct ask_work *work)
{
    uint64_t *position = (uint64_t *)core_ask_state(work, sizeof(*position));
    struct reader in = { work->request };
    const struct shard_queue *letters;
    struct handled_word word;
    struct group_id group;

    TRY(reader_u64_le(&in, &group.value));
    TRY(handled_words_check(in.rest, HANDLED_WORDS_MAX));
    TRY(letters_find(core, work, group, &letters));
    if (letters == NULL)
        return STATUS_OK;
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    TRY(core_handled_mark_trimmed(core, work, letters, position));
    while (reader_copy(&in, &word, sizeof(word)) == STATUS_OK) {
        if (!core_handled_mark(core, letters, word))
            return STATUS_TOO_LARGE;
    }
    return STATUS_OK;
}

enum status core_ask_handled_list(struct shard_core *core, struct ask_work *work)
{
    struct reader in = { work->request };
    struct handled_queue head = { 0 };
    struct handled_question question;
    const struct shard_queue *letters;

    TRY(reader_copy(&in, &question, sizeof(question)));
    TRY(letters_find(core, work, question.group, &letters));
    if (letters != NULL)
        head = (struct handled_queue){ letters->min_offset, letters->next_offset,
            core_handled_count(letters) };
    uint32_t count =
        head.handled_count == 0 || question.with_words == 0 ? 0 : letters->handled->word_count;
    struct writer *out = core_ask_answer(work, sizeof(head) + count * sizeof(struct handled_word));
    writer_copy(out, &head, sizeof(head));
    for (uint32_t i = 0; i < count; i++) {
        const struct offset_word word = offset_set_at(letters->handled, i);

        writer_u64_le(out, word.number);
        writer_u64_le(out, word.bits);
    }
    return STATUS_OK;
}
