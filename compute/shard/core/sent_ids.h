/* Core. Which messages of the last minute a shard has, by what a producer repeats when it sends one
 * again: (topic, sender, message id, body, delivery time). A message that is there already is not
 * stored again, its first place is the answer. At most SENT_IDS_MAX, oldest out first, none above
 * SENT_IDS_MS: changed by the fold alone, by the messages' own times, so each owner knows the same.
 * Kept whole in a checkpoint's BEGIN: that is what bounds their number. There, in varints:
 * count (key:u64 time queue offset)..., times as steps from the one before. */
#pragma once

#include "base/mem.h"
#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/record.h"

#define SENT_IDS_MAX         32768u
#define SENT_IDS_MS          60000u
#define SENT_IDS_ENTRY_BYTES 33u /* encoded, at most */

static_assert(
    10 + SENT_IDS_MAX * SENT_IDS_ENTRY_BYTES < RECORD_PART_BYTES_MAX, "they fit a record");

/* In an offset: it is the number of a timer. */
#define SENT_IDS_TIMER_BIT (UINT64_C(1) << 62)
#define SENT_IDS_VOID      UINT64_MAX /* as an offset: the message was recalled */

struct sent_id {
    uint64_t key;
    uint64_t time_ms; /* store time */
    uint64_t offset;
    uint32_t queue;
};

struct sent_slot {
    uint32_t at;  /* 1 + index in the ring; 0: free */
    uint32_t tag; /* of the key: most of those that differ need no look at the ring */
};

struct sent_ids {
    uint32_t count;

    /* private */
    struct sent_id *ring;    /* by time */
    struct sent_slot *slots; /* open addressing */
    uint32_t first, capacity, slot_count;
};

void sent_ids_deinit(struct sent_ids *ids, struct mem *mem);
/* 0 for a message without an id: such a one is never taken for a resend. */
uint64_t sent_ids_key(const struct record_message *message);
/* Of the RESEND of a dead letter. */
uint64_t sent_ids_resend_key(struct group_id group, uint64_t offset);
/* Of the last minute before now_ms; NULL: none. Valid until the next change. */
const struct sent_id *sent_ids_find(const struct sent_ids *ids, uint64_t key, uint64_t now_ms);
/* Times never fall. */
void sent_ids_add(struct sent_ids *ids, struct mem *mem, const struct sent_id *id);
/* Of one that was found: it is not found any more. */
void sent_ids_void(struct sent_ids *ids, const struct sent_id *id);
/* Time was set back by so much: all are as old as before. */
void sent_ids_set_back(struct sent_ids *ids, uint64_t back_ms);

size_t sent_ids_bytes(const struct sent_ids *ids); /* upper bound of the encoded size */
void sent_ids_encode(struct writer *out, const struct sent_ids *ids);
/* `ids` is empty. INVALID: nothing that an owner could have written. */
MUST_USE enum status sent_ids_decode(
    struct bytes content, struct mem *mem, uint64_t time_ms, struct sent_ids *ids);

/* Its message group, priority or lite topic chooses its queue, or a classic client has chosen it.
 * So they belong to its key. */
static inline bool sent_ids_is_placed(const struct record_message *message)
{
    return message->has_message_group || message->has_priority ||
           message->lite_topic.size_bytes > 0 || message->classic.serial != 0;
}
