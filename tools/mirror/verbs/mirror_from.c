/* Turns the flags into a source and a selection of topics; see mirror_from.h. */
#include "tools/mirror/verbs/mirror_from.h"

#include <fnmatch.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/tls_context.h"
#include "tools/admin/admin_file.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/verbs/mirror_result.h"

#define SECRET_BYTES 512

static const struct admin_flag from_flags[] = { MIRROR_FROM_FLAGS, { 0 } };
static const struct admin_kind target_kind = { "topic", META_TABLE_TOPIC, true, NULL };

/* ---- flags that contradict each other -------------------------------------------------------- */

static bool is_tidemq(const struct admin_args *args)
{
    return admin_args_has(args, "from-context") || admin_args_has(args, "from-meta");
}

bool mirror_from_is_named(const struct admin_args *args)
{
    return admin_args_has(args, "from") || is_tidemq(args);
}

static int refuse(
    struct admin *admin, const char *flag, const char *hint, const char *why, const char *other)
{
    char what[32];

    (void)text_format(what, sizeof(what), "--%s", flag);
    return admin_fail(admin, ADMIN_USAGE, what, hint, "%s --%s", why, other);
}

static int check_flags(struct admin *admin, const struct admin_args *args)
{
    static const char *const excludes[][2] = { { "from", "from-context" }, { "from", "from-meta" },
        { "from-context", "from-meta" }, { "from-tls-unverified", "from-tls-ca" },
        { "from-tls-unverified", "from-tls-name" } };
    static const char *const needs[][2] = { { "from-access-key", "from" },
        { "from-secret-file", "from" }, { "from-tls", "from" }, { "from-tls-ca", "from" },
        { "from-tls-name", "from" }, { "from-tls-cert", "from" }, { "from-tls-key", "from" },
        { "from-tls-unverified", "from" }, { "from-secret-file", "from-access-key" },
        { "from-tls-cert", "from-tls-key" }, { "from-tls-key", "from-tls-cert" },
        { "from-meta", "from-keys" }, { "from-keys", "from-meta" } };

    for (const struct admin_flag *flag = from_flags; flag->kind != ADMIN_FLAG_END; flag++) {
        if (flag->kind == ADMIN_FLAG_TEXT && admin_args_text(args, flag->name, "-")[0] == 0)
            return refuse(
                admin, flag->name, "-h lists the flags", "the value is empty in", flag->name);
    }
    for (size_t i = 0; i < ARRAY_COUNT(excludes); i++) {
        if (admin_args_has(args, excludes[i][0]) && admin_args_has(args, excludes[i][1]))
            return refuse(admin, excludes[i][0], "remove one of them", "it cannot be combined with",
                excludes[i][1]);
    }
    for (size_t i = 0; i < ARRAY_COUNT(needs); i++) {
        if (admin_args_has(args, needs[i][0]) && !admin_args_has(args, needs[i][1]))
            return refuse(admin, needs[i][0], "-h lists the flags", "it works only together with",
                needs[i][1]);
    }
    if (admin_args_has(args, "from-instance") && !is_tidemq(args))
        return refuse(admin, "from-instance", "only a TideMQ source has instances",
            "it works only together with --from-context or", "from-meta");
    return ADMIN_DONE;
}

/* ---- the source ------------------------------------------------------------------------------ */

/* Loads the one line of a file into `out` (SECRET_BYTES). */
static int secret_load(struct admin *admin, const char *path, char *out)
{
    char *text;
    size_t text_bytes, decoded_bytes = 0;
    enum status status = admin_file_load(admin, path, &text, &text_bytes);

    if (status != STATUS_OK)
        return admin_fail(
            admin, ADMIN_USAGE, "--from-secret-file", NULL, "%s: %s", path, status_text(status));
    char *decoded = (char *)mem_alloc(admin->mem, TEXT_DECODED_BYTES(text_bytes));
    status = text_decode(bytes_make(text, text_bytes), decoded, &decoded_bytes);
    struct bytes secret = text_trim(bytes_make(decoded, status == STATUS_OK ? decoded_bytes : 0));

    while (secret.size_bytes > 0 && secret.base[secret.size_bytes - 1] == '\n')
        secret = text_trim(bytes_make(secret.base, secret.size_bytes - 1));
    bool is_good =
        secret.size_bytes > 0 && text_copy(out, SECRET_BYTES, secret) && strchr(out, '\n') == NULL;
    mem_free(admin->mem, decoded);
    mem_free(admin->mem, text);
    if (is_good)
        return ADMIN_DONE;
    return admin_fail(admin, ADMIN_USAGE, "--from-secret-file",
        "the file must contain only the secret key", "%s is not one line of 1 to %d characters",
        path, SECRET_BYTES - 1);
}

/* Replaces *out with the content of --from-secret-file, if that is given. That memory is never
 * freed, because the source may borrow it. */
static int secret_find(struct admin *admin, const struct admin_args *args, const char **out)
{
    if (admin_args_has(args, "from-secret-file")) {
        char *secret = (char *)mem_alloc(admin->mem, SECRET_BYTES);

        *out = secret;
        return secret_load(admin, admin_args_text(args, "from-secret-file", ""), secret);
    }
    if (*out != NULL && **out != 0)
        return ADMIN_DONE;
    return admin_fail(admin, ADMIN_USAGE, "--from-access-key",
        "add --from-secret-file FILE, or set " MIRROR_FROM_SECRET_VARIABLE,
        "its secret key is missing");
}

static int open_apache(struct admin *admin, const struct admin_args *args, struct mirror_from *out)
{
    struct mirror_problem problem = { .code = ADMIN_FAILED };
    struct mirror_apache_options options = {
        .name_servers = admin_args_text(args, "from", NULL),
        .access_key = admin_args_text(args, "from-access-key", NULL),
        .secret_key = admin_args_has(args, "from-access-key") ? out->secret_key : NULL,
        .system_ca = out->system_ca,
        .tls_ca = admin_args_text(args, "from-tls-ca", NULL),
        .tls_name = admin_args_text(args, "from-tls-name", NULL),
        .tls_cert = admin_args_text(args, "from-tls-cert", NULL),
        .tls_key = admin_args_text(args, "from-tls-key", NULL),
        .is_tls_unverified = admin_args_has(args, "from-tls-unverified"),
    };

    options.is_tls = admin_args_has(args, "from-tls") || options.is_tls_unverified ||
                     options.tls_ca != NULL || options.tls_name != NULL || options.tls_cert != NULL;
    ADMIN_TRY(options.access_key != NULL ? secret_find(admin, args, &options.secret_key) : 0);
    out->source = mirror_apache_open(admin, &options, &problem);
    return out->source != NULL ? ADMIN_DONE : mirror_problem_fail(admin, &problem, "--from");
}

/* admin_meta_open() reads the cluster's place from `admin`, and only during the call. */
static int open_cluster(struct admin *admin, const struct admin_args *args, struct admin_meta *out)
{
    const struct admin_place target = admin->place;

    admin->place = (struct admin_place){ .context = admin_args_text(args, "from-context", NULL),
        .meta = admin_args_text(args, "from-meta", NULL),
        .tls = admin_args_text(args, "from-keys", NULL),
        .is_said = admin_args_has(args, "from-context") };
    int code = admin_meta_open(admin, out);
    admin->place = target;
    if (code != ADMIN_DONE)
        admin_note(admin, "note: this is about the source, which %s",
            admin_args_has(args, "from-context") ? "--from-context names"
                                                 : "--from-meta and --from-keys name");
    return code;
}

/* A certificate names its cluster, so this works under any address, and without a connection. */
static bool is_same_cluster(const struct admin_meta *a, const struct admin_meta *b)
{
    struct tls_peer left, right;

    return tls_context_self(a->tls, &left) && tls_context_self(b->tls, &right) &&
           memcmp(left.cluster_uuid, right.cluster_uuid, sizeof(left.cluster_uuid)) == 0;
}

static int open_tidemq(struct admin *admin, const struct admin_args *args, struct mirror_from *out)
{
    const char *flag = admin_args_has(args, "from-context") ? "--from-context" : "--from-meta";
    const char *target = admin_args_text(args, "instance", "default");
    const char *instance = admin_args_text(args, "from-instance", target);
    struct mirror_problem problem = { .code = ADMIN_FAILED };

    out->cluster = (struct admin_meta *)mem_alloc(admin->mem, sizeof(*out->cluster));
    ADMIN_TRY(open_cluster(admin, args, out->cluster));
    if (strcmp(instance, target) == 0 && is_same_cluster(out->cluster, admin->service))
        return admin_fail(admin, ADMIN_USAGE, flag,
            "select the target with --context, or name another instance with --instance or "
            "--from-instance",
            "the source is the target itself: both are instance %s of the same cluster", instance);
    out->source = mirror_tidemq_open(out->cluster, instance, &problem);
    return out->source != NULL ? ADMIN_DONE : mirror_problem_fail(admin, &problem, flag);
}

/* Appends " --NAME VALUE", quoted for a shell if necessary. `value` may be NULL. */
static void words_add(char *words, const char *name, const char *value)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789%+,-./:=@_";
    size_t used = strlen(words);

    (void)text_format(words + used, MIRROR_FROM_WORDS_BYTES - used, " --%s", name);
    if (value == NULL)
        return;
    const char *quote = value[strspn(value, plain)] != 0 ? "'" : "";
    used = strlen(words);
    (void)text_format(words + used, MIRROR_FROM_WORDS_BYTES - used, " %s", quote);
    for (; *value != 0; value++) {
        used += strlen(words + used);
        (void)text_format(words + used, MIRROR_FROM_WORDS_BYTES - used, "%s",
            *value == '\'' ? "'\\''" : (const char[]){ *value, 0 });
    }
    used += strlen(words + used);
    (void)text_format(words + used, MIRROR_FROM_WORDS_BYTES - used, "%s", quote);
}

/* Appends the flag if the command has it and it is given. A switch has no text. */
static void words_add_flag(char *words, const struct admin_args *args, const char *name)
{
    unsigned index = admin_args_index(args, name);

    if (index == args->flag_count || !args->values[index].is_set)
        return;
    const struct admin_flag_value *value = &args->values[index];

    for (unsigned i = 0; i < value->list_count; i++)
        words_add(words, name, value->list[i]);
    if (value->list_count == 0)
        words_add(words, name, value->text);
}

/* A suggested command must reach the same two clusters, so the target's place is repeated too. */
const char *mirror_from_words(const struct admin_args *args, char *words)
{
    static const char *const others[] = { "context", "dir", "meta", "tls", "topic" };

    words[0] = 0;
    for (const struct admin_flag *flag = from_flags; flag->kind != ADMIN_FLAG_END; flag++)
        words_add_flag(words, args, flag->name);
    for (size_t i = 0; i < ARRAY_COUNT(others); i++)
        words_add_flag(words, args, others[i]);
    return words;
}

int mirror_from_open(
    struct admin *admin, const struct admin_args *args, bool needs_source, struct mirror_from *out)
{
    char name[ADMIN_COMMAND_NAME_BYTES];

    ASSERT(out->source == NULL);
    ADMIN_TRY(check_flags(admin, args));
    admin_command_name(admin->command, name);
    if (needs_source && !mirror_from_is_named(args))
        return admin_fail(admin, ADMIN_USAGE, name,
            "add --from NAMESRV for Apache RocketMQ, or --from-context NAME for TideMQ",
            "no source is named");
    if (admin_args_has(args, "from"))
        ADMIN_TRY(open_apache(admin, args, out));
    ADMIN_TRY(admin_kind_begin(admin, args, &target_kind));
    return is_tidemq(args) ? open_tidemq(admin, args, out) : ADMIN_DONE;
}

void mirror_from_close(struct mirror_from *from)
{
    if (from->source != NULL)
        from->source->ops->close(from->source);
    from->source = NULL;
}

/* ---- the selection --------------------------------------------------------------------------- */

static bool matches(const char *pattern, struct bytes topic)
{
    char name[MIRROR_RESULT_LINE_BYTES];

    (void)text_copy(name, sizeof(name), topic);
    return fnmatch(pattern, name, 0) == 0;
}

static bool selection_has(const void *context, struct bytes topic)
{
    const struct admin_flag_value *patterns = (const struct admin_flag_value *)context;

    for (unsigned i = 0; i < patterns->list_count; i++) {
        if (matches(patterns->list[i], topic))
            return true;
    }
    return false;
}

struct mirror_selection mirror_from_selection(const struct admin_args *args, const char *flag)
{
    const struct admin_flag_value *patterns = admin_args_value(args, flag);

    return (struct mirror_selection){ patterns->is_set ? selection_has : NULL, patterns };
}

const char *mirror_from_unmatched(
    const struct admin_args *args, const struct mirror_catalog *catalog)
{
    const struct admin_flag_value *patterns = admin_args_value(args, "topic");

    for (unsigned i = 0; i < patterns->list_count; i++) {
        bool is_matched = false;

        for (uint32_t k = 0; k < catalog->topic_count && !is_matched; k++)
            is_matched = catalog->topics[k].kind == MIRROR_TOPIC &&
                         matches(patterns->list[i], catalog->topics[k].name);
        if (!is_matched)
            return patterns->list[i];
    }
    return NULL;
}
