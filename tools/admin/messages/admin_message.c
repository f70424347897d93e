/* Shared functions of the operations on messages; see admin_message.h. */
#include "tools/admin/messages/admin_message.h"

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/cluster/admin_cluster.h"

int admin_message_require_format(const struct admin_meta *meta, uint32_t format, const char *what)
{
    if (admin_view_format(&meta->view) >= format)
        return ADMIN_DONE;
    return admin_fail(meta->admin, ADMIN_CONFLICT, what,
        "upgrade all nodes to this version, then run `tidectl cluster upgrade finalize`",
        "this needs format %u, which the cluster does not have yet", format);
}

int admin_message_check_format(const struct admin_meta *meta, const char *what)
{
    return admin_message_require_format(meta, FORMAT_CONSOLE, what);
}

int admin_message_ask(struct admin_meta *meta, struct ask_request request, enum status fine,
    const char *what, struct admin_asked *out)
{
    request.instance = meta->instance.id;
    ADMIN_TRY(admin_ask(meta, &request, what, out));
    int code = admin_ask_report(meta->admin, &request, out, fine, what);
    if (code != ADMIN_DONE)
        admin_ask_free(meta, out);
    return code;
}

int admin_message_named(const struct admin_meta *meta, enum meta_table table, const char *name,
    const struct meta_row **out)
{
    *out = admin_view_find(&meta->view, table, meta->instance.id, name);
    if (*out == NULL)
        return admin_meta_unknown(meta->admin, table == META_TABLE_TOPIC ? "topic" : "group", name);
    return ADMIN_DONE;
}

const struct meta_row *admin_message_row(
    const struct admin_meta *meta, enum meta_table table, uint64_t id)
{
    const struct meta_row *row = NULL;

    ASSERT(table == META_TABLE_TOPIC || table == META_TABLE_GROUP);
    do
        row = admin_view_next(&meta->view, table, row);
    while (row != NULL &&
           (table == META_TABLE_TOPIC ? row->topic.id.value : row->group.id.value) != id);
    return row;
}

bool admin_message_numbers(const char *text, uint64_t *out, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        size_t size_bytes = strcspn(text, ".");

        if (text_parse_u64(bytes_make(text, size_bytes), &out[i]) != STATUS_OK ||
            text[size_bytes] != (i + 1 < count ? '.' : 0))
            return false;
        text += size_bytes + 1;
    }
    return true;
}
