/* Moves the users of one instance to another. */
#include "meta/state/fsm_call.h"

enum status fsm_users_move(struct fsm_call *call)
{
    return fsm_call_refuse(call, STATUS_UNSUPPORTED, "users cannot be moved");
}
