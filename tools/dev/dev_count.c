/* See dev_count.h. */
#include "tools/dev/dev_count.h"

#include <inttypes.h>

#include "base/text.h"

int dev_count_parse(struct admin *admin, const struct admin_args *args, struct dev_count *out)
{
    static const unsigned replicated[] = { 0, 3, 3, 2 };
    bool is_replicated = admin_args_has(args, "replicated");
    uint64_t total = 0;

    for (unsigned role = META_ROLE_META; role <= META_ROLE_COMPUTE; role++) {
        const char *flag = dev_role_name((enum meta_role)role);
        uint64_t count = admin_args_number(args, flag, is_replicated ? replicated[role] : 1);

        if (count == 0 || count > DEV_NODES_MAX)
            return admin_fail(admin, ADMIN_USAGE, flag, NULL,
                "cannot run %" PRIu64 " nodes: the number must be from 1 to %u", count,
                DEV_NODES_MAX);
        if (role == META_ROLE_META && count != 1 && count != 3 && count != 5)
            return admin_fail(admin, ADMIN_USAGE, "--meta",
                "an even number of voters adds no fault tolerance",
                "cannot run %" PRIu64 " metadata nodes: the number must be 1, 3 or 5", count);
        total += count;
        out->roles[role] = (unsigned)count;
    }
    if (total > DEV_NODES_MAX)
        return admin_fail(admin, ADMIN_USAGE, "dev up", NULL,
            "cannot run %" PRIu64 " nodes: a dev cluster can have at most %u", total,
            DEV_NODES_MAX);
    return ADMIN_DONE;
}

void dev_count_make(struct admin *admin, const struct dev_count *count, struct dev_cluster *cluster)
{
    for (unsigned role = META_ROLE_META; role <= META_ROLE_COMPUTE; role++) {
        for (unsigned i = 0; i < count->roles[role]; i++)
            (void)dev_node_add(admin, cluster, (enum meta_role)role);
    }
}

int dev_count_compare(
    struct admin *admin, const struct admin_args *args, const struct dev_cluster *cluster)
{
    struct dev_count wanted = { { 0 } };
    bool is_replicated = admin_args_has(args, "replicated");
    int code = ADMIN_DONE;

    ADMIN_TRY(dev_count_parse(admin, args, &wanted));
    for (unsigned role = META_ROLE_META; role <= META_ROLE_COMPUTE; role++) {
        const char *flag = dev_role_name((enum meta_role)role);
        unsigned found = dev_role_count(cluster, (enum meta_role)role);
        bool is_minimum = role == META_ROLE_COMPUTE && admin_args_has(args, "elastic");
        bool is_said = admin_args_has(args, flag) && !is_minimum;
        bool is_less = is_replicated && found < wanted.roles[role]; /* more: some were added */

        if (is_less || (is_said && wanted.roles[role] != found))
            code = admin_fail(admin, ADMIN_CONFLICT, cluster->dir,
                "omit the flag to resume the existing cluster, or use --reset to delete it and "
                "create a new one",
                "the existing cluster has %u %s node%s, not %u", found, flag, found == 1 ? "" : "s",
                wanted.roles[role]);
    }
    return code;
}

void dev_count_meta(const struct dev_cluster *cluster, bool as_voters, char *out, size_t out_bytes)
{
    out[0] = 0;
    for (const struct dev_node *node = cluster->nodes; node < cluster->nodes + cluster->node_count;
         node++) {
        size_t used = strlen(out);
        const char *comma = used > 0 ? "," : "";

        if (node->role != META_ROLE_META || (as_voters && node->is_added))
            continue;
        if (as_voters)
            (void)text_format(
                out + used, out_bytes - used, "%s%u@%s", comma, node->number, node->raft);
        else
            (void)text_format(out + used, out_bytes - used, "%s%s", comma, node->rpc);
    }
}

void dev_count_replicas(const struct dev_cluster *cluster, uint8_t *replicas, uint8_t *quorum)
{
    unsigned storage = dev_role_count(cluster, META_ROLE_STORAGE);

    *replicas = storage >= 3 ? 3 : 1;
    *quorum = storage >= 3 ? 2 : 1;
}
