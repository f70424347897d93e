/* LIST -> UNLINK* -> (OPEN -> SIZE -> HEAD)* -> DIR_SYNC
 *      -> FIND* -> APPLY* -> PEEK* -> (FOOTER | FILL)* -> REWRITE -> SYNC -> SPARE -> DONE
 *
 * FIND goes down from the highest generation to the first volume whose TABLE is whole (the base);
 * APPLY follows the log from there; the other volumes are only asked where their blocks lie. Heads
 * and footers come in batches (journal_ahead.h); the steps for them are for those that did not.
 * PEEK asks of a volume without a readable head whether the log went on in it unseen.
 *
 * What a failed write or sync left may be read from a cache, be on no disk, and be passed over by
 * every later sync. Two such writes could be built on: the last commit (REWRITE) and the head of
 * the next volume (SPARE). Both are written over themselves.
 *
 * A volume that is all that tells of a loss is the tail, or FULL. As a free one it could get a new
 * head before the marks are durable, and after a power cut nothing would seem to be missing. */
#include "storage/journal/journal_recover.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "net/program/start_refusal.h"

#define RECOVER_READ_BYTES     MIB(4)
#define RECOVER_UNREADABLE_MAX 256u /* pages; a disk with more is not to be served from */
#define RECOVER_MOVE_AWAY                                                                          \
    "Put the right file back, or move this one out of the directory. The node then fetches the "   \
    "missing blocks from other replicas; if there are none, `tidectl cluster health` names the "   \
    "shards that have lost data"

static void recover_step(struct journal_recover *op);
static void recover_next_find(struct journal_recover *op);
static void recover_fill_from(struct journal_recover *op, struct volume *from);
static void recover_heads_from(struct journal_recover *op, struct volume *from);
static void recover_applied(struct journal_recover *op);

static void recover_on_io(struct env_req *req)
{
    recover_step(CONTAINER_OF(req, struct journal_recover, req));
}

/* The log goes on in a spare that is younger than all that it has used. Others were kept back and
 * never used: they get a new head first, so that generations tell the order of volumes. */
static void recover_choose_spare(struct journal_recover *op)
{
    struct volume *volume, *next = NULL;
    uint64_t generation = 0;

    DL_FOREACH(op->volumes->set.list, volume)
    {
        if (volume->state == VOLUME_FULL)
            generation = u64_max(generation, volume->generation);
    }
    DL_FOREACH(op->volumes->set.list, volume)
    {
        if (volume->state == VOLUME_SPARE && volume->generation > generation) {
            generation = volume->generation;
            next = volume;
        }
    }
    DL_FOREACH(op->volumes->set.list, volume)
    {
        /* Without a file it has to be opened before it is written. */
        if (volume->state == VOLUME_SPARE && (volume != next || volume->file == NULL))
            volume_set_state(volume, VOLUME_FREE);
    }
}

static void recover_finish(struct journal_recover *op, enum status status)
{
    struct mem *mem = op->env->mem;

    for (uint32_t i = 0; i < op->names.count; i++)
        mem_free(mem, op->names.names[i]);
    mem_free(mem, op->names.names);
    op->names = (struct env_dir_list){ NULL, 0 };
    journal_ahead_clear(&op->ahead);
    mem_free(mem, op->buffer);
    op->buffer = NULL;
    mem_free(mem, op->last_commit);
    op->last_commit = NULL;
    op->status = status;
    op->step = RECOVER_DONE;
    recover_choose_spare(op);
    op->done(op);
}

PRINTF_LIKE(3, 4)
static void recover_refuse(struct journal_recover *op, enum status status, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(op->error, sizeof(op->error), format, args);
    va_end(args);
    recover_finish(op, status);
}

/* `what` continues a sentence that begins with the path of op->volume. */
static void recover_refuse_volume(struct journal_recover *op, enum status status, const char *what)
{
    char path[ENV_PATH_BYTES_MAX];

    volumes_path(op->volumes, op->volume->number, "vol", path);
    recover_refuse(op, status, "%s %s", path, what);
}

static void recover_refuse_io(struct journal_recover *op)
{
    bool is_write = op->step >= RECOVER_REWRITE || op->step == RECOVER_UNLINK;
    char what[256];

    (void)text_format(what, sizeof(what), "cannot be %s: %s", is_write ? "written" : "read",
        refusal_of_file(op->req.status));
    if (op->volume == NULL || op->step == RECOVER_SPARE)
        recover_refuse(op, op->req.status, "%s %s", op->volumes->dir, what);
    else
        recover_refuse_volume(op, op->req.status, what);
}

/* ---- the catalog ----------------------------------------------------------------------------- */

static void recover_take_entries(struct journal_recover *op)
{
    for (uint32_t i = 0; i < op->entry_count; i++) {
        struct catalog_entry *entry = &op->entries[i];
        struct volume *volume = volumes_by_number(op->volumes, entry->row.number);

        if (volume == NULL || !entry->is_trusted)
            continue;
        volume->entry = entry;
        volume->has_head = volume->is_head_read = volume->is_unmeasured = true;
        volume_set_bytes(volume, entry->row.bytes);
        volume_set_state(volume, VOLUME_FREE);
        volumes_identify(volume, entry->row.volume, entry->row.generation);
    }
}

/* Only a volume without blocks can have been reused, and a footer names the next one. */
static bool may_be_reused(const struct journal_recover *op, const struct volume *volume)
{
    return volume->live_count == 0 ||
           (op->scan.has_footer && op->scan.footer.next_number == volume->number);
}

/* Distrusts all entries, or only those that may be stale. Returns true if that affects a volume,
 * in which case recovery has ended. */
static bool recover_distrust(struct journal_recover *op, bool is_all)
{
    struct volume *volume;
    bool has_any = false;

    DL_FOREACH(op->volumes->set.list, volume)
    {
        if (volume->entry != NULL && (is_all || may_be_reused(op, volume))) {
            volume->entry->is_trusted = false;
            has_any = true;
        }
    }
    if (has_any)
        recover_finish(op, STATUS_AGAIN);
    return has_any;
}

/* After a footer or after damage, the log may continue in any volume. */
static bool is_end_certain(const struct journal_recover *op)
{
    return !op->tail.is_full && !op->tail.must_switch && !op->is_tail_lost &&
           op->scan.gap_count == 0;
}

/* ---- names ----------------------------------------------------------------------------------- */

/* "0000002a.vol" */
static bool parse_name(const char *name, uint32_t *number, bool *is_new)
{
    uint8_t bytes[4];

    if (strlen(name) != 12 || name[8] != '.')
        return false;
    if (text_parse_hex(bytes_make(name, 8), bytes, sizeof(bytes)) != STATUS_OK)
        return false;
    *is_new = strcmp(name + 9, "new") == 0;
    *number = (uint32_t)bytes[0] << 24 | (uint32_t)bytes[1] << 16 | (uint32_t)bytes[2] << 8 |
              (uint32_t)bytes[3];
    return *is_new || strcmp(name + 9, "vol") == 0;
}

static void recover_open(struct journal_recover *op)
{
    char path[ENV_PATH_BYTES_MAX];

    volumes_path(op->volumes, op->volume->number, "vol", path);
    env_file_open(op->env, &op->req, path, VOLUME_FILE_FLAGS, &op->volume->file, recover_on_io);
}

static void recover_on_timer(struct env_timer *timer)
{
    recover_open(CONTAINER_OF(timer, struct journal_recover, timer));
}

/* The process has no descriptor left. False: nor can one be spared. */
static bool recover_spare_file(struct journal_recover *op)
{
    bool is_opening = op->is_opening || op->step == RECOVER_OPEN;

    if (op->req.status != STATUS_OVERLOAD || !is_opening ||
        (op->volumes->closing_count == 0 && !volumes_file_spare(op->volumes)))
        return false;
    env_timer_after_ms(op->env, &op->timer, 1, recover_on_timer);
    return true;
}

static void recover_next_name(struct journal_recover *op)
{
    char path[ENV_PATH_BYTES_MAX];

    while (op->name_index < op->names.count) {
        const char *name = op->names.names[op->name_index++];
        uint32_t number;
        uint64_t generation;
        bool is_new;

        if (!parse_name(name, &number, &is_new)) {
            if (!catalog_format_parse_name(name, &generation))
                LOG_EVENT(op->env, LOG_WARN, "file.unknown", "name=%s", name);
            continue;
        }
        volumes_path(op->volumes, number, is_new ? "new" : "vol", path);
        if (is_new) {
            op->step = RECOVER_UNLINK;
            env_path_unlink(op->env, &op->req, path, recover_on_io);
            return;
        }
        (void)volumes_add(op->volumes, number);
    }
    recover_take_entries(op);
    recover_heads_from(op, op->volumes->set.list);
}

/* False: refused. */
static bool recover_take_size(struct journal_recover *op, uint64_t file_bytes)
{
    volume_set_bytes(op->volume, file_bytes - file_bytes % JOURNAL_PAGE_BYTES);
    if (op->volume->bytes >= JOURNAL_VOLUME_BYTES_MIN &&
        op->volume->bytes <= JOURNAL_VOLUME_BYTES_MAX)
        return true;
    recover_refuse_volume(op, STATUS_CORRUPT,
        file_bytes < JOURNAL_VOLUME_BYTES_MIN ? "is truncated. " RECOVER_MOVE_AWAY
                                              : "is too large to be a volume. " RECOVER_MOVE_AWAY);
    return false;
}

/* False: refused. */
static bool recover_take_head(struct journal_recover *op, struct bytes page)
{
    struct volume *volume = op->volume;
    struct volume_options *mine = &op->volumes->options;
    struct journal_head head;
    enum status status = journal_format_head_decode(page, &head);

    volume_set_state(volume, VOLUME_FREE);
    if (status == STATUS_VERSION) {
        recover_refuse_volume(
            op, status, "was written by a later version of TideMQ: start that version here");
        return false;
    }
    if (status != STATUS_OK)
        return true; /* perhaps another volume names it */
    if (!uuid_equal(head.cluster, mine->cluster) || !uuid_equal(head.node, mine->node)) {
        recover_refuse_volume(op, STATUS_DENIED,
            "belongs to another node than the certificate node.pem. If the whole directory is that "
            "node's, correct --data or --tls. " RECOVER_MOVE_AWAY);
        return false;
    }
    if (uuid_is_zero(mine->disk))
        mine->disk = head.disk;
    if (!uuid_equal(head.disk, mine->disk)) {
        recover_refuse_volume(op, STATUS_DENIED,
            "was written by this node in another directory. If the whole journal was put back, "
            "delete node.id: the node rebuilds it. Otherwise this file is "
            "wrong. " RECOVER_MOVE_AWAY);
        return false;
    }
    if (head.number != volume->number || head.bytes != volume->bytes)
        return true; /* it was renamed or truncated, and counts as one without a head */
    volume->has_head = volume->is_head_read = true;
    volumes_identify(volume, head.volume, head.generation);
    op->head_count++;
    return true;
}

static void recover_ask_size(struct journal_recover *op)
{
    op->step = RECOVER_SIZE;
    env_file_size(op->env, &op->req, op->volume->file, recover_on_io);
}

static struct volume *next_unread(struct volume *from)
{
    while (from != NULL && from->state == VOLUME_FREE) /* its head or its entry was taken */
        from = from->next;
    return from;
}

/* All that have come at once: then their files can be spared for those that have not. */
static void recover_on_heads(struct journal_ahead *ahead)
{
    struct journal_recover *op = CONTAINER_OF(ahead, struct journal_recover, ahead);
    struct volume *first = op->volume;
    const struct journal_ahead_slot *slot;

    for (; (slot = journal_ahead_find(ahead, op->volume)) != NULL;
        op->volume = next_unread(op->volume->next)) {
        if (slot->bytes != NULL &&
            (!recover_take_size(op, slot->file_bytes) ||
                !recover_take_head(op, bytes_make(slot->bytes, slot->size_bytes))))
            return;
    }
    recover_heads_from(op, first);
}

static void recover_heads_from(struct journal_recover *op, struct volume *from)
{
    op->volume = from = next_unread(from);
    if (from != NULL && journal_ahead_find(&op->ahead, from) != NULL) {
        op->step = RECOVER_OPEN;
        if (from->file == NULL)
            recover_open(op);
        else
            recover_ask_size(op);
        return;
    }
    journal_ahead_clear(&op->ahead);
    if (from == NULL) {
        op->step = RECOVER_DIR_SYNC;
        env_dir_sync(op->env, &op->req, op->volumes->dir, recover_on_io);
        return;
    }
    while (from != NULL && journal_ahead_add(&op->ahead, from, 0, JOURNAL_PAGE_BYTES))
        from = next_unread(from->next);
    op->ahead.done = recover_on_heads;
    journal_ahead_read(&op->ahead);
}

/* ---- whole volumes --------------------------------------------------------------------------- */

static void recover_read_more(struct journal_recover *op)
{
    uint64_t size_bytes = u64_min(op->volume->bytes - op->read_bytes, op->step_bytes);

    env_file_read(op->env, &op->req, op->volume->file, op->buffer + op->read_bytes, size_bytes,
        op->read_bytes, recover_on_io);
}

/* What the step wants of op->volume's file, which may have to be opened again. */
static void recover_use_file(struct journal_recover *op)
{
    struct volume *volume = op->volume;

    if (volume->file == NULL) {
        op->is_opening = true;
        recover_open(op);
    } else if (op->step == RECOVER_FOOTER) {
        env_file_read(op->env, &op->req, volume->file, op->buffer, volume->footer_bytes,
            volume->footer_position, recover_on_io);
    } else if (op->step == RECOVER_REWRITE) {
        env_file_write(op->env, &op->req, volume->file, op->last_commit, op->last_commit_bytes,
            op->last_commit_position, recover_on_io);
    } else if (op->step == RECOVER_SYNC) {
        env_file_sync(op->env, &op->req, volume->file, recover_on_io);
    } else {
        recover_read_more(op);
    }
}

static void recover_load(
    struct journal_recover *op, struct volume *volume, enum journal_recover_step step)
{
    if (volume->entry != NULL && recover_distrust(op, true))
        return; /* The catalog is useless without the end of the log, or the volume is damaged. */
    op->step = step;
    op->volume = volume;
    op->read_bytes = 0;
    op->step_bytes = RECOVER_READ_BYTES;
    if (volume->bytes > op->buffer_bytes) {
        mem_free(op->env->mem, op->buffer);
        op->buffer =
            (uint8_t *)mem_alloc_aligned_raw(op->env->mem, volume->bytes, JOURNAL_PAGE_BYTES);
        op->buffer_bytes = volume->bytes;
    }
    recover_use_file(op);
}

/* True: all of it is in the buffer. */
static bool recover_is_loaded(struct journal_recover *op)
{
    if (op->req.result == 0) { /* shorter than it was a moment ago */
        memset(op->buffer + op->read_bytes, 0xFF, op->volume->bytes - op->read_bytes);
        op->read_bytes = op->volume->bytes;
    }
    op->read_bytes += op->req.result;
    op->step_bytes = u64_min(op->step_bytes * 2, RECOVER_READ_BYTES);
    if (op->read_bytes < op->volume->bytes) {
        recover_read_more(op);
        return false;
    }
    return true;
}

/* The disk does not give what was asked for. Smaller reads find the pages; each is damage like any
 * other, and of a head and a footer others say the same. False: that is no answer to it. */
static bool recover_go_round(struct journal_recover *op)
{
    bool is_whole = op->step == RECOVER_FIND || op->step == RECOVER_APPLY ||
                    op->step == RECOVER_PEEK || op->step == RECOVER_FILL;

    if (op->req.status != STATUS_IO || op->unreadable == RECOVER_UNREADABLE_MAX)
        return false;
    if (!is_whole && op->step != RECOVER_HEAD && op->step != RECOVER_FOOTER)
        return false; /* there may be no volume yet */
    uint64_t size_bytes = u64_min(op->volume->bytes - op->read_bytes, op->step_bytes);
    if (is_whole && size_bytes > JOURNAL_PAGE_BYTES) {
        op->step_bytes = u64_align_up(size_bytes / 2, JOURNAL_PAGE_BYTES);
        recover_read_more(op);
        return true;
    }
    LOG_EVENT(op->env, LOG_WARN, "volume.unreadable", "volume=%u position=%llu bytes=%u",
        op->volume->number, (unsigned long long)(is_whole ? op->read_bytes : 0),
        JOURNAL_PAGE_BYTES);
    op->unreadable++;
    op->req.status = STATUS_OK;
    op->req.result = 0;
    if (is_whole) {
        journal_format_lose(op->buffer + op->read_bytes, op->volume->seed);
        op->req.result = JOURNAL_PAGE_BYTES;
    }
    recover_step(op);
    return true;
}

static struct bytes recover_bytes(const struct journal_recover *op)
{
    return bytes_make(op->buffer, op->volume->bytes);
}

/* Volumes are sorted by generation; those without a head that anybody knows stand first. */
static struct volume *next_below(const struct journal_recover *op, const struct volume *from)
{
    struct volume *first = op->volumes->set.list;

    if (first == NULL || from == first)
        return NULL;
    struct volume *volume = from == NULL ? first->prev : from->prev; /* of the first: the last */
    while (!volume->has_head) {
        if (volume == first)
            return NULL;
        volume = volume->prev;
    }
    return volume;
}

static struct volume *next_above(const struct volume *from)
{
    struct volume *volume = from->next;

    while (volume != NULL && !volume->has_head)
        volume = volume->next;
    return volume;
}

/* Where the log went on. If no footer tells, that is above the newest whole TABLE, in a volume
 * whose own is damaged. Those that are kept back stand between others, and are empty. */
static struct volume *next_used(const struct journal_recover *op, const struct volume *from)
{
    const struct journal_scan *scan = &op->scan;
    const struct journal_footer *footer = &scan->footer;
    struct volume *next = NULL;

    if (scan->has_footer && !BUG(op->env, free_volume_ends_log))
        next = volumes_find(op->volumes, footer->next_number, footer->next_generation);
    if (next != NULL && next->has_head && !next->is_applied)
        return next; /* version 0.6.3 also went on in older ones */
    next = next_above(from->generation < op->base->generation ? op->base : from);
    while (next != NULL && (next->state != VOLUME_FREE || next->is_applied))
        next = next_above(next);
    return next;
}

/* The lowest valid seq in the volumes that the log has yet to be followed through; 0: none. */
static uint64_t later_seq(const struct journal_recover *op)
{
    const struct volume *volume;
    uint64_t seq = UINT64_MAX;

    DL_FOREACH(op->volumes->set.list, volume)
    {
        if (!volume->is_applied && volume->later_seq > op->scan.last_seq)
            seq = u64_min(seq, volume->later_seq);
    }
    return seq == UINT64_MAX ? 0 : seq;
}

/* ---- find, apply, fill ----------------------------------------------------------------------- */

static void recover_apply_from(struct journal_recover *op, struct volume *base)
{
    op->base = base;
    op->scan.table = op->table;
    op->scan.volumes = op->volumes;
    if (base != op->volume) {
        recover_load(op, base, RECOVER_APPLY);
        return;
    }
    op->step = RECOVER_APPLY; /* FIND has left it in the buffer */
    recover_applied(op);
}

/* The last step. Any other volume gets a new head before it is written. */
static void recover_rewrite_spare(struct journal_recover *op)
{
    recover_choose_spare(op);
    const struct volume *spare = volumes_spare(op->volumes);
    if (spare == NULL || !spare->is_head_read) {
        recover_finish(op, STATUS_OK);
        return;
    }
    volumes_encode_head(spare, op->buffer);
    op->step = RECOVER_SPARE;
    env_file_write(
        op->env, &op->req, spare->file, op->buffer, JOURNAL_PAGE_BYTES, 0, recover_on_io);
}

/* Nothing was ever durable: what is there can be used. A volume gets its name after its head, so
 * one without a head held something once. */
static void recover_fresh(struct journal_recover *op)
{
    struct volume *volume;

    if (op->head_count < op->volumes->count) {
        op->volume = op->volumes->set.list;
        while (op->volume->has_head)
            op->volume = op->volume->next;
        recover_refuse_volume(op, STATUS_CORRUPT,
            "is damaged: it is truncated or its first page is unreadable, and no other volume "
            "describes it. " RECOVER_MOVE_AWAY ". If the disk is failing, replace the node");
        return;
    }
    DL_FOREACH(op->volumes->set.list, volume)
    {
        volume_set_state(volume, volume->has_head ? VOLUME_SPARE : VOLUME_FREE);
        op->table->is_unverified |= volume->is_suspect;
    }
    op->table->is_unverified |= op->unreadable > 0;
    recover_rewrite_spare(op);
}

static void recover_next_find(struct journal_recover *op)
{
    struct volume *next = next_below(op, op->volume);

    if (next != NULL) {
        recover_load(op, next, RECOVER_FIND);
    } else if (op->last_used == NULL) {
        recover_fresh(op);
    } else {
        LOG_EVENT(op->env, LOG_WARN, "journal.table_lost", "volumes=%u", op->volumes->count);
        op->table->is_unverified = true;
        recover_apply_from(op, op->last_used);
    }
}

static void recover_found(struct journal_recover *op)
{
    uint64_t seq = journal_scan_any_seq(op->volume, recover_bytes(op));

    if (seq == 0) {
        volume_set_state(op->volume, VOLUME_SPARE); /* unless a footer or a table names it */
        op->volume->is_dirty = journal_scan_is_dirty(recover_bytes(op), JOURNAL_PAGE_BYTES);
        op->volume->is_suspect = journal_scan_begins_with_garbage(recover_bytes(op));
        recover_next_find(op);
    } else if (journal_scan_has_table(op->volume, recover_bytes(op))) {
        op->has_base_table = true;
        recover_apply_from(op, op->volume);
    } else {
        op->volume->later_seq = seq;
        op->last_used = op->volume;
        recover_next_find(op);
    }
}

static void recover_peek_from(struct journal_recover *op, struct volume *from)
{
    while (from != NULL && from->is_head_read)
        from = from->next;
    if (from != NULL)
        recover_load(op, from, RECOVER_PEEK);
    else
        recover_fill_from(op, op->volumes->set.list);
}

static void recover_lose(struct journal_recover *op, struct volume *volume)
{
    LOG_EVENT(op->env, LOG_WARN, "volume.lost", "volume=%u", volume->number);
    op->is_tail_lost = volume->is_suspect = true;
    volume_set_state(volume, VOLUME_FULL);
}

/* A boot may go on in a volume that no footer names, or only by an earlier life. Without its head
 * nothing in it can be proven. But what is left of earlier lives is older than the log's end. */
static void recover_peeked(struct journal_recover *op)
{
    struct bytes bytes = recover_bytes(op);

    if (journal_scan_seems_later(bytes, op->tail.last_seq, op->base->generation))
        recover_lose(op, op->volume);
    else
        op->volume->is_suspect = journal_scan_begins_with_garbage(bytes);
    recover_peek_from(op, op->volume->next);
}

/* All places are known. One that still holds blocks was not used again; the log may have gone on in
 * any other. */
static void recover_judge_suspects(struct journal_recover *op)
{
    struct volume *volume;

    DL_FOREACH(op->volumes->set.list, volume)
    {
        if (volume->is_suspect && volume->live_count == 0)
            recover_lose(op, volume);
    }
}

/* The log went on in a volume, and no commit in it is valid. A torn one is overwritten like any
 * torn tail: a plain power cut must not take a further volume, which a full disk may not have. */
static void recover_no_commit(struct journal_recover *op)
{
    const struct journal_scan *scan = &op->scan;
    struct volume *volume = op->volume;

    if (!scan->is_torn && !scan->is_end_lost && volume->live_count == 0)
        return;
    volume_set_state(volume, VOLUME_FULL);
    if (scan->is_torn && volume->is_head_read && volume->generation > op->tail.volume->generation)
        op->tail = (struct journal_tail){
            .volume = volume, .position = JOURNAL_PAGE_BYTES, .last_seq = scan->last_seq
        };
}

/* The buffer is used again, and a second read might give other bytes. */
static void recover_keep_last_commit(struct journal_recover *op)
{
    mem_free(op->env->mem, op->last_commit);
    op->last_commit_bytes = op->scan.last_commit_bytes;
    op->last_commit =
        (uint8_t *)mem_alloc_aligned_raw(op->env->mem, op->last_commit_bytes, JOURNAL_PAGE_BYTES);
    memcpy(op->last_commit, op->buffer + op->scan.last_commit_position, op->last_commit_bytes);
    op->last_commit_position = op->scan.last_commit_position;
    op->last_commit_volume = op->volume;
}

/* The tail so far: a volume that is applied has a valid commit, or perhaps a torn one. */
static void recover_applied(struct journal_recover *op)
{
    struct journal_scan *scan = &op->scan;
    struct volume *volume = op->volume;
    uint64_t seq_before = op->tail.last_seq;

    volume->is_applied = true;
    journal_scan_apply(scan, volume, recover_bytes(op), later_seq(op));
    if (scan->is_later) {
        recover_refuse_volume(op, STATUS_VERSION,
            "has entries of a later version of TideMQ: start that version here");
        return;
    }
    op->is_torn = scan->is_torn;
    volume->is_dirty = journal_scan_is_dirty(recover_bytes(op), scan->end_position);
    if (scan->last_seq > seq_before) {
        op->tail = (struct journal_tail){
            .volume = volume,
            .position = scan->end_position,
            .last_seq = scan->last_seq,
            .must_switch = volume != op->base || !op->has_base_table, /* a TABLE is due */
            .is_full = scan->has_footer,
            .run_count = scan->run_count,
            .block_count = scan->block_count,
        };
        volume_set_state(volume, VOLUME_FULL);
        recover_keep_last_commit(op);
    } else if (seq_before > 0) {
        recover_no_commit(op);
    }
    if (scan->has_footer) {
        struct volume *named = volumes_by_number(op->volumes, scan->footer.next_number);

        if (named == NULL) { /* it never goes before this one: somebody took it away */
            LOG_EVENT(op->env, LOG_WARN, "volume.lost", "volume=%u", scan->footer.next_number);
            op->is_tail_lost = true;
        } else if (!named->has_head) {
            LOG_EVENT(op->env, LOG_WARN, "volume.head_lost", "volume=%u", named->number);
            volumes_identify(named, scan->footer.next_volume, scan->footer.next_generation);
            named->has_head = true;
        }
    }
    volumes_sort(op->volumes); /* the table and the footer may have named some */
    struct volume *next = next_used(op, volume);
    if (next != NULL && (scan->has_footer || later_seq(op) != 0)) {
        segment_table_fold(op->table); /* a tail lies in one volume */
        recover_load(op, next, RECOVER_APPLY);
    } else {
        recover_peek_from(op, op->volumes->set.list);
    }
}

static struct volume *next_to_fill(struct volume *from)
{
    while (from != NULL && (from->state != VOLUME_FULL || from->is_applied))
        from = from->next;
    return from;
}

static bool has_footer(const struct journal_recover *op, const struct volume *volume)
{
    return volume_has_footer(volume) && volume->footer_bytes <= op->buffer_bytes;
}

static void recover_on_footers(struct journal_ahead *ahead)
{
    struct journal_recover *op = CONTAINER_OF(ahead, struct journal_recover, ahead);

    recover_fill_from(op, op->volume);
}

static void recover_read_footers(struct journal_recover *op)
{
    journal_ahead_clear(&op->ahead);
    for (struct volume *volume = op->volume; volume != NULL; volume = next_to_fill(volume->next)) {
        if (volume->entry != NULL && volume != op->volume)
            continue;
        if (!has_footer(op, volume) ||
            !journal_ahead_add(&op->ahead, volume, volume->footer_position, volume->footer_bytes))
            break;
    }
    op->ahead.done = recover_on_footers;
    journal_ahead_read(&op->ahead);
}

/* False: it is not to be trusted, and the whole volume is being read. */
static bool recover_take_footer(struct journal_recover *op, struct bytes bytes)
{
    if (bytes.size_bytes == op->volume->footer_bytes &&
        journal_fill_footer(&op->scan, op->volume, bytes))
        return true;
    LOG_EVENT(op->env, LOG_WARN, "volume.footer_lost", "volume=%u", op->volume->number);
    recover_load(op, op->volume, RECOVER_FILL);
    return false;
}

/* From the oldest one up: of two places of a block the later one counts, and mostly a run is put
 * behind the others. */
static void recover_fill_from(struct journal_recover *op, struct volume *from)
{
    for (op->volume = next_to_fill(from); op->volume != NULL;
         op->volume = next_to_fill(op->volume->next)) {
        const struct journal_ahead_slot *slot = journal_ahead_find(&op->ahead, op->volume);

        op->step = RECOVER_FOOTER;
        if (op->volume->entry != NULL && slot == NULL && journal_fill_entry(&op->scan, op->volume))
            continue;
        if (!has_footer(op, op->volume))
            recover_load(op, op->volume, RECOVER_FILL);
        else if (slot == NULL)
            recover_read_footers(op);
        else if (slot->bytes == NULL)
            recover_use_file(op);
        else if (recover_take_footer(op, bytes_make(slot->bytes, slot->size_bytes)))
            continue;
        return;
    }
    bool is_verified = !BUG(op->env, stale_catalog_trusted);
    if (is_verified && recover_distrust(op, false))
        return;
    recover_judge_suspects(op);
    if (journal_scan_finish(&op->scan) || op->scan.is_end_lost)
        op->tail.must_switch = true; /* what lies behind the tail is evidence */
    if (is_verified && !is_end_certain(op) && recover_distrust(op, true))
        return;
    op->step = RECOVER_REWRITE;
    op->volume = op->last_commit_volume;
    recover_use_file(op);
}

static void recover_sync(struct journal_recover *op)
{
    op->step = RECOVER_SYNC;
    op->volume = op->tail.volume;
    recover_use_file(op);
}

/* False: the step has failed. A file system may need space to overwrite, and a full node has to
 * start: that is no failure. */
static bool recover_is_step_ok(const struct journal_recover *op)
{
    bool is_write = op->step == RECOVER_REWRITE || op->step == RECOVER_SPARE;

    return op->req.status == STATUS_OK || (is_write && op->req.status == STATUS_FULL);
}

/* The file that a step wanted is open again, or cannot be. */
static void recover_reopened(struct journal_recover *op)
{
    op->is_opening = false;
    if (op->req.status != STATUS_OK) {
        recover_refuse_io(op);
        return;
    }
    volumes_file_adopt(op->volume);
    recover_use_file(op);
}

static void recover_read_head(struct journal_recover *op)
{
    if (!recover_take_size(op, op->req.result))
        return;
    op->step = RECOVER_HEAD;
    env_file_read(
        op->env, &op->req, op->volume->file, op->buffer, JOURNAL_PAGE_BYTES, 0, recover_on_io);
}

static void recover_step(struct journal_recover *op)
{
    if (recover_spare_file(op))
        return;
    if (op->is_opening) {
        recover_reopened(op);
        return;
    }
    if (!recover_is_step_ok(op)) {
        if (!recover_go_round(op))
            recover_refuse_io(op);
        return;
    }
    switch (op->step) {
    case RECOVER_LIST:
    case RECOVER_UNLINK:
        recover_next_name(op);
        return;
    case RECOVER_OPEN:
        volumes_file_adopt(op->volume);
        recover_ask_size(op);
        return;
    case RECOVER_SIZE:
        recover_read_head(op);
        return;
    case RECOVER_HEAD:
        if (recover_take_head(op, bytes_make(op->buffer, op->req.result)))
            recover_heads_from(op, op->volume->next);
        return;
    case RECOVER_DIR_SYNC:
        volumes_sort(op->volumes);
        op->volume = NULL;
        recover_next_find(op);
        return;
    case RECOVER_FIND:
        if (recover_is_loaded(op))
            recover_found(op);
        return;
    case RECOVER_APPLY:
        if (recover_is_loaded(op))
            recover_applied(op);
        return;
    case RECOVER_PEEK:
        if (recover_is_loaded(op))
            recover_peeked(op);
        return;
    case RECOVER_FOOTER:
        if (recover_take_footer(op, bytes_make(op->buffer, op->req.result)))
            recover_fill_from(op, op->volume->next);
        return;
    case RECOVER_FILL:
        if (recover_is_loaded(op)) {
            journal_fill_blocks(&op->scan, op->volume, recover_bytes(op));
            recover_fill_from(op, op->volume->next);
        }
        return;
    case RECOVER_REWRITE:
        recover_sync(op);
        return;
    case RECOVER_SYNC:
        recover_rewrite_spare(op);
        return;
    case RECOVER_SPARE:
        recover_finish(op, STATUS_OK);
        return;
    case RECOVER_DONE:
        break;
    }
    ASSERT(false && "stepped after it settled");
}

void journal_recover_start(struct journal_recover *op)
{
    op->buffer = (uint8_t *)mem_alloc_aligned(op->env->mem, RECOVER_READ_BYTES, JOURNAL_PAGE_BYTES);
    op->buffer_bytes = RECOVER_READ_BYTES;
    op->ahead.env = op->env;
    op->step = RECOVER_LIST;
    env_dir_list(op->env, &op->req, op->volumes->dir, &op->names, recover_on_io);
}
