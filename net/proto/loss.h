/* The messages that groups have lost before they finished them, and those that they are about to
 * lose. All of it needs format 21. Little endian; numbers are u64.
 *
 *   ASK_GROUP_LOSSES       group, topic; 0 stands for any. Answer: a struct loss_row for each
 *                          subscription that the shard knows, without `unread_ms`
 *   ASK_GROUP_UNSUBSCRIBE  group, topic. The shard forgets the group's positions and losses there
 *   LOSS_ALARMS            to a compute node; empty. Answer: a struct loss_alarm for each row of
 *                          its shards that is expiring or losing, at most LOSS_ALARMS_MAX */
#pragma once

#include "base/mem.h"
#include "base/reader.h"
#include "net/proto/ids.h"

#define LOSS_ALARMS     0x032c
#define LOSS_ALARMS_MAX 256u

/* tools/lint/monitoring compares these two with the alerts. */
#define LOSS_WARN_PERCENT 50u     /* of the retention */
#define LOSS_RECENT_MS    900000u /* health names a loss for so long */

/* The numbers are stored. */
enum loss_cause { LOSS_RETENTION, LOSS_PURGE, LOSS_RESET };
#define LOSS_CAUSES 3u

/* The ways in which a group has read a topic. Only unfiltered receives allow exact counts: a filter
 * might have rejected a lost message, and a consumer may finish more than it commits. */
#define LOSS_RECEIVES   1u
#define LOSS_COMMITS    2u
#define LOSS_FILTERS    4u
#define LOSS_TRAITS_ALL 7u

struct loss_count {
    uint64_t count;
    uint64_t is_bound; /* 1: the true number may be lower */
    uint64_t age_ms;   /* since the last such loss */
};

/* One group in one topic. */
struct loss_row {
    struct topic_id topic;
    struct group_id group;
    uint64_t traits;
    uint64_t unread_ms; /* the age of the oldest message that it could lose; 0: there is none */
    struct loss_count by[LOSS_CAUSES];
};

struct loss_alarm {
    struct loss_row row;
    uint64_t retention_ms; /* of the topic; 0: for ever */
};

/* Returns a word such as "retention". */
const char *loss_cause_name(enum loss_cause cause);

static inline uint64_t loss_total(const struct loss_row *row)
{
    return row->by[LOSS_RETENTION].count + row->by[LOSS_PURGE].count + row->by[LOSS_RESET].count;
}

/* Returns how much of the retention has passed for the oldest unfinished message. */
static inline uint64_t loss_percent(const struct loss_alarm *alarm)
{
    return alarm->retention_ms == 0 ? 0 : alarm->row.unread_ms * 100 / alarm->retention_ms;
}

static inline bool loss_is_expiring(const struct loss_alarm *alarm)
{
    return loss_percent(alarm) >= LOSS_WARN_PERCENT;
}

/* A purge and a reset do not count here, because an operator has asked for them. */
static inline bool loss_is_recent(const struct loss_row *row)
{
    return row->by[LOSS_RETENTION].count > 0 && row->by[LOSS_RETENTION].age_ms < LOSS_RECENT_MS;
}

/* Adds the counts of another shard's row, and keeps the oldest message and the latest loss. */
void loss_row_add(struct loss_row *sum, const struct loss_row *row);

/* All zero is an empty table. */
struct loss_table {
    struct loss_row *rows; /* owned, by topic and group */
    uint32_t count, capacity;
};

void loss_table_add(struct loss_table *table, struct mem *mem, const struct loss_row *row);
/* Returns the row, or NULL. */
const struct loss_row *loss_table_find(
    const struct loss_table *table, struct topic_id topic, struct group_id group);
/* Adds the rows of one answer to ASK_GROUP_LOSSES. Returns CORRUPT if it ends within a row. */
MUST_USE enum status loss_table_read(
    struct loss_table *table, struct mem *mem, struct bytes answer);
void loss_table_free(struct loss_table *table, struct mem *mem);
