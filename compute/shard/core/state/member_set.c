/* See member_set.h. */
#include "compute/shard/core/state/member_set.h"

#include "base/array.h"
#include "base/checksum.h"

#define CAPACITY_FIRST 16u
#define SEATS_BYTES    (MEMBER_SEATS_MAX * sizeof(struct member_set_seat))

static int compare(const struct member_claim *claim, const struct record_claim *key)
{
    if (claim->group.value != key->group.value)
        return claim->group.value < key->group.value ? -1 : 1;
    if (claim->topic.value != key->topic.value)
        return claim->topic.value < key->topic.value ? -1 : 1;
    if (member_set_is_lock(claim))
        return (claim->queue > key->queue) - (claim->queue < key->queue);
    return member_compare(claim->client, key->client);
}

uint32_t member_set_index(const struct member_set *set, const struct record_claim *key)
{
    return BISECT(i, 0, set->count, compare(set->at[i], key) < 0);
}

struct member_claim *member_set_find(const struct member_set *set, const struct record_claim *key)
{
    uint32_t index = member_set_index(set, key);

    return index < set->count && compare(set->at[index], key) == 0 ? set->at[index] : NULL;
}

size_t member_set_claim_bytes(const struct record_claim *record)
{
    return sizeof(struct member_claim) + (record->topic.value == 0 ? SEATS_BYTES : 0) +
           record->client.size_bytes + record->description.size_bytes;
}

static size_t bytes_of(const struct member_claim *claim)
{
    const struct record_claim record = member_set_record(claim);

    return member_set_claim_bytes(&record);
}

static void destroy_claim(struct mem *mem, struct member_claim *claim)
{
    mem_free(mem, claim->seats);
    mem_free(mem, claim->texts);
    mem_free(mem, claim);
}

void member_set_deinit(struct member_set *set, struct mem *mem)
{
    for (uint32_t i = 0; i < set->count; i++)
        destroy_claim(mem, set->at[i]);
    mem_free(mem, set->at);
    *set = (struct member_set){ 0 };
}

static struct member_claim *insert(
    struct member_set *set, struct mem *mem, uint32_t index, const struct record_claim *record)
{
    struct member_claim *claim = (struct member_claim *)mem_alloc(mem, sizeof(*claim));

    ARRAY_GROW(mem, set->at, set->count, set->capacity, CAPACITY_FIRST);
    ARRAY_OPEN(set->at, set->count, index);
    set->at[index] = claim;
    claim->group = record->group;
    claim->topic = record->topic;
    claim->queue = record->queue;
    if (!member_set_is_lock(claim))
        claim->seats = (struct member_set_seat *)mem_alloc(mem, SEATS_BYTES);
    set->memory_bytes += bytes_of(claim);
    return claim;
}

static void remove_at(struct member_set *set, struct mem *mem, uint32_t index)
{
    set->memory_bytes -= bytes_of(set->at[index]);
    destroy_claim(mem, set->at[index]);
    set->count--;
    memmove(
        set->at + index, set->at + index + 1, (set->count - index) * sizeof(struct member_claim *));
}

static enum status set_texts(struct member_set *set, struct mem *mem, struct member_claim *claim,
    const struct record_claim *record)
{
    size_t size_bytes = record->client.size_bytes + record->description.size_bytes;
    struct writer out = writer_make(mem_alloc(mem, size_bytes), size_bytes);

    writer_bytes(&out, record->client);
    writer_bytes(&out, record->description);
    set->memory_bytes -= bytes_of(claim);
    mem_free(mem, claim->texts);
    claim->texts = out.base;
    claim->client = bytes_make(out.base, record->client.size_bytes);
    claim->encoded = bytes_after(writer_slice(&out), record->client.size_bytes);
    claim->hash = checksum_xxh3(writer_slice(&out));
    set->memory_bytes += bytes_of(claim);
    return member_set_is_lock(claim)
               ? STATUS_OK
               : member_description_decode(claim->encoded, &claim->description);
}

enum status member_set_fold(
    struct member_set *set, struct mem *mem, const struct record_claim *record)
{
    uint32_t index = member_set_index(set, record);
    bool exists = index < set->count && compare(set->at[index], record) == 0;
    struct bytes value = record->topic.value != 0 ? record->client : record->description;

    if (value.size_bytes == 0) {
        if (exists)
            remove_at(set, mem, index);
        return STATUS_OK;
    }
    struct member_claim *claim = exists ? set->at[index] : insert(set, mem, index, record);
    claim->stated_in = set->checkpoint_count;
    if (bytes_equal(claim->client, record->client) &&
        bytes_equal(claim->encoded, record->description))
        return STATUS_OK;
    if (set_texts(set, mem, claim, record) == STATUS_OK)
        return STATUS_OK;
    remove_at(set, mem, index);
    return STATUS_CORRUPT;
}
