/* See stored_link.h. */
#include "storage/stored_link.h"

#include "base/assert.h"
#include "net/proto/space.h"
#include "storage/stored.h"

#define CALL_NS 1000000000u

static void report_on_done(struct stub_meta_call *call)
{
    struct stored_link *link = (struct stored_link *)call->context;

    mem_free(link->env->mem, link->report);
    link->report = NULL;
}

static void report(struct stored_link *link)
{
    const struct segment_table *table = depot_table(link->depot);
    struct bill_buffer segments = { .mem = link->env->mem };
    uint64_t free_bytes = depot_room_bytes(link->depot);

    if (link->report != NULL || env_now_ms(link->env) < link->next_ms || free_bytes == UINT64_MAX)
        return;
    link->next_ms = env_now_ms(link->env) + space_interval_ms(table->segment_count);
    stored_put_all(table, &segments);
    size_t size_bytes = SPACE_REPORT_BYTES + segments.used_bytes;
    link->report = (uint8_t *)mem_alloc(link->env->mem, size_bytes);
    struct writer out = writer_make(link->report, size_bytes);
    space_report_encode(
        &out, &(struct space_report){ link->node, free_bytes, bill_buffer_bytes(&segments) });
    ASSERT(!out.failed);
    bill_buffer_free(&segments);
    link->call = (struct stub_meta_call){ .method = META_SPACE,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(link->env) + CALL_NS,
        .done = report_on_done,
        .context = link };
    stub_meta_call(link->meta, &link->call);
}

void stored_link_step(struct stored_link *link, uint32_t format)
{
    if (format < SPACE_FORMAT)
        return;
    report(link);
}
