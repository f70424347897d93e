/* A list is a sorted array with space at both ends: most transactions end young, and orphans oldest
 * first. */
#include "compute/shard/core/state/half_set.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/assert.h"

#define CAPACITY_FIRST    4u
#define SLICE_EXTRA_BYTES 27u  /* of an entry */
#define BITS_STEP         256u /* bytes */

struct half_spot {
    uint64_t position, number;
};

struct half_set *half_set_create(struct mem *mem)
{
    struct half_set *set = (struct half_set *)mem_alloc(mem, sizeof(*set));

    set->mem = mem;
    return set;
}

void half_set_destroy(struct half_set *set, struct mem *mem)
{
    if (set == NULL)
        return;
    mem_free(mem, set->open.memory);
    mem_free(mem, set->parked.memory);
    mem_free(mem, set->spots);
    mem_free(mem, set->rolled_back);
    mem_free(mem, set->late);
    mem_free(mem, set);
}

/* ---- a list ---------------------------------------------------------------------------------- */

uint32_t half_list_index(const struct half_list *list, uint64_t number)
{
    return BISECT(i, 0, list->count, list->at[i].number < number);
}

static struct half *list_from(const struct half_list *list, uint64_t number)
{
    uint32_t i = half_list_index(list, number);

    return i < list->count ? &list->at[i] : NULL;
}

/* Into an array for twice as many. */
static void resize(struct half_list *list, struct mem *mem)
{
    uint32_t capacity = 2 * list->count + CAPACITY_FIRST;
    struct half *memory = (struct half *)mem_alloc(mem, capacity * sizeof(*memory));

    if (list->count > 0)
        memcpy(memory, list->at, list->count * sizeof(*memory));
    mem_free(mem, list->memory);
    list->at = list->memory = memory;
    list->capacity = capacity;
}

static struct half_list *list_of(struct half_set *set, const struct half *half)
{
    return half->parked_ms != 0 ? &set->parked : &set->open;
}

static struct half *insert(struct half_set *set, const struct half *half)
{
    struct half_list *list = list_of(set, half);
    uint32_t i = half_list_index(list, half->number);

    if (list->memory == NULL || list->at + list->count == list->memory + list->capacity)
        resize(list, set->mem);
    ARRAY_OPEN(list->at, list->count, i);
    list->at[i] = *half;
    return &list->at[i];
}

static void take_out(struct half_set *set, struct half *half)
{
    struct half_list *list = list_of(set, half);
    uint32_t before = (uint32_t)(half - list->at), behind = list->count - before - 1;

    ASSERT(before < list->count);
    if (before < behind) {
        memmove(list->at + 1, list->at, before * sizeof(*half));
        list->at++;
    } else {
        memmove(half, half + 1, behind * sizeof(*half));
    }
    list->count--;
    if (list->capacity > 8 * (list->count + 2 * CAPACITY_FIRST))
        resize(list, set->mem);
}

/* ---- those that are open or parked ----------------------------------------------------------- */

struct half *half_set_from(const struct half_set *set, uint64_t number)
{
    struct half *open = list_from(&set->open, number), *parked = list_from(&set->parked, number);

    return open == NULL || (parked != NULL && parked->number < open->number) ? parked : open;
}

struct half *half_set_find(const struct half_set *set, uint64_t number)
{
    struct half *half = half_set_from(set, number);

    return half != NULL && half->number == number ? half : NULL;
}

static int spot_compare(const void *left, const void *right)
{
    const struct half_spot *a = (const struct half_spot *)left;
    const struct half_spot *b = (const struct half_spot *)right;

    if (a->position != b->position)
        return a->position < b->position ? -1 : 1;
    return (a->number > b->number) - (a->number < b->number);
}

static void spots_forget(struct half_set *set)
{
    mem_free(set->mem, set->spots);
    set->spots = NULL;
    set->spot_first = set->spot_count = 0;
}

/* A message is only ever written at the log's end. So the order of one moment holds until each of
 * its transactions has ended or moved, and a carry of n transactions needs one sort, not n
 * scans. */
struct half *half_set_lowest(struct half_set *set)
{
    for (; set->spot_first < set->spot_count; set->spot_first++) {
        struct half *half = half_set_find(set, set->spots[set->spot_first].number);

        if (half != NULL && half->position == set->spots[set->spot_first].position)
            return half;
    }
    spots_forget(set);
    if (half_set_count(set) == 0)
        return NULL;
    set->spot_count = half_set_count(set);
    set->spots = (struct half_spot *)mem_alloc(set->mem, set->spot_count * sizeof(*set->spots));
    for (uint32_t i = 0; i < set->spot_count; i++)
        set->spots[i] =
            (struct half_spot){ half_set_at(set, i)->position, half_set_at(set, i)->number };
    qsort(set->spots, set->spot_count, sizeof(*set->spots), spot_compare);
    return half_set_find(set, set->spots[0].number);
}

void half_learn(struct half *half, const struct record_message *message, uint64_t heard_ms)
{
    half->sender = (struct half_sender){ true, message->client, message->classic.producer_group,
        heard_ms, heard_ms, 0 };
    half->id_bytes = (uint8_t)u64_min(message->message_id.size_bytes, sizeof(half->id));
    if (half->id_bytes > 0)
        memcpy(half->id, message->message_id.base, half->id_bytes);
}

enum status half_set_put(
    struct half_set *set, uint64_t number, const struct record_message *message, uint64_t position)
{
    struct half *half = half_set_find(set, number);

    if (half == NULL) {
        if (set->open.count == HALF_LIST_MAX)
            return STATUS_CORRUPT;
        half = insert(set, &(struct half){ .number = number });
        half->stored_ms = message->store_time_ms;
        half->check_at_ms = message->store_time_ms + message->delivery_time_ms;
        half->tag = transaction_tag(message->message_id);
    }
    if (!half->sender.is_known)
        half_learn(half, message, message->store_time_ms);
    half->offset = message->offset;
    half->position = position;
    return STATUS_OK;
}

void half_set_park(struct half_set *set, struct half *half, uint64_t now_ms)
{
    struct half parked = *half;

    ASSERT(half->parked_ms == 0);
    parked.parked_ms = u64_max(now_ms, 1);
    take_out(set, half);
    (void)insert(set, &parked);
}

void half_set_back(struct half_set *set, uint64_t back_ms)
{
    for (uint32_t i = 0; i < half_set_count(set); i++) {
        struct half *half = half_set_at(set, i);

        half->stored_ms -= u64_min(half->stored_ms, back_ms);
        half->check_at_ms -= u64_min(half->check_at_ms, back_ms);
        if (half->parked_ms != 0)
            half->parked_ms -= u64_min(half->parked_ms - 1, back_ms);
        half->sender.heard_ms -= u64_min(half->sender.heard_ms, back_ms);
        half->sender.stream_ms -= u64_min(half->sender.stream_ms, back_ms);
        half->sender.again_ms -= u64_min(half->sender.again_ms, back_ms);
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
        take_out(set, half);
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
    return sizeof(*set) + set->open.count * sizeof(struct half) + set->rolled_back_bytes +
           set->late_count * sizeof(set->late[0]);
}

bool half_set_is_sliced(const struct half_set *set)
{
    return set->open.count > HALF_WHOLE_MAX || set->parked.count > 0;
}

static uint32_t whole_count(const struct half_set *set)
{
    return half_set_is_sliced(set) ? 0 : set->open.count;
}

size_t half_set_bytes(const struct half_set *set)
{
    return 40u + whole_count(set) * HALF_ENTRY_BYTES + set->rolled_back_bytes +
           set->late_count * 10u;
}

static void half_encode(struct writer *out, const struct half *half, uint64_t before, bool is_known)
{
    writer_varint(out, half->number - before);
    writer_varint(out, half->offset);
    writer_varint(out, half->position);
    writer_varint(out, half->stored_ms);
    writer_varint(out, half->check_at_ms);
    writer_varint(out, half->check_count);
    writer_u64_le(out, half->tag);
    writer_blob(
        out, bytes_make(half->id,
                 is_known ? half->id_bytes : u64_min(half->id_bytes, TRANSACTION_SHORT_ID_BYTES)));
}

void half_set_encode(struct writer *out, const struct half_set *set)
{
    uint32_t bits_bytes = set->rolled_back_bytes;

    writer_varint(out, set->known_from);
    writer_varint(out, whole_count(set));
    for (uint32_t i = 0; i < whole_count(set); i++)
        half_encode(out, &set->open.at[i], i == 0 ? 0 : set->open.at[i - 1].number, false);
    while (bits_bytes > 0 && set->rolled_back[bits_bytes - 1] == 0)
        bits_bytes--; /* equal sets have equal bytes */
    writer_blob(out, bytes_make(set->rolled_back, bits_bytes));
    writer_varint(out, set->late_count);
    for (uint32_t i = 0; i < set->late_count; i++)
        writer_varint(out, set->late[i]);
}

/* `half` has the number of the one before, or 0. */
static enum status half_decode(
    struct reader *in, uint64_t next_offset, const struct half_set *set, struct half *half)
{
    uint64_t before = half->number, step, check_count;
    struct bytes id;

    *half = (struct half){ 0 };
    TRY(reader_varint(in, &step));
    TRY(reader_varint(in, &half->offset));
    TRY(reader_varint(in, &half->position));
    TRY(reader_varint(in, &half->stored_ms));
    TRY(reader_varint(in, &half->check_at_ms));
    TRY(reader_varint(in, &check_count));
    TRY(reader_u64_le(in, &half->tag));
    TRY(reader_blob(in, sizeof(half->id), &id));
    if (step >= next_offset - before || half_set_find(set, before + step) != NULL ||
        half->offset >= next_offset || check_count > UINT32_MAX)
        return STATUS_INVALID;
    half->number = before + step;
    half->check_count = (uint32_t)check_count;
    half->id_bytes = (uint8_t)id.size_bytes;
    if (id.size_bytes > 0)
        memcpy(half->id, id.base, id.size_bytes);
    return STATUS_OK;
}

enum status half_set_decode(
    struct reader *in, struct mem *mem, uint64_t next_offset, struct half_set *set)
{
    struct bytes bits;
    uint64_t count, outcome;

    TRY(reader_varint(in, &set->known_from));
    TRY(reader_varint(in, &count));
    if (count > HALF_WHOLE_MAX)
        return STATUS_INVALID;
    for (struct half half = { 0 }; count > 0; count--) {
        TRY(half_decode(in, next_offset, set, &half));
        (void)insert(set, &half);
    }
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

/* ---- slices ---------------------------------------------------------------------------------- */

static uint64_t slice_begin(uint64_t slice)
{
    return u64_min(slice - 1, UINT64_MAX / HALF_SLICE_NUMBERS) * HALF_SLICE_NUMBERS;
}

static uint32_t slice_count(const struct half_set *set, uint64_t slice)
{
    uint64_t begin = slice_begin(slice), end = slice_begin(slice + 1);

    return half_list_index(&set->open, end) - half_list_index(&set->open, begin) +
           half_list_index(&set->parked, end) - half_list_index(&set->parked, begin);
}

uint64_t half_slice_from(const struct half_set *set, uint64_t slice)
{
    const struct half *half = half_set_from(set, slice_begin(slice));

    return half == NULL ? 0 : half_slice_of(half->number);
}

size_t half_slice_bytes(const struct half_set *set, uint64_t slice)
{
    return 10u + slice_count(set, slice) * (size_t)(HALF_ENTRY_BYTES + SLICE_EXTRA_BYTES);
}

void half_slice_encode(
    struct writer *out, const struct half_set *set, uint64_t slice, bool has_senders)
{
    uint32_t count = slice_count(set, slice);

    writer_varint(out, count);
    for (uint64_t before = 0, from = slice_begin(slice); count > 0; count--) {
        const struct half *half = half_set_from(set, from);
        bool is_known = has_senders && half->sender.is_known;

        half_encode(out, half, before, is_known);
        writer_varint(out, half->parked_ms);
        writer_u8(out, is_known);
        if (is_known) {
            writer_u64_le(out, half->sender.client);
            writer_u64_le(out, half->sender.group);
        }
        before = half->number;
        from = before + 1;
    }
}

enum status half_slice_decode(
    struct reader *in, uint64_t slice, uint64_t next_offset, struct half_set *set)
{
    uint64_t count;
    uint8_t is_known;

    TRY(reader_varint(in, &count));
    spots_forget(set);
    for (struct half half = { 0 }; count > 0; count--) {
        TRY(half_decode(in, next_offset, set, &half));
        TRY(reader_varint(in, &half.parked_ms));
        TRY(reader_u8(in, &is_known));
        if (is_known > 1 || half_slice_of(half.number) != slice ||
            list_of(set, &half)->count >= HALF_LIST_MAX)
            return STATUS_INVALID;
        half.sender.is_known = is_known != 0;
        if (half.sender.is_known) {
            TRY(reader_u64_le(in, &half.sender.client));
            TRY(reader_u64_le(in, &half.sender.group));
        }
        (void)insert(set, &half);
    }
    return STATUS_OK;
}
