/* Reads consecutive messages of one queue. See apache_source.h.
 *
 * A broker gives at most 32 messages for a pull, and only 8 from its disk. A read therefore splits
 * its range into *pieces*, and pulls them all at once. A piece that comes back short is pulled
 * again for its rest. Each queue remembers how much a pull brings, and how large its messages are.
 *
 * No pull is made outside the queue's known bounds. Version 4 answers such a pull by writing a
 * message to its topic OFFSET_MOVED_EVENT, and the mirror must not change the source. */
#include "base/hash.h"
#include "base/text.h"
#include "tools/mirror/apache/apache_message.h"
#include "tools/mirror/apache/apache_names.h"
#include "tools/mirror/apache/apache_problem.h"
#include "tools/mirror/apache/apache_source.h"

#define PIECES_MAX       32u
#define HOLD_CHECK_MS    5000u       /* brokers end the pulls that they hold only this often */
#define FIELDS_BYTES_MAX (16u << 20) /* of the converted messages, without their bodies */

/* Bits of a pull's sysFlag. The bit that commits an offset is never set. */
#define PULL_MAY_WAIT         2
#define PULL_HAS_SUBSCRIPTION 4

/* What the reads of one queue have learned. */
struct apache_queue {
    UT_hash_handle hh;
    uint64_t key;
    bool has_bounds;
    bool is_owner_only; /* see APACHE_REMARK_FOREIGN_RETRIES */
    uint64_t min_offset, max_offset;
    uint32_t pull_count;    /* the messages that one pull brings */
    uint32_t message_bytes; /* their average size; 0: not known yet */
};

struct piece {
    struct work *work;
    struct apache_call *call; /* NULL: the piece is complete, or has been given up */
    uint64_t next, end;       /* the offsets that it still lacks */
    uint8_t *messages;
    size_t size_bytes;
};

struct work {
    struct mirror_read *read;
    struct mem *mem;
    struct apache_broker *broker;
    struct apache_queue *queue;
    char topic[NAME_BYTES_MAX + 1];
    struct bytes origin; /* it points into `topic` */
    enum mirror_kind kind;
    uint32_t queue_id;

    struct apache_call *bounds_call;
    struct env_timer timer; /* it ends a read that makes no pull */
    struct piece *pieces;
    uint32_t piece_count;
    size_t held_bytes;
    /* The result if the read ends without any message. */
    enum status status;
    struct mirror_problem problem;
};

static struct env *env_of(const struct work *work)
{
    return work->broker->pulls.client->admin->env;
}

/* ---- the end of a read ----------------------------------------------------------------------- */

/* Gives up the pieces from `count` on. */
static void pieces_cut(struct work *work, uint32_t count)
{
    while (work->piece_count > count) {
        struct piece *piece = &work->pieces[--work->piece_count];

        if (piece->call != NULL)
            apache_link_cancel(&work->broker->pulls, piece->call);
        work->held_bytes -= piece->size_bytes;
        mem_free(work->mem, piece->messages);
    }
}

static void work_destroy(struct work *work)
{
    if (work->bounds_call != NULL)
        apache_link_cancel(&work->broker->pulls, work->bounds_call);
    env_timer_stop(env_of(work), &work->timer);
    pieces_cut(work, 0);
    mem_free(work->mem, work->pieces);
    mem_free(work->mem, work);
}

static void fail_message(struct work *work, enum status status, uint64_t offset, const char *why)
{
    char hint[MIRROR_TEXT_BYTES];

    (void)text_format(hint, sizeof(hint),
        "to go on without this message, run the mirror with --accept-loss '%s'", work->topic);
    work->status = status;
    apache_problem_set(&work->problem, ADMIN_FAILED, hint,
        "message %llu in queue %u of topic %s at broker %s cannot be copied: %s",
        (unsigned long long)offset, work->queue_id, work->topic, work->broker->name_text, why);
}

/* Converts the messages up to the first one that is faulty, or beyond a limit. */
static uint32_t messages_convert(
    struct work *work, struct arena *arena, struct record_message *out, uint32_t count_max)
{
    char why[MIRROR_TEXT_BYTES] = "its properties take too much memory";
    struct apache_message message;
    size_t total_bytes = 0;
    uint32_t count = 0;

    for (uint32_t i = 0; i < work->piece_count; i++) {
        struct reader in = { bytes_make(work->pieces[i].messages, work->pieces[i].size_bytes) };

        while (count < count_max && apache_message_next(&in, &message) == STATUS_OK) {
            total_bytes += message.body.size_bytes + message.properties.size_bytes;
            if (count > 0 && total_bytes > work->read->bytes_max)
                return count;
            enum status status =
                apache_message_convert(&message, work->kind, work->origin, arena, &out[count], why);
            if (status != STATUS_OK) {
                fail_message(work, status == STATUS_CORRUPT ? status : STATUS_TOO_LARGE,
                    message.offset, why);
                return count;
            }
            count++;
        }
    }
    return count;
}

static void work_finish(struct work *work)
{
    struct mirror_read *read = work->read;
    uint64_t end = work->piece_count > 0 ? work->pieces[work->piece_count - 1].next : read->offset;
    uint32_t count_max = (uint32_t)(end - read->offset);
    struct record_message *messages =
        (struct record_message *)mem_alloc(work->mem, (count_max + 1) * sizeof(*messages));
    struct arena arena;

    arena_init(&arena, work->mem, FIELDS_BYTES_MAX);
    read->messages = messages;
    read->message_count = messages_convert(work, &arena, messages, count_max);
    read->status = read->message_count > 0 ? STATUS_OK : work->status;
    read->problem =
        read->status == STATUS_OK || read->status == STATUS_NOT_FOUND ? NULL : &work->problem;
    read->min_offset = work->queue->min_offset;
    read->max_offset = u64_max(
        work->queue->max_offset, read->message_count > 0 ? read->offset + read->message_count : 0);
    read->work = NULL;
    /* After a failure the broker may come back with other bounds. */
    if (work->status != STATUS_OK)
        work->queue->has_bounds = false;
    read->done(read);
    arena_deinit(&arena);
    mem_free(work->mem, messages);
    work_destroy(work);
}

static void on_timer(struct env_timer *timer)
{
    work_finish(CONTAINER_OF(timer, struct work, timer));
}

/* Notes why a call has failed: `problem` if it is set, and otherwise the answer's code. */
static void fail_call(struct work *work, enum apache_request request,
    const struct remoting_frame *answer, const struct mirror_problem *problem)
{
    const struct apache_link *link = &work->broker->pulls;

    if (answer == NULL)
        work->problem = *problem;
    else if (answer->code == REMOTING_SUCCESS)
        apache_problem_malformed(&work->problem, link, request);
    else
        apache_problem_of_answer(
            &work->problem, link, request, bytes_from_text(work->topic), answer);
    work->status = work->problem.code == ADMIN_UNREACHABLE ? STATUS_UNAVAILABLE
                   : work->problem.code == ADMIN_DENIED    ? STATUS_DENIED
                                                           : STATUS_INVALID;
}

/* ---- pulls ----------------------------------------------------------------------------------- */

void apache_read_request(struct remoting_out *out, struct bytes group, uint32_t queue,
    uint64_t offset, uint32_t count, uint32_t wait_ms)
{
    remoting_out_init(out, APACHE_PULL);
    remoting_out_put(out, "consumerGroup", group);
    remoting_out_put_number(out, "queueId", queue);
    remoting_out_put_number(out, "queueOffset", (int64_t)offset);
    remoting_out_put_number(out, "maxMsgNums", count);
    remoting_out_put_number(
        out, "sysFlag", PULL_HAS_SUBSCRIPTION | (wait_ms > 0 ? PULL_MAY_WAIT : 0));
    remoting_out_put_number(out, "commitOffset", 0);
    remoting_out_put_number(out, "suspendTimeoutMillis", wait_ms);
    remoting_out_put(out, "subscription", BYTES_LITERAL("*"));
    remoting_out_put_number(out, "subVersion", 0);
    remoting_out_put(out, "expressionType", BYTES_LITERAL("TAG"));
}

static void on_pulled(
    void *context, const struct remoting_frame *answer, const struct mirror_problem *problem);

static void piece_pull(struct piece *piece)
{
    struct work *work = piece->work;
    uint32_t wait_ms = piece->next >= work->queue->max_offset ? work->read->wait_ms : 0;
    struct bytes group = BYTES_LITERAL(APACHE_READER_GROUP);
    struct remoting_out request;

    /* Retries are copied only after their group has left the source, so this disturbs nobody. */
    if (work->queue->is_owner_only)
        group = bytes_after(bytes_from_text(work->topic), strlen(APACHE_RETRY_PREFIX));
    apache_read_request(&request, group, work->queue_id, piece->next,
        (uint32_t)(piece->end - piece->next), wait_ms);
    remoting_out_put(&request, "topic", bytes_from_text(work->topic));
    piece->call = apache_link_call(&work->broker->pulls, &request,
        wait_ms > 0 ? wait_ms + HOLD_CHECK_MS : 0, on_pulled, piece);
}

/* Returns false if the answer has no valid bounds. */
static bool bounds_take(struct work *work, const struct remoting_frame *answer)
{
    int64_t min_offset = remoting_frame_number(answer, "minOffset", -1);
    int64_t max_offset = remoting_frame_number(answer, "maxOffset", -1);
    struct apache_queue *queue = work->queue;

    if (min_offset < 0 || max_offset < min_offset)
        return false;
    queue->min_offset = (uint64_t)min_offset;
    /* Answers overtake each other, so only a refused offset may lower the end. */
    queue->max_offset = answer->code == REMOTING_PULL_OFFSET_MOVED
                            ? (uint64_t)max_offset
                            : u64_max(queue->max_offset, (uint64_t)max_offset);
    return true;
}

/* Keeps the messages that continue the piece. Returns false if there is none. */
static bool messages_take(struct piece *piece, struct bytes body)
{
    struct work *work = piece->work;
    struct apache_queue *queue = work->queue;
    struct reader in = { body };
    struct apache_message message;
    enum status status;
    size_t taken_bytes = 0;
    uint32_t count = 0;

    while ((status = apache_message_next(&in, &message)) == STATUS_OK &&
           message.offset == piece->next + count && message.offset < piece->end &&
           bytes_equal_text(message.topic, work->topic)) {
        taken_bytes = body.size_bytes - reader_left(&in);
        count++;
    }
    if (count == 0) {
        fail_message(work, STATUS_CORRUPT, piece->next,
            status == STATUS_OK ? "the broker no longer has it, although it has older ones"
                                : "the broker sent it in a malformed form");
        return false;
    }
    piece->messages =
        (uint8_t *)mem_realloc(work->mem, piece->messages, piece->size_bytes + taken_bytes);
    memcpy(piece->messages + piece->size_bytes, body.base, taken_bytes);
    piece->size_bytes += taken_bytes;
    piece->next += count;
    work->held_bytes += taken_bytes;
    queue->message_bytes = (uint32_t)(taken_bytes / count);
    if (count > queue->pull_count || piece->next < u64_min(piece->end, queue->max_offset))
        queue->pull_count = count;
    return true;
}

/* Returns whether the answer has brought messages. Otherwise it notes why not. */
static bool answer_take(struct piece *piece, const struct remoting_frame *answer)
{
    struct work *work = piece->work;
    bool has_messages = answer->code == REMOTING_SUCCESS;

    if ((!has_messages && answer->code != REMOTING_PULL_NOT_FOUND &&
            answer->code != REMOTING_PULL_OFFSET_MOVED) ||
        !bounds_take(work, answer)) {
        fail_call(work, APACHE_PULL, answer, NULL);
        return false;
    }
    if (piece->next < work->queue->min_offset || piece->next > work->queue->max_offset) {
        work->status = STATUS_NOT_FOUND;
        return false;
    }
    if (has_messages)
        return messages_take(piece, answer->body);
    if (piece->next < (uint64_t)remoting_frame_number(answer, "maxOffset", 0)) {
        work->status = STATUS_UNAVAILABLE;
        apache_problem_set(&work->problem, ADMIN_UNREACHABLE, "the log of that broker says more",
            "%s has not found message %llu in queue %u of topic %s", work->broker->pulls.title,
            (unsigned long long)piece->next, work->queue_id, work->topic);
    }
    return false;
}

static void work_restart(struct work *work);

static void on_pulled(
    void *context, const struct remoting_frame *answer, const struct mirror_problem *problem)
{
    struct piece *piece = (struct piece *)context;
    struct work *work = piece->work;
    uint32_t index = (uint32_t)(piece - work->pieces);

    piece->call = NULL;
    if (answer != NULL && work->kind == MIRROR_RETRY && !work->queue->is_owner_only &&
        apache_names_contain(answer->remark, APACHE_REMARK_FOREIGN_RETRIES)) {
        work->queue->is_owner_only = true;
        work_restart(work);
        return;
    }
    /* Only the first piece decides what a read without messages reports. */
    if (index == 0 && piece->size_bytes == 0)
        work->status = STATUS_OK;
    if (answer == NULL)
        fail_call(work, APACHE_PULL, NULL, problem);
    bool has_grown = answer != NULL && answer_take(piece, answer);
    bool is_last = index + 1 == work->piece_count;
    if (piece->next < piece->end && !is_last) {
        if (has_grown && work->held_bytes <= work->read->bytes_max)
            piece_pull(piece);
        else
            pieces_cut(work, index + 1); /* what follows would leave a gap */
    }
    /* The messages may be much larger than the earlier ones, on which the plan was based. */
    while (work->piece_count > 1 && work->held_bytes > 2 * (size_t)work->read->bytes_max)
        pieces_cut(work, work->piece_count - 1);
    for (uint32_t i = 0; i < work->piece_count; i++) {
        if (work->pieces[i].call != NULL)
            return;
    }
    work_finish(work);
}

/* Splits what the queue is known to have, within the read's limits, into pieces. The last piece
 * asks for as much as a pull may bring: it finds new messages, and shows if pulls can grow. */
static void pieces_start(struct work *work)
{
    const struct mirror_read *read = work->read;
    const struct apache_queue *queue = work->queue;
    uint64_t fitting = queue->message_bytes == 0
                           ? PULL_MESSAGES_DEFAULT
                           : u64_max(read->bytes_max / queue->message_bytes, 1);
    uint64_t limit = u64_min(fitting, u32_max(read->message_max, 1));
    uint64_t known = u64_min(limit, queue->max_offset - read->offset);
    uint32_t step = queue->pull_count;

    work->piece_count = (uint32_t)u64_min(u64_max((known + step - 1) / step, 1), PIECES_MAX);
    work->pieces = (struct piece *)mem_alloc(work->mem, work->piece_count * sizeof(*work->pieces));
    for (uint32_t i = 0; i < work->piece_count; i++) {
        uint64_t first = (uint64_t)i * step;
        uint64_t count = i + 1 < work->piece_count ? step : PULL_MESSAGES_DEFAULT;

        work->pieces[i] = (struct piece){ .work = work,
            .next = read->offset + first,
            .end = read->offset + u64_min(first + count, limit) };
        piece_pull(&work->pieces[i]);
    }
}

/* ---- the start of a read --------------------------------------------------------------------- */

static bool is_within_bounds(const struct work *work)
{
    return work->queue->has_bounds && work->read->offset >= work->queue->min_offset &&
           work->read->offset <= work->queue->max_offset;
}

/* Returns false, and notes the remedy, if the broker would refuse a pull or be changed by it. */
static bool may_pull(struct work *work)
{
    const struct apache_broker *broker = work->broker;
    const struct apache_topic_row *row = apache_cluster_topic(broker, bytes_from_text(work->topic));
    char command[MIRROR_TEXT_BYTES];

    if (broker->lacks_reader)
        return apache_problem_set(&work->problem, ADMIN_DENIED,
            "create it with mqadmin updateSubGroup -g " APACHE_READER_GROUP,
            "broker %s lacks the group %s, with which the mirror reads", broker->name_text,
            APACHE_READER_GROUP);
    if (work->queue->is_owner_only && work->origin.size_bytes > 0)
        return apache_problem_set(&work->problem, ADMIN_DENIED, APACHE_HINT_POP_RETRIES,
            "topic %s at broker %s has retries that cannot be read", work->topic,
            broker->name_text);
    if (row == NULL ||
        ((row->permission & META_PERM_READ) != 0 && work->queue_id < row->read_count))
        return true;
    apache_notes_open_command(broker, row, command);
    return apache_problem_set(&work->problem, ADMIN_DENIED, command,
        "queue %u of topic %s at broker %s has messages, but is closed for reading", work->queue_id,
        work->topic, broker->name_text);
}

/* Precondition: the bounds have just been asked for. */
static void work_proceed(struct work *work)
{
    uint32_t wait_ms = 0;

    if (!is_within_bounds(work)) {
        work->status = STATUS_NOT_FOUND;
    } else if (may_pull(work)) {
        pieces_start(work);
        return;
    } else if (work->read->offset < work->queue->max_offset) {
        work->status = STATUS_DENIED;
    } else {
        wait_ms = work->read->wait_ms; /* a closed queue does no harm while it is empty */
    }
    env_timer_after_ms(env_of(work), &work->timer, wait_ms, on_timer);
}

static void bound_ask(struct work *work, enum apache_request code, apache_call_cb done)
{
    struct remoting_out request;

    remoting_out_init(&request, (int32_t)code);
    remoting_out_put(&request, "topic", bytes_from_text(work->topic));
    remoting_out_put_number(&request, "queueId", work->queue_id);
    work->bounds_call = apache_link_call(&work->broker->pulls, &request, 0, done, work);
}

/* Returns false if the call has failed. The read has then ended. */
static bool bound_take(struct work *work, enum apache_request request,
    const struct remoting_frame *answer, const struct mirror_problem *problem, uint64_t *out)
{
    work->bounds_call = NULL;
    if (answer == NULL || answer->code != REMOTING_SUCCESS || !apache_tables_offset(answer, out)) {
        fail_call(work, request, answer, problem);
        work_finish(work);
        return false;
    }
    return true;
}

static void on_max_offset(
    void *context, const struct remoting_frame *answer, const struct mirror_problem *problem)
{
    struct work *work = (struct work *)context;

    if (!bound_take(work, APACHE_MAX_OFFSET, answer, problem, &work->queue->max_offset))
        return;
    work->queue->has_bounds = true;
    work_proceed(work);
}

static void on_min_offset(
    void *context, const struct remoting_frame *answer, const struct mirror_problem *problem)
{
    struct work *work = (struct work *)context;

    if (bound_take(work, APACHE_MIN_OFFSET, answer, problem, &work->queue->min_offset))
        bound_ask(work, APACHE_MAX_OFFSET, on_max_offset);
}

static void work_restart(struct work *work)
{
    pieces_cut(work, 0);
    mem_free(work->mem, work->pieces);
    work->pieces = NULL;
    bound_ask(work, APACHE_MIN_OFFSET, on_min_offset);
}

static struct apache_queue *queue_ensure(struct apache_cluster *cluster, uint64_t key)
{
    struct apache_queue *queue;

    HASH_FIND(hh, cluster->queues, &key, sizeof(key), queue);
    if (queue != NULL)
        return queue;
    queue = (struct apache_queue *)mem_alloc(cluster->client.admin->mem, sizeof(*queue));
    queue->key = key;
    queue->pull_count = PULL_MESSAGES_DEFAULT;
    HASH_ADD(hh, cluster->queues, key, sizeof(queue->key), queue);
    return queue;
}

void apache_read_start(struct mirror_source *source, struct mirror_read *read)
{
    struct apache_cluster *cluster = apache_cluster_of(source);
    const struct mirror_queue *queue = &read->topic->queues[read->queue];
    struct mem *mem = cluster->client.admin->mem;
    struct work *work = (struct work *)mem_alloc(mem, sizeof(*work));
    struct mirror_topic copy = *read->topic;

    read->work = work;
    work->read = read;
    work->mem = mem;
    work->broker = apache_cluster_broker(cluster, queue->broker);
    work->queue = queue_ensure(cluster, queue->key);
    work->queue_id = queue->id;
    work->kind = copy.kind;
    (void)text_copy(work->topic, sizeof(work->topic), copy.name);
    copy.name = bytes_from_text(work->topic);
    work->origin = apache_catalog_pop_origin(&copy);
    /* A look may know of messages that have expired since the last read. */
    if (is_within_bounds(work) && read->offset >= queue->min_offset && may_pull(work))
        pieces_start(work);
    else
        bound_ask(work, APACHE_MIN_OFFSET, on_min_offset);
}

void apache_read_cancel(UNUSED struct mirror_source *source, struct mirror_read *read)
{
    if (read->work != NULL)
        work_destroy((struct work *)read->work);
    read->work = NULL;
}

void apache_read_forget(struct apache_cluster *cluster)
{
    struct apache_queue *queue = cluster->queues;

    HASH_CLEAR(hh, cluster->queues);
    while (queue != NULL) {
        struct apache_queue *next = (struct apache_queue *)queue->hh.next;

        mem_free(cluster->client.admin->mem, queue);
        queue = next;
    }
}
