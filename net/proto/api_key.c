/* See api_key.h. */
#include "net/proto/api_key.h"

#include <string.h>

#include "base/checksum.h"

static const char *const role_names[] = { [CLUSTER_ROLE_VIEWER] = "viewer",
    [CLUSTER_ROLE_OPERATOR] = "operator",
    [CLUSTER_ROLE_ADMINISTRATOR] = "administrator" };

const char *api_key_role_name(enum cluster_role role)
{
    return (unsigned)role < ARRAY_COUNT(role_names) ? role_names[role] : NULL;
}

enum cluster_role api_key_role_of(struct bytes name)
{
    for (unsigned role = CLUSTER_ROLE_VIEWER; role < ARRAY_COUNT(role_names); role++) {
        if (bytes_equal_text(name, role_names[role]))
            return (enum cluster_role)role;
    }
    return CLUSTER_ROLE_NONE;
}

void api_key_encode(struct writer *out, const struct api_key *key)
{
    writer_copy(out, key->digest, sizeof(key->digest));
    writer_u8(out, key->role);
    writer_u64_le(out, key->created_ms);
    writer_u64_le(out, key->expires_ms);
    writer_blob(out, key->name);
}

enum status api_key_decode(struct reader *in, struct api_key *out)
{
    struct api_key key;

    TRY(reader_copy(in, key.digest, sizeof(key.digest)));
    TRY(reader_u8(in, &key.role));
    TRY(reader_u64_le(in, &key.created_ms));
    TRY(reader_u64_le(in, &key.expires_ms));
    TRY(reader_blob(in, API_KEY_NAME_BYTES_MAX, &key.name));
    if (key.role != CLUSTER_ROLE_VIEWER && key.role != CLUSTER_ROLE_ADMINISTRATOR)
        return STATUS_INVALID;
    *out = key;
    return STATUS_OK;
}

uint64_t api_key_item(struct bytes name)
{
    return checksum_xxh3_seeded(name, 0) >> 2;
}

bool api_key_is_name(struct bytes name)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._";

    for (size_t i = 0; i < name.size_bytes; i++) {
        if (memchr(allowed, name.base[i], sizeof(allowed) - 1) == NULL)
            return false;
    }
    return name.size_bytes > 0 && name.size_bytes <= API_KEY_NAME_BYTES_MAX;
}

struct bytes api_key_name_of(const char *text)
{
    if (strncmp(text, API_KEY_PREFIX, strlen(API_KEY_PREFIX)) != 0)
        return BYTES_NONE;
    text += strlen(API_KEY_PREFIX);
    const char *end = strrchr(text, '_');
    struct bytes name = end == NULL ? BYTES_NONE : bytes_make(text, (size_t)(end - text));
    return api_key_is_name(name) ? name : BYTES_NONE;
}
