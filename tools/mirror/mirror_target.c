/* See mirror_target.h. All shards are asked at the same time, each with a call of its own, so a
 * shard that is down does not hide the answers of the others. */
#include "tools/mirror/mirror_target.h"

#include <stdlib.h>

#include "base/text.h"
#include "net/tls_context.h"
#include "tools/admin/admin_limit.h"
#include "tools/mirror/core/mirror_layout.h"
#include "tools/mirror/mirror_problem.h"

#define RETRY_MS           100u
#define NS_PER_MS          UINT64_C(1000000)
#define CALL_POSITIONS_MAX 1024u /* the shard writes their records into one block */
#define HEALTH_HINT        "run `tidectl cluster health` for the target to find the cause"

static uint64_t deadline_ns(const struct mirror_target *target)
{
    struct admin *admin = target->meta->admin;

    return admin_limit_call_ns(admin, env_now_ns(admin->env) + target->patience_ms * NS_PER_MS);
}

bool mirror_target_open(
    struct mirror_target *target, struct admin_meta *meta, struct mirror_problem *problem)
{
    const struct meta_row *cluster = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);

    *target = (struct mirror_target){ .meta = meta,
        .instance = meta->instance.id,
        .shard_count = meta->instance.shard_count,
        .patience_ms = meta->admin->timeout_ms };
    (void)text_copy(target->name, sizeof(target->name), meta->instance.name);
    mirror_link_init(&target->link, meta, target->instance);
    if (cluster != NULL && cluster->cluster.format >= FORMAT_MIRROR)
        return true;
    return mirror_problem_set(problem, ADMIN_CONFLICT,
        "upgrade all nodes to this version, then run `tidectl cluster upgrade finalize`",
        "a mirror needs format %u, which the target cluster does not have yet", FORMAT_MIRROR);
}

/* All commands of the mirror are idempotent, so an uncertain outcome only means: try again. */
static bool meta_explain(enum status status, const char *sentence, struct mirror_problem *problem)
{
    enum admin_code code = admin_code_of(status);

    if (code != ADMIN_UNREACHABLE && code != ADMIN_UNCERTAIN)
        return mirror_problem_set(
            problem, code, NULL, "%s", sentence[0] != 0 ? sentence : status_text(status));
    return mirror_problem_set(problem, ADMIN_UNREACHABLE, HEALTH_HINT,
        "the target's metadata service does not answer%s%s", sentence[0] != 0 ? ": " : "",
        sentence);
}

bool mirror_target_look(struct mirror_target *target, struct mirror_problem *problem)
{
    struct admin_meta *meta = target->meta;
    enum status status = admin_meta_view(meta, deadline_ns(target));

    if (status != STATUS_OK) {
        const char *refusal = tls_context_refusal(meta->tls);

        return meta_explain(status, refusal == NULL ? "" : refusal, problem);
    }
    if (admin_view_instance(&meta->view, target->instance) != NULL)
        return true;
    return mirror_problem_set(problem, ADMIN_NOT_FOUND,
        "create the instance again, then start the mirror again",
        "the target's instance %s has been deleted", target->name);
}

bool mirror_target_explain(const struct mirror_call *call, struct mirror_problem *problem)
{
    if (call->status == STATUS_FULL)
        return mirror_problem_set(problem, ADMIN_UNREACHABLE,
            "raise the instance's storage limit with `tidectl instance update`, or add storage",
            "shard %u of the target has no space left", call->shard);
    if (mirror_link_is_transient(call))
        return mirror_problem_set(problem, ADMIN_UNREACHABLE, HEALTH_HINT,
            "shard %u of the target is not available: %s", call->shard, status_text(call->status));
    return mirror_problem_set(problem, admin_code_of(call->status), HEALTH_HINT,
        "shard %u of the target refused the request %s: %s", call->shard, ask_name(call->verb),
        status_text(call->status));
}

/* ---- asking shards --------------------------------------------------------------------------- */

/* One call that is repeated until the deadline, with a copy of its answer. */
struct errand {
    struct mirror_call call;
    struct mirror_target *target;
    struct env_timer timer;
    uint32_t *open_count;
    uint8_t *answer;
    size_t answer_bytes;
};

static void errand_on_timer(struct env_timer *timer)
{
    struct errand *errand = CONTAINER_OF(timer, struct errand, timer);

    mirror_link_call(&errand->target->link, &errand->call);
}

static void errand_on_done(struct mirror_call *call)
{
    struct errand *errand = CONTAINER_OF(call, struct errand, call);
    struct admin *admin = errand->target->meta->admin;

    if (call->status != STATUS_OK && mirror_link_is_transient(call) &&
        env_now_ns(admin->env) + NS_PER_MS * 2 * RETRY_MS < call->deadline_ns) {
        env_timer_after_ms(admin->env, &errand->timer, RETRY_MS, errand_on_timer);
        return;
    }
    if (call->status == STATUS_OK && call->answer.size_bytes > 0) {
        errand->answer_bytes = call->answer.size_bytes;
        errand->answer = (uint8_t *)mem_realloc(admin->mem, NULL, errand->answer_bytes);
        memcpy(errand->answer, call->answer.base, errand->answer_bytes);
    }
    if (--*errand->open_count == 0)
        admin_wake(admin);
}

/* Runs errands whose verb, shard and bytes are set. An answer must consist of items of
 * `item_bytes`. Returns false if any errand failed; the others still have their answers. */
static bool errands_run(struct mirror_target *target, struct errand *errands, uint32_t count,
    size_t item_bytes, struct mirror_problem *problem)
{
    uint32_t open_count = count;
    bool is_fine = true;

    for (struct errand *errand = errands; errand < errands + count; errand++) {
        errand->target = target;
        errand->open_count = &open_count;
        errand->call.deadline_ns = deadline_ns(target);
        errand->call.is_urgent = true;
        errand->call.done = errand_on_done;
        mirror_link_call(&target->link, &errand->call);
    }
    while (open_count > 0)
        (void)admin_wait(target->meta->admin, 0); /* each call has a deadline of its own */
    for (struct errand *errand = errands; errand < errands + count; errand++) {
        errand->open_count = NULL;
        if (errand->answer_bytes % item_bytes != 0) {
            errand->call.status = STATUS_CORRUPT;
            errand->answer_bytes = 0;
        }
        if (is_fine && errand->call.status != STATUS_OK)
            is_fine = mirror_target_explain(&errand->call, problem);
    }
    return is_fine;
}

static struct errand *errands_for_all(
    struct mirror_target *target, uint16_t verb, struct bytes bytes)
{
    struct errand *errands = (struct errand *)mem_alloc(
        target->meta->admin->mem, target->shard_count * sizeof(*errands));

    for (uint32_t i = 0; i < target->shard_count; i++)
        errands[i].call = (struct mirror_call){ .verb = verb, .shard = i, .bytes = bytes };
    return errands;
}

static void errands_free(struct mirror_target *target, struct errand *errands, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        mem_free(target->meta->admin->mem, errands[i].answer);
    mem_free(target->meta->admin->mem, errands);
}

/* ---- cursors --------------------------------------------------------------------------------- */

static int lane_order(const struct mirror_lane *lane, struct topic_id topic, uint64_t key)
{
    if (lane->topic.value != topic.value)
        return lane->topic.value < topic.value ? -1 : 1;
    return (lane->key > key) - (lane->key < key);
}

static int cursor_compare(const void *left, const void *right)
{
    const struct mirror_lane *other = &((const struct mirror_cursor *)right)->lane;

    return lane_order(&((const struct mirror_cursor *)left)->lane, other->topic, other->key);
}

const struct mirror_cursor *mirror_target_cursor_from(
    const struct mirror_cursors *cursors, struct topic_id topic, uint64_t key)
{
    uint32_t low = 0, high = cursors->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (lane_order(&cursors->all[middle].lane, topic, key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return cursors->all + low;
}

bool mirror_target_cursors(struct mirror_target *target, const struct topic_id *topics,
    uint32_t topic_count, struct mirror_cursors *out, struct mirror_problem *problem)
{
    struct errand *errands = errands_for_all(
        target, ASK_MIRROR_CURSORS, bytes_make(topics, topic_count * sizeof(*topics)));
    bool is_fine = errands_run(target, errands, target->shard_count, sizeof(*out->all), problem);
    size_t size_bytes = 0;

    *out = (struct mirror_cursors){ 0 };
    for (uint32_t i = 0; i < target->shard_count; i++)
        size_bytes += errands[i].answer_bytes;
    if (is_fine)
        out->all = (struct mirror_cursor *)mem_alloc(target->meta->admin->mem, size_bytes + 1);
    for (uint32_t i = 0; is_fine && i < target->shard_count; i++) {
        for (size_t at = 0; at < errands[i].answer_bytes; at += sizeof(*out->all)) {
            struct mirror_cursor *cursor = &out->all[out->count++];

            memcpy(cursor, errands[i].answer + at, sizeof(*cursor));
            cursor->lane.shard = i;
            cursor->runner.name[sizeof(cursor->runner.name) - 1] = 0;
        }
    }
    if (is_fine)
        qsort(out->all, out->count, sizeof(*out->all), cursor_compare);
    errands_free(target, errands, target->shard_count);
    return is_fine;
}

bool mirror_target_has_messages(struct mirror_target *target, const struct meta_topic *row,
    bool *out, struct mirror_problem *problem)
{
    const struct topic_id id = row->id;
    struct errand *errands = errands_for_all(target, ASK_QUEUES, bytes_make(&id, sizeof(id)));
    const size_t item_bytes = sizeof(uint32_t) + 2 * sizeof(uint64_t); /* number, first, next */
    bool is_fine = errands_run(target, errands, target->shard_count, item_bytes, problem);

    *out = false;
    for (uint32_t i = 0; i < target->shard_count; i++) {
        for (size_t end = item_bytes; end <= errands[i].answer_bytes; end += item_bytes) {
            uint64_t next;

            memcpy(&next, errands[i].answer + end - sizeof(next), sizeof(next));
            *out = *out || next > 0;
        }
    }
    errands_free(target, errands, target->shard_count);
    return is_fine;
}

/* ---- positions ------------------------------------------------------------------------------- */

bool mirror_target_positions(struct mirror_target *target, struct mirror_position *positions,
    uint32_t count, struct mirror_problem *problem)
{
    struct mem *mem = target->meta->admin->mem;
    /* `sent` has the positions shard by shard, and `origins` their indexes in `positions`. */
    struct mirror_position *sent =
        (struct mirror_position *)mem_alloc(mem, (count + 1) * sizeof(*sent));
    uint32_t *origins = (uint32_t *)mem_alloc(mem, (count + 1) * sizeof(*origins));
    struct errand *errands = (struct errand *)mem_alloc(
        mem, (target->shard_count + count / CALL_POSITIONS_MAX) * sizeof(*errands));
    uint32_t sent_count = 0, errand_count = 0;

    for (uint32_t shard = 0; shard < target->shard_count; shard++) {
        for (uint32_t i = 0, shard_count = 0; i < count; i++) {
            if (positions[i].lane.shard != shard)
                continue;
            if (shard_count++ % CALL_POSITIONS_MAX == 0)
                errands[errand_count++].call = (struct mirror_call){ .verb = ASK_MIRROR_POSITIONS,
                    .shard = shard,
                    .bytes = bytes_make(sent + sent_count, 0) };
            errands[errand_count - 1].call.bytes.size_bytes += sizeof(*sent);
            positions[i].outcome = 0;
            origins[sent_count] = i;
            sent[sent_count++] = positions[i];
        }
    }
    bool is_fine = errands_run(target, errands, errand_count, sizeof(*sent), problem);
    for (uint32_t i = 0, first = 0; i < errand_count; i++) {
        struct errand *errand = &errands[i];
        uint32_t asked_count = (uint32_t)(errand->call.bytes.size_bytes / sizeof(*sent));
        bool is_whole = errand->answer_bytes == errand->call.bytes.size_bytes;

        if (is_fine && !is_whole) {
            errand->call.status = STATUS_CORRUPT;
            is_fine = mirror_target_explain(&errand->call, problem);
        }
        for (uint32_t k = 0; is_whole && k < asked_count; k++) {
            struct mirror_position answer, *position = &positions[origins[first + k]];

            memcpy(&answer, errand->answer + k * sizeof(answer), sizeof(answer));
            position->outcome = answer.outcome <= MIRROR_POSITION_NO_LANE ? answer.outcome : 0;
            position->offset = answer.offset;
        }
        first += asked_count;
    }
    errands_free(target, errands, errand_count);
    mem_free(mem, origins);
    mem_free(mem, sent);
    return is_fine;
}

/* ---- rows ------------------------------------------------------------------------------------ */

static bool command_run(struct mirror_target *target, const struct meta_command *command,
    struct mirror_problem *problem)
{
    struct admin_answer answer;

    admin_meta_command(target->meta, command, deadline_ns(target), &answer);
    return answer.status == STATUS_OK || meta_explain(answer.status, answer.text, problem);
}

static bool topic_command(
    struct mirror_target *target, const struct meta_topic *row, struct mirror_problem *problem)
{
    const struct meta_command command = { .type = META_TOPIC_MIRROR,
        .row = { .table = META_TABLE_TOPIC, .topic = *row } };

    return command_run(target, &command, problem);
}

bool mirror_target_follow(struct mirror_target *target, const struct mirror_topic *source,
    struct bytes identity, struct mirror_problem *problem)
{
    const struct meta_topic *settings = &source->settings;
    char map[MIRROR_MAP_BYTES];

    if (!mirror_layout_map(source, map) || identity.size_bytes > META_MIRROR_SOURCE_BYTES_MAX)
        return mirror_problem_set(problem, ADMIN_REFUSED, "leave the topic out with --topic",
            "the names of the source and its brokers are too long to be stored");
    const struct meta_topic row = { .instance = target->instance,
        .name = source->name,
        .type = settings->type,
        .permission = settings->permission,
        .queue_count = source->queue_count,
        .write_queue_count = mirror_target_has_settings(target) ? settings->write_queue_count : 0,
        .max_send_tps = settings->max_send_tps,
        .ordered_queue_count = settings->ordered_queue_count,
        .mirror = META_MIRROR_FOLLOWING,
        .mirror_source = identity,
        .mirror_queues = bytes_from_text(map) };

    return topic_command(target, &row, problem);
}

bool mirror_target_mark(struct mirror_target *target, const struct meta_topic *row,
    enum meta_mirror mark, struct mirror_problem *problem)
{
    struct meta_topic wanted = *row;

    wanted.mirror = (uint8_t)mark;
    return topic_command(target, &wanted, problem);
}

static struct meta_command group_command(const struct mirror_target *target,
    enum meta_command_type type, const struct mirror_group *source)
{
    struct meta_command command = { .type = type,
        .row = { .table = META_TABLE_GROUP, .group = source->settings } };
    struct meta_group *row = &command.row.group;

    row->id.value = 0;
    row->number = 0;
    row->instance = target->instance;
    row->name = source->name;
    row->is_paused = row->is_paused && mirror_target_has_settings(target);
    return command;
}

bool mirror_target_group_create(
    struct mirror_target *target, const struct mirror_group *source, struct mirror_problem *problem)
{
    const struct meta_command command = group_command(target, META_GROUP_CREATE, source);

    return command_run(target, &command, problem) || problem->code == ADMIN_CONFLICT;
}

bool mirror_target_topic_update(struct mirror_target *target, const struct meta_topic *row,
    const struct mirror_topic *source, struct mirror_problem *problem)
{
    uint32_t cap = source->settings.max_send_tps;
    const struct meta_command command = { .type = META_TOPIC_UPDATE,
        .row = { .table = META_TABLE_TOPIC,
            .topic = { .instance = target->instance,
                .name = row->name,
                .max_send_tps = cap != 0 ? cap : CAPACITY_TPS_NONE } } };

    return cap == row->max_send_tps || command_run(target, &command, problem);
}

bool mirror_target_group_update(struct mirror_target *target, const struct meta_group *row,
    const struct mirror_group *source, struct mirror_problem *problem)
{
    struct meta_command command = group_command(target, META_GROUP_UPDATE, source);
    const struct meta_group *wanted = &source->settings;

    command.row.group.is_paused = row->is_paused;
    if (row->fifo == wanted->fifo && row->max_attempts == wanted->max_attempts &&
        row->retry == wanted->retry && row->retry_fixed_ms == wanted->retry_fixed_ms &&
        row->max_renew_ms == wanted->max_renew_ms &&
        row->max_receive_tps == wanted->max_receive_tps &&
        row->is_lite_exclusive == wanted->is_lite_exclusive)
        return true;
    return command_run(target, &command, problem);
}

bool mirror_target_group_put(
    struct mirror_target *target, const struct meta_group *row, struct mirror_problem *problem)
{
    const struct mirror_group group = { .name = row->name, .settings = *row };
    const struct meta_command command = group_command(target, META_GROUP_UPDATE, &group);

    return command_run(target, &command, problem);
}

bool mirror_target_set_write_queues(struct mirror_target *target, const struct meta_topic *row,
    uint32_t count, struct mirror_problem *problem)
{
    const struct meta_command command = { .type = META_TOPIC_UPDATE,
        .row = { .table = META_TABLE_TOPIC,
            .topic = {
                .instance = target->instance, .name = row->name, .write_queue_count = count } } };

    return command_run(target, &command, problem);
}

/* ---- the instance ---------------------------------------------------------------------------- */

bool mirror_target_has_settings(const struct mirror_target *target)
{
    const struct meta_row *row = admin_view_next(&target->meta->view, META_TABLE_CLUSTER, NULL);

    return row != NULL && row->cluster.format >= FORMAT_SETTINGS;
}

const struct meta_instance *mirror_target_instance(const struct mirror_target *target)
{
    return admin_view_instance(&target->meta->view, target->instance);
}

bool mirror_target_allows_levels(const struct mirror_target *target, const char *table)
{
    uint64_t max_ms = mirror_target_instance(target)->max_delay_ms;
    char why[DELAY_LEVELS_WHY_BYTES];
    struct delay_levels levels;

    return delay_levels_parse(bytes_from_text(table), &levels, why) &&
           delay_levels_longest_ms(&levels) <= (max_ms != 0 ? max_ms : INSTANCE_DELAY_MS_DEFAULT);
}

bool mirror_target_tune(struct mirror_target *target, const char *table, uint32_t max_pull_messages,
    struct mirror_problem *problem)
{
    const struct meta_command command = { .type = META_INSTANCE_UPDATE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = bytes_from_text(target->name),
                .delay_levels = bytes_from_text(table),
                .max_pull_messages = max_pull_messages } } };

    return command_run(target, &command, problem);
}
