/* `bucket set`. Every storage node probes the bucket, one of them writes the owner marker, and then
 * the metadata service stores the settings. An interrupted command can be repeated safely. */
#include <unistd.h>

#include "base/text.h"
#include "meta/security/seal.h"
#include "net/proto/point.h"
#include "tools/admin/cluster/admin_bucket.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/cluster/admin_passphrase.h"
#include "tools/admin/cluster/admin_storage.h"
#include "tools/admin/cluster/bucket_check.h"

#define PROBE_MS      70000u /* longer than all steps of storage/cold/cold_probe.c */
#define NO_GENERATION 2u     /* Real ones are odd. */
#define HOUR_MS       UINT64_C(3600000)

static int take_text(struct admin *admin, const char *name, const char *text, char *out)
{
    char folder[ADMIN_PATH_BYTES];
    bool is_relative = strstr(name, "-file") != NULL && text[0] != '/' && text[0] != 0 &&
                       getcwd(folder, sizeof(folder)) != NULL;

    if (text_format(out, BUCKET_TEXT_BYTES, "%s%s%s", is_relative ? folder : "",
            is_relative ? "/" : "", text))
        return ADMIN_DONE;
    return admin_fail(
        admin, ADMIN_USAGE, name, NULL, "it is longer than %u bytes", BUCKET_TEXT_BYTES - 1);
}

/* `words` ends with NULL. */
static int take_choice(struct admin *admin, const struct admin_args *args, const char *what,
    const char *name, const char *const *words, uint8_t *value)
{
    const char *text = admin_args_text(args, name, words[*value]);

    for (*value = 0; words[*value] != NULL; (*value)++) {
        if (strcmp(words[*value], text) == 0)
            return ADMIN_DONE;
    }
    return admin_fail(admin, ADMIN_USAGE, what, args->flags[admin_args_index(args, name)]->choices,
        "--%s has no such choice", name);
}

struct bucket_settings admin_bucket_defaults(void)
{
    return (struct bucket_settings){ .region = "us-east-1",
        .profile = "default",
        .keep_local_ms = 6 * HOUR_MS,
        .grace_ms = 24 * HOUR_MS,
        .generation = NO_GENERATION };
}

/* A flag that is not given keeps its value, so that changing one cannot turn the encryption off. */
int admin_bucket_take_flags(struct admin *admin, const struct admin_args *args, const char *what,
    struct bucket_settings *out)
{
    const struct {
        const char *name;
        char *text;
    } texts[] = { { "credentials-file", out->credentials_file }, { "profile", out->profile },
        { "region", out->region }, { "ca-file", out->ca_file }, { "kms-key", out->kms_key },
        { "proxy", out->proxy } };

    ADMIN_TRY(take_text(admin, "URL", args->words[0], out->url));
    ADMIN_TRY(take_choice(admin, args, what, "style", admin_bucket_styles, &out->style));
    ADMIN_TRY(
        take_choice(admin, args, what, "encryption", admin_bucket_encryptions, &out->encryption));
    if (strncmp(out->url, "https:", strlen("https:")) != 0)
        out->ca_file[0] = 0;
    if (out->encryption != BUCKET_ENCRYPTION_KMS)
        out->kms_key[0] = 0;
    for (size_t i = 0; i < ARRAY_COUNT(texts); i++) {
        if (admin_args_has(args, texts[i].name))
            ADMIN_TRY(take_text(
                admin, texts[i].name, admin_args_text(args, texts[i].name, ""), texts[i].text));
    }
    const char *problem = out->credentials_file[0] == 0 ? "--credentials-file is missing"
                                                        : bucket_settings_check(out);
    const char *hint = strcmp(what, "bucket set") == 0 ? admin_bucket_set.example : NULL;
    return problem == NULL ? ADMIN_DONE : admin_fail(admin, ADMIN_USAGE, what, hint, "%s", problem);
}

static int take_flags(
    struct admin *admin, const struct admin_args *args, struct bucket_settings *out)
{
    out->keep_local_ms = admin_args_number(args, "keep-local", out->keep_local_ms);
    out->grace_ms = admin_args_number(args, "grace", out->grace_ms);
    out->within_ms = admin_args_number(args, "upload-within", out->within_ms);
    out->upload_rate = admin_args_number(args, "upload-rate", out->upload_rate);
    if (out->within_ms != 0 && out->within_ms < POINT_WITHIN_MS_MIN)
        return admin_fail(admin, ADMIN_USAGE, "--upload-within", NULL,
            "the time must be at least 1m, or 0s to turn it off");
    return admin_bucket_take_flags(admin, args, "bucket set", out);
}

/* The passphrase itself does not leave this host. */
static int take_passphrase(struct admin *admin, const char *path, struct seal_salted *out)
{
    struct admin_passphrase passphrase = { .text = "" };
    int code = admin_passphrase_read(admin, path, &passphrase);

    if (code == ADMIN_DONE)
        code = admin_passphrase_check(admin, &passphrase);
    if (code == ADMIN_DONE)
        seal_salted_derive(admin->env, bytes_from_text(passphrase.text), out);
    explicit_bzero(&passphrase, sizeof(passphrase));
    return code;
}

enum admin_code admin_bucket_code_of(enum bucket_fault fault)
{
    if (fault == BUCKET_FAULT_UNREACHABLE || fault == BUCKET_FAULT_TLS)
        return ADMIN_UNREACHABLE;
    if (fault == BUCKET_FAULT_CREDENTIALS || fault == BUCKET_FAULT_DENIED)
        return ADMIN_DENIED;
    if (fault == BUCKET_FAULT_OTHER_CLUSTER)
        return ADMIN_CONFLICT;
    return fault == BUCKET_FAULT_NO_BUCKET ? ADMIN_NOT_FOUND : ADMIN_FAILED;
}

/* `is_move`: the cluster has objects under another URL, so this one must have their marker. */
static int probe(struct admin *admin, const struct meta_node *node, enum bucket_method method,
    const struct bucket_settings *settings, bool is_move, char rule[BUCKET_REASON_BYTES])
{
    uint8_t bytes[BUCKET_SETTINGS_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct bucket_outcome outcome;
    struct bytes answer;

    bucket_settings_encode(&out, settings);
    enum status status = admin_meta_call_node(
        admin->service, node, (uint16_t)method, writer_slice(&out), PROBE_MS, &answer);
    if (status == STATUS_OK)
        status = bucket_outcome_decode(answer, &outcome);
    if (status != STATUS_OK)
        return admin_fail(admin, ADMIN_UNREACHABLE, "bucket set",
            "check the node, and run the command again", "%.*s could not test the bucket: %s",
            ADMIN_TEXT(node->name), status_text(status));
    bool is_unclaimed =
        outcome.fault == BUCKET_FAULT_NO_MARKER || outcome.fault == BUCKET_FAULT_OTHER_GENERATION;
    if (is_move && outcome.fault == BUCKET_FAULT_OTHER_GENERATION &&
        settings->generation != NO_GENERATION)
        return admin_fail(admin, ADMIN_CONFLICT, "bucket set", "add --force if it has all objects",
            "this prefix has another generation of the cluster, so it may lack some segments");
    if (is_move && outcome.fault == BUCKET_FAULT_NO_MARKER)
        return admin_fail(admin, ADMIN_CONFLICT, "bucket set",
            "copy the objects, run `tidectl bucket detach` first, or add --force if they are gone",
            "segments are in the current bucket, and this URL does not lead to its objects");
    if (strncmp(outcome.reason, BUCKET_RULES_TEXT, strlen(BUCKET_RULES_TEXT)) == 0)
        memcpy(rule, outcome.reason, sizeof(outcome.reason));
    if (outcome.fault == BUCKET_FAULT_NONE || is_unclaimed)
        return ADMIN_DONE;
    return admin_fail(admin, admin_bucket_code_of(outcome.fault), "bucket set", NULL,
        "%.*s: %s: %s", ADMIN_TEXT(node->name), bucket_fault_name(outcome.fault), outcome.reason);
}

static int check_format(
    struct admin *admin, const struct bucket_settings *settings, bool has_passphrase)
{
    uint32_t needed = has_passphrase ? FORMAT_CUSTODY : bucket_settings_format(settings);
    uint32_t format = admin_view_format(&admin->service->view);

    if (format >= needed)
        return ADMIN_DONE;
    return admin_fail(admin, ADMIN_CONFLICT, "bucket set",
        "upgrade every node, then run `tidectl cluster upgrade finalize`",
        "a bucket%s needs format %u, and the cluster is at %u",
        needed == FORMAT_COLD ? "" : " with this name or these flags", needed, format);
}

static int change(
    struct admin *admin, const struct admin_args *args, struct bytes key, struct json_value **out)
{
    const struct admin_view *view = &admin->service->view;
    struct bucket_settings settings = admin_bucket_defaults();
    bool is_same =
        admin_bucket_settings(view, &settings) && strcmp(settings.url, args->words[0]) == 0;
    bool is_move = !is_same && !admin_args_has(args, "force") && bucket_check_has_uploads(view);
    const struct meta_node *claimer = NULL;
    struct admin_storage_members members;
    uint8_t bytes[BUCKET_SETTINGS_BYTES];
    struct writer encoded = writer_make(bytes, sizeof(bytes));
    char rule[BUCKET_REASON_BYTES] = "";

    ADMIN_TRY(take_flags(admin, args, &settings));
    ADMIN_TRY(check_format(admin, &settings, key.size_bytes > 0));
    if (!is_same && !is_move && bucket_check_has_uploads(view))
        admin_advise(admin, "Dropped messages are unreadable unless this URL has their objects.");
    admin_storage_members(view, &members);
    for (const struct meta_node *node = members.nodes; node < members.nodes + members.count;
        node++) {
        if (!admin_storage_is_there(node)) {
            admin_advise(
                admin, "%.*s is down, so its access was not tested.", ADMIN_TEXT(node->name));
            continue;
        }
        ADMIN_TRY(probe(admin, node, BUCKET_PROBE, &settings, is_move, rule));
        claimer = node;
    }
    if (claimer == NULL)
        return admin_fail(admin, ADMIN_UNREACHABLE, "bucket set", "start a storage node",
            "no storage node is running that could test the bucket");
    env_secret(admin->env, &settings.generation, sizeof(settings.generation));
    settings.generation |= 1;
    if (!admin->is_dry_run)
        ADMIN_TRY(probe(admin, claimer, BUCKET_CLAIM, &settings, false, rule));
    if (rule[0] != 0)
        admin_advise(admin, "warning: %s Remove the rule.", rule);
    bucket_settings_encode(&encoded, &settings);
    return admin_bucket_change(admin,
        &(struct meta_command){ .type = META_BUCKET_SET,
            .position = admin_args_has(args, "without-secrets") ? POINT_FORGET_KEY : 0,
            .payload = key,
            .row = { .table = META_TABLE_CLUSTER, .cluster.bucket = writer_slice(&encoded) } },
        out);
}

static int set(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    const char *path = admin_args_text(args, "passphrase-file", NULL);
    struct seal_salted key;

    if (path == NULL)
        return change(admin, args, BYTES_NONE, out);
    ADMIN_TRY(take_passphrase(admin, path, &key));
    int code = change(admin, args, bytes_make(&key, sizeof(key)), out);
    explicit_bzero(&key, sizeof(key));
    return code;
}

static const struct admin_flag flags[] = {
    ADMIN_BUCKET_FLAGS("every storage node"),
    ADMIN_FLAG(DURATION, "keep-local", "TIME",
        "how long messages also stay on the disks, if they have space (default: 6h)"),
    ADMIN_FLAG(DURATION, "grace", "TIME",
        "how long objects stay after their retention has ended (default: 24h)"),
    ADMIN_FLAG(DURATION, "upload-within", "TIME",
        "greatest age of the newest restore point, from 1m (default: 0s, which is off)"),
    ADMIN_FLAG(SIZE, "upload-rate", "SIZE",
        "maximum bytes per second that each storage node uploads (default: 0, no limit)"),
    ADMIN_FLAG(TEXT, "passphrase-file", "FILE",
        "add the users' secrets to restore points, encrypted with the first line of FILE"),
    ADMIN_FLAG(BOOL, "without-secrets", "", "forget the passphrase, and add no more secrets",
        .not_with = "passphrase-file"),
    ADMIN_FLAG(BOOL, "force", "", "accept a new URL although it may lack uploaded segments"),
    { 0 },
};

const struct admin_command admin_bucket_set =
    ADMIN_COMMAND("bucket", "set", "URL --credentials-file FILE [--keep-local TIME]",
        "Keep older messages in an S3 bucket, or change the bucket's settings",
        "tidectl bucket set https://s3.example.com/queue/prod "
        "--credentials-file /etc/tidemq/bucket/credentials",
        flags, 1, 1, .kind = &admin_cluster_nodes, .run = set);
