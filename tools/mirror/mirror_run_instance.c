/* Gives a standby's instance the settings that the source's clients rely on. See mirror_run_rows.h.
 *
 * The retention and the longest delay only rise, because a shorter retention would delete copied
 * messages. Each other setting is the source's, but a default at the source does not overwrite what
 * an operator has set here. The instance's row has a bit for each setting that the mirror has
 * copied, so a return to the default is followed even if no mirror ran at that time.
 *
 * Capacity, the storage limit and the spare broker depend on the cluster, and are not copied. */
#include "base/assert.h"
#include "base/text.h"
#include "tools/mirror/mirror_run_rows.h"

/* The bits of `mirrored_settings`. They are stored, so their values never change. */
#define BIT_DELAY_LEVELS 1u
#define BIT_PULL_LIMIT   2u
#define BIT_BROKER_NAME  4u
#define BIT_AUTO_CREATE  8u
#define BIT_OPEN_ROUTES  16u
#define BIT_AUTO_QUEUES  32u

#define SHARDS_AGAIN_MS 300000u /* after the target has given fewer; each attempt is audited */

struct change {
    const struct meta_instance *own;
    struct meta_instance wanted;   /* as in INSTANCE_UPDATE, where 0 keeps a setting */
    char names[MIRROR_TEXT_BYTES]; /* of the settings that change */
};

static void name_add(struct change *change, const char *name)
{
    size_t used_bytes = strlen(change->names);

    (void)text_format(change->names + used_bytes, sizeof(change->names) - used_bytes, "%s%s",
        used_bytes > 0 ? ", " : "", name);
}

/* Returns true if the setting has to take the source's value. */
static bool takes(
    struct change *change, unsigned bit, const char *name, bool is_default, bool is_equal)
{
    bool is_taken = !is_equal && (!is_default || (change->own->mirrored_settings & bit) != 0);

    if (!is_default)
        change->wanted.mirrored_settings |= (uint8_t)bit;
    if (is_taken)
        name_add(change, name);
    return is_taken;
}

static uint64_t max_delay_ms(const struct meta_instance *instance)
{
    return instance->max_delay_ms != 0 ? instance->max_delay_ms : INSTANCE_DELAY_MS_DEFAULT;
}

static void change_make(struct change *change, const struct meta_instance *source)
{
    const struct meta_instance *own = change->own;
    struct meta_instance *wanted = &change->wanted;
    bool has_levels = source->delay_levels.size_bytes > 0;
    bool has_broker = source->broker_name.size_bytes > 0;
    struct bytes broker = has_broker ? source->broker_name : wanted->name;
    bool is_open = source->open_routes == META_SWITCH_ON;
    bool has_consent = source->auto_queues == META_SWITCH_ON;

    if (source->retention_ms > own->retention_ms) {
        wanted->retention_ms = source->retention_ms;
        name_add(change, "--retention");
    }
    if (max_delay_ms(source) > max_delay_ms(own)) {
        wanted->max_delay_ms = max_delay_ms(source);
        name_add(change, "--max-delay");
    }
    if (takes(change, BIT_DELAY_LEVELS, "--delay-levels", !has_levels,
            bytes_equal(source->delay_levels, own->delay_levels)))
        wanted->delay_levels =
            has_levels ? source->delay_levels : BYTES_LITERAL(DELAY_LEVELS_DEFAULT);
    if (takes(change, BIT_PULL_LIMIT, "--max-pull-messages", source->max_pull_messages == 0,
            source->max_pull_messages == own->max_pull_messages))
        wanted->max_pull_messages = meta_instance_pull_messages(source);
    if (takes(change, BIT_BROKER_NAME, "--broker-name", !has_broker,
            bytes_equal(broker, meta_instance_broker_name(own))))
        wanted->broker_name = broker;
    if (takes(change, BIT_OPEN_ROUTES, "--open-routes", !is_open,
            source->open_routes == own->open_routes))
        wanted->open_routes = is_open ? META_SWITCH_ON : META_SWITCH_OFF;
    if (takes(change, BIT_AUTO_QUEUES, "--auto-queues", !has_consent,
            source->auto_queues == own->auto_queues))
        wanted->auto_queues = has_consent ? META_SWITCH_ON : META_SWITCH_OFF;
    wanted->auto_create_topics =
        takes(change, BIT_AUTO_CREATE, "--auto-create-topics", !source->auto_create_topics,
            source->auto_create_topics == own->auto_create_topics)
            ? source->auto_create_topics
            : own->auto_create_topics;
}

void mirror_run_instance_compare(const struct mirror_target *target,
    const struct mirror_picture *picture, char out[MIRROR_TEXT_BYTES])
{
    struct change change = { .own = mirror_target_instance(target),
        .wanted = { .name = bytes_from_text(target->name) } };

    change_make(&change, &picture->catalog.instance);
    memcpy(out, change.names, sizeof(change.names));
}

bool mirror_run_instance_follow(
    struct mirror_run *run, const struct mirror_picture *picture, struct mirror_problem *problem)
{
    struct mirror_target *target = run->target;
    struct change change = { .own = mirror_target_instance(target),
        .wanted = { .name = bytes_from_text(target->name) } };

    ASSERT(picture->is_standby);
    ASSERT(change.own != NULL);
    change_make(&change, &picture->catalog.instance);
    if (change.names[0] == 0 && change.wanted.mirrored_settings == change.own->mirrored_settings)
        return true;
    if (!mirror_target_instance_update(target, &change.wanted, problem))
        return mirror_run_rows_refusal(run, "instance", change.wanted.name, problem);
    if (change.names[0] != 0)
        admin_note(run->admin, "instance %s: these settings are now as at the source: %s",
            target->name, change.names);
    return true;
}

/* Too few shards are no gap, because all is still copied. mirror_run_shards_judge() warns. */
bool mirror_run_shards_follow(
    struct mirror_run *run, const struct mirror_picture *picture, struct mirror_problem *problem)
{
    struct mirror_target *target = run->target;
    uint32_t count = picture->catalog.shard_count, earlier_count = target->shard_count;
    uint64_t now_ms = mirror_copy_now_ms(&run->copy);

    ASSERT(picture->is_standby);
    if (count <= earlier_count || !mirror_target_can_grow(target) ||
        (count == run->asked_shard_count && now_ms - run->asked_shards_ms < SHARDS_AGAIN_MS))
        return true;
    if (!mirror_target_grow(target, count, problem)) {
        if (problem->code == ADMIN_UNREACHABLE)
            return false;
        admin_note(run->admin, "instance %s: no shards were added: %s", target->name, problem->why);
    } else if (target->shard_count > earlier_count) {
        admin_note(run->admin, "instance %s: it now has %u shards, and the source has %u",
            target->name, target->shard_count, count);
    }
    run->asked_shard_count = count;
    run->asked_shards_ms = now_ms;
    return true;
}
