/* The bounds of a TideMQ source's queues, and the commits and members of its groups. One question
 * to each shard brings all of them. */
#include <stdlib.h>

#include "base/checksum.h"
#include "base/text.h"
#include "net/proto/mirror_retries.h"
#include "tools/mirror/tidemq/tidemq_private.h"

#define CONFIRM_MS 2000u /* a look waits no longer for the metadata service */

/* ---- the index ------------------------------------------------------------------------------- */

struct entry {
    uint64_t id, index;
};

void tidemq_index_init(
    struct tidemq_index *index, struct mem *mem, const struct mirror_catalog *catalog)
{
    *index = (struct tidemq_index){ 0 };
    for (uint32_t i = 0; i < catalog->topic_count; i++)
        mirror_buffer_add(&index->topics, mem,
            &(struct entry){ catalog->topics[i].settings.id.value, i }, sizeof(struct entry));
    for (uint32_t i = 0; i < catalog->group_count; i++)
        mirror_buffer_add(&index->groups, mem,
            &(struct entry){ catalog->groups[i].settings.id.value, i }, sizeof(struct entry));
    mirror_buffer_sort(&index->topics, sizeof(struct entry));
    mirror_buffer_sort(&index->groups, sizeof(struct entry));
}

void tidemq_index_deinit(struct tidemq_index *index, struct mem *mem)
{
    mirror_buffer_free(&index->topics, mem);
    mirror_buffer_free(&index->groups, mem);
}

uint32_t tidemq_index_find(const struct mirror_buffer *ids, uint64_t id)
{
    const struct entry *entry = (const struct entry *)mirror_buffer_find(ids, sizeof(*entry), id);

    return entry == NULL ? UINT32_MAX : (uint32_t)entry->index;
}

/* ---- facts ----------------------------------------------------------------------------------- */

/* Moves the answer's facts to `out`, and prepares the question for the next page, if there is one.
 * Returns false if the answer is malformed. */
static bool page_take(struct mirror_ask *ask, struct mem *mem, struct mirror_buffer *out)
{
    size_t size_bytes = ask->answer.used_bytes;
    struct mirror_fact last = { 0 };
    struct mirror_look look;

    if (size_bytes % sizeof(last) != 0)
        return false;
    mirror_buffer_add(out, mem,
        &(struct mirror_fact){ .queue = ask->shard, .kind = TIDEMQ_FACT_SHARD }, sizeof(last));
    mirror_buffer_add(out, mem, ask->answer.base, size_bytes);
    if (size_bytes > 0)
        memcpy(&last, ask->answer.base + size_bytes - sizeof(last), sizeof(last));
    if (last.kind != MIRROR_FACT_MORE) {
        ask->verb = 0;
        return true;
    }
    memcpy(&look, ask->request.base, sizeof(look));
    bool is_further = last.topic.value != look.topic.value ? last.topic.value > look.topic.value
                                                           : last.queue > look.queue;
    look.topic = last.topic;
    look.queue = last.queue;
    memcpy(ask->request.base, &look, sizeof(look));
    return is_further;
}

bool tidemq_facts(struct tidemq *source, bool with_groups, struct mirror_buffer *out,
    struct mirror_problem *problem)
{
    struct mem *mem = source->admin->mem;
    struct mirror_ask *asks = mirror_asks_create(mem, source->shard_count);
    const struct mirror_look look = { .with_groups = with_groups };
    bool is_fine = true;

    for (uint32_t i = 0; i < source->shard_count; i++) {
        asks[i] = (struct mirror_ask){ .verb = ASK_MIRROR_LOOK, .shard = i };
        mirror_buffer_add(&asks[i].request, mem, &look, sizeof(look));
    }
    for (bool has_more = true; is_fine && has_more;) {
        is_fine = mirror_asks_run(&source->link, "source", asks, source->shard_count, problem);
        has_more = false;
        for (uint32_t i = 0; is_fine && i < source->shard_count; i++) {
            if (asks[i].verb != 0 && !page_take(&asks[i], mem, out))
                is_fine = mirror_ask_explain_answer("source", i, problem);
            has_more = has_more || asks[i].verb != 0;
        }
    }
    mirror_asks_destroy(mem, asks, source->shard_count);
    return is_fine;
}

/* ---- what the catalog lacks ----------------------------------------------------------------- */

/* Ids rise, so an id that was seen before the catalog was made is not new. It is missing from the
 * catalog only because it was deleted or is not selected. */
static void id_check(struct tidemq *source, struct mirror_catalog *catalog,
    const struct tidemq_index *index, bool is_group, uint64_t id)
{
    source->newest_ids[is_group] = u64_max(source->newest_ids[is_group], id);
    if (id >= catalog->known_ids[is_group] &&
        tidemq_index_find(is_group ? &index->groups : &index->topics, id) == UINT32_MAX)
        catalog->is_outdated = true;
}

/* Returns true if the selection has left out this group, which consumes a selected topic now. */
static bool is_left_out(const struct mirror_catalog *catalog, struct group_id group)
{
    for (uint32_t i = 0; i < catalog->other_group_count; i++) {
        if (catalog->other_groups[i].id.value == group.value)
            return true;
    }
    return false;
}

static void catalog_check(struct tidemq *source, struct mirror_catalog *catalog,
    const struct tidemq_index *index, const struct mirror_buffer *facts)
{
    struct mirror_fact fact;

    for (size_t i = 0; i < ARRAY_COUNT(catalog->known_ids); i++) {
        if (catalog->known_ids[i] == 0)
            catalog->known_ids[i] = source->newest_ids[i] + 1;
    }
    catalog->can_read_copies = admin_view_format(&source->meta->view) >= FORMAT_SETTINGS;
    for (struct reader in = { mirror_buffer_bytes(facts) };
        reader_copy(&in, &fact, sizeof(fact)) == STATUS_OK;) {
        uint64_t owner = topic_owner_group(fact.topic).value;
        uint32_t found = tidemq_index_find(&index->topics, fact.topic.value);

        id_check(source, catalog, index, owner != 0, owner != 0 ? owner : fact.topic.value);
        id_check(source, catalog, index, true, fact.group.value);
        if (owner == 0 && found != UINT32_MAX &&
            ((fact.queue >= catalog->topics[found].queue_count && fact.queue < QUEUES_MAX) ||
                (fact.kind == MIRROR_FACT_POSITION && is_left_out(catalog, fact.group))))
            catalog->is_outdated = true;
    }
}

/* No shard tells of an added one, so this asks the metadata service. If that is down, the look goes
 * on, because the messages of the known shards can still be copied. */
static void shards_confirm(struct tidemq *source, struct mirror_catalog *catalog)
{
    uint64_t deadline_ns = env_now_ns(source->admin->env) + CONFIRM_MS * MIRROR_NS_PER_MS;
    enum status status =
        admin_meta_view(source->meta, u64_min(deadline_ns, admin_deadline_ns(source->admin)));
    const struct meta_instance *instance =
        status == STATUS_OK ? admin_view_instance(&source->meta->view, source->instance) : NULL;

    catalog->may_lack_shards = instance == NULL || instance->shard_count != catalog->shard_count;
    catalog->is_outdated |= instance != NULL && catalog->may_lack_shards;
}

/* ---- queues of copies ------------------------------------------------------------------------ */

/* Returns the group that reads a queue of copies, as far as the fact tells, or 0. */
static uint64_t reader_of(const struct mirror_fact *fact)
{
    if (fact->kind == MIRROR_FACT_POSITION)
        return fact->group.value;
    return topic_is_retry(fact->topic) ? topic_owner_group(fact->topic).value
                                       : fact->queue - QUEUE_RESENT_FIRST;
}

static void copies_store(
    struct mirror_catalog *catalog, struct mem *mem, struct mirror_buffer *added)
{
    if (added->used_bytes == 0)
        return;
    mirror_buffer_add(
        added, mem, catalog->copies, catalog->copies_count * sizeof(*catalog->copies));
    mirror_buffer_sort(added, sizeof(*catalog->copies));
    catalog->copies_count = (uint32_t)(added->used_bytes / sizeof(*catalog->copies));
    if (catalog->copies_count > catalog->copies_capacity) {
        catalog->copies_capacity = 2 * catalog->copies_count;
        catalog->copies = (struct mirror_copies *)mirror_catalog_array(
            &catalog->arena, catalog->copies_capacity, sizeof(*catalog->copies));
    }
    memcpy(catalog->copies, added->base, added->used_bytes);
}

/* Updates the bounds of the listed queues, and lists the others. A queue's position follows the
 * queue in the facts. A queue of a priority level is listed only with that position, because its
 * number does not name its group. */
static void copies_set(struct tidemq *source, struct mirror_catalog *catalog,
    const struct tidemq_index *index, const struct mirror_buffer *facts)
{
    struct mirror_buffer added = { 0 };
    struct mirror_fact fact, after;
    uint32_t shard = 0;

    for (struct reader in = { mirror_buffer_bytes(facts) };
        reader_copy(&in, &fact, sizeof(fact)) == STATUS_OK;) {
        if (fact.kind == TIDEMQ_FACT_SHARD)
            shard = fact.queue;
        if ((fact.kind != MIRROR_FACT_QUEUE && fact.kind != MIRROR_FACT_CUT_QUEUE) ||
            (!queue_is_resent(fact.queue) && !mirror_queue_is_holding(fact.topic, fact.queue)) ||
            tidemq_index_find(&index->topics, fact.topic.value) == UINT32_MAX)
            continue;
        bool has_position =
            reader_copy(&(struct reader){ in.rest }, &after, sizeof(after)) == STATUS_OK &&
            after.kind == MIRROR_FACT_POSITION;
        const uint64_t parts[] = { fact.topic.value, fact.queue, shard };
        const struct mirror_copies queue = { .key = checksum_xxh3(bytes_make(parts, sizeof(parts))),
            .topic = fact.topic,
            .queue = fact.queue,
            .shard = shard,
            .topic_index = tidemq_index_find(&index->topics, fact.topic.value),
            .group = tidemq_index_find(&index->groups, reader_of(has_position ? &after : &fact)),
            .min_offset = fact.offset,
            .max_offset = fact.offset + u64_min(fact.count, RECORD_START_OFFSET_MAX),
            .commit = has_position ? after.offset : MIRROR_NO_OFFSET,
            .next = MIRROR_NO_OFFSET };
        struct mirror_copies *listed = mirror_copies_find(catalog, queue.key);

        if (listed != NULL) {
            listed->min_offset = queue.min_offset;
            listed->max_offset = queue.max_offset;
        } else if (queue.group != UINT32_MAX) {
            mirror_buffer_add(&added, source->admin->mem, &queue, sizeof(queue));
        }
    }
    copies_store(catalog, source->admin->mem, &added);
    mirror_buffer_free(&added, source->admin->mem);
}

/* ---- where queues begin ---------------------------------------------------------------------- */

/* After a trim, a shard knows only a lower bound of a queue's first offset. The exact one takes a
 * read, so it is remembered until the next trim. */
struct start {
    uint64_t key; /* a hash of the queue, its lower bound, and its shard's trim */
    uint64_t offset;
};

struct probe {
    uint64_t key;
    struct mirror_queue *queue;
};

struct probing {
    uint64_t trims[SHARDS_PER_INSTANCE_MAX];
    struct mirror_buffer probes[SHARDS_PER_INSTANCE_MAX]; /* in the order of the wishes */
    struct mirror_ask *asks;
    uint32_t shard_count; /* of the catalog */
    struct mirror_buffer starts;
};

static void start_find(struct tidemq *source, struct probing *probing,
    const struct mirror_topic *topic, struct mirror_queue *queue)
{
    struct mem *mem = source->admin->mem;
    uint32_t shard = tidemq_shard_of(source, topic, queue->id);
    const uint64_t parts[] = { topic->settings.id.value, queue->id, queue->min_offset,
        probing->trims[shard] };
    const struct probe probe = { checksum_xxh3(bytes_make(parts, sizeof(parts))), queue };
    const struct start *known =
        (const struct start *)mirror_buffer_find(&source->starts, sizeof(*known), probe.key);
    struct mirror_ask *ask = &probing->asks[shard];
    const struct mirror_wish wish = { topic->settings.id, queue->min_offset, queue->id, 0, 0, 0 };

    if (known != NULL) {
        queue->min_offset = known->offset;
        mirror_buffer_add(&probing->starts, mem, known, sizeof(*known));
    } else if (ask->request.used_bytes < MIRROR_READ_WISHES_MAX * sizeof(wish)) {
        ask->verb = ASK_MIRROR_READ; /* queues beyond the limit have their turn at the next look */
        ask->shard = shard;
        mirror_buffer_add(&ask->request, mem, &wish, sizeof(wish));
        mirror_buffer_add(&probing->probes[shard], mem, &probe, sizeof(probe));
    }
}

static bool starts_take(struct tidemq *source, struct probing *probing, uint32_t shard)
{
    const struct mirror_buffer *probes = &probing->probes[shard];
    struct reader in = { mirror_buffer_bytes(&probing->asks[shard].answer) };
    uint32_t count = (uint32_t)(probes->used_bytes / sizeof(struct probe));
    struct mirror_slice slice;
    struct probe probe;
    struct bytes blobs;
    enum status status;

    while ((status = tidemq_answer_slice(&in, count, &slice, &blobs)) == STATUS_OK) {
        memcpy(&probe, probes->base + slice.wish * sizeof(probe), sizeof(probe));
        if (slice.status != STATUS_OK && slice.status != STATUS_NOT_FOUND)
            continue;
        probe.queue->min_offset = slice.min_offset;
        probe.queue->max_offset = slice.max_offset;
        mirror_buffer_add(&probing->starts, source->admin->mem,
            &(struct start){ probe.key, slice.min_offset }, sizeof(struct start));
    }
    return status == STATUS_END;
}

static bool probes_run(
    struct tidemq *source, struct probing *probing, struct mirror_problem *problem)
{
    if (!mirror_asks_run(&source->link, "source", probing->asks, probing->shard_count, problem))
        return false;
    for (uint32_t i = 0; i < probing->shard_count; i++) {
        if (!starts_take(source, probing, i))
            return mirror_ask_explain_answer("source", i, problem);
    }
    const struct mirror_buffer old = source->starts;
    source->starts = probing->starts;
    probing->starts = old;
    mirror_buffer_sort(&source->starts, sizeof(struct start));
    return true;
}

/* ---- bounds ---------------------------------------------------------------------------------- */

/* A queue that its shard does not know has never had a message. */
static void bounds_reset(struct mirror_catalog *catalog, bool is_seen)
{
    for (uint32_t i = 0; i < catalog->topic_count; i++) {
        catalog->topics[i].overdue_ms = 0;
        for (uint32_t k = 0; k < catalog->topics[i].queue_count; k++) {
            struct mirror_queue *queue = &catalog->topics[i].queues[k];

            queue->is_seen = is_seen;
            if (is_seen)
                queue->min_offset = queue->max_offset = queue->last_time_ms = queue->handled_count =
                    0;
        }
    }
}

static void bounds_set(struct tidemq *source, struct mirror_catalog *catalog,
    const struct mirror_buffer *facts, struct probing *probing)
{
    const struct admin_view *view = &source->meta->view;
    struct tidemq_index index;
    struct mirror_fact fact;

    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_SHARD, source->instance)
        probing->trims[row->shard.number % SHARDS_PER_INSTANCE_MAX] = row->shard.trim;
    tidemq_index_init(&index, source->admin->mem, catalog);
    catalog_check(source, catalog, &index, facts);
    copies_set(source, catalog, &index, facts);
    for (size_t at = 0; at < facts->used_bytes; at += sizeof(fact)) {
        memcpy(&fact, facts->base + at, sizeof(fact));
        uint32_t found = tidemq_index_find(&index.topics, fact.topic.value);

        if (fact.kind == MIRROR_FACT_TIMERS && found != UINT32_MAX)
            catalog->topics[found].overdue_ms =
                u64_max(catalog->topics[found].overdue_ms, fact.offset);
        if (found == UINT32_MAX || fact.queue >= catalog->topics[found].queue_count)
            continue;
        struct mirror_queue *queue = &catalog->topics[found].queues[fact.queue];
        if (fact.kind == MIRROR_FACT_HANDLED) {
            queue->handled_from = fact.offset;
            queue->handled_count = fact.count;
        }
        if (fact.kind != MIRROR_FACT_QUEUE && fact.kind != MIRROR_FACT_CUT_QUEUE)
            continue;
        queue->min_offset = fact.offset;
        queue->max_offset = fact.offset + u64_min(fact.count, UINT64_MAX - fact.offset);
        queue->last_time_ms = fact.last_time_ms;
        if (fact.kind == MIRROR_FACT_CUT_QUEUE && fact.count > 0)
            start_find(source, probing, &catalog->topics[found], queue);
    }
    tidemq_index_deinit(&index, source->admin->mem);
}

bool tidemq_look(
    struct mirror_source *base, struct mirror_catalog *catalog, struct mirror_problem *problem)
{
    struct tidemq *source = tidemq_of(base);
    struct mem *mem = source->admin->mem;
    struct probing *probing = (struct probing *)mem_alloc(mem, sizeof(*probing));
    struct mirror_buffer facts = { 0 };

    if (catalog->known_ids[0] != 0) /* otherwise the catalog has just been made */
        shards_confirm(source, catalog);
    bool is_fine = tidemq_facts(source, false, &facts, problem);

    probing->shard_count = catalog->shard_count;
    probing->asks = mirror_asks_create(mem, probing->shard_count);
    if (is_fine) {
        bounds_reset(catalog, true);
        bounds_set(source, catalog, &facts, probing);
        is_fine = probes_run(source, probing, problem);
    }
    if (!is_fine)
        bounds_reset(catalog, false);
    for (uint32_t i = 0; i < probing->shard_count; i++)
        mirror_buffer_free(&probing->probes[i], mem);
    mirror_asks_destroy(mem, probing->asks, probing->shard_count);
    mirror_buffer_free(&probing->starts, mem);
    mirror_buffer_free(&facts, mem);
    mem_free(mem, probing);
    return is_fine;
}

/* ---- groups ---------------------------------------------------------------------------------- */

static int fact_compare(const void *left, const void *right)
{
    const struct mirror_fact *a = (const struct mirror_fact *)left;
    const struct mirror_fact *b = (const struct mirror_fact *)right;

    if (a->group.value != b->group.value)
        return a->group.value < b->group.value ? -1 : 1;
    if (a->topic.value != b->topic.value)
        return a->topic.value < b->topic.value ? -1 : 1;
    return (a->queue > b->queue) - (a->queue < b->queue);
}

/* The array of so many commits has this capacity, so the arena grows only when their number
 * doubles. */
static size_t capacity_of(size_t count)
{
    size_t capacity = 1;

    while (capacity < count)
        capacity *= 2;
    return count == 0 ? 0 : capacity;
}

struct grouping {
    struct tidemq *source;
    struct mirror_catalog *catalog;
    struct tidemq_index index;
    struct mirror_buffer rows; /* the view's topics: a struct entry with the index of each row */
    struct mirror_buffer commits, others; /* of the current group */
};

static void other_add(struct grouping *grouping, struct topic_id topic)
{
    struct mem *mem = grouping->source->admin->mem;
    uint32_t found = tidemq_index_find(&grouping->rows, topic.value);

    if (found == UINT32_MAX)
        return;
    struct bytes name = grouping->source->meta->view.rows[found].topic.name;
    if (grouping->others.used_bytes > 0)
        mirror_buffer_add(&grouping->others, mem, ", ", 2);
    mirror_buffer_add(&grouping->others, mem, name.base, name.size_bytes);
}

static void group_set(struct grouping *grouping, struct mirror_group *group,
    const struct mirror_fact *facts, size_t count)
{
    struct mirror_catalog *catalog = grouping->catalog;

    grouping->commits.used_bytes = grouping->others.used_bytes = 0;
    for (size_t i = 0; i < count; i++) {
        const struct mirror_commit commit = { tidemq_index_find(
                                                  &grouping->index.topics, facts[i].topic.value),
            facts[i].queue, facts[i].offset, facts[i].spared_count > 0 };

        if (facts[i].kind == MIRROR_FACT_MEMBERS)
            group->member_count += (uint32_t)facts[i].count;
        else if (commit.topic != UINT32_MAX &&
                 commit.queue < catalog->topics[commit.topic].queue_count)
            mirror_buffer_add(
                &grouping->commits, grouping->source->admin->mem, &commit, sizeof(commit));
        else if (commit.topic == UINT32_MAX &&
                 (i == 0 || facts[i - 1].topic.value != facts[i].topic.value))
            other_add(grouping, facts[i].topic);
    }
    size_t commit_count = grouping->commits.used_bytes / sizeof(struct mirror_commit);
    if (commit_count > capacity_of(group->commit_count))
        group->commits = (struct mirror_commit *)mirror_catalog_array(
            &catalog->arena, capacity_of(commit_count), sizeof(*group->commits));
    if (commit_count > 0)
        memcpy(group->commits, grouping->commits.base, grouping->commits.used_bytes);
    group->commit_count = (uint32_t)commit_count;
    if (!bytes_equal(group->other_topics, mirror_buffer_bytes(&grouping->others)))
        group->other_topics = arena_copy(&catalog->arena, mirror_buffer_bytes(&grouping->others));
}

static void groups_set(struct grouping *grouping, struct mirror_buffer *buffer)
{
    struct tidemq *source = grouping->source;
    const struct admin_view *view = &source->meta->view;
    struct mirror_fact *facts = (struct mirror_fact *)(void *)buffer->base;
    size_t count = buffer->used_bytes / sizeof(*facts);

    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_TOPIC, source->instance)
        mirror_buffer_add(&grouping->rows, source->admin->mem,
            &(struct entry){ row->topic.id.value, (uint64_t)(row - view->rows) },
            sizeof(struct entry));
    mirror_buffer_sort(&grouping->rows, sizeof(struct entry));
    if (count > 0)
        qsort(facts, count, sizeof(*facts), fact_compare);
    for (size_t first = 0, end = 0; first < count; first = end) {
        uint32_t found = tidemq_index_find(&grouping->index.groups, facts[first].group.value);

        while (end < count && facts[end].group.value == facts[first].group.value)
            end++;
        if (found != UINT32_MAX)
            group_set(grouping, &grouping->catalog->groups[found], facts + first, end - first);
    }
}

bool tidemq_look_groups(
    struct mirror_source *base, struct mirror_catalog *catalog, struct mirror_problem *problem)
{
    struct tidemq *source = tidemq_of(base);
    struct mem *mem = source->admin->mem;
    struct grouping grouping = { .source = source, .catalog = catalog };
    struct mirror_buffer facts = { 0 };
    const struct tidemq_client *clients;
    uint32_t client_count;

    tidemq_clients_start(source);
    bool is_fine = tidemq_facts(source, true, &facts, problem);
    bool has_all_clients = tidemq_clients_wait(source, &clients, &client_count);
    tidemq_index_init(&grouping.index, mem, catalog);
    for (uint32_t i = 0; i < catalog->group_count; i++) {
        catalog->groups[i].is_seen = is_fine && has_all_clients;
        if (is_fine)
            catalog->groups[i].member_count = 0;
    }
    if (is_fine) {
        catalog_check(source, catalog, &grouping.index, &facts);
        catalog->copies_count = 0;
        copies_set(source, catalog, &grouping.index, &facts);
        groups_set(&grouping, &facts);
    }
    for (uint32_t i = 0; is_fine && i < client_count; i++) {
        uint32_t found = tidemq_index_find(&grouping.index.groups, clients[i].group.value);

        if (found != UINT32_MAX)
            catalog->groups[found].member_count++;
    }
    tidemq_index_deinit(&grouping.index, mem);
    mirror_buffer_free(&grouping.rows, mem);
    mirror_buffer_free(&grouping.commits, mem);
    mirror_buffer_free(&grouping.others, mem);
    mirror_buffer_free(&facts, mem);
    return is_fine;
}
