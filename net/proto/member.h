/* The members of classic consumer groups, and their queue locks, as ask.def's verbs carry them.
 * A group's members are in its home shard. A lock is in the shard of its queue.
 *
 * A member is a client id with a description. A seat is one connection through which the member is
 * present: a compute node, and the client's address there. Numbers are little endian.
 *
 *   description        language u8, version u32, is_broadcast u8, type u8, start u8, subscriptions
 *   subscription       topic blob, is_sql u8, expression blob. They are sorted by topic. A
 *                      namespace is the expression of a first one, for MEMBER_NAMESPACE_TOPIC
 *   news               group u64, version u64, flags u8, client blob
 *
 *   ASK_MEMBER_JOIN    group u64, node uuid, address blob, client blob, is_final u8, description
 *                      blob. Answer: news. TOO_LARGE: the group or the shard is at its limit
 *   ASK_MEMBER_LEAVE   the same, with an empty description. Answer: news
 *   ASK_MEMBER_RENEW   node uuid, and for each group: group u64, version u64, count u32, and so
 *                      many times a client blob and an address blob. Answer: news of the groups
 *                      that have any. NOT_FOUND: none has. From format 16 on, a zero byte precedes
 *                      the client of a seat that was active since the last renewal
 *   ASK_MEMBER_LIST    group u64, detail u8, topic blob. Answer, sorted by client: client blob,
 *                      description blob, is_duplicate u8, count u8, and so many times node uuid,
 *                      address blob, age_ms u32
 *   ASK_LOCK_TAKE      group u64, asked_ms u64, client blob, and for each queue: topic u64, queue
 *                      u32. Answer: is_granted u8 for each. TOO_LARGE: the shard is at its limit
 *   ASK_LOCK_RELEASE   the same. Answer: is_released u8 for each
 *   ASK_LOCK_LIST      group u64. Answer: topic u64, queue u32, left_ms u32, client blob for each
 *   ASK_CACHE_CHECK    for each queue: group u64, topic u64, queue u32, and the first offset that a
 *                      consumer has cached, u64. Answer: the same for each cache that a reset or a
 *                      purge has outdated, with the offset where the consumer should continue
 *
 *   MEMBER_TELL        from one compute node to the others: news. The answer is empty */
#pragma once

#include "base/arena.h"
#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/ids.h"
#include "net/proto/limits.h"

#define MEMBER_TELL 0x0340

#define MEMBER_RENEW_MS  5000u  /* a gateway names its members so often */
#define MEMBER_CLOSED_MS 12000u /* after a close, another seat must name the member within this */
#define MEMBER_SILENT_MS 40000u /* a member that no gateway names leaves after this time */
#define MEMBER_LOCK_MS   60000u /* a lock that is not renewed ends after this time */

#define MEMBER_GROUP_MAX             10000u /* members of one group */
#define MEMBER_SEATS_MAX             4u     /* of one member; a further one replaces an idle one */
#define MEMBER_CLIENT_BYTES_MAX      NAME_BYTES_MAX
#define MEMBER_ADDRESS_BYTES_MAX     55u
#define MEMBER_DESCRIPTION_BYTES_MAX (96u << 10)
#define MEMBER_LOCK_QUEUES_MAX       16384u /* in one request */

/* ---- descriptions ---------------------------------------------------------------------------- */

/* Both have the ordinals of the classic protocol. */
enum member_type { MEMBER_PULLS, MEMBER_PUSHED, MEMBER_POPS, MEMBER_TYPE_COUNT };
enum member_start {
    MEMBER_START_LAST = 0, /* 1 to 3 are deprecated, and clients treat them like this one */
    MEMBER_START_FIRST = 4,
    MEMBER_START_TIMESTAMP = 5,
    MEMBER_START_COUNT,
};

/* Return the protocol's names, such as "CONSUME_PASSIVELY" and "CONSUME_FROM_LAST_OFFSET".
 * Precondition: the value is below its count. */
const char *member_type_name(uint8_t type);
const char *member_start_name(uint8_t start);
/* Returns the protocol's name, such as "JAVA". */
const char *member_language_name(uint8_t language);

#define MEMBER_VERSION_TEXT_BYTES 16

/* Writes the RocketMQ release that a version number stands for, such as "4.9.3". The text is empty
 * for a number before 4.0.0. */
void member_version_text(uint32_t version, char out[MEMBER_VERSION_TEXT_BYTES]);

struct member_subscription {
    struct bytes topic; /* its name */
    bool is_sql;
    struct bytes expression;
};

struct member_description {
    uint8_t language; /* as in the client's frames, like `version` */
    uint32_t version;
    bool is_broadcast;
    uint8_t type, start;
    struct bytes subscriptions; /* encoded; read them with member_subscription_next() */
    struct bytes namespace_v2;  /* as the client has set it, or empty; it separates nothing */
};

/* No topic has a control character. Versions before FORMAT_LOSSES take this for a subscription. */
#define MEMBER_NAMESPACE_TOPIC "\001namespace"

#define MEMBER_DESCRIPTION_HEAD_BYTES   8u
#define MEMBER_SUBSCRIPTION_EXTRA_BYTES 8u /* besides the two texts, at most */

/* Returns the exact size. Precondition: the namespace has at most NAME_BYTES_MAX. */
size_t member_description_bytes(const struct member_description *description);
/* Further subscriptions may be encoded behind it. */
void member_description_encode(struct writer *out, const struct member_description *description);
/* Also checks the subscriptions. */
MUST_USE enum status member_description_decode(struct bytes in, struct member_description *out);
void member_subscription_encode(struct writer *out, const struct member_subscription *subscription);
/* Returns END behind the last one. */
MUST_USE enum status member_subscription_next(struct reader *in, struct member_subscription *out);
/* Returns false if the topic is not subscribed. `index` may be NULL. */
MUST_USE bool member_subscription_find(struct bytes subscriptions, struct bytes topic,
    struct member_subscription *out, uint32_t *index);
/* The order of client ids and of topic names. */
int member_compare(struct bytes a, struct bytes b);

/* ---- joining and leaving --------------------------------------------------------------------- */

struct member_change {
    struct group_id group;
    struct uuid node;
    struct bytes address, client;
    bool is_final;            /* the member leaves, although it may have other seats */
    struct bytes description; /* encoded */
};

size_t member_change_bytes(const struct member_change *change); /* upper bound */
void member_change_encode(struct writer *out, const struct member_change *change);
MUST_USE enum status member_change_decode(struct bytes in, struct member_change *out);

#define MEMBER_NEWS_CHANGED    1u  /* the members should divide the queues again */
#define MEMBER_NEWS_DIFFER     2u  /* their subscriptions have begun to differ */
#define MEMBER_NEWS_DUPLICATE  4u  /* `client` has begun to be used by several consumers */
#define MEMBER_NEWS_PROBE      8u  /* it may be, so its seats should prompt it to become active */
#define MEMBER_NEWS_NAMESPACES 16u /* their namespaces have begun to differ */
#define MEMBER_NEWS_BYTES_MAX  (20u + MEMBER_CLIENT_BYTES_MAX)

struct member_news {
    struct group_id group;
    uint64_t version; /* a hash of the members, so every owner has the same; 0: not known */
    uint8_t flags;
    struct bytes client;
};

void member_news_encode(struct writer *out, const struct member_news *news);
/* Returns END behind the last one. */
MUST_USE enum status member_news_next(struct reader *in, struct member_news *out);

/* The parts of a renewal. */
struct member_renewal {
    struct group_id group;
    uint64_t version; /* that the gateway knows */
    uint32_t count;
};

#define MEMBER_RENEWAL_BYTES  20u
#define MEMBER_NAME_BYTES_MAX (4u + MEMBER_CLIENT_BYTES_MAX + MEMBER_ADDRESS_BYTES_MAX)

/* Its last four bytes are the count. */
void member_renewal_encode(struct writer *out, const struct member_renewal *renewal);
/* Returns END behind the last one. */
MUST_USE enum status member_renewal_next(struct reader *in, struct member_renewal *out);
/* Marks the next name as active. */
void member_active_encode(struct writer *out);
/* Reads that mark, if the next name has it. */
bool member_active_next(struct reader *in);
void member_name_encode(struct writer *out, struct bytes client, struct bytes address);
MUST_USE enum status member_name_next(
    struct reader *in, struct bytes *client, struct bytes *address);

/* ---- rosters --------------------------------------------------------------------------------- */

enum member_detail {
    MEMBER_DETAIL_ALL,
    MEMBER_DETAIL_IDS, /* without descriptions and seats */
    /* One member that stands for the group. Its description has the subscription of one topic, or
     * none if the subscribers of that topic disagree. */
    MEMBER_DETAIL_TOPIC,
};

struct member_query {
    struct group_id group;
    uint8_t detail;
    struct bytes topic;
};

#define MEMBER_QUERY_BYTES_MAX (11u + NAME_BYTES_MAX)

void member_query_encode(struct writer *out, const struct member_query *query);
MUST_USE enum status member_query_decode(struct bytes in, struct member_query *out);

struct member_seat {
    struct uuid node;
    struct bytes address; /* the client's, as "host:port" */
    uint32_t age_ms;      /* since that node last named the member */
};

struct member_line {
    struct bytes client;
    bool has_description;
    struct member_description description;
    bool is_duplicate;                          /* several consumers use this id */
    uint32_t seat_count;                        /* 0 for a few seconds after the shard has moved */
    struct member_seat seats[MEMBER_SEATS_MAX]; /* the one that was named last comes first */
};

struct member_roster {
    const struct member_line *members; /* sorted by client id */
    uint32_t count;
};

size_t member_line_bytes(const struct member_line *line); /* upper bound */
void member_line_encode(struct writer *out, const struct member_line *line);
/* Returns END behind the last one. */
MUST_USE enum status member_line_next(struct reader *in, struct member_line *out);
/* The roster points into `answer` and `arena`. Returns OVERLOAD if the arena is full. */
MUST_USE enum status member_roster_decode(
    struct bytes answer, struct arena *arena, struct member_roster *out);
/* Returns NULL if the client is no member. */
const struct member_line *member_roster_find(
    const struct member_roster *roster, struct bytes client);
/* Returns true if members that share the queues have different subscriptions. */
bool member_roster_differs(const struct member_roster *roster);
/* Returns true if the members have different namespaces. Having none counts as one. */
bool member_roster_mixes_namespaces(const struct member_roster *roster);

/* ---- locks ----------------------------------------------------------------------------------- */

struct member_locks {
    struct group_id group;
    uint64_t asked_ms; /* cluster time at which the client's request arrived */
    struct bytes client;
    struct bytes queues; /* encoded; read them with member_queue_next() */
};

#define MEMBER_LOCKS_HEAD_BYTES_MAX (18u + MEMBER_CLIENT_BYTES_MAX)
#define MEMBER_QUEUE_BYTES          12u

/* Further queues may be encoded behind it. */
void member_locks_encode(struct writer *out, const struct member_locks *locks);
/* Also checks the queues. */
MUST_USE enum status member_locks_decode(struct bytes in, struct member_locks *out);
void member_queue_encode(struct writer *out, struct topic_id topic, uint32_t queue);
/* Returns END behind the last one. */
MUST_USE enum status member_queue_next(struct reader *in, struct topic_id *topic, uint32_t *queue);

struct member_lock_line {
    struct topic_id topic;
    uint32_t queue;
    uint32_t left_ms; /* the lock ends after this time, unless it is renewed */
    struct bytes client;
};

#define MEMBER_LOCK_LINE_BYTES_MAX (18u + MEMBER_CLIENT_BYTES_MAX)

void member_lock_line_encode(struct writer *out, const struct member_lock_line *line);
/* Returns END behind the last one. */
MUST_USE enum status member_lock_line_next(struct reader *in, struct member_lock_line *out);

/* ---- caches ---------------------------------------------------------------------------------- */

struct member_cache {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;
    uint64_t offset;
};

#define MEMBER_CACHE_BYTES (16u + MEMBER_QUEUE_BYTES)

void member_cache_encode(struct writer *out, const struct member_cache *cache);
/* Returns END behind the last one. */
MUST_USE enum status member_cache_next(struct reader *in, struct member_cache *out);
