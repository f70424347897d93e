/* Goal: what clients can make has a limit for each instance, a refusal counts nothing, and what is
 * deleted makes room. Method: users, whose limit is the lowest; the counting is the same for all.
 */
#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "meta/state/tests/fsm_room.h"
#include "meta/tests/meta_room.h"

static struct fsm_heard heard;

static enum status user(
    struct fsm_room *room, enum meta_command_type type, uint64_t instance, uint32_t number)
{
    static char key[32];

    (void)text_format(key, sizeof(key), "key%lluX%u", (unsigned long long)instance, number);
    struct meta_command command = meta_room_user(instance, key);
    command.type = type;
    command.row.user.secret_key = BYTES_LITERAL("secret-key");
    return fsm_room_apply(room, &command, &heard);
}

static enum status instance(struct fsm_room *room, const char *name)
{
    struct meta_command command = meta_room_instance(name, 1);

    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    command.row.instance.receipt_keys[0].id = 1;
    return fsm_room_apply(room, &command, &heard);
}

Test(fsm_limits, what_clients_make_is_counted)
{
    struct fsm_room room;

    memset(&room, 0, sizeof(room));
    fsm_room_init(&room);
    cr_assert_eq(instance(&room, "one"), STATUS_OK, "%s", heard.text);
    cr_assert_eq(instance(&room, "two"), STATUS_OK);
    for (uint32_t i = 0; i < FSM_USERS_MAX; i++)
        cr_assert_eq(user(&room, META_USER_CREATE, 1, i), STATUS_OK, "%s", heard.text);
    for (uint32_t i = 0; i < 3; i++)
        cr_assert_eq(user(&room, META_USER_CREATE, 1, FSM_USERS_MAX), STATUS_TOO_LARGE);
    cr_assert_str_eq(heard.text, "the instance has 1024 users, the limit: delete some first");
    cr_assert_eq(user(&room, META_USER_CREATE, 1, 5), STATUS_EXISTS, "what is there is told so");
    cr_assert_eq(user(&room, META_USER_CREATE, 2, 0), STATUS_OK, "another instance has its own");
    fsm_room_reopen(&room);
    cr_assert_eq(user(&room, META_USER_DELETE, 1, 7), STATUS_OK);
    cr_assert_eq(user(&room, META_USER_DELETE, 1, 7), STATUS_NOT_FOUND);
    cr_assert_eq(user(&room, META_USER_CREATE, 1, FSM_USERS_MAX), STATUS_OK);
    cr_assert_eq(user(&room, META_USER_CREATE, 1, 7), STATUS_TOO_LARGE);
    fsm_room_deinit(&room);
}
