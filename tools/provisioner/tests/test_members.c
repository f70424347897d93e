/* Goal: a storage node counts until it is removed, and an instance until it is deleted. Method:
 * rows as a watch brings them. */
#include <criterion/criterion.h>

#include "tools/provisioner/core/members.h"

static struct mem mem;
static struct members members = { .mem = &mem };

static void begin(void)
{
    mem_init(&mem, 0);
}

static void end(void)
{
    members_clear(&members);
    mem_deinit(&mem);
}

TestSuite(members, .init = begin, .fini = end);

static bool node(uint8_t id, uint8_t role, uint8_t state, uint8_t mark)
{
    const struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .uuid = { .bytes = { id } },
            .role = role,
            .name = bytes_from_text("mq-storage-3"),
            .state = state,
            .mark = mark } };

    return members_take(&members, &row);
}

static uint32_t needed_after(uint64_t id, uint8_t replicas, bool is_deleted)
{
    const struct meta_row row = { .table = META_TABLE_INSTANCE,
        .deleted = is_deleted,
        .instance = { .id = { id }, .replicas = replicas } };

    (void)members_take(&members, &row);
    return members_needed(&members);
}

Test(members, a_lost_node_is_a_member_until_it_is_removed)
{
    cr_assert(!node(9, META_ROLE_COMPUTE, META_NODE_ACTIVE, META_MARK_NONE));
    cr_assert(node(1, META_ROLE_STORAGE, META_NODE_LOST, META_MARK_NONE));
    cr_assert(node(2, META_ROLE_STORAGE, META_NODE_ACTIVE, META_MARK_NONE));
    cr_assert(!node(2, META_ROLE_STORAGE, META_NODE_ACTIVE, META_MARK_NONE));
    cr_assert(node(2, META_ROLE_STORAGE, META_NODE_ACTIVE, META_MARK_DRAIN));
    cr_assert_eq(members.count, 2);
    cr_assert(node(1, META_ROLE_STORAGE, META_NODE_REMOVED, META_MARK_NONE));
    cr_assert_eq(members.count, 1);
    cr_assert(members.nodes[0].is_draining && members.nodes[0].uuid.bytes[0] == 2);
    cr_assert_str_eq(members.nodes[0].name, "mq-storage-3");
}

Test(members, the_instance_with_the_most_replicas_decides)
{
    cr_assert_eq(needed_after(1, 1, false), 1);
    cr_assert_eq(needed_after(2, 3, false), 3);
    cr_assert_eq(needed_after(1, 1, false), 3);
    cr_assert_eq(needed_after(2, 0, true), 1);
    cr_assert_eq(needed_after(7, 3, true), 1);
}
