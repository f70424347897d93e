/* See fake_record.h. */
#include "tools/mirror/tests/fake_record.h"

#include <criterion/criterion.h>

#include "tools/mirror/tests/fake_world.h"

struct fake_record fake_record;

enum status fake_mirrors_read(struct admin_meta *meta, struct instance_id first,
    uint64_t deadline_ns, struct arena *arena,
    struct mirror_states *out) __asm__("__wrap_admin_mirrors_read");
enum status fake_mirrors_write(struct admin_meta *meta, struct instance_id instance,
    const struct mirror_state *state, uint64_t deadline_ns) __asm__("__wrap_admin_mirrors_write");

struct mirror_states fake_record_read(struct arena *arena)
{
    struct mirror_states states = { .instance = fake.meta.instance.id,
        .now_ms = FAKE_RECORD_EPOCH_MS + fake_now_ms(),
        .all = (struct mirror_state *)arena_alloc(arena, sizeof(*states.all)),
        .count = fake_record.size_bytes > 0 };
    const struct bytes stored = bytes_make(fake_record.bytes, fake_record.size_bytes);

    if (states.count > 0) {
        cr_assert_eq(mirror_state_decode(stored, arena, states.all), STATUS_OK);
        states.all->is_active = true;
    }
    return states;
}

enum status fake_mirrors_read(UNUSED struct admin_meta *meta, UNUSED struct instance_id first,
    UNUSED uint64_t deadline_ns, struct arena *arena, struct mirror_states *out)
{
    if (fake_record.is_down)
        return STATUS_UNAVAILABLE;
    *out = fake_record_read(arena);
    fake_sleep(fake_record.answer_ms);
    return STATUS_OK;
}

enum status fake_mirrors_write(struct admin_meta *meta, UNUSED struct instance_id instance,
    const struct mirror_state *state, UNUSED uint64_t deadline_ns)
{
    struct mirror_state stamped = *state;

    stamped.head.written_ms = FAKE_RECORD_EPOCH_MS + fake_now_ms();
    fake_record.size_bytes =
        mirror_state_encode(meta->admin->mem, &stamped, fake_record.bytes).size_bytes;
    fake_record.write_count++;
    return STATUS_OK;
}
