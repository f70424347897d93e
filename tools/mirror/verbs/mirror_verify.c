/* `mirror status --verify`: reads the topics and dead letters on both sides, and compares them. It
 * takes one queue after the other, and holds one read of each side in memory. The cursors of the
 * picture fix the range, so the mirror and producers may go on meanwhile. Then it searches for all
 * else that the target lacks (missing/mirror_missing.h). */
#include <inttypes.h>

#include "base/text.h"
#include "tools/admin/admin_limit.h"
#include "tools/admin/admin_progress.h"
#include "tools/mirror/verbs/mirror_verbs_private.h"
#include "tools/mirror/verbs/mirror_digests.h"
#include "tools/mirror/verbs/missing/mirror_missing.h"
#include "tools/mirror/mirror_picture_gaps.h"

#define RETRY_MS 250u

enum result { RESULT_EQUAL, RESULT_INCOMPLETE, RESULT_DIFFERENT }; /* the worse one is greater */
static const char *const result_names[] = { "equal", "incomplete", "different" };

const char *const mirror_verify_reasons[][2] = {
    [MIRROR_COMPARE_EXPIRED_AT_SOURCE] = { "expired_at_source", "the source no longer has them" },
    [MIRROR_COMPARE_EXPIRED_HERE] = { "expired_here", "they have expired here" },
    [MIRROR_COMPARE_NOT_COPIED] = { "not_copied", "they are not copied yet" },
    [MIRROR_COMPARE_ACCEPTED_LOSS] = { "accepted_loss", "an accepted loss hides their place here" },
    [MIRROR_COMPARE_UNREADABLE] = { "unreadable", "they could not be read" },
};

struct total {
    enum result result;
    uint64_t compared_count, uncompared_count, different_count, source_checksum, target_checksum;
};

/* A message of the source that may lie anywhere behind the run (core/mirror_compare.h). */
struct loose {
    uint64_t digest, offset;
    bool is_found;
};

struct verifying {
    struct admin *admin;
    struct mirror_catalog copy; /* of the target */
    struct mirror_digests there, here;
    struct mirror_buffer loose; /* of the present queue */
    struct admin_progress progress;
    uint64_t done_count, total_count;
    int code; /* of the last read that failed */
};

/* ---- one queue ------------------------------------------------------------------------------- */

static uint32_t digests_from(const struct mirror_digests *digests, uint64_t offset)
{
    return offset < digests->first || offset - digests->first >= digests->count
               ? 0
               : digests->count - (uint32_t)(offset - digests->first);
}

/* Compares what has been read. */
static void digests_add(struct verifying *verifying, struct mirror_compare *compare)
{
    const struct mirror_digests *there = &verifying->there, *here = &verifying->here;

    for (uint32_t left; (left = digests_from(there, compare->source_offset)) > 0;) {
        uint32_t at = there->count - left, count = 1;
        const struct loose loose = { there->digests[at], compare->source_offset, false };
        uint32_t here_count = digests_from(here, compare->target_offset);

        if (compare->may_be_loose && there->is_delayed[at] &&
            mirror_compare_pass(compare, loose.digest)) {
            mirror_buffer_add(&verifying->loose, verifying->admin->mem, &loose, sizeof(loose));
            continue;
        }
        if (compare->target_offset >= compare->target_end)
            compare->may_be_loose = false;
        while (count < left && !there->is_delayed[at + count])
            count++;
        mirror_compare_add(compare, there->digests + at, count,
            here->digests + here->count - here_count, here_count);
        if (compare->source_offset < loose.offset + count)
            return;
    }
}

/* Returns the side that could not be read, or NULL. */
static const struct mirror_digests *step(
    struct verifying *verifying, struct mirror_compare *compare)
{
    struct mirror_digests *there = &verifying->there, *here = &verifying->here;
    uint64_t left_count = compare->source_end - compare->source_offset;

    if (digests_from(there, compare->source_offset) == 0)
        mirror_digests_start(there, compare->source_offset, left_count);
    if (compare->target_offset >= compare->target_end)
        here->status = STATUS_OK;
    else if (digests_from(here, compare->target_offset) == 0)
        mirror_digests_start(
            here, compare->target_offset, compare->target_end - compare->target_offset);
    mirror_digests_wait(there);
    mirror_digests_wait(here);
    if (there->status == STATUS_NOT_FOUND)
        mirror_compare_source_bounds(compare, there->min_offset, there->max_offset);
    else if (there->status != STATUS_OK)
        return there;
    if (here->status == STATUS_NOT_FOUND)
        mirror_compare_target_bounds(compare, here->min_offset, here->max_offset);
    else if (here->status != STATUS_OK)
        return here;
    digests_add(verifying, compare);
    return NULL;
}

/* A shard may move or a broker restart during a long comparison, so failed reads are repeated. But
 * once a side has stayed away for the whole timeout, the following queues do not wait again. */
static bool may_repeat(struct verifying *verifying, const struct mirror_digests *failed,
    uint64_t deadline_ns, struct mirror_problem *problem)
{
    bool is_unreachable = failed->problem.code == ADMIN_UNREACHABLE;

    if (is_unreachable && verifying->code == ADMIN_DONE &&
        admin_pause(verifying->admin, RETRY_MS, deadline_ns))
        return true;
    verifying->code = is_unreachable ? ADMIN_UNREACHABLE : ADMIN_FAILED;
    return mirror_problem_set(problem, ADMIN_FAILED, NULL, "cannot read the %s: %s",
        failed == &verifying->there ? "source" : "target", failed->problem.why);
}

static void queue_compare(
    struct verifying *verifying, struct mirror_compare *compare, struct mirror_problem *problem)
{
    struct admin *admin = verifying->admin;
    uint64_t deadline_ns = admin_deadline_ns(admin);

    verifying->there.count = verifying->here.count = 0;
    while (mirror_compare_continues(compare)) {
        if (admin_limit_is_over(admin)) {
            verifying->code = ADMIN_FAILED;
            (void)mirror_problem_set(problem, ADMIN_FAILED, NULL, "--timeout was over");
            mirror_compare_give_up(compare);
            continue;
        }
        const struct mirror_digests *failed = step(verifying, compare);
        if (failed == NULL) {
            deadline_ns = admin_deadline_ns(admin);
        } else if (!may_repeat(verifying, failed, deadline_ns, problem)) {
            mirror_compare_give_up(compare);
        }
        admin_progress_update(&verifying->progress, verifying->done_count + compare->compared_count,
            verifying->total_count);
    }
    verifying->done_count += compare->compared_count;
}

static void loose_mark(struct mirror_buffer *buffer, uint64_t digest)
{
    struct loose *all = (struct loose *)(void *)buffer->base;
    struct loose *at = (struct loose *)mirror_buffer_find(buffer, sizeof(*at), digest);

    while (at != NULL && at > all && at[-1].digest == digest)
        at--;
    for (; at != NULL && at < all + buffer->used_bytes / sizeof(*at) && at->digest == digest; at++)
        at->is_found = true;
}

/* Reads what lies behind the run a second time. If a part of it has expired here, a loose message
 * that is not found may have been in that part. */
static void loose_find(struct verifying *verifying, const struct mirror_cursor *cursor,
    struct mirror_compare *compare, struct mirror_problem *problem)
{
    const struct loose *all = (const struct loose *)(const void *)verifying->loose.base;
    uint64_t offset = cursor->run_target + (cursor->run_end - cursor->run_first);
    uint64_t deadline_ns = admin_deadline_ns(verifying->admin);
    struct mirror_digests *here = &verifying->here;

    mirror_buffer_sort(&verifying->loose, sizeof(*all));
    while (offset < cursor->max_offset) {
        mirror_digests_start(here, offset, cursor->max_offset - offset);
        mirror_digests_wait(here);
        if (here->status == STATUS_NOT_FOUND)
            return;
        if (here->status == STATUS_OK) {
            for (uint32_t i = 0; i < here->count; i++)
                loose_mark(&verifying->loose, here->digests[i]);
            offset += here->count;
            deadline_ns = admin_deadline_ns(verifying->admin);
        } else if (!may_repeat(verifying, here, deadline_ns, problem)) {
            return;
        }
    }
    for (size_t i = 0; i < verifying->loose.used_bytes / sizeof(*all); i++) {
        if (!all[i].is_found)
            mirror_compare_lack(compare, all[i].offset);
    }
}

static void difference_explain(const struct mirror_compare *compare, struct mirror_problem *problem)
{
    static const char *const texts[] = {
        [MIRROR_COMPARE_CONTENT] = "the two sides have different messages at",
        [MIRROR_COMPARE_MISSING_HERE] = "the target lacks the message of",
        [MIRROR_COMPARE_MISSING_AT_SOURCE] = "more was copied than the source has now; it ends at",
    };

    (void)mirror_problem_set(problem, ADMIN_CHECK_FAILED, NULL, "%s source offset %" PRIu64,
        texts[compare->difference], compare->difference_offset);
}

static struct json_value *gaps_json(const struct mirror_compare *compare, struct total *total)
{
    struct json_value *gaps = json_make_array();

    for (uint32_t i = 0; i < compare->gap_count; i++) {
        struct json_value *gap = json_make_object();

        json_put_u64(gap, "first", compare->gaps[i].first);
        json_put_u64(gap, "end", compare->gaps[i].end);
        json_put_text(gap, "reason", mirror_verify_reasons[compare->gaps[i].reason][0]);
        json_append(gaps, gap);
        total->uncompared_count += compare->gaps[i].end - compare->gaps[i].first;
    }
    return gaps;
}

static void total_add(struct total *sum, const struct total *part)
{
    sum->result = part->result > sum->result ? part->result : sum->result;
    sum->compared_count += part->compared_count;
    sum->uncompared_count += part->uncompared_count;
    sum->different_count += part->different_count;
    sum->source_checksum += part->source_checksum;
    sum->target_checksum += part->target_checksum;
}

static void total_put(struct json_value *object, const struct total *total)
{
    char text[2 * sizeof(uint64_t) + 1];

    json_put_text(object, "result", result_names[total->result]);
    json_put_u64(object, "compared", total->compared_count);
    json_put_u64(object, "different", total->different_count);
    (void)text_format(text, sizeof(text), "%016" PRIx64, total->source_checksum);
    json_put_text(object, "sourceChecksum", text);
    (void)text_format(text, sizeof(text), "%016" PRIx64, total->target_checksum);
    json_put_text(object, "targetChecksum", text);
}

/* Prepares the comparison. A lane that cannot be compared gets one that has ended already. */
static void lane_begin(struct verifying *verifying, const struct mirror_picture_lane *lane,
    struct mirror_compare *compare, struct mirror_problem *problem)
{
    const struct mirror_queue *queue = lane->source;
    const struct mirror_topic *copy = verifying->here.topic;
    const struct mirror_cursor *cursor = lane->cursor;
    bool is_seen = queue != NULL && queue->is_seen;
    uint64_t min = queue != NULL ? queue->min_offset : 0;
    const struct mirror_cursor empty = { .next = min, .run_first = min, .run_end = min };

    if (cursor == NULL)
        cursor = &empty;
    mirror_compare_init(compare, cursor, min, is_seen ? queue->max_offset : cursor->next);
    verifying->here.queue = lane->lane.queue;
    if (queue == NULL)
        (void)mirror_problem_set(
            problem, ADMIN_FAILED, NULL, "the source does not list this queue");
    else if (!is_seen)
        (void)mirror_problem_set(problem, ADMIN_UNREACHABLE, NULL, "its broker does not answer");
    else if (cursor->copied_count > 0 && (copy == NULL || lane->lane.queue >= copy->queue_count))
        (void)mirror_problem_set(
            problem, ADMIN_FAILED, NULL, "the target does not list this queue");
    else
        return;
    if (queue != NULL)
        verifying->code = (int)problem->code;
    mirror_compare_give_up(compare);
}

static struct json_value *lane_verify(struct verifying *verifying,
    const struct mirror_picture_topic *topic, const struct mirror_picture_lane *lane,
    struct total *sum)
{
    struct json_value *object = json_make_object();
    struct mirror_problem problem = { .code = ADMIN_DONE };
    struct mirror_compare compare;

    lane_begin(verifying, lane, &compare, &problem);
    compare.may_be_loose = verifying->there.source->is_tidemq && topic->kind == MIRROR_TOPIC &&
                           lane->cursor != NULL && lane->cursor->skipped_count == 0;
    queue_compare(verifying, &compare, &problem);
    if (verifying->loose.used_bytes > 0 && lane->cursor != NULL)
        loose_find(verifying, lane->cursor, &compare, &problem);
    mirror_buffer_free(&verifying->loose, verifying->admin->mem);
    if (topic->verdict == MIRROR_QUEUES_ADDED && lane->lane.topic.value == 0 &&
        mirror_picture_left(lane) > 0 && !verifying->there.source->is_tidemq) {
        verifying->code = ADMIN_FAILED;
        (void)mirror_problem_set(&problem, ADMIN_FAILED, NULL,
            "the queue was added at the source, and the mirror does not copy it");
    }
    struct total total = { .compared_count = compare.compared_count,
        .different_count = compare.different_count,
        .source_checksum = compare.source_checksum,
        .target_checksum = compare.target_checksum };
    if (problem.code != ADMIN_DONE || !mirror_compare_is_complete(&compare))
        total.result = RESULT_INCOMPLETE;
    if (compare.difference != MIRROR_COMPARE_NONE) {
        total.result = RESULT_DIFFERENT;
        difference_explain(&compare, &problem);
    }
    json_put_u64(object, "queue", lane->source != NULL ? verifying->there.queue : lane->lane.queue);
    total_put(object, &total);
    json_put_u64(object, "first", compare.first);
    json_put_u64(object, "end", compare.source_offset);
    mirror_result_put_count(
        object, "firstDifference", compare.difference_offset, total.result == RESULT_DIFFERENT);
    mirror_result_put_name(object, "why", bytes_from_text(problem.why));
    json_put(object, "uncompared", gaps_json(&compare, &total));
    total_add(sum, &total);
    return object;
}

/* ---- all topics ------------------------------------------------------------------------------ */

/* Retries are left out, because the group consumes and moves them on both sides. */
static bool is_verified(const struct mirror_picture_topic *topic)
{
    for (uint32_t i = 0; topic->kind == MIRROR_DEAD && i < topic->lane_count; i++) {
        if (topic->lanes[i].source == NULL || topic->lanes[i].source->max_offset > 0)
            return true;
    }
    return topic->kind == MIRROR_TOPIC;
}

static const struct mirror_topic *copy_find(
    const struct mirror_catalog *copy, const struct mirror_picture_topic *topic)
{
    for (uint32_t i = 0; topic->source != NULL && i < copy->topic_count; i++) {
        const struct mirror_topic *found = &copy->topics[i];

        if (found->kind == topic->kind &&
            (topic->kind == MIRROR_TOPIC ? bytes_equal(found->name, topic->name)
                                         : bytes_equal(found->group, topic->source->group)))
            return found;
    }
    return NULL;
}

static struct json_value *topic_verify(
    struct verifying *verifying, const struct mirror_picture_topic *topic, struct total *sum)
{
    struct json_value *object = json_make_object(), *queues = json_make_array();
    struct total total = { .result = RESULT_EQUAL };

    verifying->there.topic = topic->source;
    verifying->here.topic = copy_find(&verifying->copy, topic);
    for (uint32_t i = 0; i < topic->lane_count; i++) {
        verifying->there.queue = i;
        json_append(queues, lane_verify(verifying, topic, &topic->lanes[i], &total));
    }
    /* After a switch, it is normal that the source no longer has the topic. A mirror may follow a
     * change of a TideMQ topic at any moment, so the search for what is missing judges that. */
    if (topic->verdict == MIRROR_BROKER_MISSING)
        verifying->code = ADMIN_UNREACHABLE;
    else if ((topic->verdict == MIRROR_QUEUES_CHANGED || topic->verdict == MIRROR_REPLACED ||
                 (topic->verdict == MIRROR_GONE && topic->row->mirror == META_MIRROR_FOLLOWING)) &&
             total.result == RESULT_INCOMPLETE && !verifying->there.source->is_tidemq)
        verifying->code = ADMIN_FAILED;
    /* A topic that was never copied has no difference, but it must not look verified. */
    if (total.result == RESULT_EQUAL && total.compared_count == 0 &&
        (total.uncompared_count > 0 || mirror_summary_of_topic(topic).begun_count == 0))
        total.result = RESULT_INCOMPLETE;
    mirror_result_put_name(object, "topic", topic->name);
    total_put(object, &total);
    json_put_u64(object, "uncompared", total.uncompared_count);
    json_put(object, "queues", queues);
    total_add(sum, &total);
    return object;
}

static int topics_verify(struct verifying *verifying, const struct mirror_picture *picture,
    struct mirror_target *target, struct json_value *status)
{
    struct json_value *object = json_make_object(), *topics = json_make_array(), *missing;
    struct total total = { .result = RESULT_EQUAL };

    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        for (uint32_t k = 0; topic->kind != MIRROR_RETRY && k < topic->lane_count; k++) {
            if (topic->lanes[k].cursor != NULL)
                verifying->total_count += topic->lanes[k].cursor->copied_count;
        }
    }
    admin_progress_start(&verifying->progress, verifying->admin, "comparing", "messages");
    for (uint32_t i = 0; i < picture->topic_count; i++) {
        if (is_verified(&picture->topics[i]) &&
            !mirror_picture_is_deleted(picture, &picture->topics[i]))
            json_append(topics, topic_verify(verifying, &picture->topics[i], &total));
    }
    admin_progress_end(&verifying->progress);
    const struct mirror_missing_sides sides = { .source = picture->source,
        .target = target,
        .selection = &picture->selection,
        .copy = verifying->here.source,
        .list_waiting = tidemq_waiting_list };
    int code = mirror_missing_find(&sides, &missing);
    if (code != ADMIN_DONE && total.result == RESULT_EQUAL)
        total.result = RESULT_INCOMPLETE;
    if (code == ADMIN_UNREACHABLE || verifying->code == ADMIN_DONE)
        verifying->code = code;
    json_put_bool(object, "equal", total.result == RESULT_EQUAL);
    total_put(object, &total);
    json_put_u64(object, "uncompared", total.uncompared_count);
    json_put(object, "topics", topics);
    json_put(object, "missing", missing);
    json_put(status, "verify", object);
    if (picture->absent_brokers[0] != 0)
        verifying->code = ADMIN_UNREACHABLE;
    return total.result == RESULT_DIFFERENT ? ADMIN_CHECK_FAILED : verifying->code;
}

int mirror_verify_run(
    struct mirror_picture *picture, struct mirror_target *target, struct json_value *status)
{
    /* All topics, because the target lists a group's dead letters only with a topic it consumes. */
    const struct mirror_selection all = { 0 };
    struct admin *admin = target->meta->admin;
    struct mirror_source *source = picture->source;
    struct mirror_problem problem;
    struct mirror_source *copy = mirror_tidemq_open(target->meta, target->name, &problem);

    if (copy == NULL)
        return mirror_problem_fail(admin, &problem, "--verify");
    struct verifying *verifying = (struct verifying *)mem_alloc(admin->mem, sizeof(*verifying));
    verifying->admin = verifying->there.admin = verifying->here.admin = admin;
    verifying->there.source = source;
    verifying->here.source = copy;
    arena_init(&verifying->copy.arena, admin->mem, SIZE_MAX / 2);
    bool is_ready = copy->ops->catalog(copy, &all, &verifying->copy, &problem) &&
                    source->ops->look(source, &picture->catalog, &problem);
    int code = is_ready ? topics_verify(verifying, picture, target, status)
                        : mirror_problem_fail(admin, &problem, "--verify");
    copy->ops->close(copy);
    arena_deinit(&verifying->copy.arena);
    mem_free(admin->mem, verifying);
    return code;
}
