/* See admin_limit.h. */
#include "tools/admin/admin_limit.h"

#define NS_PER_MS UINT64_C(1000000)

static void limit_set(struct admin *admin, uint64_t end_ns)
{
    admin->end_ns = end_ns;
    if (admin->host.on_limit != NULL)
        admin->host.on_limit(admin);
}

void admin_limit_start(struct admin *admin)
{
    limit_set(admin, env_now_ns(admin->env) + admin->timeout_ms * NS_PER_MS);
}

void admin_limit_extend(struct admin *admin, uint64_t more_ms)
{
    if (admin->end_ns != 0)
        limit_set(admin, admin->end_ns + more_ms * NS_PER_MS);
}

uint64_t admin_limit_end_ns(const struct admin *admin)
{
    return admin->end_ns == 0 ? UINT64_MAX : admin->end_ns;
}

bool admin_limit_is_over(struct admin *admin)
{
    return env_now_ns(admin->env) >= admin_limit_end_ns(admin);
}

uint64_t admin_limit_call_ns(const struct admin *admin, uint64_t deadline_ns)
{
    if (admin->end_ns == 0)
        return deadline_ns;
    return u64_min(deadline_ns, admin->end_ns + ADMIN_LIMIT_GRACE_MS * NS_PER_MS);
}

uint64_t admin_limit_call_ms(struct admin *admin, uint64_t timeout_ms)
{
    uint64_t now_ns = env_now_ns(admin->env);
    uint64_t deadline_ns = admin_limit_call_ns(admin, now_ns + timeout_ms * NS_PER_MS);

    /* To gRPC a timeout of 0 means none. */
    return u64_max((deadline_ns - u64_min(now_ns, deadline_ns)) / NS_PER_MS, 1);
}
