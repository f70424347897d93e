/* See raft_voters.h. */
#include "meta/raft/raft_voters.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/reader.h"
#include "base/text.h"
#include "meta/raft/raft_private.h"

static MUST_USE enum status voters_add(struct raft_voters *voters, uint64_t id,
    struct bytes address, struct uuid disk, bool is_standby)
{
    char host[ENV_HOST_BYTES_MAX];
    uint16_t port;
    uint32_t at = voters->count;

    if (id == 0 || voters->count == RAFT_VOTERS_MAX || raft_voters_find(voters, id) != NULL)
        return STATUS_INVALID;
    TRY(text_parse_address(address, host, sizeof(host), &port));
    while (at > 0 && voters->list[at - 1].id > id)
        at--;
    memmove(
        &voters->list[at + 1], &voters->list[at], (voters->count - at) * sizeof(struct raft_voter));
    memset(&voters->list[at], 0, sizeof(struct raft_voter));
    voters->list[at].id = id;
    voters->list[at].disk = disk;
    voters->list[at].is_standby = is_standby;
    if (!text_copy(voters->list[at].address, RAFT_VOTERS_ADDRESS_BYTES, address))
        return STATUS_INVALID;
    voters->count++;
    return STATUS_OK;
}

static struct bytes until(struct bytes *text, char mark)
{
    const uint8_t *found =
        text->size_bytes == 0 ? NULL : (const uint8_t *)memchr(text->base, mark, text->size_bytes);
    size_t length = found == NULL ? text->size_bytes : (size_t)(found - text->base);
    struct bytes head = bytes_make(text->base, length);

    *text = found == NULL ? BYTES_NONE : bytes_make(found + 1, text->size_bytes - length - 1);
    return head;
}

enum status raft_voters_parse(struct bytes text, struct raft_voters *out)
{
    static const struct uuid none = { { 0 } };
    struct raft_voters voters = { .count = 0 };

    if (text.size_bytes > 0 && text.base[text.size_bytes - 1] == ',')
        return STATUS_INVALID;
    while (text.size_bytes > 0) {
        struct bytes address = until(&text, ',');
        struct bytes number = until(&address, '@');
        uint64_t id;

        TRY(text_parse_u64(number, &id));
        TRY(voters_add(&voters, id, address, none, false));
    }
    *out = voters;
    return STATUS_OK;
}

enum status raft_voters_read(struct bytes configuration, struct raft_voters *out)
{
    struct reader in = { configuration };
    struct raft_voters voters = { .count = 0 };
    uint8_t version, role;
    uint64_t count, id;

    TRY(reader_u8(&in, &version));
    TRY(reader_u64_le(&in, &count));
    for (uint64_t i = 0; i < count; i++) {
        struct uuid disk = { { 0 } };
        struct bytes skipped, address;

        TRY(reader_u64_le(&in, &id));
        address = in.rest;
        const uint8_t *end = address.size_bytes == 0
                                 ? NULL
                                 : (const uint8_t *)memchr(address.base, 0, address.size_bytes);
        if (end == NULL)
            return STATUS_INVALID;
        TRY(reader_bytes(&in, (size_t)(end - address.base) + 1, &skipped));
        TRY(reader_u8(&in, &role));
        address.size_bytes = (size_t)(end - address.base);
        struct bytes place = until(&address, '/');
        if (address.size_bytes > 0 &&
            text_parse_hex(address, disk.bytes, sizeof(disk.bytes)) != STATUS_OK)
            return STATUS_INVALID;
        TRY(voters_add(&voters, id, place, disk, role != RAFT_VOTER));
    }
    *out = voters;
    return STATUS_OK;
}

void raft_voters_address(const struct raft_voter *voter, char *out, size_t out_bytes)
{
    char disk[TEXT_UUID_BYTES];

    text_hex(voter->disk.bytes, sizeof(voter->disk.bytes), false, disk);
    bool fits = text_format(out, out_bytes, "%s/%s", voter->address, disk);
    ASSERT(fits);
}

struct raft_voter *raft_voters_find(struct raft_voters *voters, uint64_t id)
{
    for (uint32_t i = 0; i < voters->count; i++) {
        if (voters->list[i].id == id)
            return &voters->list[i];
    }
    return NULL;
}

const struct raft_voter *raft_voters_of_disk(const struct raft_voters *voters, struct uuid disk)
{
    for (uint32_t i = 0; i < voters->count && !uuid_is_zero(disk); i++) {
        if (uuid_equal(voters->list[i].disk, disk))
            return &voters->list[i];
    }
    return NULL;
}

uint32_t raft_voters_voting_count(const struct raft_voters *voters)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < voters->count; i++)
        count += !voters->list[i].is_standby;
    return count;
}

uint64_t raft_voters_digest(const struct raft_voters *voters)
{
    uint64_t digest = voters->count;

    for (uint32_t i = 0; i < voters->count; i++)
        digest = checksum_xxh3_seeded(
            bytes_from_text(voters->list[i].address), digest ^ voters->list[i].id);
    return digest;
}
