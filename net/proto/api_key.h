/* An API key lets a program use the HTTP API with a role in the cluster. Its text is
 * "tmq_NAME_SECRET". The cluster stores only its digest, in one item for each key:
 *
 *   digest 32 bytes, role u8, created_ms u64, expires_ms u64, name as a blob
 *
 * The answer to META_API_KEYS is a list of these. The payload of API_KEY_CREATE is one of them,
 * whose `expires_ms` is the key's lifetime. That of API_KEY_REVOKE is the name. */
#pragma once

#include "base/reader.h"
#include "base/writer.h"

#define API_KEY_PREFIX         "tmq_"
#define API_KEY_ACTOR          "@key:" /* and the name, in the audit */
#define API_KEY_COUNT_MAX      256u
#define API_KEY_NAME_BYTES_MAX 64u
#define API_KEY_DIGEST_BYTES   32u
#define API_KEY_ENTRY_BYTES    (56 + API_KEY_NAME_BYTES_MAX) /* at most */
#define API_KEY_LIFE_MS_MAX    (UINT64_C(3650) * 86400000u)

/* A role in the whole cluster. Each has the rights of those before it. The numbers are stored. */
enum cluster_role {
    CLUSTER_ROLE_NONE,
    CLUSTER_ROLE_VIEWER,
    CLUSTER_ROLE_OPERATOR, /* the console's password: it cannot create or change instances */
    CLUSTER_ROLE_ADMINISTRATOR,
};

struct api_key {
    uint8_t digest[API_KEY_DIGEST_BYTES]; /* SHA-256 of the key's text */
    uint8_t role;                         /* enum cluster_role */
    uint64_t created_ms;
    uint64_t expires_ms; /* 0: never */
    struct bytes name;
};

const char *api_key_role_name(enum cluster_role role); /* NULL for NONE */
enum cluster_role api_key_role_of(struct bytes name);  /* NONE for any other text */

void api_key_encode(struct writer *out, const struct api_key *key);
MUST_USE enum status api_key_decode(struct reader *in, struct api_key *out);
uint64_t api_key_item(struct bytes name); /* the key of its item */
bool api_key_is_name(struct bytes name);
/* Returns the name in a key's text, or no bytes if the text is no key. */
struct bytes api_key_name_of(const char *text);
