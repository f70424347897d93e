/* Fits the defaults to the memory limit of a container or a unit. At that limit the kernel kills
 * the process; at its own limits a node refuses, with a reason. See program.h. */
#include "base/assert.h"
#include "net/program/program.h"

/* What is left is for the program, the allocator, and what waits for replicas. */
static const struct {
    const char *setting;
    uint64_t percent;
    uint64_t unit_bytes;
} shares[] = {
    { "node-state-bytes", 30, 1 }, { "node-cache-bytes", 20, 1 },
    { "request-bytes", 10, 1 }, /* and the same again for answers */
    { "connection-limit", 10, KIB(64) }, { "index-bytes", 30, 1 }, { "queue-bytes", 15, 1 },
    { "read-bytes", 15, 1 },
    { "console-processes", 50, MIB(32) }, /* what one takes for 10,000 topics and groups */
};

void program_memory_fit(const struct config_table *table, void *config, uint64_t limit_bytes)
{
    for (uint32_t i = 0; limit_bytes != 0 && i < table->count; i++) {
        const struct config_entry *entry = &table->entries[i];

        for (size_t k = 0; k < ARRAY_COUNT(shares); k++) {
            if (strcmp(entry->name, shares[k].setting) != 0)
                continue;
            uint64_t share = limit_bytes / 100 * shares[k].percent / shares[k].unit_bytes;
            uint64_t value = u64_min(entry->default_number, u64_max(share, entry->minimum));

            ASSERT(entry->type == CONFIG_TYPE_U64);
            memcpy((char *)config + entry->offset, &value, sizeof(value));
        }
    }
}

void program_memory_log(const struct program *program)
{
    uint64_t limit_bytes = program->memory_bytes;

    if (limit_bytes != 0)
        LOG_EVENT(program->env, LOG_INFO, "memory.limited", "bytes=%llu",
            (unsigned long long)limit_bytes);
}
