/* See stored_link.h. */
#include "storage/stored_link.h"

#include "base/assert.h"
#include "net/proto/space.h"
#include "storage/stored.h"

#define CALL_NS   1000000000u
#define COPIED_MS 1000u /* between two commands */

static void report_on_done(struct meta_client_call *call)
{
    struct stored_link *link = (struct stored_link *)call->context;

    mem_free(link->env->mem, link->report);
    link->report = NULL;
}

static void report(struct stored_link *link)
{
    const struct segment_table *table = segment_store_table(link->store);
    struct bill_buffer segments = { .mem = link->env->mem };
    uint64_t free_bytes = segment_store_space_bytes(link->store);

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
    link->call = (struct meta_client_call){ .method = META_SPACE,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(link->env) + CALL_NS,
        .done = report_on_done,
        .context = link };
    meta_client_call(link->meta, &link->call);
}

static void copied_on_done(struct meta_client_call *call)
{
    struct stored_link *link = (struct stored_link *)call->context;
    const struct meta_node *told = &call->command.row.node;

    link->is_telling = false;
    if (call->status == STATUS_OK)
        link->told_bytes = told->moved_bytes + told->recovered_bytes;
}

static void tell_copied(struct stored_link *link)
{
    const struct segment_store_stats *stats = segment_store_stats(link->store);
    uint64_t moved_bytes = link->moved_bytes + stats->moved_bytes;
    uint64_t recovered_bytes = link->recovered_bytes + stats->recovered_bytes;

    if (link->is_telling || link->incarnation == 0 ||
        moved_bytes + recovered_bytes == link->told_bytes ||
        env_now_ms(link->env) < link->copied_next_ms)
        return;
    link->is_telling = true;
    link->copied_next_ms = env_now_ms(link->env) + COPIED_MS;
    link->copied_call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_NODE_COPIED,
            .row = { .table = META_TABLE_NODE,
                .node = { .uuid = link->node,
                    .role = META_ROLE_STORAGE,
                    .incarnation = link->incarnation,
                    .moved_bytes = moved_bytes,
                    .recovered_bytes = recovered_bytes } } },
        .deadline_ns = env_now_ns(link->env) + CALL_NS,
        .done = copied_on_done,
        .context = link };
    meta_client_call(link->meta, &link->copied_call);
}

void stored_link_registered(struct stored_link *link, const struct meta_node *row)
{
    link->incarnation = row->incarnation;
    link->moved_bytes = row->moved_bytes;
    link->recovered_bytes = row->recovered_bytes;
    link->told_bytes = row->moved_bytes + row->recovered_bytes;
}

void stored_link_step(struct stored_link *link, uint32_t format)
{
    if (format < SPACE_FORMAT)
        return;
    report(link);
    tell_copied(link);
}
