/* How a newcomer gets its certificates, and a member its next ones: tokens, calls, and the payloads
 * of their commands. Little endian; a blob is a varint length and its bytes; decoded slices are
 * borrowed. Calls and answers may grow at their end. A refusal is a meta_answer with a sentence.
 *
 *   newcomer                                   any voter
 *     GREET, over TLS that proves nothing  ->  the CA's certificate
 *     is its SHA-256 that of the token?
 *     ENROL, to a voter of that CA         ->  the leader: spends a use of the token, gives a name
 *                                          <-  certificates
 *   member
 *     CERTIFY, with its certificate        ->  the leader: new dates, if it is time for them
 *
 * A token as people see it is "tide1." and, in base64url:
 *
 *    0 role     u8, enum enrol_role
 *    1 cluster  16 bytes
 *   17 pin      SHA-256 of the CA's certificate (DER)
 *   49 secret   16 bytes
 *   65 crc      u32, CRC-32C of the 65 bytes before: tells a slip in copying from a wrong token */
#pragma once

#include "net/proto/meta_rpc.h"

#define ENROL_DIGEST_BYTES     32
#define ENROL_SECRET_BYTES     16
#define ENROL_TOKEN_TEXT_BYTES 100 /* with its NUL */
#define ENROL_NAME_BYTES_MAX   63
#define ENROL_HOSTS_MAX        16   /* names in a public certificate */
#define ENROL_TEXT_BYTES_MAX   2304 /* a list of hosts, or of voters */
#define ENROL_PEM_BYTES_MAX    4096
#define ENROL_BYTES_MAX        (16u << 10) /* a call or an answer */
#define ENROL_TOKENS_MAX       256
#define ENROL_USES_MAX         1000000u
#define ENROL_TTL_MS_MAX       (366 * 86400000ull)
#define ENROL_LIFE_MS_DEFAULT  (30 * 86400000ull) /* of a certificate */

/* Those of nodes are the numbers of enum meta_role; all are those of enum tls_role. */
enum enrol_role { ENROL_META = 1, ENROL_STORAGE, ENROL_COMPUTE, ENROL_OPERATOR };

const char *enrol_role_name(uint8_t role);   /* "storage"; NULL: it is none */
uint8_t enrol_role_parse(struct bytes name); /* 0: it is none */
/* Letters, digits, '.', '-' and '_'; a letter or a digit first. */
bool enrol_name_is_good(struct bytes name);

/* The id of a newcomer, from the SHA-256 of its key. That of a compute node ends in a mark, by
 * which all can tell that its certificate is good only while the cluster knows it (revoked.h). */
struct uuid enrol_uuid(uint8_t role, const uint8_t digest[ENROL_DIGEST_BYTES]);
bool enrol_uuid_is_marked(struct uuid uuid);

/* ---- tokens ---------------------------------------------------------------------------------- */

struct enrol_token {
    uint8_t role;
    struct uuid cluster;
    uint8_t pin[ENROL_DIGEST_BYTES];
    uint8_t secret[ENROL_SECRET_BYTES];
};

void enrol_token_format(const struct enrol_token *token, char out[ENROL_TOKEN_TEXT_BYTES]);
/* Blanks around it are fine. INVALID: it does not begin like one. CORRUPT: cut, or mistyped. */
MUST_USE enum status enrol_token_parse(struct bytes text, struct enrol_token *out);

/* What the cluster knows of a token: an item of the state, an entry of the answer to META_TOKENS,
 * and the payload of TOKEN_CREATE. */
struct enrol_ticket {
    uint8_t hash[ENROL_DIGEST_BYTES]; /* SHA-256 of the secret */
    uint8_t role;
    bool is_revoked;
    uint32_t uses, used_count;
    uint64_t created_ms, expires_ms;
};
#define ENROL_TICKET_BYTES 58

/* The first 63 bits of a hash or a uuid: the key of its item. People see a token's as "%016llx". */
uint64_t enrol_id(const uint8_t *bytes);
void enrol_ticket_encode(struct writer *out, const struct enrol_ticket *ticket);
MUST_USE enum status enrol_ticket_decode(struct reader *in, struct enrol_ticket *out);

/* ---- calls ----------------------------------------------------------------------------------- */

/* The answer to META_GREET, whose request is a token's pin, or empty. */
struct enrol_greeting {
    struct uuid cluster;
    struct bytes ca; /* PEM: the one with that pin if the cluster ever had it, else the newest */
    uint64_t wall_ms, life_ms;
    bool is_local; /* this voter is reached at a loopback address */
};

/* META_ENROL and META_CERTIFY. The latter needs no secret, name and signature. */
struct enrol_request {
    uint8_t role;
    uint8_t secret[ENROL_SECRET_BYTES];
    struct bytes name;        /* empty: the cluster counts one */
    struct bytes key;         /* DER of the public half */
    struct bytes signature;   /* by that key, of enrol_proof_text() */
    struct bytes certificate; /* PEM of the one that it has; empty: it is new */
    /* For its public port; without a key it gets no certificate for one. */
    struct bytes public_key, public_certificate;
    struct bytes hosts; /* names and addresses, with commas between */
};

/* The answer to both. */
struct enrol_grant {
    struct bytes name;                            /* of META_ENROL alone */
    struct bytes ca;                              /* PEM, as the next two */
    struct bytes certificate, public_certificate; /* empty: keep the one that you have */
    struct bytes voters;                          /* "host:port[,host:port]" */
    uint64_t again_ms;                            /* when to ask for the next ones */
};

#define ENROL_PROOF_BYTES 32
/* What a newcomer signs: so a signature is good for one token, and for nothing else. */
struct bytes enrol_proof_text(const uint8_t *secret, uint8_t out[ENROL_PROOF_BYTES]);

void enrol_greeting_encode(struct writer *out, const struct enrol_greeting *greeting);
MUST_USE enum status enrol_greeting_decode(struct bytes in, struct enrol_greeting *out);
void enrol_request_encode(struct writer *out, const struct enrol_request *request);
MUST_USE enum status enrol_request_decode(struct bytes in, struct enrol_request *out);
void enrol_grant_encode(struct writer *out, const struct enrol_grant *grant);
MUST_USE enum status enrol_grant_decode(struct bytes in, struct enrol_grant *out);

/* ---- the state ------------------------------------------------------------------------------- */

/* Who has spent a use of which token: an item, and the payload of TOKEN_USE. */
struct enrol_member {
    struct uuid node;
    uint8_t role;
    uint8_t hash[ENROL_DIGEST_BYTES];
    uint64_t enrolled_ms;
    struct bytes name;
};
#define ENROL_MEMBER_BYTES_MAX 128

/* The cluster's CA: an item, the payload of AUTHORITY_SET, and the request of META_ADOPT, where the
 * key is not sealed yet. */
struct enrol_authority {
    struct bytes certificate; /* PEM */
    struct bytes key;         /* PEM, sealed; empty in a command: the certificate was renewed */
    struct bytes before;      /* the certificate before that, which tokens may still name */
};

void enrol_member_encode(struct writer *out, const struct enrol_member *member);
MUST_USE enum status enrol_member_decode(struct bytes in, struct enrol_member *out);
void enrol_authority_encode(struct writer *out, const struct enrol_authority *authority);
MUST_USE enum status enrol_authority_decode(struct bytes in, struct enrol_authority *out);
