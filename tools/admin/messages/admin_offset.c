/* See admin_offset.h. */
#include "tools/admin/messages/admin_offset.h"

#include <inttypes.h>

#include "base/assert.h"
#include "tools/admin/messages/admin_message.h"

struct queue_range {
    bool is_known; /* a shard knows a queue only after its first use */
    uint64_t min_offset, next_offset;
};

static int range_ask(struct admin_search *search, uint64_t queue, struct queue_range *out)
{
    uint8_t bytes[sizeof(uint64_t)];
    struct writer request = writer_make(bytes, sizeof(bytes));
    struct admin_asked asked;

    writer_u64_le(&request, search->query.topic.value);
    ADMIN_TRY(admin_message_ask(search->meta,
        (struct ask_request){
            .shard = ASK_EVERY_SHARD, .verb = ASK_QUEUES, .bytes = writer_slice(&request) },
        STATUS_OK, search->what, &asked));
    for (uint32_t i = 0; i < asked.count; i++) {
        struct reader in = { asked.answers[i].bytes };
        struct queue_range range = { .is_known = true };
        uint32_t number;

        while (reader_u32_le(&in, &number) == STATUS_OK &&
               reader_u64_le(&in, &range.min_offset) == STATUS_OK &&
               reader_u64_le(&in, &range.next_offset) == STATUS_OK) {
            if (number == queue && range.next_offset >= out->next_offset)
                *out = range;
        }
    }
    admin_ask_free(search->meta, &asked);
    return ADMIN_DONE;
}

static int offset_check(const struct admin_search *search, struct queue_range range)
{
    struct admin *admin = search->meta->admin;
    const struct search_place *place = &search->query.places[0];
    bool is_future = place->offset >= range.next_offset;

    if (!is_future && place->offset >= range.min_offset)
        return ADMIN_DONE;
    if (range.min_offset >= range.next_offset)
        return admin_fail(admin, ADMIN_NOT_FOUND, search->what, NULL,
            "offset %" PRIu64 " of queue %u %s; the queue is empty, and its next message gets "
            "offset %" PRIu64,
            place->offset, place->queue, is_future ? "does not exist yet" : "has expired",
            range.next_offset);
    return admin_fail(admin, ADMIN_NOT_FOUND, search->what, NULL,
        "offset %" PRIu64 " of queue %u %s; the queue's %s offset is %" PRIu64, place->offset,
        place->queue, is_future ? "does not exist yet" : "has expired",
        is_future ? "newest" : "oldest", is_future ? range.next_offset - 1 : range.min_offset);
}

int admin_offset_select(struct admin_search *search, const struct admin_args *args)
{
    struct admin_meta *meta = search->meta;
    struct search_query *query = &search->query;
    uint64_t queue = admin_args_number(args, "queue", 0);
    struct queue_range range = { 0 };

    if (!admin_args_has(args, "queue"))
        return ADMIN_DONE;
    ASSERT(query->topic.value != 0);
    /* Dead letters and retries have no row. They have a queue in each shard. */
    const struct meta_row *row = admin_message_row(meta, META_TABLE_TOPIC, query->topic.value);
    uint32_t count = row != NULL ? row->topic.queue_count : meta->instance.shard_count;
    ADMIN_TRY(range_ask(search, queue, &range));
    if (!range.is_known && queue >= count)
        return admin_fail(meta->admin, ADMIN_USAGE, search->what, NULL,
            "there is no queue %" PRIu64 "; the topic's queues are 0 to %u", queue, count - 1);
    query->place_count = 1;
    query->places[0] = (struct search_place){ query->topic, (uint32_t)queue,
        admin_args_number(args, "offset", SEARCH_WHOLE_QUEUE) };
    return admin_args_has(args, "offset") ? offset_check(search, range) : ADMIN_DONE;
}

/* A queue knows its oldest offset only roughly, so retention may have removed some more. A dead
 * letter is also left out if the user may not read its topic. */
int admin_offset_expired(const struct admin_search *search)
{
    const struct search_place *place = &search->query.places[0];

    ASSERT(search->query.place_count == 1);
    return admin_search_check(
        search, admin_fail(search->meta->admin, ADMIN_NOT_FOUND, search->what, NULL,
                    "offset %" PRIu64 " of queue %u has expired, or access rules hide its message",
                    place->offset, place->queue));
}
