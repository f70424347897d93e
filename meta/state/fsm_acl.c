/* The networks and access rules of users. */
#include "meta/state/fsm_call.h"

enum status fsm_user_access(struct fsm_call *call)
{
    return fsm_call_refuse(call, STATUS_UNSUPPORTED, "this version has no access rules");
}
