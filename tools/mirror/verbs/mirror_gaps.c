/* See mirror_gaps.h. */
#include "tools/mirror/verbs/mirror_gaps.h"

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/cluster/admin_mirrors.h"
#include "tools/mirror/mirror_ask.h"
#include "tools/mirror/mirror_picture_gaps.h"
#include "tools/mirror/verbs/mirror_result.h"
#include "tools/mirror/verbs/mirror_summary.h"

#define ARENA_BYTES   (64u << 20)
#define SUBJECT_BYTES (2 * NAME_BYTES_MAX)

static const char *const kind_names[MIRROR_STATE_KINDS] = { "gap", "unfinished", "deferred",
    "outage", "shards", "deleted", "remark" };

bool mirror_gaps_init(
    struct mirror_gaps *gaps, struct admin_meta *meta, struct mirror_problem *problem)
{
    *gaps = (struct mirror_gaps){
        .missing = json_make_array(), .remarks = json_make_array(), .subjects = json_make_object()
    };
    arena_init(&gaps->arena, meta->admin->mem, ARENA_BYTES);
    enum status status = admin_mirrors_of(
        meta, meta->instance.id, admin_deadline_ns(meta->admin), &gaps->arena, &gaps->states);

    return status == STATUS_OK || mirror_ask_explain_meta("target", status, "", problem);
}

void mirror_gaps_deinit(struct mirror_gaps *gaps)
{
    json_release(gaps->missing);
    json_release(gaps->remarks);
    json_release(gaps->subjects);
    arena_deinit(&gaps->arena);
}

/* ---- adding ---------------------------------------------------------------------------------- */

/* A source may have chosen the name, and the key of a JSON object has to be UTF-8. */
static const char *key_of(struct bytes subject, char *out)
{
    size_t size_bytes = u64_min(subject.size_bytes, SUBJECT_BYTES - 1);

    for (size_t i = 0; i < size_bytes; i++)
        out[i] = (char)(subject.base[i] < ' ' || subject.base[i] > '~' ? '?' : subject.base[i]);
    out[size_bytes] = 0;
    return out;
}

/* The first gap of a subject is the most recent one. A stored entry adds only its time to that. */
static void entry_add(struct mirror_gaps *gaps, const struct mirror_state_entry *entry)
{
    char key[SUBJECT_BYTES];
    struct json_value *first = json_get(gaps->subjects, key_of(entry->subject, key));
    bool is_missing = mirror_state_is_missing(entry->kind);

    ASSERT(entry->kind < MIRROR_STATE_KINDS);
    if (first != NULL && strcmp(json_get_text(first, "kind", ""), kind_names[entry->kind]) == 0) {
        if (json_get_text(first, "since", NULL) == NULL)
            mirror_result_put_time(first, "since", entry->since_ms);
        return;
    }
    if (first != NULL && !is_missing)
        return;
    struct json_value *object = json_make_object();

    mirror_result_put_name(object, "subject", entry->subject);
    mirror_result_put_name(object, "topic", mirror_state_topic_name(entry));
    json_put_text(object, "kind", kind_names[entry->kind]);
    mirror_result_put_name(object, "why", entry->why);
    mirror_result_put_name(object, "hint", entry->hint);
    mirror_result_put_time(object, "since", entry->since_ms);
    mirror_result_put_count(object, "left", entry->left_count, entry->left_count > 0);
    if (first == NULL || entry->kind == MIRROR_STATE_GAP)
        json_put(gaps->subjects, key, json_share(object));
    json_append(is_missing ? gaps->missing : gaps->remarks, object);
    if (entry->kind == MIRROR_STATE_GAP && mirror_state_has_amount(entry->subject)) {
        gaps->lacks_messages = true;
        gaps->has_unknown_amount |= entry->left_count == 0;
    }
}

static struct bytes subject_of(const char *kind, struct bytes name, char *out)
{
    (void)text_format(out, SUBJECT_BYTES, "%s %.*s", kind, ADMIN_TEXT(name));
    return bytes_from_text(out);
}

void mirror_gaps_add(struct mirror_gaps *gaps, const char *kind, struct bytes name,
    const struct mirror_problem *problem, uint64_t left_count)
{
    char subject[SUBJECT_BYTES];

    entry_add(gaps, &(struct mirror_state_entry){ .kind = MIRROR_STATE_GAP,
                        .subject = subject_of(kind, name, subject),
                        .why = bytes_from_text(problem->why),
                        .hint = bytes_from_text(problem->hint),
                        .left_count = left_count });
}

void mirror_gaps_remark(struct mirror_gaps *gaps, const char *subject, const char *why)
{
    entry_add(gaps, &(struct mirror_state_entry){ .kind = MIRROR_STATE_REMARK,
                        .subject = bytes_from_text(subject),
                        .why = bytes_from_text(why) });
}

static void picture_add(struct mirror_gaps *gaps, const struct mirror_picture *picture)
{
    struct mirror_problem problem;
    char subject[SUBJECT_BYTES];

    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (mirror_picture_is_deleted(picture, topic))
            entry_add(gaps, &(struct mirror_state_entry){ .kind = MIRROR_STATE_DELETED,
                                .subject = subject_of("topic", topic->name, subject),
                                .why = BYTES_LITERAL(MIRROR_PICTURE_DELETED_TEXT) });
        else if (!mirror_summary_check(picture, topic, &problem) && problem.code != ADMIN_DONE &&
                 (topic->kind == MIRROR_TOPIC || mirror_picture_lacking(topic) > 0))
            mirror_gaps_add(gaps, "topic", topic->name, &problem, mirror_picture_lacking(topic));
    }
    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct mirror_picture_group *group = &picture->groups[i];

        if (group->source->commit_count > 0 &&
            (!mirror_picture_check_group(group, &problem) ||
                !mirror_picture_check_spared(picture, group, NULL, &problem)))
            mirror_gaps_add(gaps, "group", group->source->name, &problem, 0);
    }
}

static bool is_selected(const struct mirror_selection *selection, struct bytes topic)
{
    /* A selection names no dead letters and retries, whose names begin with '%'. */
    return topic.size_bytes == 0 || topic.base[0] == '%' || selection->has == NULL ||
           selection->has(selection->context, topic);
}

static void state_add(struct mirror_gaps *gaps, const struct mirror_state *state, bool has_source,
    const struct mirror_selection *selection)
{
    bool is_live = mirror_state_silent_ms(state, gaps->states.now_ms) <= MIRROR_STATE_SILENT_MS;
    struct mirror_problem problem;

    for (const struct mirror_state_entry *entry = state->entries;
        entry < state->entries + state->entry_count; entry++) {
        /* The source itself tells how far a copy is, and which topics it has. */
        bool is_outdated = has_source && (entry->kind == MIRROR_STATE_UNFINISHED ||
                                             entry->kind == MIRROR_STATE_DEFERRED ||
                                             entry->kind == MIRROR_STATE_DELETED);

        if (!is_outdated && (is_live || entry->kind != MIRROR_STATE_OUTAGE) &&
            is_selected(selection, mirror_state_topic_name(entry)))
            entry_add(gaps, entry);
    }
    if (state->head.omitted_count == 0)
        return;
    (void)mirror_problem_set(&problem, ADMIN_FAILED, "the mirror's log names them",
        "the target has no space for the names of %u more subjects that are not copied",
        state->head.omitted_count);
    mirror_gaps_add(gaps, "mirror of", state->source, &problem, 0);
}

/* A state that is no longer active still tells what its switched topics lack. */
static bool is_relevant(const struct mirror_gaps *gaps, const struct mirror_state *state,
    const struct mirror_picture *picture)
{
    if (picture->has_source && !bytes_equal(state->source, picture->catalog.identity))
        return false;
    for (uint32_t i = 0; !state->is_active && i < picture->topic_count; i++) {
        const struct meta_topic *row = picture->topics[i].row;

        if (row != NULL && mirror_states_find(&gaps->states, row->id) == state)
            return true;
    }
    return state->is_active;
}

void mirror_gaps_collect(struct mirror_gaps *gaps, const struct mirror_picture *picture,
    const struct mirror_selection *selection)
{
    ASSERT(gaps->states.count <= MIRROR_STATES_MAX);
    if (picture->has_source)
        picture_add(gaps, picture);
    for (uint32_t i = 0; i < gaps->states.count; i++) {
        gaps->is_relevant[i] = is_relevant(gaps, &gaps->states.all[i], picture);
        if (gaps->is_relevant[i])
            state_add(gaps, &gaps->states.all[i], picture->has_source, selection);
    }
    /* A state may have a remark that an operator has accepted the loss of a LITE topic. */
    for (uint32_t i = 0; i < picture->catalog.lite_count; i++) {
        const struct mirror_lite *lite = &picture->catalog.lites[i];
        struct mirror_problem problem;

        if (mirror_gaps_find(gaps, "topic", lite->name, MIRROR_STATE_REMARK) == NULL &&
            !mirror_picture_check_lite(picture, lite, &problem))
            mirror_gaps_add(gaps, "topic", lite->name, &problem, 0);
    }
}

/* ---- questions ------------------------------------------------------------------------------- */

void mirror_gaps_put(const struct mirror_gaps *gaps, struct json_value *result)
{
    json_put(result, "gaps", json_share(gaps->missing));
    json_put(result, "remarks", json_share(gaps->remarks));
}

const struct json_value *mirror_gaps_find(const struct mirror_gaps *gaps, const char *kind,
    struct bytes name, enum mirror_state_kind wanted)
{
    char subject[SUBJECT_BYTES], key[SUBJECT_BYTES];
    const struct json_value *object =
        json_get(gaps->subjects, key_of(subject_of(kind, name, subject), key));

    return strcmp(json_get_text(object, "kind", ""), kind_names[wanted]) == 0 ? object : NULL;
}

bool mirror_gaps_is_unfinished(const struct mirror_gaps *gaps, const struct meta_topic *row)
{
    const struct mirror_state *state = mirror_states_find(&gaps->states, row->id);

    return state != NULL && !mirror_state_topic(state, row->id)->is_complete &&
           mirror_state_silent_ms(state, gaps->states.now_ms) <= MIRROR_STATE_SILENT_MS;
}

uint64_t mirror_gaps_stored_lag_ms(const struct mirror_gaps *gaps, const struct meta_topic *row)
{
    const struct mirror_state *state = mirror_states_find(&gaps->states, row->id);

    return state != NULL && mirror_state_topic(state, row->id)->is_complete
               ? mirror_state_lag_ms(state, gaps->states.now_ms)
               : MIRROR_STATE_UNKNOWN;
}

uint64_t mirror_gaps_reported_lag_ms(const struct mirror_picture_topic *topic)
{
    uint64_t lag_ms =
        topic->lane_count >= mirror_layout_copied_queues(topic->row) ? 0 : MIRROR_STATE_UNKNOWN;

    for (uint32_t i = 0; i < topic->lane_count; i++) {
        const struct mirror_cursor *cursor = topic->lanes[i].cursor;

        lag_ms = u64_max(
            lag_ms, mirror_cursor_is_reported(cursor) ? cursor->lag_ms : MIRROR_STATE_UNKNOWN);
    }
    return lag_ms;
}

uint64_t mirror_gaps_lag_ms(const struct mirror_gaps *gaps)
{
    uint64_t lag_ms = 0;
    bool has_state = false;

    for (uint32_t i = 0; i < gaps->states.count; i++) {
        if (!gaps->is_relevant[i])
            continue;
        has_state = true;
        lag_ms = u64_max(lag_ms, mirror_state_lag_ms(&gaps->states.all[i], gaps->states.now_ms));
    }
    return has_state ? lag_ms : MIRROR_STATE_UNKNOWN;
}
