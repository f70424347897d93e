/* How many compute nodes the cluster wants, and which: part of the cluster's row. The autoscaler
 * writes it (meta/elastic/autoscaler.h), a provisioner reads it and starts the nodes that it names.
 * Nodes that a provisioner can start are called compute-1, compute-2 and so on: the number is their
 * ordinal. */
#pragma once

#include "net/proto/capacity.h"

#define POOL_FORMAT     8u
#define POOL_NODES_MAX  256u /* the highest ordinal */
#define POOL_NAME_BYTES 16u

enum pool_provisioner { POOL_NONE = 0, POOL_PROCESS, POOL_CONTAINER, POOL_KUBERNETES };
#define POOL_APIS_FORMAT 9u /* it brought the last two */

/* What decides the number of nodes. The numbers are stored, from FORMAT_TENANTS on. */
enum pool_resource {
    POOL_TPS,
    POOL_CPU,
    /* A compute node has a limit for each of the rest, and reports how much of it is in use. */
    POOL_CONNECTIONS,
    POOL_CLIENTS,
    POOL_STATE_BYTES,
    POOL_REQUEST_BYTES,
    POOL_RESOURCE_COUNT
};
#define POOL_LIMIT_FIRST POOL_CONNECTIONS
#define POOL_LIMIT_COUNT 4u
#define POOL_USE_FULL    1000u

/* A compute node's use of its limits, from POOL_LIMIT_FIRST on. */
struct pool_uses {
    uint16_t in_thousand[POOL_LIMIT_COUNT];
};

void pool_uses_set(
    struct pool_uses *uses, enum pool_resource resource, uint64_t used, uint64_t limit);
/* Returns "cpu", or the name of the setting that limits the resource. */
const char *pool_resource_name(enum pool_resource resource);

/* A set of ordinals. */
struct pool_names {
    uint8_t bits[POOL_NODES_MAX / 8];
};

static inline bool pool_names_has(const struct pool_names *names, uint32_t ordinal)
{
    return ordinal >= 1 && ordinal <= POOL_NODES_MAX &&
           (names->bits[(ordinal - 1) / 8] >> (ordinal - 1) % 8 & 1) != 0;
}

void pool_names_add(struct pool_names *names, uint32_t ordinal);
/* 0: it is no such name. */
uint32_t pool_ordinal(struct bytes name);
void pool_name(uint32_t ordinal, char *out); /* POOL_NAME_BYTES */
const char *pool_provisioner_name(enum pool_provisioner provisioner);
MUST_USE bool pool_provisioner_parse(const char *name, enum pool_provisioner *out);

/* ---- history: the last changes, oldest first, stored like those of a threshold --------------- */

enum pool_reason {
    POOL_OUT = 1,
    POOL_OUT_BOUNDED,   /* the traffic needs more than max-compute */
    POOL_OUT_DEDICATED, /* for a dedicated instance */
    POOL_IN,
    POOL_SETTINGS,  /* min-compute or max-compute has changed */
    POOL_LATE,      /* `from` serve, `to` are wanted, and the others have had their time */
    POOL_OUT_LIMIT, /* from FORMAT_TENANTS on; `need` is an enum pool_resource */
};

/* Why it changed, as a sentence. In an entry of this history `from` and `to` are nodes, `need` is
 * the traffic that they were needed for, and `reason` an enum pool_reason. */
void pool_change_text(const struct capacity_change *change, char *out, size_t out_bytes);
