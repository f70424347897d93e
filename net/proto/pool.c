/* See pool.h. */
#include "net/proto/pool.h"

#include "base/assert.h"
#include "base/text.h"

#define PREFIX "compute-"

void pool_names_add(struct pool_names *names, uint32_t ordinal)
{
    ASSERT(ordinal >= 1);
    ASSERT(ordinal <= POOL_NODES_MAX);
    names->bits[(ordinal - 1) / 8] |= (uint8_t)(1u << (ordinal - 1) % 8);
}

uint32_t pool_ordinal(struct bytes name)
{
    const size_t skip = sizeof(PREFIX) - 1;
    uint32_t ordinal = 0;

    if (name.size_bytes <= skip || memcmp(name.base, PREFIX, skip) != 0 || name.base[skip] == '0')
        return 0;
    for (size_t i = skip; i < name.size_bytes; i++) {
        if (name.base[i] < '0' || name.base[i] > '9')
            return 0;
        ordinal = ordinal * 10 + (uint32_t)(name.base[i] - '0');
        if (ordinal > POOL_NODES_MAX)
            return 0;
    }
    return ordinal;
}

void pool_name(uint32_t ordinal, char *out)
{
    (void)text_format(out, POOL_NAME_BYTES, PREFIX "%u", ordinal);
}

static const char *const provisioners[] = { [POOL_NONE] = "none",
    [POOL_PROCESS] = "process",
    [POOL_CONTAINER] = "container",
    [POOL_KUBERNETES] = "kubernetes" };

const char *pool_provisioner_name(enum pool_provisioner provisioner)
{
    return provisioners[provisioner < ARRAY_COUNT(provisioners) ? provisioner : POOL_NONE];
}

bool pool_provisioner_parse(const char *name, enum pool_provisioner *out)
{
    *out = POOL_KUBERNETES;
    while (*out != POOL_NONE && strcmp(name, provisioners[*out]) != 0)
        *out = (enum pool_provisioner)(*out - 1);
    return strcmp(name, provisioners[*out]) == 0;
}

/* ---- resources ------------------------------------------------------------------------------- */

static_assert(POOL_LIMIT_FIRST + POOL_LIMIT_COUNT == POOL_RESOURCE_COUNT, "the limits come last");

void pool_uses_set(
    struct pool_uses *uses, enum pool_resource resource, uint64_t used, uint64_t limit)
{
    ASSERT(resource >= POOL_LIMIT_FIRST);
    ASSERT(resource < POOL_RESOURCE_COUNT);
    ASSERT(limit > 0);
    uses->in_thousand[resource - POOL_LIMIT_FIRST] =
        (uint16_t)(u64_min(used, limit) * POOL_USE_FULL / limit);
}

const char *pool_resource_name(enum pool_resource resource)
{
    static const char *const names[POOL_RESOURCE_COUNT] = { "node-tps", "cpu", "connection-limit",
        "client-limit", "node-state-bytes", "request-bytes" };

    return (unsigned)resource < ARRAY_COUNT(names) ? names[resource] : "unknown";
}

/* ---- history --------------------------------------------------------------------------------- */

void pool_change_text(const struct capacity_change *change, char *out, size_t out_bytes)
{
    (void)text_format(out, out_bytes, "for a reason that a later version knows");
    switch ((enum pool_reason)change->reason) {
    case POOL_OUT:
        (void)text_format(
            out, out_bytes, "scaled out: %u TPS need %u nodes", change->need, change->to);
        return;
    case POOL_OUT_BOUNDED:
        (void)text_format(
            out, out_bytes, "scaled out: %u TPS need more nodes than max-compute", change->need);
        return;
    case POOL_OUT_DEDICATED:
        (void)text_format(out, out_bytes, "scaled out: a dedicated instance needs its own nodes");
        return;
    case POOL_OUT_LIMIT:
        (void)text_format(out, out_bytes, "scaled out: the nodes are close to their %s",
            pool_resource_name((enum pool_resource)change->need));
        return;
    case POOL_IN:
        (void)text_format(out, out_bytes, "scaled in: %u node%s sufficed for a whole window",
            change->to, change->to == 1 ? "" : "s");
        return;
    case POOL_SETTINGS:
        (void)text_format(out, out_bytes, "by the settings min-compute and max-compute");
        return;
    case POOL_LATE:
        (void)text_format(out, out_bytes,
            "the provisioner has not brought the nodes in time: %u of %u serve", change->from,
            change->to);
        return;
    }
}
