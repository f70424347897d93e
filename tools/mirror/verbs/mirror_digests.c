/* Makes a source's asynchronous read a step of a command; see mirror_digests.h. */
#include "tools/mirror/verbs/mirror_digests.h"

#include <inttypes.h>

#include "base/assert.h"
#include "tools/mirror/core/mirror_digest.h"
#include "tools/mirror/mirror_problem.h"

#define READ_BYTES (2u << 20)

static void on_read(struct mirror_read *read)
{
    struct mirror_digests *digests = (struct mirror_digests *)read->context;
    uint32_t count =
        read->status == STATUS_OK ? (uint32_t)u64_min(read->message_count, MIRROR_DIGESTS_MAX) : 0;

    digests->status = read->status;
    digests->min_offset = read->min_offset;
    digests->max_offset = read->max_offset;
    for (uint32_t i = 0; i < count && read->messages[i].offset == read->offset + i; i++) {
        digests->is_delayed[digests->count] = read->messages[i].delivery_time_ms != 0;
        digests->digests[digests->count++] = mirror_digest(&read->messages[i]);
    }
    if (digests->count > 0) {
        digests->first_time_ms = read->messages[0].store_time_ms;
    } else if (read->status == STATUS_OK || read->status == STATUS_NOT_FOUND) {
        bool is_outside = read->offset < read->min_offset || read->offset >= read->max_offset;

        digests->status = is_outside ? STATUS_NOT_FOUND : STATUS_UNAVAILABLE;
        (void)mirror_problem_set(&digests->problem, ADMIN_UNREACHABLE, NULL,
            "the read of offset %" PRIu64 " returned no message", read->offset);
    } else {
        digests->problem = *read->problem;
    }
    digests->is_open = false;
    admin_wake(digests->admin);
}

void mirror_digests_start(struct mirror_digests *digests, uint64_t offset, uint64_t count)
{
    ASSERT(!digests->is_open);
    ASSERT(count > 0);
    digests->first = offset;
    digests->count = 0;
    digests->is_open = true;
    digests->read = (struct mirror_read){ .topic = digests->topic,
        .queue = digests->queue,
        .offset = offset,
        .bytes_max = READ_BYTES,
        .message_max = (uint32_t)u64_min(count, MIRROR_DIGESTS_MAX),
        .done = on_read,
        .context = digests };
    digests->source->ops->read(digests->source, &digests->read);
}

void mirror_digests_wait(struct mirror_digests *digests)
{
    uint64_t deadline_ns = admin_deadline_ns(digests->admin);

    while (digests->is_open && admin_wait(digests->admin, deadline_ns))
        ;
    if (!digests->is_open)
        return;
    digests->source->ops->cancel(digests->source, &digests->read);
    digests->is_open = false;
    digests->status = STATUS_TIMEOUT;
    (void)mirror_problem_set(&digests->problem, ADMIN_UNREACHABLE, NULL,
        "the read of offset %" PRIu64 " was not answered in time", digests->first);
}
