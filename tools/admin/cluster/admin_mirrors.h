/* Reads and writes the stored states of mirrors (net/proto/mirror_state.h). */
#pragma once

#include "net/proto/mirror_state.h"
#include "tools/admin/admin_meta.h"

/* Reads the states of the first instance from `first` on that has any. *out lives in the arena.
 * A cluster whose format has no states has none, and its `now_ms` is 0.
 * Precondition: `meta` has a view. */
MUST_USE enum status admin_mirrors_read(struct admin_meta *meta, struct instance_id first,
    uint64_t deadline_ns, struct arena *arena, struct mirror_states *out);
/* Replaces the instance's state that has the same key. */
MUST_USE enum status admin_mirrors_write(struct admin_meta *meta, struct instance_id instance,
    const struct mirror_state *state, uint64_t deadline_ns);

/* Like admin_mirrors_read(), but only for that instance. */
static inline MUST_USE enum status admin_mirrors_of(struct admin_meta *meta,
    struct instance_id instance, uint64_t deadline_ns, struct arena *arena,
    struct mirror_states *out)
{
    TRY(admin_mirrors_read(meta, instance, deadline_ns, arena, out));
    if (out->instance.value != instance.value)
        *out = (struct mirror_states){ .now_ms = out->now_ms };
    return STATUS_OK;
}
