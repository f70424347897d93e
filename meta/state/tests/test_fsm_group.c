/* Goal: the defaults of a group changed, and who repeats the create of an older one finds it
 * unchanged, but not one that is another. Method: commands as the versions before and after made
 * them. */
#include "meta/state/tests/fsm_room.h"
#include "meta/tests/meta_room.h"
#include "net/proto/group_defaults.h"

static struct fsm_heard heard; /* of the last command: tests are processes of their own */

static void make_instance(struct fsm_room *room)
{
    struct meta_command commands[] = { meta_room_node(META_NODE_REGISTER, META_ROLE_STORAGE, 32, 1),
        meta_room_node(META_NODE_ACTIVATE, META_ROLE_STORAGE, 32, 1),
        meta_room_instance("default", 1) };

    memset(room, 0, sizeof(*room));
    fsm_room_init(room);
    commands[2].row.instance.replicas = commands[2].row.instance.ack_quorum = 1;
    commands[2].row.instance.receipt_keys[0].id = 1;
    commands[2].row.instance.receipt_keys[0].key[0] = 77;
    for (unsigned i = 0; i < ARRAY_COUNT(commands); i++)
        cr_assert_eq(
            fsm_room_apply(room, &commands[i], &heard), STATUS_OK, "%u: %s", i, heard.text);
}

static enum status create(
    struct fsm_room *room, const char *name, uint32_t attempts, uint64_t renew_ms)
{
    struct meta_command command = meta_room_group(1, name);

    command.row.group.max_attempts = attempts;
    command.row.group.max_renew_ms = renew_ms;
    return fsm_room_apply(room, &command, &heard);
}

Test(fsm_group, one_of_before)
{
    struct fsm_room room;

    make_instance(&room);
    cr_assert_eq(create(&room, "old", 16, 900000), STATUS_OK);
    cr_assert_eq(create(&room, "old", GROUP_ATTEMPTS_DEFAULT, GROUP_RENEW_MS_DEFAULT), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    cr_assert_eq(heard.rows[0].group.max_attempts, 16, "what is there stays as it is");
    cr_assert_eq(create(&room, "old", GROUP_ATTEMPTS_DEFAULT, 3600000), STATUS_CONFLICT);
    cr_assert_eq(create(&room, "old", 5, GROUP_RENEW_MS_DEFAULT), STATUS_CONFLICT);
    cr_assert_eq(create(&room, "new", GROUP_ATTEMPTS_DEFAULT, 3600000), STATUS_OK);
    cr_assert_eq(create(&room, "new", 16, 3600000), STATUS_CONFLICT);
    fsm_room_deinit(&room);
}
