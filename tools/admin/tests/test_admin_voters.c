/* What tidectl makes of the list of metadata nodes. */
#include <criterion/criterion.h>

#include "tools/admin/admin_voters.h"

Test(admin_voters, who_may_fail)
{
    struct voters_list list = { .leader_id = 1,
        .count = 4,
        .members = { { .id = 1, .role = VOTERS_ROLE_VOTER, .is_alive = true },
            { .id = 2, .role = VOTERS_ROLE_VOTER, .is_alive = true },
            { .id = 3, .role = VOTERS_ROLE_VOTER, .is_alive = true },
            { .id = 4, .role = VOTERS_ROLE_NON_VOTER, .is_alive = true } } };

    cr_assert_eq(admin_voters_count(&list).voters, 3);
    cr_assert_eq(admin_voters_count(&list).spare, 1);
    list.members[1].is_alive = false;
    cr_assert_eq(admin_voters_count(&list).spare, 0, "a non-voter does not make up for it");
    cr_assert_str_eq(admin_voters_role(&list, &list.members[0]), "leader");
    cr_assert_str_eq(admin_voters_role(&list, &list.members[3]), "non-voter");
}
