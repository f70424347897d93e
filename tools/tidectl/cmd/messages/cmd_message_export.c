/* tidectl message export: writes the messages in a topic's queues as JSON lines.
 *
 * A search by time fixes its end in each shard at its first step, and goes through the log in
 * order, which keeps the order of each queue. Lines wait in a window of limited size and leave it
 * queue by queue, because an import sends neighbouring lines of one queue together. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/admin/admin_progress.h"
#include "tools/admin/messages/admin_search.h"
#include "tools/admin/messages/core/sort_keys.h"
#include "tools/tidectl/cmd/messages/cmd_message.h"
#include "tools/tidectl/cmd/messages/message_line.h"

#define WINDOW_LINES_MAX 4096u
#define WINDOW_BYTES_MAX (2u << 20)

struct window_line {
    uint32_t queue, index;
    char *text;
};

struct exporting {
    struct admin *admin;
    struct admin_search search;
    struct admin_progress progress;
    FILE *out; /* NULL: a dry run only counts */
    int error; /* errno of the first write that failed */
    uint64_t count, total, begun_ms, first_ms;
    uint64_t skipped_count; /* messages that JSON cannot hold */
    bool has_waiting;
    uint32_t line_count;
    size_t line_bytes;
    struct window_line lines[WINDOW_LINES_MAX];
};

static int line_compare(const void *left, const void *right)
{
    const struct window_line *a = (const struct window_line *)left;
    const struct window_line *b = (const struct window_line *)right;

    return SORT_KEYS({ a->queue, b->queue }, { a->index, b->index });
}

static void window_write(struct exporting *exporting)
{
    FILE *out = exporting->error == 0 ? exporting->out : NULL;

    if (out != NULL && isatty(fileno(out)))
        admin_progress_end(&exporting->progress);
    qsort(exporting->lines, exporting->line_count, sizeof(exporting->lines[0]), line_compare);
    for (uint32_t i = 0; i < exporting->line_count; i++) {
        if (out != NULL)
            (void)fprintf(out, "%s\n", exporting->lines[i].text);
        mem_free(exporting->admin->mem, exporting->lines[i].text);
    }
    if (out != NULL && (fflush(out) != 0 || ferror(out)))
        exporting->error = errno != 0 ? errno : EIO;
    exporting->line_count = 0;
    exporting->line_bytes = 0;
}

/* If the queues do not tell the total, it is estimated from the part of the time that is done. */
static uint64_t total_of(struct exporting *exporting, uint64_t time_ms)
{
    uint64_t to_ms = exporting->search.query.to_ms;
    uint64_t end_ms = to_ms == 0 ? exporting->begun_ms : u64_min(to_ms, exporting->begun_ms);

    if (exporting->first_ms == 0 || time_ms < exporting->first_ms)
        exporting->first_ms = time_ms;
    if (exporting->total != 0)
        return u64_max(exporting->total, exporting->count);
    if (time_ms == exporting->first_ms || time_ms > end_ms)
        return 0;
    return (uint64_t)((double)exporting->count * (double)(end_ms - exporting->first_ms) /
                      (double)(time_ms - exporting->first_ms));
}

static bool on_hit(struct admin_search *search, UNUSED uint32_t shard,
    UNUSED const struct search_hit *hit, const struct record *record)
{
    struct exporting *exporting = (struct exporting *)search->context;
    const struct record_message *message = &record->message;

    if (!search_is_readable(message->topic)) {
        exporting->has_waiting = true;
        return true;
    }
    char *text = message_line_format(exporting->admin->mem, message);
    if (text == NULL) {
        exporting->skipped_count++;
        return true;
    }
    exporting->lines[exporting->line_count] =
        (struct window_line){ message->queue, exporting->line_count, text };
    exporting->line_count++;
    exporting->line_bytes += strlen(text);
    exporting->count++;
    if (exporting->line_count == WINDOW_LINES_MAX || exporting->line_bytes >= WINDOW_BYTES_MAX)
        window_write(exporting);
    admin_progress_update(
        &exporting->progress, exporting->count, total_of(exporting, message->store_time_ms));
    return exporting->error == 0;
}

static int total_ask(struct exporting *exporting)
{
    struct admin_meta *meta = exporting->admin->service;
    uint8_t bytes[sizeof(uint64_t)];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct admin_asked asked;

    writer_u64_le(&out, exporting->search.query.topic.value);
    const struct ask_request request = {
        .shard = ASK_EVERY_SHARD, .verb = ASK_QUEUES, .bytes = writer_slice(&out)
    };
    ADMIN_TRY(admin_message_ask(meta, request, STATUS_OK, exporting->search.what, &asked));
    for (uint32_t i = 0; i < asked.count; i++) {
        struct reader in = { asked.answers[i].bytes };
        uint32_t queue;
        uint64_t first, next;

        while (reader_u32_le(&in, &queue) == STATUS_OK && reader_u64_le(&in, &first) == STATUS_OK &&
               reader_u64_le(&in, &next) == STATUS_OK)
            exporting->total += next - u64_min(first, next);
    }
    admin_ask_free(meta, &asked);
    return ADMIN_DONE;
}

static int output_fail(const char *path)
{
    return tool_fail(ADMIN_FAILED, path, NULL, "cannot write the file: %s", strerror(errno));
}

static bool can_write(const char *path)
{
    char copy[ADMIN_PATH_BYTES];

    (void)text_copy(copy, sizeof(copy), bytes_from_text(path));
    return access(path, W_OK) == 0 || (errno == ENOENT && access(dirname(copy), W_OK) == 0);
}

/* Messages are private, so only the owner may read a new file. */
static int output_open(struct exporting *exporting, const char *path)
{
    if (exporting->admin->is_dry_run)
        return path == NULL || can_write(path) ? ADMIN_DONE : output_fail(path);
    if (path == NULL) {
        exporting->out = stdout;
        return ADMIN_DONE;
    }
    int file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    exporting->out = file < 0 ? NULL : fdopen(file, "w");
    if (exporting->out == NULL)
        return output_fail(path);
    return ADMIN_DONE;
}

static void output_close(struct exporting *exporting)
{
    if (exporting->out == NULL || exporting->out == stdout)
        return;
    if (fsync(fileno(exporting->out)) != 0 && errno != EINVAL && exporting->error == 0)
        exporting->error = errno;
    if (fclose(exporting->out) != 0 && exporting->error == 0)
        exporting->error = errno;
}

static int report(const struct exporting *exporting, const char *path)
{
    struct admin *admin = exporting->admin;
    const char *done = admin->is_dry_run ? "would export" : "exported";

    if (exporting->has_waiting)
        tool_say("note: delayed messages that are not due and open transactions are in no queue "
                 "yet, so they are not part of the export");
    if (path == NULL && !admin->is_dry_run) {
        tool_say("%s %" PRIu64 " messages", done, exporting->count);
    } else if (tool_is_json()) {
        struct json_value *object = json_make_object();

        json_put_text(object, "topic", exporting->search.what);
        json_put_u64(object, "exported", exporting->count);
        json_put_bool(object, "dryRun", admin->is_dry_run);
        (void)tool_print_json(admin, object);
    } else {
        printf("%s %" PRIu64 " messages\n", done, exporting->count);
    }
    if (exporting->skipped_count > 0)
        return tool_fail(ADMIN_FAILED, exporting->search.what, NULL,
            "%" PRIu64 " messages were left out, because their id, tag, keys or properties are "
            "not UTF-8",
            exporting->skipped_count);
    return ADMIN_DONE;
}

static int export_run(struct exporting *exporting, const char *path)
{
    exporting->begun_ms = env_wall_ms(exporting->admin->env);
    admin_progress_start(&exporting->progress, exporting->admin, "exporting", "messages");
    int code = admin_search_run(&exporting->search);
    window_write(exporting);
    admin_progress_end(&exporting->progress);
    output_close(exporting);
    if (exporting->error != 0)
        return tool_fail(ADMIN_FAILED, path == NULL ? "standard output" : path, NULL,
            "the export is incomplete: %s", strerror(exporting->error));
    if (code == ADMIN_DONE)
        return admin_search_check(&exporting->search, report(exporting, path));
    tool_say("note: the export is incomplete; it has %" PRIu64 " messages", exporting->count);
    return code;
}

int cmd_message_export(struct admin *admin, const struct admin_args *args)
{
    struct exporting exporting = { .admin = admin };
    const char *path = admin_args_text(args, "file", "-");

    if (strcmp(path, "-") == 0)
        path = NULL;
    exporting.search = (struct admin_search){ .meta = admin->service,
        .what = args->words[0],
        .shard = ASK_EVERY_SHARD,
        .query = { .by = SEARCH_BY_TIME, .hit_max = SEARCH_HITS_MAX, .body_bytes_max = UINT32_MAX },
        .on_hit = on_hit,
        .context = &exporting,
        .is_quiet = true };
    ADMIN_TRY(admin_search_time(admin, args, &exporting.search.query));
    ADMIN_TRY(admin_search_topic(admin->service, args->words[0], &exporting.search.query.topic));
    if (!admin_args_has(args, "time"))
        ADMIN_TRY(total_ask(&exporting));
    ADMIN_TRY(output_open(&exporting, path));
    return export_run(&exporting, path);
}

const struct admin_flag cmd_message_export_flags[] = {
    ADMIN_FLAG(
        TEXT, "file", "PATH", "write to this file (default: standard output)", .letter = 'f'),
    ADMIN_FLAG(TEXT, "time", "FROM[..TO]",
        "only messages that were stored in this time range, such as -2h"),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};
