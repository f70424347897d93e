/* A question or an order for the shards of an instance, each at its owner. ask.def has the verbs.
 * A verb's request and answer are bytes in a layout of its own, which nothing on the way reads.
 *
 *   tidectl (admin_ask.h) --ASK_OPERATOR--> any compute node (compute/admin/ask_service.h)
 *   that node, or a gateway --compute/router/ask_all.h--> each shard's owner
 *   the owner --compute/shard/core/core_ask.h--> the verb's function
 *
 *   ASK_OPERATOR  instance u64, shard u32, verb u16, is_sequel u8, subject blob, detail blob,
 *                 request blob, and from FORMAT_CONSOLE on [actor blob, not empty]
 *                 answer: for each shard its number u32, status u16, answer blob. Little endian */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/format.h"
#include "net/proto/ids.h"
#include "net/proto/limits.h"

#define ASK_FORMAT   FORMAT_TYPES
#define ASK_OPERATOR 0x0329

#define ASK_EVERY_SHARD       UINT32_MAX
#define ASK_REQUEST_BYTES_MAX (256u << 10)
#define ASK_APPEND_BYTES_MAX  BLOCK_RAW_BYTES_MAX /* of a request of ASK_MIRROR_APPEND */
#define ASK_ANSWER_BYTES_MAX  (6u << 20)          /* of one shard: the largest message fits */
#define ASK_ANSWERS_BYTES_MAX (24u << 20)         /* of all */
#define ASK_DETAIL_BYTES_MAX  1024u
#define ASK_AUDIT_BASE        2000u /* + the verb: the type of an order's record in the audit */

enum ask_verb {
#define ASK(number, NAME, name, manner) ASK_##NAME = number,
#include "net/proto/ask.def"
#undef ASK
};

enum ask_manner { ASK_UNKNOWN, ASK_QUESTION, ASK_ORDER, ASK_REPEATABLE, ASK_POLL };

/* What the audit says of an order. Slices are borrowed. */
struct ask_note {
    struct bytes subject; /* "billing"; an operator's order has one */
    struct bytes detail;  /* "topic=orders to=earliest" */
    bool is_sequel; /* a further page of the order before, with the same texts: no new record */
};

struct ask_request {
    struct instance_id instance;
    uint32_t shard; /* its number in the instance, or ASK_EVERY_SHARD */
    uint16_t verb;
    struct ask_note note;
    struct bytes bytes; /* borrowed */
    struct bytes actor; /* the console's user, for the audit; only a voter names one. Borrowed */
};

/* One shard's outcome. Besides the verb's own: UNAVAILABLE (it found no owner in time; nothing
 * happened), the uncertain ones, and TOO_LARGE (the answers before it took all space; ask it
 * alone). */
struct ask_answer {
    uint32_t shard; /* its number */
    enum status status;
    struct bytes bytes; /* borrowed; may come with a refusal too */
};

enum ask_manner ask_manner(uint16_t verb);
const char *ask_name(uint16_t verb); /* "unknown" for one of a later version */
/* The limit of the `bytes` of a request with this verb. */
size_t ask_request_bytes_max(uint16_t verb);

size_t ask_request_bytes(const struct ask_request *request); /* upper bound */
void ask_request_encode(struct writer *out, const struct ask_request *request);
MUST_USE enum status ask_request_decode(struct bytes in, struct ask_request *out);
size_t ask_answer_bytes(const struct ask_answer *answer); /* upper bound */
void ask_answer_encode(struct writer *out, const struct ask_answer *answer);
/* END: there is no further one. */
MUST_USE enum status ask_answer_next(struct reader *in, struct ask_answer *out);
