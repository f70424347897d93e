/* See admin_shard.h. */
#include "tools/admin/cluster/admin_shard.h"

#include <inttypes.h>

#include "base/text.h"

#define REPORT_MS 2000u

void admin_shard_name(
    const struct admin_view *view, const struct meta_row *shard, char name[SHARD_NAME_BYTES])
{
    const struct meta_instance *instance = admin_view_instance(view, shard->shard.instance);
    struct bytes of = instance == NULL ? BYTES_LITERAL("?") : instance->name;

    (void)text_format(name, SHARD_NAME_BYTES, "%.*s-s%u", ADMIN_TEXT(of), shard->shard.number);
}

const struct meta_row *admin_shard_find(const struct admin_view *view, const char *wanted)
{
    char name[SHARD_NAME_BYTES], id[24];

    ADMIN_VIEW_EACH (row, view, META_TABLE_SHARD) {
        admin_shard_name(view, row, name);
        (void)text_format(id, sizeof(id), "%" PRIu64, row->shard.id.value);
        if (strcmp(name, wanted) == 0 || strcmp(id, wanted) == 0)
            return row;
    }
    return NULL;
}

enum status admin_shard_report(struct admin_meta *meta, const struct meta_node *owner,
    struct shard_id id, struct shard_report *out)
{
    uint8_t bytes[sizeof(id.value)];
    struct writer request = writer_make(bytes, sizeof(bytes));
    struct bytes answer;

    writer_u64_le(&request, id.value);
    TRY(admin_meta_call_node(
        meta, owner, SHARD_REPORT, writer_slice(&request), REPORT_MS, &answer));
    return shard_report_decode(answer, out);
}
