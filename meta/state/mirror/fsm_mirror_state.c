/* The commands MIRROR_NOTE and MIRROR_FORGET, which store and remove the states of an instance's
 * mirrors (net/proto/mirror_state.h). A state is an item, whose key is the instance's id times
 * MIRROR_STATES_MAX plus a slot. The state machine reads only the head of a state, so its result
 * does not depend on the version of the compression library. */
#include "meta/state/fsm_call.h"
#include "net/proto/mirror_state.h"

struct slots {
    bool is_used[MIRROR_STATES_MAX];
    struct mirror_state_head heads[MIRROR_STATES_MAX];
};

static bool slot_visit(void *context, uint64_t key, struct bytes item)
{
    struct slots *slots = (struct slots *)context;
    uint64_t slot = key % MIRROR_STATES_MAX;

    slots->is_used[slot] = true;
    memcpy(&slots->heads[slot], item.base, u64_min(item.size_bytes, sizeof(slots->heads[slot])));
    return true;
}

static MUST_USE enum status slots_read(
    struct fsm_call *call, struct instance_id instance, struct slots *out)
{
    const struct bill_keys keys = { STORE_KIND_MIRROR, instance.value * MIRROR_STATES_MAX,
        (instance.value + 1) * MIRROR_STATES_MAX };

    memset(out, 0, sizeof(*out));
    return store_item_each(call->store, &keys, slot_visit, out);
}

/* Returns the slot that has this key, or else a free one, or else the one with the oldest state. */
static uint32_t slot_choose(const struct slots *slots, uint64_t key)
{
    uint32_t oldest = 0;

    for (uint32_t i = 0; i < MIRROR_STATES_MAX; i++) {
        if (slots->is_used[i] && slots->heads[i].key == key)
            return i;
        if (slots->heads[i].written_ms < slots->heads[oldest].written_ms)
            oldest = i;
    }
    return oldest;
}

enum status fsm_mirror_note(struct fsm_call *call)
{
    const struct bytes state = call->command->payload;
    uint8_t item[MIRROR_STATE_BYTES_MAX];
    struct mirror_state_head head;
    struct meta_row row;
    struct slots slots;

    call->is_read = true; /* records of this frequent command would crowd out the audit log */
    if (state.size_bytes <= sizeof(head) || state.size_bytes > sizeof(item))
        return fsm_call_refuse(call, STATUS_INVALID, "that is no state of a mirror");
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, call->command->position, &row));
    TRY(slots_read(call, row.instance.id, &slots));
    memcpy(&head, state.base, sizeof(head));
    head.written_ms = call->command->time_ms;
    head.complete_ms = u64_min(head.complete_ms, head.written_ms);
    memcpy(item, state.base, state.size_bytes);
    memcpy(item, &head, sizeof(head));
    return store_item_put(call->store, STORE_KIND_MIRROR,
        row.instance.id.value * MIRROR_STATES_MAX + slot_choose(&slots, head.key),
        bytes_make(item, state.size_bytes));
}

enum status fsm_mirror_states_remove(struct fsm_call *call, struct instance_id instance)
{
    struct slots slots;

    TRY(slots_read(call, instance, &slots));
    for (uint32_t i = 0; i < MIRROR_STATES_MAX; i++) {
        if (slots.is_used[i])
            TRY(store_item_put(call->store, STORE_KIND_MIRROR,
                instance.value * MIRROR_STATES_MAX + i, BYTES_NONE));
    }
    return STATUS_OK;
}

enum status fsm_mirror_forget(struct fsm_call *call)
{
    const struct meta_row *asked = &call->command->row;
    struct meta_row row;

    if (asked->table != META_TABLE_INSTANCE)
        return fsm_call_refuse(call, STATUS_INVALID, "the instance is not named");
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, asked->instance.id.value, &row));
    return fsm_mirror_states_remove(call, row.instance.id);
}
