/* See admin_operator.h. */
#include "tools/admin/admin_operator.h"

#include <stdlib.h>

#include "base/text.h"
#include "net/tls_certificate.h"
#include "net/tls_context.h"

#define RENEW_NS UINT64_C(3000000000)
#define FOLDER   "/operators/"

int admin_operator_check_name(struct admin *admin, const char *name)
{
    if (name == NULL || (enrol_name_is_good(bytes_from_text(name)) && strchr(name, '.') == NULL))
        return ADMIN_DONE;
    return admin_fail(admin, ADMIN_USAGE, "--name", NULL,
        "a name can have at most %d letters, digits, '-' and '_'", ENROL_NAME_BYTES_MAX);
}

int admin_operator_fail(struct admin *admin, const char *path, enum status status)
{
    if (status == STATUS_IN_USE)
        return admin_fail(
            admin, ADMIN_CONFLICT, path, NULL, "another process is using this directory");
    return admin_fail(admin, status == STATUS_DENIED ? ADMIN_DENIED : ADMIN_FAILED, path, NULL,
        "%s", status_text(status));
}

bool admin_operator_place(const char *name, struct uuid cluster, struct admin_context *out)
{
    char path[ADMIN_PATH_BYTES], id[TEXT_UUID_BYTES], here[ADMIN_PATH_BYTES * 4] = "";

    if (!admin_context_path(path, sizeof(path)) || (path[0] != '/' && realpath(".", here) == NULL))
        return false;
    char *slash = strrchr(path, '/');
    *(slash == NULL ? path : slash) = 0;
    text_hex(cluster.bytes, sizeof(cluster.bytes), false, id);
    (void)text_format(out->name, sizeof(out->name), "%s", name == NULL ? "default" : name);
    return text_format(out->tls, sizeof(out->tls) - 32, "%s%s%s" FOLDER "%s", here,
               here[0] != 0 && path[0] != 0 ? "/" : "", path, id) &&
           text_format(out->client, sizeof(out->client), "%s/client.json", out->tls);
}

int admin_operator_select(struct admin *admin, const struct admin_context *context)
{
    enum status status = admin_context_select(admin, context);

    if (status != STATUS_OK)
        return admin_operator_fail(admin, "config.toml", status);
    if (env_uv_store_exists(".tidemq/cluster.json"))
        admin_note(admin,
            "note: in this directory, tidectl uses the cluster in ./.tidemq unless you add "
            "--context %s",
            context->name);
    return ADMIN_DONE;
}

static bool is_ours(const struct admin_meta *meta)
{
    return strstr(meta->context.tls, FOLDER) != NULL && !meta->admin->is_dry_run;
}

/* NULL, or why not. */
static const char *renew(
    struct admin_meta *meta, struct node_files *files, struct admin_answer *answer)
{
    const struct enrol_holding holding = node_files_holding(files, "");
    uint8_t bytes[ENROL_BYTES_MAX];
    struct writer request = writer_make(bytes, sizeof(bytes));
    struct env *env = meta->admin->env;
    struct enrol_grant grant;

    if (enrol_renewal_encode(ENROL_OPERATOR, &holding, &request) != STATUS_OK)
        return "its key cannot be read";
    admin_meta_call(meta, META_CERTIFY, writer_slice(&request),
        u64_min(admin_deadline_ns(meta->admin), env_now_ns(env) + RENEW_NS), answer);
    if (answer->status != STATUS_OK)
        return answer->text[0] != 0 ? answer->text : status_text(answer->status);
    if (enrol_grant_decode(answer->result, &grant) != STATUS_OK)
        return "the answer cannot be read";
    const char *why = enrol_grant_why_not(&grant, &holding, env_wall_ms(env));
    if (why != NULL)
        return why;
    enum status status = node_files_store(files, &grant);
    return status == STATUS_OK ? NULL : status_text(status);
}

void admin_operator_renew(struct admin_meta *meta)
{
    uint64_t now_ms = env_wall_ms(meta->admin->env);
    struct node_files files = { .has_public = false };
    struct admin_answer answer;
    struct tls_certificate own;
    char date[TEXT_TIME_BYTES];
    int lock = -1;

    (void)text_format(files.directory, sizeof(files.directory), "%s", meta->context.tls);
    if (!is_ours(meta) || node_files_load(&files) != STATUS_OK ||
        tls_certificate_read(bytes_from_text(files.certificate), &own) != STATUS_OK ||
        own.peer.role != TLS_ROLE_OPERATOR) /* a voter renews its own certificate */
        return;
    text_time(own.ends_ms, date);
    if (now_ms >= own.ends_ms) {
        admin_note(meta->admin,
            "note: your certificate expired on %s. Log in again with an operator's token. To "
            "create one, run this on a metadata node's host: tidectl --tls DATA/operator "
            "--meta HOST:9701 token create --role operator",
            date);
    } else if (now_ms >= tls_certificate_due_ms(&own) &&
               env_uv_store_lock(files.directory, &lock) == STATUS_OK) { /* else another run does */
        const char *why = renew(meta, &files, &answer);

        env_uv_store_unlock(lock);
        if (why != NULL)
            admin_note(meta->admin, "note: your certificate expires on %s and was not renewed: %s",
                date, why);
    }
    node_files_wipe(&files);
}
