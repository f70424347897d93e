/* tidectl message import: sends the JSON lines of a file as an operator.
 *
 * One send is in flight at a time, and it has neighbouring lines for one queue. So all lines before
 * some line are stored and none after it, and one number says where to resume.
 *
 * A shard drops a message that it has stored within the last minute from the same sender. Each line
 * has a sender of its own, made of the run's id and the line's number. So a send with an uncertain
 * outcome can be repeated, while equal lines are still stored separately. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "compute/shard/core/sent_ids.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/admin_progress.h"
#include "tools/admin/messages/message_sender.h"
#include "tools/tidectl/cmd/messages/cmd_message.h"
#include "tools/tidectl/cmd/messages/line_reader.h"
#include "tools/tidectl/cmd/messages/message_line.h"

#define BATCH_BYTES_MAX  (1u << 20) /* a single message may be larger */
#define LINE_ARENA_BYTES (32u << 20)
#define INPUT_WAIT_MS    100 /* a pipe that is silent for longer does not hold a batch back */
#define PAUSE_MS         100u
#define REPEAT_MS        (SENT_IDS_MS / 2) /* an uncertain send is repeated for at most this long */
#define RUN_ID_MAX       999999999999u
#define NS_PER_MS        UINT64_C(1000000)

struct batch {
    uint8_t flags;
    uint32_t queue, count;
    uint64_t lines[SEND_MESSAGES_MAX];
    size_t ends[SEND_MESSAGES_MAX]; /* of each record in `records` */
    uint8_t *records;
    size_t capacity;
};

struct importing {
    struct admin *admin;
    const char *name; /* of the input */
    int input;
    uint64_t input_bytes; /* 0: not known */
    uint64_t from_line, run;
    bool is_sending; /* false: the lines are only checked */
    struct message_sender sender;
    struct line_reader reader;
    struct arena arena;
    struct admin_progress progress;
    struct batch batch;
    uint32_t send_max;        /* messages in one send; a quota lowers it */
    uint64_t count;           /* messages that were checked or stored */
    uint64_t next_line;       /* the first line that is not known to be stored */
    uint64_t uncertain_line;  /* the lines from next_line to this one may be stored */
    uint64_t repeat_until_ns; /* a shard remembers those lines at least until then */
    char why[MESSAGE_LINE_ERROR_BYTES + 32];
};

static volatile sig_atomic_t is_interrupted;

static void on_signal(UNUSED int signal)
{
    is_interrupted = 1;
}

/* A signal only sets a flag, so that the send in flight ends and its outcome is known. */
static void signals_catch(void)
{
    const struct sigaction action = { .sa_handler = on_signal };

    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGHUP, &action, NULL);
}

static int stop(struct importing *importing, enum admin_code code, uint64_t line, const char *why)
{
    (void)text_format(importing->why, sizeof(importing->why), "line %" PRIu64 ": %s", line, why);
    return (int)code;
}

/* ---- sending --------------------------------------------------------------------------------- */

static size_t batch_bytes(const struct batch *batch)
{
    return batch->count == 0 ? 0 : batch->ends[batch->count - 1];
}

static void batch_drop(struct batch *batch, uint32_t count)
{
    size_t dropped_bytes = batch->ends[count - 1];

    memmove(batch->records, batch->records + dropped_bytes, batch_bytes(batch) - dropped_bytes);
    batch->count -= count;
    for (uint32_t i = 0; i < batch->count; i++) {
        batch->lines[i] = batch->lines[count + i];
        batch->ends[i] = batch->ends[count + i] - dropped_bytes;
    }
}

static bool is_uncertain(const struct importing *importing)
{
    return importing->uncertain_line >= importing->next_line;
}

/* Stores the first messages of the batch. Waits for a quota or a failover for up to --timeout. */
static int batch_send_first(struct importing *importing)
{
    struct admin *admin = importing->admin;
    struct batch *batch = &importing->batch;
    uint64_t deadline_ns = admin_deadline_ns(admin);

    importing->next_line = batch->lines[0];
    for (uint32_t try_count = 0;; try_count++) {
        uint32_t count = (uint32_t)u64_min(batch->count, importing->send_max);
        struct operator_sent sent;
        enum admin_code code = message_sender_call(&importing->sender, batch->flags, batch->queue,
            bytes_make(batch->records, batch->ends[count - 1]), deadline_ns, &sent);

        count = (uint32_t)u64_min(count, sent.count);
        if (code == ADMIN_DONE) {
            importing->count += count;
            importing->next_line = batch->lines[count - 1] + 1;
            importing->send_max += try_count == 0 && importing->send_max < SEND_MESSAGES_MAX;
            batch_drop(batch, count);
            return ADMIN_DONE;
        }
        if (code == ADMIN_UNCERTAIN && !is_uncertain(importing))
            importing->repeat_until_ns = importing->sender.called_ns + REPEAT_MS * NS_PER_MS;
        if (code == ADMIN_UNCERTAIN)
            importing->uncertain_line = u64_max(importing->uncertain_line, batch->lines[count - 1]);
        if (is_uncertain(importing))
            deadline_ns = u64_min(deadline_ns, importing->repeat_until_ns);
        if (code == ADMIN_REFUSED)
            importing->send_max = u32_max(count / 2, 1);
        bool is_final = code == ADMIN_USAGE || code == ADMIN_NOT_FOUND || code == ADMIN_DENIED;
        if (is_final || (is_interrupted && !is_uncertain(importing)) ||
            !admin_pause(admin, PAUSE_MS, deadline_ns) || env_now_ns(admin->env) >= deadline_ns)
            return stop(importing, code, batch->lines[0], sent.text);
    }
}

static int batch_send(struct importing *importing)
{
    while (importing->batch.count > 0) {
        if (is_interrupted && !is_uncertain(importing))
            return stop(importing, ADMIN_FAILED, importing->batch.lines[0], "interrupted");
        ADMIN_TRY(batch_send_first(importing));
    }
    return ADMIN_DONE;
}

/* A line without a queue gets one by its number, so a repeated send reaches the same shard. */
static int batch_add(struct importing *importing, struct message_line *line)
{
    struct batch *batch = &importing->batch;
    struct record_message *message = &line->message;
    uint64_t number = importing->reader.number;
    uint8_t flags = OPERATOR_SEND_HAS_QUEUE | (line->is_classic ? OPERATOR_SEND_CLASSIC : 0);
    uint32_t queue =
        line->has_queue ? line->queue : (uint32_t)(importing->run + number / SEND_MESSAGES_MAX);
    char id[ADMIN_MESSAGE_ID_BYTES];

    message_sender_id(importing->run, number, id);
    if (message->message_id.size_bytes == 0)
        message->message_id = bytes_from_text(id);
    message->client = checksum_xxh3(bytes_from_text(id)) | 1;
    if (!line->has_type && message->message_type == META_TOPIC_NORMAL &&
        importing->sender.topic_type == META_TOPIC_TRANSACTION)
        message->message_type = META_TOPIC_TRANSACTION;

    size_t size_bytes = record_message_bytes(message);
    if (batch->count == SEND_MESSAGES_MAX || batch->flags != flags || batch->queue != queue ||
        batch_bytes(batch) + size_bytes > BATCH_BYTES_MAX)
        ADMIN_TRY(batch_send(importing));
    size_t used_bytes = batch_bytes(batch);
    if (used_bytes + size_bytes > batch->capacity) {
        batch->capacity = u64_max(used_bytes + size_bytes, BATCH_BYTES_MAX);
        batch->records =
            (uint8_t *)mem_realloc(importing->admin->mem, batch->records, batch->capacity);
    }
    struct writer out = writer_make(batch->records + used_bytes, size_bytes);
    record_message_encode(&out, message);
    ASSERT(!out.failed);
    batch->flags = flags;
    batch->queue = queue;
    batch->lines[batch->count] = number;
    batch->ends[batch->count++] = used_bytes + out.used_bytes;
    return ADMIN_DONE;
}

/* ---- reading --------------------------------------------------------------------------------- */

/* The lines before a bad one are stored first, so that the import resumes at the bad line. */
static int line_refuse(struct importing *importing, uint64_t line, const char *why)
{
    ADMIN_TRY(batch_send(importing));
    importing->next_line = u64_max(line, importing->from_line);
    return stop(importing, ADMIN_USAGE, line, why);
}

static int read_refuse(struct importing *importing, enum status status)
{
    char why[128] = "the line is not valid UTF-16";

    if (status == STATUS_TOO_LARGE)
        (void)text_format(why, sizeof(why), "the line is longer than the limit of %u MiB",
            MESSAGE_LINE_BYTES_MAX >> 20);
    if (status == STATUS_IO)
        (void)text_format(why, sizeof(why), "cannot read the input: %s", strerror(errno));
    return line_refuse(importing, importing->reader.number + (status == STATUS_IO), why);
}

static int line_take(struct importing *importing, struct bytes text)
{
    struct message_line line;
    char error[MESSAGE_LINE_ERROR_BYTES];

    if (importing->reader.number < importing->from_line || message_line_is_empty(text))
        return ADMIN_DONE;
    admin_progress_update(
        &importing->progress, importing->reader.done_bytes, importing->input_bytes);
    arena_reset(&importing->arena);
    if (message_line_parse(text, &importing->arena, &line, error) != STATUS_OK)
        return line_refuse(importing, importing->reader.number, error);
    if (importing->is_sending)
        return batch_add(importing, &line);
    importing->count++;
    return ADMIN_DONE;
}

static int lines_take(struct importing *importing)
{
    for (;;) {
        struct bytes text;

        if (is_interrupted && !is_uncertain(importing))
            return stop(importing, ADMIN_FAILED, importing->next_line, "interrupted");
        enum status status = line_reader_next(&importing->reader, INPUT_WAIT_MS, &text);
        if (status == STATUS_OK)
            ADMIN_TRY(line_take(importing, text));
        else if (status == STATUS_AGAIN || status == STATUS_END)
            ADMIN_TRY(batch_send(importing));
        else
            return read_refuse(importing, status);
        /* Ctrl-C also ends the program that writes to the pipe, and that is not the input's end. */
        if (status == STATUS_END && !is_interrupted)
            return ADMIN_DONE;
    }
}

static int pass_run(struct importing *importing, bool is_sending)
{
    struct admin *admin = importing->admin;

    importing->is_sending = is_sending;
    importing->count = 0;
    importing->next_line = importing->from_line;
    line_reader_init(&importing->reader, admin->mem, importing->input, MESSAGE_LINE_BYTES_MAX);
    admin_progress_start(
        &importing->progress, admin, is_sending ? "importing" : "checking", ADMIN_PROGRESS_BYTES);
    int code = lines_take(importing);
    admin_progress_end(&importing->progress);
    line_reader_deinit(&importing->reader);
    if (code == ADMIN_DONE && importing->from_line > importing->reader.number + 1)
        return stop(importing, ADMIN_USAGE, importing->from_line,
            "--from-line is beyond the end of the input");
    return code;
}

/* ---- the command ----------------------------------------------------------------------------- */

static void result_print(const struct importing *importing, int code)
{
    struct admin *admin = importing->admin;

    if (!tool_is_json()) {
        printf(admin->is_dry_run ? "the input is valid: %" PRIu64 " messages would be imported\n"
                                 : "imported %" PRIu64 " messages\n",
            importing->count);
        return;
    }
    struct json_value *object = json_make_object();
    json_put_u64(object, "imported", importing->count);
    json_put_bool(object, "dryRun", admin->is_dry_run);
    if (code != ADMIN_DONE)
        json_put_u64(object, "nextLine", importing->next_line);
    if (is_uncertain(importing)) {
        json_put_u64(object, "uncertainToLine", importing->uncertain_line);
        json_put_u64(object, "runId", importing->run);
    }
    (void)tool_print_json(admin, object);
}

static int report(const struct importing *importing, int code)
{
    char hint[256];

    if (code != ADMIN_DONE && (!importing->is_sending || importing->admin->is_dry_run))
        return tool_fail(
            (enum admin_code)code, importing->name, "nothing was imported", "%s", importing->why);
    result_print(importing, code);
    if (code == ADMIN_DONE)
        return ADMIN_DONE;
    (void)fflush(stdout);
    if (!is_uncertain(importing)) {
        (void)text_format(
            hint, sizeof(hint), "resume with --from-line %" PRIu64, importing->next_line);
        return tool_fail((enum admin_code)code, importing->name, hint, "%s", importing->why);
    }
    (void)text_format(hint, sizeof(hint),
        "lines %" PRIu64 " to %" PRIu64
        " may or may not be stored; resume with --from-line %" PRIu64 " --run-id %" PRIu64
        "; more than a minute after their send they may be stored twice",
        importing->next_line, importing->uncertain_line, importing->next_line, importing->run);
    return tool_fail(ADMIN_UNCERTAIN, importing->name, hint, "%s", importing->why);
}

/* A file can be read twice, so it is checked as a whole before the first message is sent. */
static int import_run(struct importing *importing)
{
    struct stat found;
    bool is_file = fstat(importing->input, &found) == 0 && S_ISREG(found.st_mode);
    off_t start = is_file ? lseek(importing->input, 0, SEEK_CUR) : 0;
    int code = ADMIN_DONE;

    if (is_file && found.st_size > start)
        importing->input_bytes = (uint64_t)(found.st_size - start);
    signals_catch();
    bool has_cluster = importing->sender.meta != NULL; /* A dry run also works without one. */
    if (is_file || !has_cluster)
        code = pass_run(importing, false);
    if (code != ADMIN_DONE || !has_cluster)
        return report(importing, code);
    if (is_file && lseek(importing->input, start, SEEK_SET) != start)
        return tool_fail(
            ADMIN_FAILED, importing->name, NULL, "cannot read the input: %s", strerror(errno));
    return report(importing, pass_run(importing, true));
}

static int input_open(struct importing *importing, const char *path)
{
    bool is_standard = strcmp(path, "-") == 0;

    importing->name = is_standard ? "standard input" : path;
    importing->input = is_standard ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    if (importing->input < 0)
        return tool_fail(ADMIN_USAGE, path, NULL, "cannot read the file: %s", strerror(errno));
    /* If standard input was closed at the start, its number now belongs to the event loop. */
    if (is_standard && (isatty(STDIN_FILENO) || fcntl(STDIN_FILENO, F_GETFD) != 0))
        return tool_fail(ADMIN_USAGE, "message import", "use --file PATH, or a pipe",
            "standard input has no messages");
    return ADMIN_DONE;
}

int cmd_message_import(struct admin *admin, const struct admin_args *args)
{
    uint64_t from_line = admin_args_number(args, "from-line", 1);
    uint64_t run = admin_args_number(args, "run-id", env_random(admin->env) % RUN_ID_MAX);
    struct importing importing = {
        .admin = admin, .from_line = from_line, .run = run, .send_max = SEND_MESSAGES_MAX
    };
    char detail[96];

    (void)text_format(
        detail, sizeof(detail), "import run-id=%" PRIu64 " from-line=%" PRIu64, run, from_line);
    if (from_line - 1 >= INT64_MAX)
        return tool_fail(ADMIN_USAGE, "--from-line", NULL, "lines are counted from 1");
    if (run > RUN_ID_MAX)
        return tool_fail(ADMIN_USAGE, "--run-id", NULL, "use the id that the import has printed");
    ADMIN_TRY(input_open(&importing, admin_args_text(args, "file", "-")));
    arena_init(&importing.arena, admin->mem, LINE_ARENA_BYTES);
    int code = admin->is_dry_run && !admin_kind_reaches_cluster(admin)
                   ? ADMIN_DONE
                   : message_sender_open(&importing.sender, admin, args, args->words[0], detail);
    if (code == ADMIN_DONE)
        code = import_run(&importing);
    if (importing.input > STDIN_FILENO)
        (void)close(importing.input);
    arena_deinit(&importing.arena);
    mem_free(admin->mem, importing.batch.records);
    return code;
}

const struct admin_flag cmd_message_import_flags[] = {
    ADMIN_FLAG(
        TEXT, "file", "PATH", "read from this file (default: standard input)", .letter = 'f'),
    ADMIN_FLAG(NUMBER, "from-line", "N", "skip the lines before line N, to resume an import"),
    ADMIN_FLAG(NUMBER, "run-id", "ID",
        "resume the import that printed this id, so that its uncertain lines are not stored "
        "twice"),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};
