/* See own_users.h. */
#include "net/proto/own_users.h"

#include "base/assert.h"
#include "base/checksum.h"

struct entry {
    uint64_t key;
    struct own_users_version version;
};
static_assert(sizeof(struct entry) == OWN_USERS_ENTRY_BYTES, "an entry is stored as it lies");

struct own_users_version own_users_version_of(const struct meta_user *user)
{
    const uint64_t secret[] = { user->created_ms, user->rotated_ms };
    const uint64_t rights[] = { checksum_xxh3(user->networks), checksum_xxh3(user->rules),
        user->enabled, user->is_admin + 2u * user->role, user->is_restricted };

    return (struct own_users_version){
        .secret = (uint32_t)checksum_xxh3(bytes_make(secret, sizeof(secret))) | 1,
        .rights = (uint32_t)checksum_xxh3(bytes_make(rights, sizeof(rights))) | 1,
    };
}

uint8_t own_users_flags(struct bytes list)
{
    return list.size_bytes > 0 ? list.base[0] : 0;
}

static bool entry_get(struct bytes list, size_t index, struct entry *out)
{
    size_t position = 1 + index * sizeof(*out);

    if (position + sizeof(*out) > list.size_bytes)
        return false;
    memcpy(out, list.base + position, sizeof(*out));
    return true;
}

bool own_users_find(struct bytes list, struct bytes access_key, struct own_users_version *out)
{
    uint64_t key = checksum_xxh3(access_key);
    struct entry entry;

    for (size_t i = 0; entry_get(list, i, &entry); i++) {
        if (entry.key == key) {
            *out = entry.version;
            return true;
        }
    }
    return false;
}

/* Writes the flags and all entries but that of `left_out`, which may be NULL. */
static struct writer rewrite(
    struct bytes list, uint8_t flags, const uint64_t *left_out, uint8_t *memory)
{
    struct writer out = writer_make(memory, META_OWN_USERS_BYTES_MAX);
    struct entry entry;

    ASSERT(list.base != memory);
    writer_u8(&out, own_users_flags(list) | flags);
    for (size_t i = 0; entry_get(list, i, &entry); i++) {
        if (left_out == NULL || entry.key != *left_out)
            writer_copy(&out, &entry, sizeof(entry));
    }
    ASSERT(!out.failed); /* the decoder of rows has the same limit */
    return out;
}

struct bytes own_users_set_flags(
    struct bytes list, uint8_t flags, uint8_t memory[META_OWN_USERS_BYTES_MAX])
{
    ASSERT(flags != 0);
    struct writer out = rewrite(list, flags, NULL, memory);

    return writer_slice(&out);
}

struct bytes own_users_add(struct bytes list, struct bytes access_key,
    struct own_users_version version, uint8_t memory[META_OWN_USERS_BYTES_MAX])
{
    struct entry entry = { checksum_xxh3(access_key), version }, last;
    struct writer out = rewrite(list, 0, NULL, memory);

    if (own_users_find(list, access_key, &version))
        return writer_slice(&out);
    if (entry_get(list, OWN_USERS_MAX - 1, &last))
        return own_users_set_flags(list, OWN_USERS_PARTIAL, memory);
    writer_copy(&out, &entry, sizeof(entry));
    ASSERT(!out.failed);
    return writer_slice(&out);
}

struct bytes own_users_remove(
    struct bytes list, struct bytes access_key, uint8_t memory[META_OWN_USERS_BYTES_MAX])
{
    uint64_t key = checksum_xxh3(access_key);
    struct writer out = rewrite(list, 0, &key, memory);

    return out.used_bytes == 1 && memory[0] == 0 ? BYTES_NONE : writer_slice(&out);
}
