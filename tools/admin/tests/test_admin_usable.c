/* Goal: an instance that the storage nodes cannot carry is named with the right remedy. Method:
 * views made by hand. */
#include <criterion/criterion.h>

#include "tools/admin/admin_usable.h"

/* A letter for each storage node: serving, lost, removed, drained, or x for the one that leaves. */
static bool has_flaw(const char *nodes, uint8_t replicas, char *text)
{
    const struct meta_instance instance = { .name = BYTES_LITERAL("shop"),
        .replicas = replicas,
        .ack_quorum = (uint8_t)(replicas / 2 + 1) };
    struct meta_row rows[8] = { { .table = META_TABLE_NODE,
        .node = { .role = META_ROLE_COMPUTE, .state = META_NODE_ACTIVE } } };
    struct admin_view view = { .rows = rows, .count = 1 };

    for (; *nodes != 0; nodes++)
        rows[view.count++] = (struct meta_row){ .table = META_TABLE_NODE,
            .node = { .uuid = { { (uint8_t)*nodes } },
                .role = META_ROLE_STORAGE,
                .state = *nodes == 'l'   ? META_NODE_LOST
                         : *nodes == 'r' ? META_NODE_REMOVED
                                         : META_NODE_ACTIVE,
                .mark = *nodes == 'd' ? META_MARK_DRAIN : META_MARK_NONE } };
    return admin_usable_storage_flaw(&view, &instance, (struct uuid){ { 'x' } }, true, text);
}

Test(admin_usable, storage)
{
    static const struct {
        const char *nodes;
        uint8_t replicas;
        const char *said; /* NULL: nothing */
    } rows[] = {
        { "s", 1, NULL },
        { "sss", 3, NULL },
        { "ssl", 3, NULL },
        { "sssx", 3, NULL },
        { "", 1, "takes no messages" },
        { "s", 3, "Add 2 with `tidectl dev add storage`, or delete" },
        { "ss", 3, "with --replicas 2" },
        { "sll", 3, "running storage nodes: 1, needed: 2" },
        { "x", 1, "takes no messages" },
        { "ssr", 3, "cannot keep its 3 replicas" },
        { "ssd", 3, "cannot keep its 3 replicas" },
        { "ssx", 3, "cannot keep its 3 replicas" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        char text[ADMIN_USABLE_BYTES] = "";

        cr_expect_eq(
            has_flaw(rows[i].nodes, rows[i].replicas, text), rows[i].said != NULL, "row %zu", i);
        cr_expect(rows[i].said == NULL || strstr(text, rows[i].said) != NULL, "%s", text);
    }
}
