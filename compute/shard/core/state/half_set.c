/* A sorted array with space at both ends: most transactions end young, and orphans oldest first. */
#include "compute/shard/core/state/half_set.h"

#include "base/assert.h"

#define CAPACITY_FIRST 4u
#define BITS_STEP      256u /* bytes */

struct half_set *half_set_create(struct mem *mem)
{
    return (struct half_set *)mem_alloc(mem, sizeof(struct half_set));
}

void half_set_destroy(struct half_set *set, struct mem *mem)
{
    if (set == NULL)
        return;
    mem_free(mem, set->memory);
    mem_free(mem, set->rolled_back);
    mem_free(mem, set->late);
    mem_free(mem, set);
}

/* ---- those that are open --------------------------------------------------------------------- */

uint32_t half_set_index(const struct half_set *set, uint64_t number)
{
    uint32_t low = 0, high = set->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (set->open[middle].number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct half *half_set_find(const struct half_set *set, uint64_t number)
{
    uint32_t i = half_set_index(set, number);

    return i < set->count && set->open[i].number == number ? &set->open[i] : NULL;
}

/* Into an array for twice as many. */
static void resize(struct half_set *set, struct mem *mem)
{
    uint32_t capacity = 2 * set->count + CAPACITY_FIRST;
    struct half *memory = (struct half *)mem_alloc(mem, capacity * sizeof(*memory));

    if (set->count > 0)
        memcpy(memory, set->open, set->count * sizeof(*memory));
    mem_free(mem, set->memory);
    set->open = set->memory = memory;
    set->capacity = capacity;
}

static struct half *insert(struct half_set *set, struct mem *mem, uint64_t number)
{
    uint32_t i = half_set_index(set, number);

    if (set->memory == NULL || set->open + set->count == set->memory + set->capacity)
        resize(set, mem);
    memmove(set->open + i + 1, set->open + i, (set->count - i) * sizeof(set->open[0]));
    set->count++;
    set->open[i] = (struct half){ .number = number };
    return &set->open[i];
}

static void take_out(struct half_set *set, struct mem *mem, struct half *half)
{
    uint32_t before = (uint32_t)(half - set->open), behind = set->count - before - 1;

    if (before < behind) {
        memmove(set->open + 1, set->open, before * sizeof(*half));
        set->open++;
    } else {
        memmove(half, half + 1, behind * sizeof(*half));
    }
    set->count--;
    if (set->capacity > 8 * (set->count + 2 * CAPACITY_FIRST))
        resize(set, mem);
}

enum status half_set_put(struct half_set *set, struct mem *mem, uint64_t number,
    const struct record_message *message, uint64_t position)
{
    struct half *half = half_set_find(set, number);

    if (half == NULL) {
        if (set->count == HALF_OPEN_MAX)
            return STATUS_CORRUPT;
        half = insert(set, mem, number);
        half->stored_ms = message->store_time_ms;
        half->check_at_ms = message->store_time_ms + message->delivery_time_ms;
        half->tag = transaction_tag(message->message_id);
        half->id_bytes = (uint8_t)u64_min(message->message_id.size_bytes, sizeof(half->id));
        if (half->id_bytes > 0)
            memcpy(half->id, message->message_id.base, half->id_bytes);
    }
    if (!half->sender.is_known)
        half->sender = (struct half_sender){ true, message->client, message->classic.producer_group,
            message->store_time_ms, message->store_time_ms };
    half->offset = message->offset;
    half->position = position;
    return STATUS_OK;
}

void half_set_back(struct half_set *set, uint64_t back_ms)
{
    for (uint32_t i = 0; i < set->count; i++) {
        struct half *half = &set->open[i];

        half->stored_ms -= u64_min(half->stored_ms, back_ms);
        half->check_at_ms -= u64_min(half->check_at_ms, back_ms);
        half->sender.heard_ms -= u64_min(half->sender.heard_ms, back_ms);
        half->sender.stream_ms -= u64_min(half->sender.stream_ms, back_ms);
    }
}

/* ---- outcomes -------------------------------------------------------------------------------- */

static uint32_t byte_of(uint64_t number)
{
    return (uint32_t)(number % HALF_OUTCOMES / 8);
}

static uint8_t bit_of(uint64_t number)
{
    return (uint8_t)(1u << number % 8);
}

static bool has_bit(const struct half_set *set, uint64_t number, uint64_t next_offset)
{
    return number >= set->known_from && next_offset - number <= HALF_OUTCOMES;
}

static void bits_grow(struct half_set *set, struct mem *mem, uint32_t size_bytes)
{
    if (size_bytes <= set->rolled_back_bytes)
        return;
    size_bytes = (size_bytes + BITS_STEP - 1) / BITS_STEP * BITS_STEP;
    set->rolled_back = (uint8_t *)mem_realloc(mem, set->rolled_back, size_bytes);
    memset(set->rolled_back + set->rolled_back_bytes, 0, size_bytes - set->rolled_back_bytes);
    set->rolled_back_bytes = size_bytes;
}

static void late_add(struct half_set *set, struct mem *mem, uint64_t outcome)
{
    if (set->late_count == HALF_LATE_MAX)
        memmove(set->late, set->late + 1, --set->late_count * sizeof(outcome));
    else
        set->late =
            (uint64_t *)mem_realloc(mem, set->late, (set->late_count + 1) * sizeof(outcome));
    set->late[set->late_count++] = outcome;
}

void half_set_advance(struct half_set *set, uint64_t expected, uint64_t offset)
{
    if (offset != expected)
        set->known_from = offset;
    if (byte_of(offset) < set->rolled_back_bytes)
        set->rolled_back[byte_of(offset)] &= (uint8_t)~bit_of(offset);
}

void half_set_end(
    struct half_set *set, struct mem *mem, uint64_t number, bool is_commit, uint64_t next_offset)
{
    struct half *half = half_set_find(set, number);

    if (half != NULL)
        take_out(set, mem, half);
    if (!has_bit(set, number, next_offset + HALF_OUTCOMES / 2)) /* or not for much longer */
        late_add(set, mem, 2 * number + !is_commit);
    if (is_commit || !has_bit(set, number, next_offset))
        return;
    bits_grow(set, mem, byte_of(number) + 1);
    set->rolled_back[byte_of(number)] |= bit_of(number);
}

enum half_outcome half_set_outcome(
    const struct half_set *set, uint64_t number, uint64_t next_offset)
{
    ASSERT(number < next_offset);
    if (has_bit(set, number, next_offset)) {
        bool is_set = byte_of(number) < set->rolled_back_bytes &&
                      (set->rolled_back[byte_of(number)] & bit_of(number)) != 0;

        return is_set ? HALF_ROLLED_BACK : HALF_COMMITTED;
    }
    for (uint32_t i = 0; i < set->late_count; i++) {
        if (set->late[i] / 2 == number)
            return set->late[i] % 2 == 1 ? HALF_ROLLED_BACK : HALF_COMMITTED;
    }
    return HALF_FORGOTTEN;
}

/* ---- in a checkpoint ------------------------------------------------------------------------- */

uint64_t half_set_memory(const struct half_set *set)
{
    return sizeof(*set) + set->count * sizeof(struct half) + set->rolled_back_bytes +
           set->late_count * sizeof(set->late[0]);
}

size_t half_set_bytes(const struct half_set *set)
{
    return 40u + set->count * HALF_ENTRY_BYTES + set->rolled_back_bytes + set->late_count * 10u;
}

void half_set_encode(struct writer *out, const struct half_set *set)
{
    uint32_t bits_bytes = set->rolled_back_bytes;

    writer_varint(out, set->known_from);
    writer_varint(out, set->count);
    for (uint32_t i = 0; i < set->count; i++) {
        const struct half *half = &set->open[i];

        writer_varint(out, half->number - (i == 0 ? 0 : set->open[i - 1].number));
        writer_varint(out, half->offset);
        writer_varint(out, half->position);
        writer_varint(out, half->stored_ms);
        writer_varint(out, half->check_at_ms);
        writer_varint(out, half->check_count);
        writer_u64_le(out, half->tag);
        writer_blob(out, bytes_make(half->id, half->id_bytes));
    }
    while (bits_bytes > 0 && set->rolled_back[bits_bytes - 1] == 0)
        bits_bytes--; /* equal sets have equal bytes */
    writer_blob(out, bytes_make(set->rolled_back, bits_bytes));
    writer_varint(out, set->late_count);
    for (uint32_t i = 0; i < set->late_count; i++)
        writer_varint(out, set->late[i]);
}

static enum status half_decode(
    struct reader *in, struct mem *mem, uint64_t next_offset, struct half_set *set)
{
    uint64_t before = set->count == 0 ? 0 : set->open[set->count - 1].number, step, check_count;
    struct half half = { 0 };
    struct bytes id;

    TRY(reader_varint(in, &step));
    TRY(reader_varint(in, &half.offset));
    TRY(reader_varint(in, &half.position));
    TRY(reader_varint(in, &half.stored_ms));
    TRY(reader_varint(in, &half.check_at_ms));
    TRY(reader_varint(in, &check_count));
    TRY(reader_u64_le(in, &half.tag));
    TRY(reader_blob(in, sizeof(half.id), &id));
    if ((step == 0 && set->count > 0) || step >= next_offset - before ||
        half.offset >= next_offset || check_count > UINT32_MAX)
        return STATUS_INVALID;
    half.number = before + step;
    half.check_count = (uint32_t)check_count;
    half.id_bytes = (uint8_t)id.size_bytes;
    if (id.size_bytes > 0)
        memcpy(half.id, id.base, id.size_bytes);
    *insert(set, mem, half.number) = half;
    return STATUS_OK;
}

enum status half_set_decode(
    struct reader *in, struct mem *mem, uint64_t next_offset, struct half_set *set)
{
    struct bytes bits;
    uint64_t count, outcome;

    TRY(reader_varint(in, &set->known_from));
    TRY(reader_varint(in, &count));
    if (count > HALF_OPEN_MAX)
        return STATUS_INVALID;
    for (uint64_t i = 0; i < count; i++)
        TRY(half_decode(in, mem, next_offset, set));
    TRY(reader_blob(in, HALF_OUTCOMES / 8, &bits));
    bits_grow(set, mem, (uint32_t)bits.size_bytes);
    if (bits.size_bytes > 0)
        memcpy(set->rolled_back, bits.base, bits.size_bytes);
    TRY(reader_varint(in, &count));
    if (count > HALF_LATE_MAX)
        return STATUS_INVALID;
    for (uint64_t i = 0; i < count; i++) {
        TRY(reader_varint(in, &outcome));
        late_add(set, mem, outcome);
    }
    return STATUS_OK;
}
