/* Core: the storage nodes that have not been removed, and how many the instances need, gathered
 * from the rows of a watch. */
#pragma once

#include "base/mem.h"
#include "net/proto/meta_rpc.h"

#define MEMBER_NAME_BYTES 64 /* a pod's name has at most 63 characters */

struct member {
    struct uuid uuid;
    char name[MEMBER_NAME_BYTES]; /* empty if it is too long for a pod */
    uint8_t state;                /* enum meta_node_state */
    bool is_draining;
};

struct members_instance;

/* All zero but `mem` is an empty list. */
struct members {
    struct mem *mem;
    struct member *nodes;
    uint32_t count;
    struct members_instance *instances; /* private */
};

/* Returns true if a storage node came, went, or changed its state or its mark. */
bool members_take(struct members *members, const struct meta_row *row);
/* Frees everything, and leaves an empty list. */
void members_clear(struct members *members);
/* Returns the most replicas that an instance keeps, or 0 without instances. */
uint32_t members_needed(const struct members *members);
