/* Which messages a consumer wants: all, those with one of some tags, or those for which an SQL92
 * expression is true. The gateway checks a filter, the shard's owner applies it. Between them it
 * travels so:
 *
 *   tags    count u16, then of each length u16 and bytes
 *   others  0xFFFF u16, parts u8, and for each bit of `parts` (from format 10 on):
 *             1  tags, as above
 *             2  an expression: length u16 and its text
 *             4  by priority: the lowest level u16
 *             8  a lite consumer: its client u64 */
#pragma once

#include "net/proto/record.h"

#define FILTER_TAGS_MAX       1024
#define FILTER_SQL_BYTES_MAX  (16u << 10)
#define FILTER_SQL_TERMS_MAX  2048 /* names, values and operators */
#define FILTER_SQL_DEPTH_MAX  64   /* a chain of ANDs, or of ORs, is one level */
#define FILTER_SENTENCE_BYTES 192

struct filter_sql;

/* Zeroed: all. What it points at is borrowed. */
struct filter {
    const struct bytes *tags; /* any of them; none: any tag, or no tag */
    uint32_t tag_count;
    const struct filter_sql *sql; /* NULL: none */
    /* Of a receive: which of the topic's queues it takes from. */
    bool is_by_priority;   /* the highest first, */
    uint16_t priority_min; /* and none below this */
    uint64_t lite_client;  /* the lite topics that this client subscribes to; 0: it is none */
};

/* The result points into `text` and `arena`. INVALID: `sentence` says what to change; OVERLOAD: the
 * arena is used up. */
MUST_USE enum status filter_sql_compile(struct bytes text, struct arena *arena,
    const struct filter_sql **out, char sentence[FILTER_SENTENCE_BYTES]);
struct bytes filter_sql_text(const struct filter_sql *sql);
/* What is NULL, or cannot be converted, does not match. */
bool filter_sql_matches(const struct filter_sql *sql, const struct record_message *message);

/* The message may have been decoded with or without its lists. */
static inline bool filter_matches(const struct filter *filter, const struct record_message *message)
{
    bool has_tag = filter->tag_count == 0;

    for (uint32_t i = 0; i < filter->tag_count && message->has_tag && !has_tag; i++)
        has_tag = bytes_equal(filter->tags[i], message->tag);
    return has_tag && (filter->sql == NULL || filter_sql_matches(filter->sql, message));
}

/* How many messages it may be applied to in the time that tags take for `count`; at least one. */
uint32_t filter_budget(const struct filter *filter, uint32_t count);

size_t filter_bytes(const struct filter *filter); /* upper bound of the encoded size */
void filter_encode(struct writer *out, const struct filter *filter);
/* Points into what is read, and into `arena`. */
MUST_USE enum status filter_decode(struct reader *in, struct arena *arena, struct filter *out);
