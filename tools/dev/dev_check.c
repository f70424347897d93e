/* See dev_check.h. */
#include "tools/dev/dev_check.h"

#include <inttypes.h>
#include <sys/statvfs.h>

#include "base/text.h"
#include "tools/dev/dev_probe.h"
#include "tools/dev/dev_spawn.h"

#define SPACE_BYTES_MIN (256ull << 20)

int dev_check_space(struct admin *admin, const char *dir)
{
    struct statvfs found;

    if (statvfs(dir, &found) != 0)
        return ADMIN_DONE;
    uint64_t free_bytes = (uint64_t)found.f_bavail * found.f_frsize;
    if (free_bytes >= SPACE_BYTES_MIN)
        return ADMIN_DONE;
    return admin_fail(admin, ADMIN_REFUSED, dir,
        "free disk space, or choose another disk with --dir",
        "not enough disk space: %" PRIu64 " MiB are free, 256 MiB are needed", free_bytes >> 20);
}

static int check_port(struct admin *admin, const char *node, const char *address, const char *hint)
{
    char what[DEV_ADDRESS_BYTES + 64], holder[32] = "";
    int pid;

    if (address[0] == 0 || dev_probe_port_is_free(address, &pid))
        return ADMIN_DONE;
    (void)text_format(what, sizeof(what), "port of %s", node);
    if (pid > 0)
        (void)text_format(holder, sizeof(holder), " by process %d", pid);
    return admin_fail(admin, ADMIN_CONFLICT, what, hint, "%s is in use%s", address, holder);
}

int dev_check_node_ports(struct admin *admin, const struct dev_node *node, const char *hint)
{
    const char *const addresses[] = { node->listen, node->rpc, node->http, node->raft };

    for (unsigned i = 0; i < ARRAY_COUNT(addresses); i++)
        ADMIN_TRY(check_port(admin, node->name, addresses[i], hint));
    return ADMIN_DONE;
}

int dev_check_ports(struct admin *admin, const struct dev_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (!dev_node_is_elastic(cluster, &cluster->nodes[i]))
            ADMIN_TRY(dev_check_node_ports(admin, &cluster->nodes[i],
                "--port-base 20000 moves all ports, e.g. to 20000-20007"));
    }
    return ADMIN_DONE;
}

int dev_check_programs(struct admin *admin, const char *program_dir)
{
    char path[DEV_PATH_BYTES];

    for (unsigned role = META_ROLE_META; role <= META_ROLE_COMPUTE; role++) {
        if (!dev_spawn_program(program_dir, (enum meta_role)role, path, sizeof(path)))
            return admin_fail(admin, ADMIN_FAILED, path,
                "tidemq-meta, tidemq-storage and tidemq-compute must be in the same directory as "
                "tidectl",
                "the program is missing or not executable");
    }
    return ADMIN_DONE;
}
