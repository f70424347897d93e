/* Goal: a provisioner never takes a pod from a node that still has clients, and a template is right
 * or refused. Method: rows as a watch brings them; a table of templates. */
#include <criterion/criterion.h>

#include "tools/provisioner/core/wish.h"

static struct wish wish;

static void desire(uint32_t a, uint32_t b)
{
    struct meta_row row = { .table = META_TABLE_CLUSTER };

    pool_names_add(&row.cluster.nodes_desired, a);
    pool_names_add(&row.cluster.nodes_desired, b);
    cr_assert(wish_take(&wish, &row));
}

static void node(uint32_t id, const char *name, uint8_t state, uint8_t surplus)
{
    const struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .id = id,
            .role = META_ROLE_COMPUTE,
            .name = bytes_from_text(name),
            .state = state,
            .surplus = surplus } };

    cr_assert(wish_take(&wish, &row));
}

Test(wish, a_pod_stays_until_its_node_says_that_it_stops)
{
    node(7, "compute-3", META_NODE_ACTIVE, META_SURPLUS_NONE);
    cr_assert_eq(wish_replicas(&wish), 0, "a cluster that names no node is left alone");
    desire(1, 3);
    cr_assert_eq(wish_replicas(&wish), 3);
    desire(1, 1);
    node(7, "compute-3", META_NODE_DRAINING, META_SURPLUS_FORWARDS);
    cr_assert_eq(wish_replicas(&wish), 3, "its clients still come");
    node(7, "compute-3", META_NODE_DRAINING, META_SURPLUS_STOPS);
    cr_assert_eq(wish_replicas(&wish), 1);
}

Test(wish, the_end_of_a_former_node_of_a_name_does_not_end_the_present_one)
{
    desire(1, 1);
    node(7, "compute-2", META_NODE_ACTIVE, META_SURPLUS_NONE);
    node(9, "compute-2", META_NODE_JOINING, META_SURPLUS_NONE);
    node(8, "by-hand", META_NODE_ACTIVE, META_SURPLUS_NONE);
    node(7, "compute-2", META_NODE_LOST, META_SURPLUS_NONE);
    cr_assert_eq(wish_replicas(&wish), 2);
    node(9, "compute-2", META_NODE_REMOVED, META_SURPLUS_NONE);
    cr_assert_eq(wish_replicas(&wish), 1);
}

Test(wish, storage_nodes_are_wanted_only_by_a_valid_answer)
{
    const struct bytes six = BYTES_LITERAL("\6\0\0\0 and a later field");

    cr_assert_eq(wish_storage_count(&wish), 0);
    wish_take_storage(&wish, STATUS_OK, six);
    cr_assert_eq(wish_storage_count(&wish), 6);
    wish_take_storage(&wish, STATUS_UNSUPPORTED, six);
    cr_assert_eq(wish_storage_count(&wish), 0, "the leader runs an earlier version");
    wish_take_storage(&wish, STATUS_OK, BYTES_LITERAL("\6\0"));
    cr_assert_eq(wish_storage_count(&wish), 0);
    wish_take_storage(&wish, STATUS_OK, BYTES_LITERAL("\1\1\0\0"));
    cr_assert_eq(wish_storage_count(&wish), 0, "no limit allows 257 nodes");
}

Test(wish, templates)
{
    static const struct {
        const char *text, *expanded; /* NULL: refused */
    } cases[] = { { "${name} ${token} ${port:8081}", "compute-3 T 8281" }, { "$ {} $", "$ {} $" },
        { "${port:65335}", "65535" }, { "${port:65336}", NULL }, { "${port:0}", NULL },
        { "${port:}", NULL }, { "${port:x}", NULL }, { "${home}", NULL }, { "${name", NULL },
        { "${", NULL }, { "${name}${name}${name}${name}", NULL } };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        uint8_t bytes[32];
        struct writer out = writer_make(bytes, sizeof(bytes));
        const char *why = wish_expand(bytes_from_text(cases[i].text), 3, "T", &out);

        cr_assert_eq(why == NULL, cases[i].expanded != NULL, "%s: %s", cases[i].text, why);
        cr_assert(why != NULL || bytes_equal_text(writer_slice(&out), cases[i].expanded));
    }
}
