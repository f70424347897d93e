/* See tls_files.h. One look goes through the sets, and through the files of each:
 *
 *   IDLE -> OPENING -> SIZING -> READING -> CLOSING_FILE -> OPENING (next file) ... -> IDLE
 *
 * Who renews writes the key first and the certificate behind it, so a look may meet the half of it.
 * What cannot be used is therefore said when a second look finds the same bytes, or at once when
 * somebody asked. */
#include "net/tls_files.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"

#define TICK_MS        1000u
#define LOOK_TICKS     3u
#define PEM_BYTES_MAX  (256u << 10)
#define FILES_OF_A_SET 3u
#define DAY_MS         86400000
#define WARN_DAYS      7
#define ERROR_BYTES    256

enum { CERTIFICATE, KEY, CA };

/* One end date that people hear of. */
struct expiry {
    const char *name; /* NULL: not watched */
    const char *directory;
    char label[64];
    uint64_t left_seconds; /* the metric */
    int64_t said_day;
};

struct file_set {
    const char *name;
    const char *directory;       /* borrowed */
    struct tls_context *context; /* borrowed */
    bool has_ca;
    uint64_t taken_hash;   /* of the bytes in use; 0: not known yet */
    uint64_t refused_hash; /* of the last that could not be used */
    bool is_said;          /* ... and that was logged */
};

struct tls_files {
    struct env *env; /* borrowed */
    char directory[ENV_PATH_BYTES_MAX];
    void (*own)(struct env *env, const char *path);
    struct file_set sets[TLS_FILES_SETS_MAX];
    unsigned set_count;
    struct expiry expiries[TLS_FILES_SETS_MAX + 1]; /* one of each set, and the CA's */
    struct env_timer timer;
    unsigned tick_count;

    /* the look */
    bool is_looking, is_asked, is_asked_again, is_closing;
    unsigned set_index, file_index;
    struct env_req req;
    struct env_file *file;
    char path[ENV_PATH_BYTES_MAX + 64];
    uint8_t *texts[FILES_OF_A_SET];
    size_t text_bytes[FILES_OF_A_SET];
    enum status status; /* of the set that is read */

    tls_files_cb on_taken; /* may be NULL */
    void *taken_context;
    void (*closed)(void *context);
    void *closed_context;
};

static void look_file(struct tls_files *files);
static void look_begin(struct tls_files *files);

/* ---- ends ------------------------------------------------------------------------------------ */

int64_t tls_files_days_left(uint64_t now_ms, uint64_t ends_ms)
{
    int64_t left_ms = (int64_t)ends_ms - (int64_t)now_ms;

    return left_ms >= 0 ? left_ms / DAY_MS : -((-left_ms + DAY_MS - 1) / DAY_MS);
}

static void expiry_look(struct tls_files *files, struct expiry *expiry, uint64_t ends_ms)
{
    uint64_t now_ms = env_wall_ms(files->env);
    int64_t day = tls_files_days_left(now_ms, ends_ms);
    char date[TEXT_TIME_BYTES];

    expiry->left_seconds = ends_ms > now_ms ? (ends_ms - now_ms) / 1000 : 0;
    if (day == expiry->said_day)
        return;
    expiry->said_day = day;
    if (day >= WARN_DAYS)
        return;
    text_time(ends_ms, date);
    LOG_EVENT(files->env, day < 0 ? LOG_ERROR : LOG_WARN,
        day < 0 ? "certificate.expired" : "certificate.expires",
        "certificate=%s directory=%s ends=%s left_seconds=%llu", expiry->name, expiry->directory,
        date, (unsigned long long)expiry->left_seconds);
}

static void expiries_look(struct tls_files *files)
{
    for (unsigned i = 0; i < files->set_count; i++) {
        const struct file_set *set = &files->sets[i];

        expiry_look(files, &files->expiries[i], tls_context_ends_ms(set->context));
        if (set->has_ca)
            expiry_look(
                files, &files->expiries[TLS_FILES_SETS_MAX], tls_context_ca_ends_ms(set->context));
    }
}

static void expiry_watch(
    struct tls_files *files, struct expiry *expiry, const char *name, const char *directory)
{
    expiry->name = name;
    expiry->directory = directory;
    expiry->said_day = INT64_MAX;
    (void)text_format(expiry->label, sizeof(expiry->label), "certificate=\"%s\"", name);
    metrics_register(
        files->env->metrics, &(struct metric){ .name = "tidemq_certificate_expires_seconds",
                                 .labels = expiry->label,
                                 .help = "Seconds until a certificate ends; 0: it has expired.",
                                 .kind = METRIC_GAUGE,
                                 .value = &expiry->left_seconds });
}

/* ---- taking a set ---------------------------------------------------------------------------- */

static void texts_drop(struct tls_files *files)
{
    for (unsigned i = 0; i < FILES_OF_A_SET; i++) {
        if (files->texts[i] != NULL)
            memset(files->texts[i], 0, files->text_bytes[i]); /* one of them is a key */
        mem_free(files->env->mem, files->texts[i]);
        files->texts[i] = NULL;
        files->text_bytes[i] = 0;
    }
}

static uint64_t texts_hash(const struct tls_files *files)
{
    uint64_t hash = (uint64_t)files->status + 1;

    for (unsigned i = 0; i < FILES_OF_A_SET; i++)
        hash = checksum_xxh3_seeded(bytes_make(files->texts[i], files->text_bytes[i]), hash);
    return hash | 1;
}

static void set_refuse(
    struct tls_files *files, struct file_set *set, uint64_t hash, const char *reason)
{
    bool is_known = set->refused_hash == hash;

    set->is_said = is_known && set->is_said;
    set->refused_hash = hash;
    if (!files->is_asked && (!is_known || set->is_said))
        return;
    set->is_said = true;
    LOG_EVENT(files->env, LOG_WARN, "certificate.refused",
        "certificate=%s directory=%s reason=\"%s The one in use stays.\"", set->name,
        set->directory, reason);
}

static void set_path(const struct file_set *set, unsigned file_index, char *out, size_t out_bytes)
{
    static const char *const ends[] = { ".pem", ".key" };
    bool is_ca = file_index == CA;

    (void)text_format(out, out_bytes, "%s/%s%s", set->directory, is_ca ? "ca" : set->name,
        is_ca ? ".pem" : ends[file_index]);
}

/* All files of the set were read, or one could not be. */
static void set_take(struct tls_files *files, struct file_set *set)
{
    const struct tls_context_options options = {
        .certificate_pem = bytes_make(files->texts[CERTIFICATE], files->text_bytes[CERTIFICATE]),
        .key_pem = bytes_make(files->texts[KEY], files->text_bytes[KEY]),
        .ca_pem = bytes_make(files->texts[CA], files->text_bytes[CA]),
    };
    uint64_t hash = texts_hash(files);
    char error[ERROR_BYTES], date[TEXT_TIME_BYTES];

    if (files->status != STATUS_OK) {
        (void)text_format(error, sizeof(error), "%s cannot be read: %s.",
            files->file_index == KEY ? "The key" : "A certificate", status_text(files->status));
        set_refuse(files, set, hash, error);
        return;
    }
    if (hash == set->taken_hash && !files->is_asked) {
        set->refused_hash = 0;
        return;
    }
    if (set->directory == files->directory && (hash != set->refused_hash || files->is_asked)) {
        set_path(set, KEY, files->path, sizeof(files->path));
        files->own(files->env, files->path);
    }
    if (tls_context_reload(set->context, &options, error) != STATUS_OK) {
        set_refuse(files, set, hash, error);
        return;
    }
    bool is_first = set->taken_hash == 0 && !files->is_asked; /* what the node started with */
    set->taken_hash = hash;
    set->refused_hash = 0;
    text_time(tls_context_ends_ms(set->context), date);
    LOG_EVENT(files->env, is_first ? LOG_DEBUG : LOG_INFO, "certificate.loaded",
        "certificate=%s directory=%s ends=%s", set->name, set->directory, date);
    if (files->on_taken != NULL)
        files->on_taken(files->taken_context, set->name, options.certificate_pem, options.key_pem);
}

void tls_files_observe(struct tls_files *files, tls_files_cb on_taken, void *context)
{
    files->on_taken = on_taken;
    files->taken_context = context;
}

/* ---- the look -------------------------------------------------------------------------------- */

static struct tls_files *files_of(struct env_req *req)
{
    return CONTAINER_OF(req, struct tls_files, req);
}

static void look_end(struct tls_files *files)
{
    files->is_looking = false;
    files->is_asked = false;
    if (files->is_closing) {
        files->closed(files->closed_context);
        return;
    }
    expiries_look(files);
    if (!files->is_asked_again)
        return;
    files->is_asked_again = false;
    files->is_asked = true;
    look_begin(files);
}

static void look_next(struct tls_files *files)
{
    struct file_set *set = &files->sets[files->set_index];

    if (files->status == STATUS_OK && ++files->file_index < (set->has_ca ? CA + 1 : KEY + 1)) {
        look_file(files);
        return;
    }
    if (!files->is_closing)
        set_take(files, set);
    texts_drop(files);
    files->file_index = 0;
    files->status = STATUS_OK;
    if (++files->set_index < files->set_count && !files->is_closing)
        look_file(files);
    else
        look_end(files);
}

static void look_on_closed(struct env_req *req)
{
    look_next(files_of(req));
}

static void look_close(struct tls_files *files)
{
    env_file_close(files->env, &files->req, files->file, look_on_closed);
}

static void look_on_read(struct env_req *req)
{
    struct tls_files *files = files_of(req);

    files->status = req->status;
    if (req->status == STATUS_OK) /* a file that was cut meanwhile is as long as it is */
        files->text_bytes[files->file_index] = (size_t)req->result;
    look_close(files);
}

static void look_on_size(struct env_req *req)
{
    struct tls_files *files = files_of(req);

    files->status = req->status;
    if (req->status == STATUS_OK && req->result > PEM_BYTES_MAX)
        files->status = STATUS_TOO_LARGE;
    if (files->status != STATUS_OK || req->result == 0) {
        look_close(files);
        return;
    }
    size_t size_bytes = (size_t)req->result;
    uint8_t *text = (uint8_t *)mem_alloc(files->env->mem, size_bytes);
    files->texts[files->file_index] = text;
    env_file_read(files->env, &files->req, files->file, text, size_bytes, 0, look_on_read);
}

static void look_on_open(struct env_req *req)
{
    struct tls_files *files = files_of(req);

    files->status = req->status;
    if (req->status != STATUS_OK)
        look_next(files);
    else
        env_file_size(files->env, &files->req, files->file, look_on_size);
}

static void look_file(struct tls_files *files)
{
    set_path(&files->sets[files->set_index], files->file_index, files->path, sizeof(files->path));
    env_file_open(files->env, &files->req, files->path, ENV_FILE_READ, &files->file, look_on_open);
}

static void look_begin(struct tls_files *files)
{
    ASSERT(!files->is_looking);
    files->is_looking = true;
    files->set_index = files->file_index = 0;
    files->status = STATUS_OK;
    look_file(files);
}

/* ---- life ------------------------------------------------------------------------------------ */

static void files_on_tick(struct env_timer *timer)
{
    struct tls_files *files = CONTAINER_OF(timer, struct tls_files, timer);

    expiries_look(files);
    if (++files->tick_count % LOOK_TICKS == 0 && !files->is_looking)
        look_begin(files);
    env_timer_after_ms(files->env, &files->timer, TICK_MS, files_on_tick);
}

struct tls_files *tls_files_create(
    struct env *env, const char *directory, void (*own)(struct env *env, const char *path))
{
    struct tls_files *files = (struct tls_files *)mem_alloc(env->mem, sizeof(*files));

    files->env = env;
    files->own = own;
    (void)text_copy(files->directory, sizeof(files->directory), bytes_from_text(directory));
    env_timer_after_ms(env, &files->timer, TICK_MS, files_on_tick);
    return files;
}

static void set_add(struct tls_files *files, struct file_set set)
{
    ASSERT(files->set_count < TLS_FILES_SETS_MAX);
    ASSERT(!files->is_looking);
    expiry_watch(files, &files->expiries[files->set_count], set.name, set.directory);
    if (set.has_ca)
        expiry_watch(files, &files->expiries[TLS_FILES_SETS_MAX], "ca", set.directory);
    files->sets[files->set_count++] = set;
    expiries_look(files);
}

void tls_files_add(
    struct tls_files *files, const char *name, struct tls_context *context, bool has_ca)
{
    const struct file_set set = {
        .name = name, .directory = files->directory, .context = context, .has_ca = has_ca
    };

    set_add(files, set);
}

void tls_files_add_from(
    struct tls_files *files, const char *directory, const char *name, struct tls_context *context)
{
    set_add(files, (struct file_set){ .name = name, .directory = directory, .context = context });
}

void tls_files_look(struct tls_files *files)
{
    if (files->is_closing)
        return;
    if (files->is_looking) {
        files->is_asked_again = true;
        return;
    }
    files->is_asked = true;
    look_begin(files);
}

static void files_on_closed(struct env_req *req)
{
    struct tls_files *files = files_of(req);

    files->closed(files->closed_context);
}

void tls_files_close(struct tls_files *files, void (*closed)(void *context), void *context)
{
    ASSERT(!files->is_closing);
    files->is_closing = true;
    files->closed = closed;
    files->closed_context = context;
    env_timer_stop(files->env, &files->timer);
    if (!files->is_looking)
        env_defer(files->env, &files->req, files_on_closed);
}

void tls_files_destroy(struct tls_files *files)
{
    ASSERT(!files->is_looking);
    mem_free(files->env->mem, files);
}
