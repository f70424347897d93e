/* Finds copied dead letters and retries that name a deleted copy of their topic. That happens if an
 * operator deletes the copy of a topic that the source still has, and the mirror copies the topic
 * again. Such messages would not reach their group after a failover, so they are a gap.
 *
 * They were stored after the source created the topic, and before the present copy was created. The
 * run searches that time once for each group and each copy that is newer than the group. */
#include "base/assert.h"
#include "net/proto/search.h"
#include "tools/mirror/mirror_ask.h"
#include "tools/mirror/mirror_run_private.h"

#define SUBJECT_KIND   "retries and dead letters of group"
#define PAGE_BYTES_MAX (16u << 20) /* of one decoded page */

struct seeking {
    struct mirror_run *run;
    const struct mirror_picture_topic *topic;
    struct search_query query;
    struct arena arena;
    bool is_found;
};

static bool is_orphan(const struct seeking *seeking, const struct record *record)
{
    const struct record_message *message = &record->message;
    const struct meta_topic *source = &seeking->topic->source->settings;
    struct topic_id origin =
        record->type == RECORD_MOVE ? record->move.topic : message->classic.origin;

    if (topic_is_retry(origin))
        origin = message->classic.origin;
    /* A message of an earlier topic with that name cannot be resent at the source either. */
    if (origin.value == 0 || (source->reused_ms != 0 && message->born_time_ms < source->created_ms))
        return false;
    if (message->origin_topic.size_bytes == 0) /* a waiting retry may have only the id */
        return admin_view_by_id(
                   &seeking->run->target->meta->view, META_TABLE_TOPIC, origin.value) == NULL;
    return origin.value != seeking->topic->row->id.value &&
           bytes_equal(message->origin_topic, seeking->topic->name);
}

static void question_put(struct seeking *seeking, struct mirror_ask *ask, struct bytes cursor)
{
    struct mem *mem = seeking->run->admin->mem;

    seeking->query.cursor = cursor;
    size_t size_bytes = search_query_bytes(&seeking->query);
    struct writer out = writer_make(mem_alloc(mem, size_bytes), size_bytes);
    search_query_encode(&out, &seeking->query);
    ASSERT(!out.failed);
    ask->verb = ASK_SEARCH;
    ask->request.used_bytes = 0;
    mirror_buffer_add(&ask->request, mem, out.base, out.used_bytes);
    mem_free(mem, out.base);
}

/* Looks at the answer, and prepares the question for the next page, if there is one. */
static enum status page_take(struct seeking *seeking, struct mirror_ask *ask)
{
    struct search_page page;
    struct record record;

    arena_reset(&seeking->arena);
    TRY(search_page_decode(mirror_buffer_bytes(&ask->answer), &seeking->arena, &page));
    for (uint32_t i = 0; i < page.hit_count; i++) {
        TRY(search_hit_record(&page.hits[i], NULL, &record));
        if (record_has_message(record.type) && is_orphan(seeking, &record))
            seeking->is_found = true;
    }
    ask->verb = 0;
    if (page.cursor.size_bytes > 0)
        question_put(seeking, ask, page.cursor);
    return STATUS_OK;
}

/* Searches a group's dead letters or retries in all shards. */
static bool seek(struct seeking *seeking, struct topic_id where, struct mirror_problem *problem)
{
    struct mirror_target *target = seeking->run->target;
    struct mem *mem = seeking->run->admin->mem;
    struct mirror_ask *asks = mirror_asks_create(mem, target->shard_count);
    bool is_fine = true;

    seeking->query = (struct search_query){ .by = SEARCH_BY_TIME,
        .topic = where,
        .from_ms = seeking->topic->source->settings.created_ms,
        .to_ms = seeking->topic->row->created_ms,
        .hit_max = SEARCH_HITS_MAX };
    arena_init(&seeking->arena, mem, PAGE_BYTES_MAX);
    for (uint32_t i = 0; i < target->shard_count; i++) {
        asks[i].shard = i;
        question_put(seeking, &asks[i], BYTES_NONE);
    }
    for (bool has_more = true; is_fine && has_more && !seeking->is_found;) {
        mirror_asks_send(&target->link, asks, target->shard_count,
            env_now_ns(seeking->run->admin->env) + target->patience_ms * MIRROR_NS_PER_MS, false);
        has_more = false;
        for (uint32_t i = 0; is_fine && i < target->shard_count; i++) {
            if (asks[i].call.status != STATUS_OK)
                is_fine = mirror_target_explain(&asks[i].call, problem);
            else if (asks[i].verb != 0 && page_take(seeking, &asks[i]) != STATUS_OK)
                is_fine = mirror_ask_explain_answer("target", i, problem);
            has_more = has_more || asks[i].verb != 0;
        }
    }
    arena_deinit(&seeking->arena);
    mirror_asks_destroy(mem, asks, target->shard_count);
    return is_fine;
}

/* Ids rise, so the group's messages can name an earlier copy only if the group is older. */
static bool is_newer_copy(const struct mirror_picture_topic *topic, uint64_t id)
{
    return topic->kind == MIRROR_TOPIC && topic->verdict == MIRROR_RESUMABLE &&
           !mirror_picture_is_switched(topic) && topic->row != NULL && topic->row->id.value > id &&
           topic->row->created_ms > topic->source->settings.created_ms;
}

/* Returns the group's oldest copy that is newer than `id`, or NULL. */
static const struct mirror_picture_topic *copy_after(
    const struct mirror_picture *picture, const struct mirror_group *group, uint64_t id)
{
    const struct mirror_picture_topic *found = NULL;

    for (uint32_t i = 0; i < group->commit_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[group->commits[i].topic];

        if (is_newer_copy(topic, id) &&
            (found == NULL || topic->row->id.value < found->row->id.value))
            found = topic;
    }
    return found;
}

/* Once the source has deleted a topic, its letters and retries are of no use there either. */
static bool is_still_copied(const struct mirror_picture *picture, uint64_t id)
{
    for (uint32_t i = 0; i < picture->catalog.topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (topic->row != NULL && topic->row->id.value == id)
            return topic->verdict != MIRROR_REPLACED;
    }
    return false;
}

static bool group_judge(struct mirror_run *run, const struct mirror_picture_group *group,
    struct mirror_problem *problem)
{
    const struct mirror_picture *picture = run->picture;
    const struct group_id id = group->row->id;
    struct mirror_subject *subject = mirror_run_subject(run, SUBJECT_KIND, group->row->name);

    if (subject->group.value != id.value) {
        subject->group = id;
        subject->searched_id = id.value;
        mirror_copy_tell(&run->copy, &subject->problem, NULL, NULL);
    }
    if (subject->problem != NULL && !is_still_copied(picture, subject->searched_id))
        mirror_copy_tell(&run->copy, &subject->problem, NULL, NULL);
    while (subject->problem == NULL && !run->is_interrupted) {
        struct seeking seeking = { .run = run,
            .topic = copy_after(picture, group->source, subject->searched_id) };

        if (seeking.topic == NULL)
            break;
        if (!seek(&seeking, topic_dead(id), problem) || !seek(&seeking, topic_retry(id), problem))
            return false;
        ASSERT(seeking.topic->row->id.value > subject->searched_id);
        subject->searched_id = seeking.topic->row->id.value;
        if (!seeking.is_found)
            continue;
        (void)mirror_problem_set(problem, ADMIN_CONFLICT, NULL,
            "some copied dead letters or retries belong to a deleted copy of topic %.*s, so the "
            "group would not get them after a failover",
            ADMIN_TEXT(seeking.topic->name));
        (void)mirror_problem_hint(problem,
            "run `tidectl group delete %.*s --if-standby%s`, and the mirror copies the group again",
            ADMIN_TEXT(group->row->name), picture->flags);
        mirror_copy_tell(&run->copy, &subject->problem, problem, subject->name);
    }
    return true;
}

void mirror_run_origins_judge(struct mirror_run *run)
{
    uint64_t began_ms = mirror_copy_now_ms(&run->copy);
    struct mirror_problem problem;
    bool is_fine = true;

    ASSERT(run->source->is_tidemq);
    for (uint32_t i = 0; i < run->picture->group_count; i++) {
        const struct mirror_picture_group *group = &run->picture->groups[i];

        if (group->row == NULL)
            continue;
        /* After a failure the other groups are not searched, but their gaps stay. */
        mirror_run_subject(run, SUBJECT_KIND, group->row->name)->is_listed = true;
        is_fine = is_fine && group_judge(run, group, &problem);
    }
    if (!is_fine)
        mirror_run_outage(run, &run->target_outage, &problem, began_ms);
}
