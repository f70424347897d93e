/* Repeats the looks of the search. See mirror_missing.h. */
#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "tools/admin/admin_limit.h"
#include "tools/mirror/verbs/mirror_result.h"
#include "tools/mirror/verbs/mirror_summary.h"
#include "tools/mirror/verbs/missing/mirror_missing_private.h"

#define PAUSE_MS      500u
#define LOOKS_MIN     3u /* also if one look takes longer than all the waiting */
#define SUBJECT_BYTES (2 * NAME_BYTES_MAX)

struct suspect {
    uint64_t id, value;
};

/* ---- findings -------------------------------------------------------------------------------- */

bool mirror_missing_is_suspect(struct mirror_missing *missing, uint64_t id, uint64_t *value)
{
    if (missing->is_first) {
        const struct suspect suspect = { id, *value };

        mirror_buffer_add(&missing->suspects, missing->admin->mem, &suspect, sizeof(suspect));
        return true;
    }
    const struct suspect *known =
        (const struct suspect *)mirror_buffer_find(&missing->suspects, sizeof(*known), id);

    if (known != NULL)
        *value = known->value;
    return known != NULL;
}

static struct bytes subject_of(const char *kind, struct bytes name, char out[SUBJECT_BYTES])
{
    (void)text_format(out, SUBJECT_BYTES, "%s%s%.*s", kind, kind[0] != 0 ? " " : "",
        (int)name.size_bytes, (const char *)name.base);
    return bytes_from_text(out);
}

void mirror_missing_add(struct mirror_missing *missing, const char *kind, struct bytes name,
    const struct mirror_problem *problem, uint64_t count)
{
    struct json_value *object = json_make_object();
    char subject[SUBJECT_BYTES];

    ASSERT(count > 0);
    mirror_result_put_name(object, "subject", subject_of(kind, name, subject));
    mirror_result_put_problem(object, problem);
    json_append(missing->found, object);
    missing->open_count += count;
    missing->is_unreachable |= problem->code == ADMIN_UNREACHABLE;
}

void mirror_missing_tell(struct mirror_missing *missing, const char *kind, struct bytes name,
    const struct mirror_problem *problem)
{
    char subject[SUBJECT_BYTES];
    uint64_t id = checksum_xxh3(subject_of(kind, name, subject)), unused = 0;

    if (mirror_missing_is_suspect(missing, id, &unused))
        mirror_missing_add(missing, kind, name, problem, 1);
}

/* ---- one look -------------------------------------------------------------------------------- */

static void on_user(void *context, struct bytes access_key, const struct mirror_problem *problem)
{
    mirror_missing_tell((struct mirror_missing *)context, "user", access_key, problem);
}

static void on_user_ignored(
    UNUSED void *context, UNUSED struct bytes key, UNUSED const struct mirror_problem *problem)
{
}

static bool users_compare(struct mirror_missing *missing, struct mirror_problem *problem)
{
    struct mirror_source *source = missing->sides->source;
    struct admin_meta *target = missing->sides->target->meta;
    struct mirror_users_step step = { .is_read_only = true, .tell = on_user_ignored };

    if (source->ops->copy_users == NULL)
        return true;
    /* One step compares only some secrets, and the source remembers the results. */
    do {
        if (!source->ops->copy_users(source, target, &step, problem))
            return false;
    } while (step.has_more && !admin_limit_is_over(missing->admin));
    step = (struct mirror_users_step){ .is_read_only = true, .tell = on_user, .context = missing };
    if (!source->ops->copy_users(source, target, &step, problem))
        return false;
    return (step.is_complete && !step.has_more) ||
           mirror_problem_set(
               problem, ADMIN_UNREACHABLE, NULL, "the list of users is not complete yet");
}

static bool look(struct mirror_missing *missing, struct mirror_problem *problem)
{
    const struct mirror_missing_sides *sides = missing->sides;

    if (admin_limit_is_over(missing->admin))
        return mirror_problem_set(problem, ADMIN_FAILED, NULL, "--timeout was over");
    if (!mirror_summary_take(&missing->picture, sides->source, sides->target, sides->selection,
            MIRROR_PICTURE_POSITIONS, problem))
        return false;
    bool has_gaps = mirror_gaps_init(&missing->gaps, sides->target->meta, problem);
    if (has_gaps) {
        mirror_gaps_collect(&missing->gaps, &missing->picture, sides->selection);
        mirror_missing_rows(missing);
    }
    mirror_gaps_deinit(&missing->gaps);
    mirror_missing_queues(missing);
    mirror_missing_positions(missing);
    return has_gaps && users_compare(missing, problem) &&
           (!sides->source->is_tidemq || (mirror_missing_resent(missing, problem) &&
                                             mirror_missing_waiting(missing, problem)));
}

static bool has_mirror(const struct mirror_picture *picture)
{
    for (uint32_t i = 0; i < picture->cursors.count; i++) {
        if (mirror_picture_is_leased(&picture->cursors.all[i]))
            return true;
    }
    return false;
}

/* ---- the search ------------------------------------------------------------------------------ */

struct patience {
    uint64_t began_ms, mirror_ms, progress_ms; /* the last two: when that was last seen */
    uint64_t open_count;
    uint32_t look_count;
};

static uint64_t now_ms(const struct admin *admin)
{
    return env_now_ns(admin->env) / MIRROR_NS_PER_MS;
}

/* `looked_ms` is when the last look began. Only what was missing then is known to be missing. */
static bool is_worth_waiting(
    struct patience *patience, const struct mirror_missing *missing, uint64_t looked_ms)
{
    if (missing->is_first)
        patience->began_ms = patience->mirror_ms = now_ms(missing->admin);
    if (has_mirror(&missing->picture))
        patience->mirror_ms = now_ms(missing->admin);
    if (missing->is_first || missing->open_count < patience->open_count) {
        patience->progress_ms = now_ms(missing->admin);
        patience->open_count = missing->open_count;
    }
    if (missing->open_count == 0 || missing->is_unreachable)
        return false;
    return ++patience->look_count < LOOKS_MIN ||
           (looked_ms < patience->mirror_ms + MIRROR_MISSING_ALONE_MS &&
               looked_ms < patience->progress_ms + MIRROR_MISSING_STALL_MS &&
               looked_ms < patience->began_ms + MIRROR_MISSING_WAIT_MS);
}

int mirror_missing_find(const struct mirror_missing_sides *sides, struct json_value **out)
{
    struct admin *admin = sides->target->meta->admin;
    struct mirror_missing missing = { .sides = sides, .admin = admin, .is_first = true };
    struct patience patience = { 0 };
    struct mirror_problem problem;

    for (bool goes_on = true; goes_on; missing.is_first = false) {
        uint64_t looked_ms = now_ms(admin);

        json_release(missing.found);
        missing.found = json_make_array();
        missing.open_count = 0;
        goes_on = look(&missing, &problem);
        if (!goes_on) {
            (void)mirror_problem_set(&problem, problem.code, problem.hint,
                "not everything could be compared: %s", problem.why);
            mirror_missing_add(
                &missing, "instance", bytes_from_text(sides->target->name), &problem, 1);
        }
        if (missing.is_first)
            mirror_buffer_sort(&missing.suspects, sizeof(struct suspect));
        goes_on = goes_on && is_worth_waiting(&patience, &missing, looked_ms);
        mirror_picture_free(&missing.picture, admin->mem);
        missing.picture = (struct mirror_picture){ 0 };
        goes_on = goes_on && admin_pause(admin, PAUSE_MS, UINT64_MAX);
    }
    mirror_buffer_free(&missing.suspects, admin->mem);
    *out = missing.found;
    ASSERT((missing.open_count == 0) == (json_count(missing.found) == 0));
    return missing.is_unreachable   ? ADMIN_UNREACHABLE
           : missing.open_count > 0 ? ADMIN_FAILED
                                    : ADMIN_DONE;
}
