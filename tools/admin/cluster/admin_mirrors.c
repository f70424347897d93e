/* See admin_mirrors.h. */
#include "tools/admin/cluster/admin_mirrors.h"

enum status admin_mirrors_read(struct admin_meta *meta, struct instance_id first,
    uint64_t deadline_ns, struct arena *arena, struct mirror_states *out)
{
    struct admin_answer answer = { .status = STATUS_UNSUPPORTED };

    if (admin_view_format(&meta->view) >= FORMAT_SETTINGS)
        admin_meta_call_id(meta, MIRROR_STATE_READ, first.value, deadline_ns, &answer);
    if (answer.status == STATUS_UNSUPPORTED) {
        *out = (struct mirror_states){ .count = 0 };
        return STATUS_OK;
    }
    TRY(answer.status);
    return mirror_states_decode(answer.result, arena, out);
}

enum status admin_mirrors_write(struct admin_meta *meta, struct instance_id instance,
    const struct mirror_state *state, uint64_t deadline_ns)
{
    uint8_t payload[MIRROR_STATE_BYTES_MAX];
    const struct meta_command command = { .type = META_MIRROR_NOTE,
        .position = instance.value,
        .payload = mirror_state_encode(meta->admin->mem, state, payload) };
    struct admin_answer answer;

    admin_meta_command(meta, &command, deadline_ns, &answer);
    return answer.status;
}
