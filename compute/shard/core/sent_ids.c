/* A ring by time, and an index of it by key. An entry that leaves the ring leaves the index only if
 * the index names it: a later one of the same key took its place. */
#include "compute/shard/core/sent_ids.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/prefetch.h"

#define CAPACITY_FIRST 64u
#define DROPS_AHEAD    2u

static_assert((SENT_IDS_MAX & (SENT_IDS_MAX - 1)) == 0, "capacities are powers of two");

void sent_ids_deinit(struct sent_ids *ids, struct mem *mem)
{
    mem_free(mem, ids->ring);
    mem_free(mem, ids->slots);
    *ids = (struct sent_ids){ 0 };
}

/* Format 1 knows no client, but its host. Where that has no name it is the address of its
 * connection, and a resend may come over another one: the port does not count. */
static struct bytes host_of(struct bytes born_host)
{
    for (size_t i = born_host.size_bytes; i > 0; i--) {
        if (born_host.base[i - 1] == ':')
            return bytes_make(born_host.base, i - 1);
    }
    return born_host;
}

/* Two producers with one MAC address and one pid, as containers of a pod have, make equal message
 * ids: who sends it belongs to the key. */
uint64_t sent_ids_key(const struct record_message *message)
{
    if (message->message_id.size_bytes == 0)
        return 0;
    uint64_t body = checksum_xxh3(message->body) ^ message->delivery_time_ms;
    if (sent_ids_is_placed(message)) {
        uint64_t seed = (uint64_t)message->classic.serial << 32 | message->priority;

        if (message->classic.serial != 0)
            seed ^= message->classic.reconsume_count;
        body ^= checksum_xxh3_seeded(
            message->lite_topic, checksum_xxh3_seeded(message->message_group, seed));
    }
    struct bytes sender = message->client != 0
                              ? bytes_make(&message->client, sizeof(message->client))
                              : host_of(message->born_host);

    return checksum_xxh3_seeded(
        message->message_id, body ^ checksum_xxh3_seeded(sender, message->topic.value));
}

uint64_t sent_ids_resend_key(struct group_id group, uint64_t offset)
{
    return checksum_xxh3_seeded(bytes_make(&offset, sizeof(offset)), topic_dead(group).value);
}

static uint32_t ring_index(const struct sent_ids *ids, uint32_t i)
{
    return (ids->first + i) & (ids->capacity - 1);
}

static uint32_t tag_of(uint64_t key)
{
    return (uint32_t)(key >> 32);
}

/* Where the key is, or the free slot where it would be. */
static uint32_t slot_of(const struct sent_ids *ids, uint64_t key)
{
    uint32_t tag = tag_of(key), i = tag & (ids->slot_count - 1);

    while (ids->slots[i].at != 0 &&
           (ids->slots[i].tag != tag || ids->ring[ids->slots[i].at - 1].key != key))
        i = (i + 1) & (ids->slot_count - 1);
    return i;
}

/* Linear probing without tombstones: what follows in the run is put again. */
static void slot_clear(struct sent_ids *ids, uint32_t i)
{
    ids->slots[i].at = 0;
    for (i = (i + 1) & (ids->slot_count - 1); ids->slots[i].at != 0;
         i = (i + 1) & (ids->slot_count - 1)) {
        struct sent_slot moved = ids->slots[i];
        uint32_t to = moved.tag & (ids->slot_count - 1);

        ids->slots[i].at = 0;
        while (ids->slots[to].at != 0)
            to = (to + 1) & (ids->slot_count - 1);
        ids->slots[to] = moved;
    }
}

static void drop_first(struct sent_ids *ids)
{
    uint32_t slot = slot_of(ids, ids->ring[ids->first].key);

    if (ids->slots[slot].at == ids->first + 1)
        slot_clear(ids, slot);
    ids->first = ring_index(ids, 1);
    ids->count--;
    uint64_t later = ids->ring[ring_index(ids, DROPS_AHEAD)].key;
    prefetch(&ids->slots[tag_of(later) & (ids->slot_count - 1)], sizeof(*ids->slots));
    prefetch(&ids->ring[ring_index(ids, 3 * DROPS_AHEAD)], sizeof(*ids->ring));
}

static void grow(struct sent_ids *ids, struct mem *mem)
{
    uint32_t capacity = ids->capacity == 0 ? CAPACITY_FIRST : 2 * ids->capacity;
    struct sent_id *ring = (struct sent_id *)mem_alloc(mem, capacity * sizeof(*ring));

    for (uint32_t i = 0; i < ids->count; i++)
        ring[i] = ids->ring[ring_index(ids, i)];
    mem_free(mem, ids->ring);
    mem_free(mem, ids->slots);
    ids->ring = ring;
    ids->first = 0;
    ids->capacity = capacity;
    ids->slot_count = 2 * capacity;
    ids->slots = (struct sent_slot *)mem_alloc(mem, ids->slot_count * sizeof(*ids->slots));
    for (uint32_t i = 0; i < ids->count; i++)
        ids->slots[slot_of(ids, ring[i].key)] =
            (struct sent_slot){ i + 1, tag_of(ring[i].key) }; /* of equal ones the last */
}

static bool is_old(const struct sent_id *id, uint64_t now_ms)
{
    return now_ms - id->time_ms >= SENT_IDS_MS;
}

const struct sent_id *sent_ids_find(const struct sent_ids *ids, uint64_t key, uint64_t now_ms)
{
    if (ids->count == 0)
        return NULL;
    uint32_t slot = slot_of(ids, key);
    if (ids->slots[slot].at == 0)
        return NULL;
    const struct sent_id *found = &ids->ring[ids->slots[slot].at - 1];
    return is_old(found, now_ms) || found->offset == SENT_IDS_VOID ? NULL : found;
}

void sent_ids_void(struct sent_ids *ids, const struct sent_id *id)
{
    ids->ring[id - ids->ring].offset = SENT_IDS_VOID;
}

void sent_ids_add(struct sent_ids *ids, struct mem *mem, const struct sent_id *id)
{
    while (ids->count > 0 &&
           (ids->count == SENT_IDS_MAX || is_old(&ids->ring[ids->first], id->time_ms)))
        drop_first(ids);
    if (ids->count == ids->capacity)
        grow(ids, mem);
    uint32_t at = ring_index(ids, ids->count);
    ids->ring[at] = *id;
    ids->count++;
    ids->slots[slot_of(ids, id->key)] = (struct sent_slot){ at + 1, tag_of(id->key) };
}

void sent_ids_set_back(struct sent_ids *ids, uint64_t back_ms)
{
    for (uint32_t i = 0; i < ids->count; i++) {
        uint64_t *time_ms = &ids->ring[ring_index(ids, i)].time_ms;

        *time_ms -= u64_min(*time_ms, back_ms);
    }
}

size_t sent_ids_bytes(const struct sent_ids *ids)
{
    return 10 + (size_t)ids->count * SENT_IDS_ENTRY_BYTES;
}

void sent_ids_encode(struct writer *out, const struct sent_ids *ids)
{
    uint64_t time_ms = 0;

    writer_varint(out, ids->count);
    for (uint32_t i = 0; i < ids->count; i++) {
        const struct sent_id *id = &ids->ring[ring_index(ids, i)];

        writer_u64_le(out, id->key);
        writer_varint(out, id->time_ms - time_ms);
        writer_varint(out, id->queue);
        writer_varint(out, id->offset);
        time_ms = id->time_ms;
    }
}

enum status sent_ids_decode(
    struct bytes content, struct mem *mem, uint64_t time_ms, struct sent_ids *ids)
{
    struct reader in = { content };
    struct sent_id id = { 0 };
    uint64_t count;

    ASSERT(ids->count == 0);
    TRY(reader_varint(&in, &count));
    if (count > SENT_IDS_MAX)
        return STATUS_INVALID;
    for (uint64_t i = 0; i < count; i++) {
        uint64_t delta, queue;

        TRY(reader_u64_le(&in, &id.key));
        TRY(reader_varint(&in, &delta));
        TRY(reader_varint(&in, &queue));
        TRY(reader_varint(&in, &id.offset));
        if (delta > time_ms || id.time_ms > time_ms - delta || queue > UINT32_MAX)
            return STATUS_INVALID;
        id.time_ms += delta;
        id.queue = (uint32_t)queue;
        sent_ids_add(ids, mem, &id);
    }
    return reader_left(&in) == 0 && ids->count == count ? STATUS_OK : STATUS_INVALID;
}
