/* Deliveries in a table by offset, and in a heap by time. */
#include "compute/shard/core/state/consumption.h"

#include "base/assert.h"
#include "compute/shard/core/state/aside.h"
#include "compute/shard/core/state/order.h"
#include "net/proto/handled.h"

void consumption_init(struct consumption *consumption, struct mem *mem, struct group_id group)
{
    *consumption = (struct consumption){ .group = group };
    heap_init(&consumption->by_time, mem);
    heap_init(&consumption->ready, mem);
}

/* Removing a million deliveries one by one would stall the event loop.
 * Precondition: none of them is in a lane. */
static void drop_all(struct consumption *consumption)
{
    struct mem *mem = consumption->by_time.mem;
    struct unacked *entry;

    aside_destroy(consumption->aside);
    consumption->aside = NULL;
    offset_set_clear(&consumption->waiting, mem);
    heap_deinit(&consumption->by_time);
    heap_deinit(&consumption->ready);
    for (uint32_t at = 0; (entry = consumption_next(consumption, &at)) != NULL;)
        mem_free(mem, entry);
    sorted_table_clear(&consumption->deliveries, mem);
    sorted_table_clear(&consumption->watched, mem);
    consumption->unacked_count = consumption->renewed_count = consumption->unsure_count = 0;
}

void consumption_deinit(struct consumption *consumption)
{
    if (consumption->order != NULL)
        order_destroy(consumption->order);
    drop_all(consumption);
}

/* Keeps `watched` right after a change of the delivery's client or custody. */
static void watch(struct consumption *consumption, struct unacked *entry)
{
    bool is_watched =
        entry->client != 0 || (entry->custody != CUSTODY_PLAIN && entry->custody != CUSTODY_FAILED);

    if (!consumption->is_large || is_watched == entry->is_watched)
        return;
    entry->is_watched = is_watched;
    if (is_watched)
        sorted_table_add(&consumption->watched, consumption->by_time.mem, entry->offset, entry);
    else
        sorted_table_remove(&consumption->watched, consumption->by_time.mem, entry->offset, entry);
}

void consumption_make_large(struct consumption *consumption)
{
    struct unacked *entry;

    consumption->is_large = true;
    for (uint32_t at = 0; (entry = consumption_next(consumption, &at)) != NULL;)
        watch(consumption, entry);
}

struct unacked *consumption_first_due(const struct consumption *consumption)
{
    struct heap_node *node = heap_first(&consumption->by_time);
    struct heap_node *ready = heap_first(&consumption->ready);

    if (node == NULL || (ready != NULL && ready->key < node->key))
        node = ready;
    return node == NULL ? NULL : CONTAINER_OF(node, struct unacked, by_time);
}

static struct heap *heap_of(struct consumption *consumption, const struct unacked *entry)
{
    return entry->is_ready ? &consumption->ready : &consumption->by_time;
}

/* Takes it out of the heap that it is in. */
static void unlist(struct consumption *consumption, struct unacked *entry)
{
    if (entry->aside == NULL) {
        heap_remove(heap_of(consumption, entry), &entry->by_time);
        return;
    }
    heap_remove(&consumption->aside->entries, &entry->by_time);
    aside_remove(consumption->aside, entry->aside);
    entry->aside = NULL;
}

struct aside *consumption_aside(struct consumption *consumption)
{
    if (consumption->aside == NULL)
        consumption->aside = aside_create(consumption->by_time.mem);
    return consumption->aside;
}

void consumption_set_aside(struct consumption *consumption, struct unacked *entry)
{
    ASSERT(entry->lane == NULL);
    if (entry->aside != NULL)
        return;
    unlist(consumption, entry);
    entry->is_ready = true;
    entry->aside = aside_add(consumption_aside(consumption), entry, NULL);
    heap_insert(&consumption->aside->entries, &entry->by_time);
}

void consumption_put_back(struct consumption *consumption, struct unacked *entry)
{
    if (entry->aside == NULL)
        return;
    unlist(consumption, entry);
    heap_insert(&consumption->ready, &entry->by_time);
}

uint32_t consumption_visible(const struct consumption *consumption, uint64_t *since_ms)
{
    const struct heap_node *first = heap_first(&consumption->ready);
    const struct aside *aside = consumption->aside;

    *since_ms = first == NULL ? UINT64_MAX : first->key;
    if (aside == NULL || aside->entries.count == 0)
        return consumption->ready.count;
    *since_ms = u64_min(*since_ms, heap_first(&aside->entries)->key);
    return consumption->ready.count + aside->entries.count;
}

uint32_t consumption_due(
    struct consumption *consumption, uint64_t now_ms, struct unacked **out, uint32_t max)
{
    uint32_t count = 0;
    struct unacked *first;

    while (count < max && (first = consumption_first_due(consumption)) != NULL &&
           first->by_time.key <= now_ms) {
        heap_remove(heap_of(consumption, first), &first->by_time);
        out[count++] = first;
    }
    for (uint32_t i = 0; i < count; i++)
        heap_insert(heap_of(consumption, out[i]), &out[i]->by_time);
    return count;
}

uint32_t consumption_announce(struct consumption *consumption, uint64_t now_ms)
{
    struct heap_node *first;
    uint32_t count = 0, max = consumption->is_large ? CONSUMPTION_ANNOUNCE_MAX : UINT32_MAX;

    while (count < max && (first = heap_first(&consumption->by_time)) != NULL &&
           first->key <= now_ms) {
        heap_remove(&consumption->by_time, first);
        CONTAINER_OF(first, struct unacked, by_time)->is_ready = true;
        heap_insert(&consumption->ready, first);
        count++;
    }
    return count + (consumption->order == NULL ? 0 : order_announce(consumption->order, now_ms));
}

uint64_t consumption_wake_at_ms(const struct consumption *consumption)
{
    const struct heap_node *first = heap_first(&consumption->by_time);
    uint64_t at_ms = first == NULL ? UINT64_MAX : first->key;

    if (consumption->order != NULL && consumption->order->stale_by_time.count > 0)
        at_ms = u64_min(at_ms, heap_first(&consumption->order->stale_by_time)->key);
    return at_ms;
}

static struct unacked *entry_create(
    struct consumption *consumption, uint64_t offset, uint32_t attempt, uint64_t visible_at_ms)
{
    struct mem *mem = consumption->by_time.mem;
    struct unacked *entry = (struct unacked *)mem_alloc(mem, sizeof(*entry));

    ASSERT(consumption->unacked_count < consumption_max(consumption));
    entry->offset = offset;
    entry->attempt = attempt;
    entry->by_time.key = visible_at_ms;
    heap_insert(&consumption->by_time, &entry->by_time);
    sorted_table_add(&consumption->deliveries, mem, offset, entry);
    consumption->unacked_count++;
    return entry;
}

struct unacked *consumption_add(
    struct consumption *consumption, uint64_t offset, uint32_t attempt, uint64_t visible_at_ms)
{
    if (consumption->unacked_count >= consumption_max(consumption) ||
        !sorted_table_is_below(&consumption->deliveries, offset))
        return NULL; /* no owner writes that */
    return entry_create(consumption, offset, attempt, visible_at_ms);
}

struct unacked *consumption_insert(struct consumption *consumption, uint64_t offset)
{
    return entry_create(consumption, offset, 1, 0);
}

void consumption_move(struct consumption *consumption, struct unacked *entry, uint32_t attempt,
    uint64_t visible_at_ms)
{
    uint64_t before_ms = entry->by_time.key;

    unlist(consumption, entry);
    entry->is_ready = false;
    entry->is_suspended = false;
    entry->attempt = attempt;
    entry->by_time.key = visible_at_ms;
    heap_insert(&consumption->by_time, &entry->by_time);
    if (entry->lane != NULL)
        order_on_move(entry, before_ms);
}

static inline void set_holder(struct consumption *consumption, struct unacked *entry,
    uint64_t client, uint64_t renew_until_ms, uint64_t receive)
{
    consumption->renewed_count += client != 0;
    consumption->renewed_count -= entry->client != 0;
    entry->client = client;
    entry->renew_until_ms = client == 0 ? 0 : renew_until_ms;
    consumption_arrived(consumption, entry);
    entry->receive = client == 0 ? 0 : receive;
    consumption->unsure_count += entry->receive != 0;
}

void consumption_set_client(struct consumption *consumption, struct unacked *entry, uint64_t client,
    uint64_t renew_until_ms, uint64_t receive)
{
    set_holder(consumption, entry, client, renew_until_ms, receive);
    entry->custody = CUSTODY_PLAIN;
    if (consumption->is_large)
        watch(consumption, entry);
}

void consumption_set_custody(
    struct consumption *consumption, struct unacked *entry, uint8_t custody)
{
    if (custody != CUSTODY_PLAIN && custody != CUSTODY_OVERDUE && custody != CUSTODY_ALONE)
        set_holder(consumption, entry, 0, 0, 0);
    entry->custody = custody;
    consumption->has_custody = true;
    watch(consumption, entry);
}

void consumption_arrived(struct consumption *consumption, struct unacked *entry)
{
    consumption->unsure_count -= entry->receive != 0;
    entry->receive = 0;
}

uint32_t consumption_laneless(
    const struct consumption *consumption, uint64_t from, struct unacked **out, uint32_t max)
{
    uint32_t at = sorted_table_seek(&consumption->deliveries, from), count = 0;
    struct unacked *entry;

    while (count < max && (entry = consumption_next(consumption, &at)) != NULL) {
        if (entry->lane == NULL)
            out[count++] = entry;
    }
    return count;
}

uint32_t consumption_oldest(
    const struct consumption *consumption, struct unacked **out, uint32_t max)
{
    uint32_t count = 0;

    for (uint32_t at = 0; count < max && count < consumption->unacked_count; count++)
        out[count] = consumption_next(consumption, &at);
    return count;
}

static void drop(struct consumption *consumption, struct unacked *entry)
{
    unlist(consumption, entry);
    consumption_set_client(consumption, entry, 0, 0, 0);
    if (entry->lane != NULL)
        order_on_drop(entry);
    sorted_table_remove(&consumption->deliveries, consumption->by_time.mem, entry->offset, entry);
    mem_free(consumption->by_time.mem, entry);
    ASSERT(consumption->unacked_count > 0);
    if (--consumption->unacked_count > 0 ||
        consumption->by_time.capacity <= CONSUMPTION_UNACKED_MAX)
        return;
    heap_deinit(&consumption->by_time); /* a heap does not shrink by itself */
    heap_deinit(&consumption->ready);
}

void consumption_remove(struct consumption *consumption, uint64_t offset)
{
    struct unacked *entry = consumption_find(consumption, offset);

    if (entry != NULL)
        drop(consumption, entry);
}

void consumption_trim(struct consumption *consumption, uint64_t offset)
{
    struct unacked *entry;

    for (uint32_t at = 0;
         (entry = consumption_next(consumption, &at)) != NULL && entry->offset < offset; at = 0)
        drop(consumption, entry);
    consumption_skip(consumption, offset);
}

void consumption_skip(struct consumption *consumption, uint64_t offset)
{
    consumption->next = u64_max(consumption->next, offset);
    consumption->checked_ms = 0;
    offset_set_trim(&consumption->waiting, consumption->by_time.mem, offset);
    if (consumption->order != NULL)
        order_trim(consumption->order, offset);
}

uint32_t consumption_count_below(const struct consumption *consumption, uint64_t offset)
{
    return sorted_table_count_below(&consumption->deliveries, offset);
}

void consumption_set_back(struct consumption *consumption, uint64_t back_ms)
{
    struct unacked *entry;

    for (uint32_t at = 0; (entry = consumption_next(consumption, &at)) != NULL;) {
        /* In place: all keys change alike, and heaps are ordered by what differs. */
        entry->by_time.key -= u64_min(entry->by_time.key, back_ms);
        entry->renew_until_ms -= u64_min(entry->renew_until_ms, back_ms);
    }
    if (consumption->order != NULL)
        order_set_back(consumption->order, back_ms);
    consumption->checked_ms = consumption->begun_ms = consumption->dated_end = 0;
}

void consumption_reset(struct consumption *consumption, uint64_t offset)
{
    if (consumption->order != NULL)
        order_clear(consumption->order);
    drop_all(consumption);
    consumption->next = offset;
    consumption->filtered_from = consumption->checked_ms = 0;
    consumption->read_offset = 0;
    consumption->read_position = 0;
    consumption->is_cold = false;
}

uint64_t consumption_committed(const struct consumption *consumption)
{
    uint32_t at = 0;
    const struct sorted_slot *first = sorted_table_next(&consumption->deliveries, &at);

    return u64_min(
        first == NULL ? consumption->next : first->key, consumption_first_waiting(consumption));
}

uint64_t consumption_waiting(const struct consumption *consumption)
{
    return consumption->order == NULL ? consumption->waiting.count
                                      : consumption->order->waiting_count;
}

uint64_t consumption_first_waiting(const struct consumption *consumption)
{
    return consumption->order == NULL ? offset_set_next(&consumption->waiting, 0)
                                      : order_first_waiting(consumption->order);
}

/* The record's bits whose offsets can have that change. */
static uint64_t fitting_bits(const struct consumption *consumption, const struct record_wait *wait)
{
    uint64_t fitting = 0;

    if (wait->kind != RECORD_WAIT_BEGIN)
        return wait->bits & offset_set_bits(&consumption->waiting, wait->word);
    for (uint64_t bits = wait->bits; bits != 0 && consumption->order == NULL; bits &= bits - 1) {
        uint64_t offset = offset_set_lowest(wait->word, bits);

        if (offset < consumption->next && consumption_find(consumption, offset) == NULL)
            fitting |= offset_set_bit(offset);
    }
    return fitting;
}

enum status consumption_fold_wait(
    struct consumption *consumption, const struct record_wait *wait, bool has_gap)
{
    struct mem *mem = consumption->by_time.mem;
    uint64_t bits = fitting_bits(consumption, wait);
    bool has_space = true;

    if (bits != wait->bits && !has_gap)
        return STATUS_CORRUPT;
    if (wait->kind == RECORD_WAIT_BEGIN)
        has_space = offset_set_add(&consumption->waiting, mem, wait->word, bits);
    else if (wait->kind == RECORD_WAIT_TAKE)
        has_space =
            consumption->unacked_count + offset_set_bit_count(bits) <= consumption_max(consumption);
    if (!has_space && has_gap) /* the records that made space are lost: all is delivered again */
        consumption_reset(consumption,
            u64_min(consumption_committed(consumption), offset_set_lowest(wait->word, bits)));
    if (!has_space)
        return has_gap ? STATUS_OK : STATUS_CORRUPT;
    if (wait->kind != RECORD_WAIT_BEGIN)
        offset_set_remove(&consumption->waiting, mem, wait->word, bits);
    for (; wait->kind == RECORD_WAIT_TAKE && bits != 0; bits &= bits - 1) {
        uint64_t offset = offset_set_lowest(wait->word, bits);

        if (consumption_knows_offset(consumption, offset) &&
            consumption_find(consumption, offset) == NULL)
            (void)consumption_insert(consumption, offset);
    }
    return STATUS_OK;
}

void consumption_fold_skip(struct consumption *consumption, const struct record_skip *skip)
{
    if ((skip->flags & RECORD_SKIP_SETTLES) != 0)
        consumption->settled = u64_max(consumption->settled, skip->end);
    if (skip->kind == RECORD_SKIP_FILTERED) {
        consumption_reset(consumption, skip->end);
        consumption->filtered_from = 1 + skip->from;
    } else if ((skip->flags & RECORD_SKIP_ENDS) != 0) {
        consumption_trim(consumption, skip->end);
    } else if ((skip->flags & RECORD_SKIP_MOVES) != 0) {
        consumption_skip(consumption, skip->end);
    }
}

static uint64_t count_waiting(const struct offset_set *set, uint64_t from, uint64_t end)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < set->word_count; i++) {
        const struct offset_word word = offset_set_at(set, i);

        if (word.number > offset_set_word(end))
            break;
        count += offset_set_bit_count(word.bits & handled_bits_between(word.number, from, end));
    }
    return count;
}

/* A lane knows how many of its messages wait, but not where they are. So its count is exact only if
 * all of them lie in the range, and if no earlier range has ended within the lane. Very
 * many lanes are not examined one by one. */
static uint64_t count_in_lanes(const struct consumption *consumption, uint64_t end, bool *is_bound)
{
    const struct order *order = consumption->order;
    uint64_t first = u64_max(order_first_waiting(order), consumption->settled), count = 0;

    end = u64_min(end, consumption->next);
    if (first >= end)
        return 0;
    bool has_many = order->lanes.count > CONSUMPTION_UNACKED_MAX;
    if (has_many) {
        count = order->waiting_count;
        *is_bound |= end < consumption->next || consumption->settled != 0;
    }
    const struct order_lane *lane;
    for (uint32_t at = 0; !has_many && (lane = order_next(order, &at)) != NULL;) {
        uint64_t from = u64_max(lane->from, first), to = u64_min(lane->last + 1, end);

        if (lane->waiting_count == 0 || from >= to)
            continue;
        count += u64_min(lane->waiting_count, to - from);
        *is_bound |= lane->last >= end || consumption->settled != 0;
    }
    uint32_t out_count =
        consumption_count_below(consumption, end) - consumption_count_below(consumption, first);
    return u64_min(count, end - first - out_count);
}

uint64_t consumption_count_unread(
    const struct consumption *consumption, uint64_t end, bool *is_bound)
{
    uint64_t fresh_count = end - u64_min(end, u64_max(consumption->next, consumption->settled));

    return fresh_count + (consumption->order != NULL
                                 ? count_in_lanes(consumption, end, is_bound)
                                 : count_waiting(&consumption->waiting, consumption->settled, end));
}

uint64_t consumption_first_hidden(const struct consumption *consumption)
{
    const struct unacked *entry;

    for (uint32_t at = 0, left = CONSUMPTION_UNACKED_MAX;
         (entry = consumption_next(consumption, &at)) != NULL; left--) {
        if (!entry->is_ready || left == 0)
            return entry->offset;
    }
    return consumption->next;
}

/* By what is in use, not by the capacity of arrays: that does not fall when deliveries end. */
uint64_t consumption_memory(const struct consumption *consumption)
{
    const size_t delivery_bytes =
        sizeof(struct unacked) + sizeof(struct sorted_slot) + sizeof(struct heap_node *);
    uint32_t aside_count = consumption->aside == NULL ? 0 : consumption->aside->entries.count;

    return sizeof(*consumption) + consumption->unacked_count * delivery_bytes +
           consumption->watched.count * sizeof(struct sorted_slot) +
           aside_count * sizeof(struct aside_item) +
           consumption->waiting.word_count * sizeof(struct offset_word) +
           (consumption->order == NULL ? 0 : order_memory(consumption->order));
}

size_t consumption_bytes(const struct consumption *consumption)
{
    size_t size_bytes = 30 + (size_t)consumption->waiting.word_count * OFFSET_SET_WORD_BYTES;

    if (consumption->is_large)
        return size_bytes;
    return size_bytes + (size_t)consumption->unacked_count * CONSUMPTION_ENTRY_BYTES +
           (consumption->order == NULL ? 0 : order_bytes(consumption->order));
}

enum consumption_form consumption_form(const struct consumption *consumption)
{
    if (consumption->renewed_count == 0)
        return CONSUMPTION_PLAIN;
    return consumption->unsure_count == 0 ? CONSUMPTION_CLIENTS : CONSUMPTION_RECEIVES;
}

void consumption_encode(
    struct writer *out, const struct consumption *consumption, enum consumption_form form)
{
    const struct unacked *entry;
    uint64_t last_offset = 0;

    writer_varint(out, consumption->next);
    writer_varint(out, consumption->is_large ? 0 : consumption->unacked_count);
    for (uint32_t at = 0;
         !consumption->is_large && (entry = consumption_next(consumption, &at)) != NULL;) {
        writer_varint(out, entry->offset - last_offset);
        writer_varint(out, entry->attempt);
        writer_varint(out, entry->by_time.key);
        if (form >= CONSUMPTION_CLIENTS)
            writer_u64_le(out, entry->client);
        if (form >= CONSUMPTION_CLIENTS && entry->client != 0)
            writer_varint(out, entry->renew_until_ms);
        if (form >= CONSUMPTION_RECEIVES && entry->client != 0)
            writer_u64_le(out, entry->receive);
        last_offset = entry->offset;
    }
}

static enum status client_decode(struct reader *in, struct consumption *consumption,
    struct unacked *entry, enum consumption_form form)
{
    uint64_t client, renew_until_ms = 0, receive = 0;

    TRY(reader_u64_le(in, &client));
    if (client != 0)
        TRY(reader_varint(in, &renew_until_ms));
    if (client != 0 && form >= CONSUMPTION_RECEIVES)
        TRY(reader_u64_le(in, &receive));
    consumption_set_client(consumption, entry, client, renew_until_ms, receive);
    return STATUS_OK;
}

enum status consumption_decode(
    struct reader *in, struct consumption *consumption, enum consumption_form form)
{
    uint64_t count, offset = 0;

    ASSERT(consumption->unacked_count == 0);
    TRY(reader_varint(in, &consumption->next));
    TRY(reader_varint(in, &count));
    if (count > CONSUMPTION_UNACKED_MAX || count > reader_left(in) / 3)
        return STATUS_INVALID;
    for (uint64_t i = 0; i < count; i++) {
        uint64_t delta, attempt, visible_at_ms;

        TRY(reader_varint(in, &delta));
        TRY(reader_varint(in, &attempt));
        TRY(reader_varint(in, &visible_at_ms));
        if (delta > UINT64_MAX - offset || attempt == 0 || attempt > UINT32_MAX)
            return STATUS_INVALID;
        offset += delta;
        if (offset >= consumption->next)
            return STATUS_INVALID;
        struct unacked *entry =
            consumption_add(consumption, offset, (uint32_t)attempt, visible_at_ms);
        if (entry == NULL)
            return STATUS_CORRUPT;
        if (form >= CONSUMPTION_CLIENTS)
            TRY(client_decode(in, consumption, entry, form));
    }
    return STATUS_OK;
}
