/* The settings of a cluster's bucket, and the calls in which storage nodes report on it. The
 * settings name a file with the credentials, so the metadata holds no secret of the bucket. All
 * layouts are little endian. */
#pragma once

#include "base/reader.h"
#include "base/writer.h"

#define BUCKET_TEXT_BYTES     256u /* with the terminator */
#define BUCKET_SETTINGS_BYTES 1900u
#define BUCKET_REASON_BYTES   400u
#define BUCKET_RATE_MIN       KIB(64)

enum bucket_style { BUCKET_STYLE_PATH, BUCKET_STYLE_VIRTUAL_HOST };
enum bucket_encryption { BUCKET_ENCRYPTION_DEFAULT, BUCKET_ENCRYPTION_S3, BUCKET_ENCRYPTION_KMS };

struct bucket_settings {
    char url[BUCKET_TEXT_BYTES]; /* http[s]://HOST[:PORT]/BUCKET[/PREFIX], in both styles */
    char region[BUCKET_TEXT_BYTES];
    char credentials_file[BUCKET_TEXT_BYTES]; /* an absolute path on each storage node */
    char profile[BUCKET_TEXT_BYTES];          /* a section of that file */
    char ca_file[BUCKET_TEXT_BYTES];          /* empty: the system's authorities */
    char kms_key[BUCKET_TEXT_BYTES];          /* empty: the bucket's own key */
    uint8_t style;                            /* enum bucket_style */
    uint8_t encryption;                       /* enum bucket_encryption */
    uint64_t keep_local_ms;
    uint64_t grace_ms;   /* how long an object stays after it is no longer needed */
    uint64_t generation; /* random and not 0; the bucket's owner marker must have the same */
    /* These need format 22. They are encoded only if one of them is set. */
    char proxy[BUCKET_TEXT_BYTES]; /* http://HOST:PORT, or empty */
    uint64_t within_ms;            /* the age that the newest restore point may reach; 0: any */
    uint64_t upload_rate;          /* bytes a second of each node; 0: no limit */
};

/* The parts of a URL. They are borrowed from it. */
struct bucket_url {
    bool is_tls;
    struct bytes authority; /* HOST[:PORT] */
    struct bytes name;
    struct bytes prefix; /* without a slash at either end; may be empty */
};

/* These three return NULL, or a sentence that says what is wrong and repeats none of the input. */
const char *bucket_proxy_check(const char *text);
const char *bucket_url_parse(const char *text, struct bucket_url *out);
const char *bucket_settings_check(const struct bucket_settings *settings);
/* Returns the lowest format of a cluster that can have these valid settings. */
uint32_t bucket_settings_format(const struct bucket_settings *settings);

#define BUCKET_DAY_SECONDS UINT64_C(86400)
#define BUCKET_RULES_TEXT  "A lifecycle rule of the bucket"
/* Describes the earlier of the two rules, beginning with that text. Without one, `out` is empty. */
void bucket_rules_text(uint64_t expiry_days, uint64_t archive_days, char out[BUCKET_REASON_BYTES]);

void bucket_settings_encode(struct writer *out, const struct bucket_settings *settings);
/* INVALID also if bucket_settings_check() fails. */
MUST_USE enum status bucket_settings_decode(struct bytes in, struct bucket_settings *out);

/* X(NAME, name in JSON and logs). The order is part of the wire format. */
#define BUCKET_FAULTS(X)                                                                           \
    X(NONE, "none")                                                                                \
    X(UNREACHABLE, "unreachable") /* no connection, or a timeout */                                \
    X(TLS, "tls")                                                                                  \
    X(THROTTLED, "throttled")                                                                      \
    X(SERVER, "server-error") /* also a response that is not S3's, and any other refusal */        \
    X(CREDENTIALS_FILE, "credentials-file")                                                        \
    X(CREDENTIALS, "wrong-credentials")                                                            \
    X(DENIED, "access-denied")                                                                     \
    X(CLOCK, "wrong-clock")                                                                        \
    X(REGION, "wrong-region") /* also a redirect */                                                \
    X(NO_BUCKET, "missing-bucket")                                                                 \
    X(NO_LIBRARY, "missing-libcurl")                                                               \
    X(NO_MARKER, "missing-marker")                                                                 \
    X(OTHER_CLUSTER, "other-cluster")                                                              \
    X(OTHER_GENERATION, "other-generation")                                                        \
    X(NOT_SET, "not-set") /* segments are in a bucket that the metadata has forgotten */

enum bucket_fault {
#define X(NAME, name) BUCKET_FAULT_##NAME,
    BUCKET_FAULTS(X)
#undef X
        BUCKET_FAULT_COUNT
};

const char *bucket_fault_name(enum bucket_fault fault);

struct bucket_outcome {
    enum bucket_fault fault;
    char reason[BUCKET_REASON_BYTES]; /* printable ASCII with the remedy, and without secrets */
};
#define BUCKET_OUTCOME_BYTES (BUCKET_REASON_BYTES + 4)

void bucket_outcome_encode(struct writer *out, const struct bucket_outcome *outcome);
MUST_USE enum status bucket_outcome_decode(struct bytes in, struct bucket_outcome *out);

/* An operator's calls to a storage node. Each response is a bucket_outcome. */
enum bucket_method {
    /* Takes settings, and writes, reads, lists and deletes an object with them. NO_MARKER and
     * OTHER_GENERATION mean that all of this works, and that the prefix can be claimed. After
     * a success, the reason may be a warning from bucket_rules_text(). */
    BUCKET_PROBE = 0x0240,
    BUCKET_CLAIM = 0x0241, /* does the same, and then writes the owner marker */
    BUCKET_STATE = 0x0242, /* takes nothing, and tells how the cluster's bucket works now */
};
