/* A program that runs on frees the old versions of its view's rows. Method: a view made by hand,
 * in an arena that also has much garbage. */
#include <criterion/criterion.h>

#include "tools/admin/admin_meta.h"

Test(admin_meta, compaction_keeps_the_view_and_frees_the_rest)
{
    struct mem mem;
    struct admin admin = { .mem = &mem };
    struct meta_row row = { .table = META_TABLE_TOPIC, .topic = { .id = { 4 }, .queue_count = 8 } };
    struct admin_meta meta = {
        .admin = &admin, .view = { .rows = &row, .count = 1 }, .peer_count = 1
    };

    mem_init(&mem, 0);
    arena_init(&meta.arena, &mem, 8u << 20);
    row.topic.name = arena_copy(&meta.arena, BYTES_LITERAL("orders"));
    meta.instance.id.value = 2;
    meta.instance.name = arena_copy(&meta.arena, BYTES_LITERAL("shop"));
    meta.peers[0].address = arena_copy(&meta.arena, BYTES_LITERAL("host:1"));
    cr_assert_not_null(arena_alloc(&meta.arena, 4u << 20));
    const struct bytes before[] = { row.topic.name, meta.instance.name, meta.peers[0].address };

    admin_meta_compact(&meta);
    cr_assert_lt(arena_held_bytes(&meta.arena), 64u << 10);
    cr_assert(row.topic.name.base != before[0].base && meta.instance.name.base != before[1].base &&
              meta.peers[0].address.base != before[2].base);
    cr_assert(bytes_equal_text(row.topic.name, "orders") && row.topic.queue_count == 8);
    cr_assert(bytes_equal_text(meta.instance.name, "shop") && meta.instance.id.value == 2);
    cr_assert(bytes_equal_text(meta.peers[0].address, "host:1"));
    arena_deinit(&meta.arena);
    mem_deinit(&mem);
}
