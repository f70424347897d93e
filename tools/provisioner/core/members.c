/* See members.h. */
#include "tools/provisioner/core/members.h"

#include "base/hash.h"
#include "base/text.h"

struct members_instance {
    uint64_t id;
    uint32_t replicas;
    UT_hash_handle hh;
};

static void take_instance(struct members *members, const struct meta_row *row)
{
    const uint64_t id = row->instance.id.value;
    struct members_instance *instance = NULL;

    HASH_FIND(hh, members->instances, &id, sizeof(id), instance);
    if (instance == NULL) {
        instance = (struct members_instance *)mem_alloc(members->mem, sizeof(*instance));
        instance->id = id;
        HASH_ADD(hh, members->instances, id, sizeof(id), instance);
    }
    instance->replicas = row->instance.replicas;
    if (row->deleted) {
        HASH_DEL(members->instances, instance);
        mem_free(members->mem, instance);
    }
}

static bool take_node(struct members *members, const struct meta_row *row)
{
    const struct meta_node *node = &row->node;
    uint32_t at = 0;

    while (at < members->count && !uuid_equal(members->nodes[at].uuid, node->uuid))
        at++;
    if (row->deleted || node->state == META_NODE_REMOVED || node->role != META_ROLE_STORAGE) {
        if (at == members->count)
            return false;
        members->nodes[at] = members->nodes[--members->count];
        return true;
    }
    if (at == members->count) {
        members->nodes = (struct member *)mem_realloc(
            members->mem, members->nodes, ++members->count * sizeof(struct member));
        members->nodes[at] = (struct member){ .uuid = node->uuid };
    }
    struct member *member = &members->nodes[at];
    bool is_draining = node->mark == META_MARK_DRAIN;
    bool is_changed = member->state != node->state || member->is_draining != is_draining;

    member->state = node->state;
    member->is_draining = is_draining;
    if (!text_copy(member->name, sizeof(member->name), node->name))
        member->name[0] = 0;
    return is_changed;
}

bool members_take(struct members *members, const struct meta_row *row)
{
    if (row->table == META_TABLE_INSTANCE)
        take_instance(members, row);
    return row->table == META_TABLE_NODE && take_node(members, row);
}

void members_clear(struct members *members)
{
    struct members_instance *instance = members->instances;

    HASH_CLEAR(hh, members->instances);
    while (instance != NULL) {
        struct members_instance *next = (struct members_instance *)instance->hh.next;

        mem_free(members->mem, instance);
        instance = next;
    }
    mem_free(members->mem, members->nodes);
    *members = (struct members){ .mem = members->mem };
}

uint32_t members_needed(const struct members *members)
{
    uint32_t needed = 0;

    for (const struct members_instance *instance = members->instances; instance != NULL;
        instance = (const struct members_instance *)instance->hh.next)
        needed = u32_max(needed, instance->replicas);
    return needed;
}
