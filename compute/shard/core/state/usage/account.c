/* See account.h. */
#include "compute/shard/core/state/usage/account.h"

#include "base/array.h"
#include "base/assert.h"
#include "base/checksum.h"

#define CAPACITY_FIRST 4u

static_assert((int)RECORD_SKIP_EXPIRED == (int)LOSS_RETENTION, "a kind is a cause");
static_assert((int)RECORD_SKIP_PURGED == (int)LOSS_PURGE, "a kind is a cause");
static_assert((int)RECORD_SKIP_RESET == (int)LOSS_RESET, "a kind is a cause");

void account_deinit_all(struct accounts *accounts, struct mem *mem)
{
    mem_free(mem, accounts->at);
    *accounts = (struct accounts){ 0 };
}

uint32_t account_index(
    const struct accounts *accounts, struct topic_id topic, struct group_id group)
{
    return BISECT(i, 0, accounts->count,
        accounts->at[i].topic.value < topic.value ||
            (accounts->at[i].topic.value == topic.value &&
                accounts->at[i].group.value < group.value));
}

struct account *account_find(
    const struct accounts *accounts, struct topic_id topic, struct group_id group)
{
    uint32_t i = account_index(accounts, topic, group);
    bool is_found = i < accounts->count && accounts->at[i].topic.value == topic.value &&
                    accounts->at[i].group.value == group.value;

    return is_found ? &accounts->at[i] : NULL;
}

static struct account *account_make(
    struct accounts *accounts, struct mem *mem, struct topic_id topic, struct group_id group)
{
    struct account *found = account_find(accounts, topic, group);

    if (found != NULL)
        return found;
    uint32_t i = account_index(accounts, topic, group);
    ARRAY_GROW(mem, accounts->at, accounts->count, accounts->capacity, CAPACITY_FIRST);
    ARRAY_OPEN(accounts->at, accounts->count, i);
    accounts->at[i] = (struct account){ .topic = topic, .group = group };
    return &accounts->at[i];
}

struct loss_row account_row(const struct account *account, uint64_t now_ms)
{
    struct loss_row row = {
        .topic = account->topic, .group = account->group, .traits = account->traits
    };

    for (unsigned cause = 0; cause < LOSS_CAUSES; cause++) {
        if (account->by[cause].count > 0)
            row.by[cause] = (struct loss_count){ .count = account->by[cause].count,
                .is_bound = account->bounds >> cause & 1,
                .age_ms = now_ms - u64_min(now_ms, account->by[cause].last_ms) };
    }
    return row;
}

void account_encode(struct writer *out, const struct account *account)
{
    writer_varint(out, account->topic.value);
    writer_varint(out, account->group.value);
    writer_varint(out, account->traits);
    writer_varint(out, account->bounds);
    for (unsigned cause = 0; cause < LOSS_CAUSES; cause++) {
        writer_varint(out, account->by[cause].count);
        writer_varint(out, account->by[cause].told);
        writer_varint(out, account->by[cause].last_ms);
    }
}

static enum status account_decode(struct reader *in, struct account *out)
{
    TRY(reader_varint(in, &out->topic.value));
    TRY(reader_varint(in, &out->group.value));
    TRY(reader_varint(in, &out->traits));
    TRY(reader_varint(in, &out->bounds));
    for (unsigned cause = 0; cause < LOSS_CAUSES; cause++) {
        TRY(reader_varint(in, &out->by[cause].count));
        TRY(reader_varint(in, &out->by[cause].told));
        TRY(reader_varint(in, &out->by[cause].last_ms));
        if (out->by[cause].told > out->by[cause].count)
            return STATUS_INVALID;
    }
    bool is_valid = out->topic.value != 0 && out->group.value != 0 &&
                    out->traits <= LOSS_TRAITS_ALL && out->bounds < 1u << LOSS_CAUSES;
    return is_valid ? STATUS_OK : STATUS_INVALID;
}

enum status account_fold(struct accounts *accounts, struct mem *mem, struct bytes content)
{
    struct reader in = { content };

    while (reader_left(&in) > 0) {
        struct account read;

        TRY(account_decode(&in, &read));
        struct account *account = account_make(accounts, mem, read.topic, read.group);
        read.quiet_until_ms = account->quiet_until_ms;
        *account = read;
        for (unsigned cause = 0; cause < LOSS_CAUSES; cause++) {
            accounts->has_losses |= read.by[cause].count > 0;
            accounts->has_untold |= read.by[cause].count > read.by[cause].told;
        }
    }
    return STATUS_OK;
}

void account_add_loss(
    struct accounts *accounts, struct mem *mem, const struct record_skip *skip, uint64_t time_ms)
{
    if (skip->count == 0)
        return;
    ASSERT(skip->kind < LOSS_CAUSES); /* the codec has checked it */
    struct account *account = account_make(accounts, mem, skip->topic, skip->group);
    account->by[skip->kind].count += u64_min(skip->count, ~account->by[skip->kind].count);
    account->by[skip->kind].last_ms = time_ms;
    if ((skip->flags & RECORD_SKIP_IS_BOUND) != 0)
        account->bounds |= 1u << skip->kind;
    accounts->has_losses = accounts->has_untold = true;
}

void account_forget(struct accounts *accounts, struct topic_id topic, struct group_id group)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < accounts->count; i++) {
        const struct account *account = &accounts->at[i];

        if ((topic.value != 0 && account->topic.value != topic.value) ||
            (group.value != 0 && account->group.value != group.value))
            accounts->at[kept++] = *account;
    }
    accounts->count = kept;
}

void account_set_back(struct accounts *accounts, uint64_t time_ms)
{
    for (uint32_t i = 0; i < accounts->count; i++) {
        struct account *account = &accounts->at[i];

        account->quiet_until_ms = 0;
        for (unsigned cause = 0; cause < LOSS_CAUSES; cause++)
            account->by[cause].last_ms = u64_min(account->by[cause].last_ms, time_ms);
    }
}

uint64_t account_hash(const struct accounts *accounts, uint64_t hash)
{
    for (uint32_t i = 0; i < accounts->count; i++) {
        uint8_t bytes[ACCOUNT_BYTES_MAX];
        struct writer out = writer_make(bytes, sizeof(bytes));

        account_encode(&out, &accounts->at[i]);
        hash = checksum_xxh3_seeded(writer_slice(&out), hash);
    }
    return hash;
}
