/* See core_tags.h. */
#include "compute/shard/core/ops/loads/core_tags.h"

#include "base/assert.h"
#include "compute/shard/core/ops/loads/core_run.h"
#include "compute/shard/core/state/runs/hint.h"
#include "compute/shard/core/state/runs/tag_list.h"

/* A list may take this part of its run's raw bytes, and a little for each block's header. That is
 * about 1 % of the stored bytes. */
#define LIST_SHARE       256u
#define LIST_BLOCK_BYTES 4u
#define PLAN_RUNS_MAX    16u
#define PLAN_LISTS_MAX   8u /* loaded together, for a reader that finds no match */

/* ---- writing --------------------------------------------------------------------------------- */

void core_tags_end_run(struct shard_core *core)
{
    const struct shard_state *state = &core->state;

    if (state->tags.queue_count == 0 || core->is_owner_due || core->is_full)
        return;
    ASSERT(state->tags.is_on);
    uint64_t size_bytes = (state->raw_bytes - state->index.last_raw_bytes) / LIST_SHARE +
                          (core->next_position - state->tags.first_position) * LIST_BLOCK_BYTES;
    struct writer out =
        hint_begin(core->mem, u64_min(size_bytes, RECORD_PAGES_BYTES_MAX - HINT_HEAD_BYTES));

    if (tag_list_encode(state, &out)) {
        out = hint_end(out);
        shard_core_close(core);
        (void)shard_core_write(
            core, &(struct record){ .type = RECORD_TAGS, .pages = writer_slice(&out) });
    }
    mem_free(core->mem, out.base);
}

void core_tags_begin_run(struct shard_core *core)
{
    if (shard_core_format(core) >= FORMAT_READS)
        tag_list_restart(&core->state, shard_core_position(core));
}

/* ---- the tags that a reader wants ------------------------------------------------------------ */

/* Returns false if the filter takes any tag, or if there are too many. */
static bool want_filter(struct tag_wanted *wanted, const struct filter *filter)
{
    ASSERT(wanted->count <= TAG_LIST_WANTED_MAX);
    if (filter->tag_count == 0 || filter->tag_count > TAG_LIST_WANTED_MAX - wanted->count)
        return false;
    for (uint32_t i = 0; i < filter->tag_count; i++)
        wanted->hashes[wanted->count++] = tag_list_hash(filter->tags[i]);
    return true;
}

/* A receive may skip only the messages that no live filter of its group matches (core_judge.h). */
static bool want_for(struct shard_core *core, const struct shard_op *op, struct tag_wanted *out)
{
    const struct shard_receive *receive = (const struct shard_receive *)op;

    out->count = 0;
    if (op->wait.kind == SHARD_OP_PULL)
        return want_filter(out, &((const struct shard_pull *)op)->filter);
    if (op->wait.kind != SHARD_OP_RECEIVE || receive->order != 0 ||
        receive->filter.lite_client != 0 || !want_filter(out, &receive->filter))
        return false;
    const struct filter_set *set =
        filter_sets_find(&core->state.filters, receive->topic, receive->group);
    uint64_t own_id = filter_id(&receive->filter);
    for (uint32_t i = 0; set != NULL && i < set->count; i++) {
        if (set->filters[i]->id != own_id && !want_filter(out, filter_set_decoded(set->filters[i])))
            return false;
    }
    return true;
}

/* ---- reading --------------------------------------------------------------------------------- */

struct lookup {
    struct tag_block at; /* the messages from this offset on are not before this block */
    struct run run;
    uint64_t hint; /* the block to load: the run's summary or its list */
    struct tag_section section;
};

/* Opens the queue's section for the run at `lookup->at`. AGAIN: the hint is not in memory. */
static enum status look_up(struct shard_core *core, const struct shard_queue *queue,
    const struct tag_wanted *wanted, struct lookup *lookup)
{
    struct reader payload;
    enum status status = core_run_find(core, lookup->at.position, &lookup->run);

    if (status == STATUS_AGAIN) {
        lookup->hint = lookup->run.summary;
        lookup->run.has_tags = false;
    }
    TRY(status);
    if (!lookup->run.has_tags)
        return STATUS_NOT_FOUND;
    lookup->hint = lookup->run.end - 1;
    const struct raw_block *block = shard_core_block(core, lookup->hint);
    if (block == NULL)
        return STATUS_AGAIN;
    TRY(hint_open(hint_find(bytes_make(block->raw, block->raw_bytes), RECORD_TAGS), &payload));
    return tag_list_find(payload, queue, lookup->at, wanted, &lookup->section);
}

/* Moves `at` to the next block with a match. END: it has moved to the next run instead. */
static enum status next_match(struct lookup *lookup, const struct tag_wanted *wanted)
{
    struct tag_section *section = &lookup->section;
    struct tag_block to = { lookup->run.end, section->end_offset };
    enum status status = STATUS_END;

    if (lookup->at.offset < section->end_offset)
        status = tag_list_next(section, lookup->at.position, wanted);
    if (status == STATUS_OK)
        to = section->block;
    else if (status != STATUS_END)
        return status;
    if (to.position > lookup->run.end)
        return STATUS_INVALID;
    lookup->at = (struct tag_block){ to.position, u64_max(lookup->at.offset, to.offset) };
    return status;
}

bool core_tags_skip(struct shard_core *core, struct shard_op *op, const struct shard_queue *queue,
    uint64_t *offset, struct message_cursor *cursor)
{
    struct lookup lookup = { .at = { cursor->position, *offset } };
    struct tag_wanted wanted;

    if (!want_for(core, op, &wanted) || look_up(core, queue, &wanted, &lookup) != STATUS_OK)
        return false;
    enum status status = next_match(&lookup, &wanted);
    if (status == STATUS_OK && lookup.at.position > cursor->position &&
        BUG(core, tag_list_skips_match))
        lookup.at.offset++;
    /* A walk that began runs too early gets further with an index page. */
    if ((status != STATUS_OK && status != STATUS_END) ||
        (*offset > lookup.section.end_offset && core->wanted_page.page != 0))
        return false;
    core->wanted_page.page = 0;
    if (lookup.at.position == cursor->position)
        return false;
    ASSERT(lookup.at.offset >= *offset);
    if (lookup.at.offset > *offset)
        op->wait.page_load_count = 0; /* its hints have paid off, so it may load more of them */
    core->tag_skip_count += lookup.at.offset - *offset;
    *offset = lookup.at.offset;
    *cursor = (struct message_cursor){ .position = lookup.at.position };
    return true;
}

/* Returns false if the queue's index shows that few messages are left before `position`. */
static bool is_worth_loading(
    struct shard_core *core, const struct shard_queue *queue, uint64_t offset, uint64_t position)
{
    uint64_t last = offset + TAG_LIST_MESSAGES_MIN - 1;

    return last < queue->next_offset && core_find_spot(core, queue, last).position < position;
}

/* Adds the hint that `lookup` lacks, and for a reader without any match the lists behind it. */
static void add_hints(struct shard_core *core, struct load_plan *plan, struct lookup *lookup,
    const struct shard_queue *queue, uint32_t count)
{
    struct run *run = &lookup->run;

    ASSERT(plan->may_hint);
    ASSERT(count > 0);
    load_plan_add_hint(core, plan, lookup->hint);
    while (--count > 0 && run->has_tags && run->end <= queue->last_position &&
           core_run_find(core, run->end, run) == STATUS_OK && run->has_tags)
        load_plan_add_hint(core, plan, run->end - 1);
}

/* Adds a run's blocks with matches, and counts them down. Returns false if the plan is complete. */
static bool add_matches(struct shard_core *core, struct load_plan *plan, struct lookup *lookup,
    const struct tag_wanted *wanted, uint32_t *left)
{
    enum status status;

    while ((status = next_match(lookup, wanted)) == STATUS_OK) {
        if (!load_plan_add_block(core, plan, lookup->at.position))
            return false;
        plan->ready_count += !plan->has_miss;
        if (--*left == 0)
            return false;
    }
    return status == STATUS_END;
}

bool core_tags_plan(struct shard_core *core, struct load_plan *plan, const struct shard_op *op,
    const struct load_wish *wish)
{
    const struct shard_queue *queue = wish->queue;
    struct lookup lookup = { .at = { wish->position, wish->offset } };
    struct tag_wanted wanted;
    uint32_t left = wish->count, run_count = 0;
    enum status status;

    if (!want_for(core, op, &wanted))
        return false;
    lookup.at.position = u64_max(u64_max(wish->position, core->state.trim),
        core_find_spot(core, queue, wish->offset).position);
    plan->has_miss = false;
    while ((status = look_up(core, queue, &wanted, &lookup)) == STATUS_OK) {
        if (!add_matches(core, plan, &lookup, &wanted, &left) || ++run_count == PLAN_RUNS_MAX ||
            lookup.at.offset == queue->next_offset)
            return true;
    }
    if (status != STATUS_AGAIN || !plan->may_hint ||
        !is_worth_loading(core, queue, lookup.at.offset, lookup.hint))
        return run_count > 0;
    add_hints(core, plan, &lookup, queue, left == wish->count ? PLAN_LISTS_MAX : 1);
    return true;
}
