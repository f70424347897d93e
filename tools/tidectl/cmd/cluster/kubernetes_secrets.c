/* See kubernetes_secrets.h. */
#include "tools/tidectl/cmd/cluster/kubernetes_secrets.h"

#include "base/text.h"
#include "net/json.h"
#include "net/program/node_files.h"

#define PASSWORD_RANDOM_BYTES 24
#define PATH_BYTES            512

static int refusal_report(const char *name, uint64_t http_status)
{
    return tool_fail(ADMIN_FAILED, name,
        "the Secret must exist, and the service account needs the verbs get and patch on it",
        "Kubernetes responded with HTTP status %u", (unsigned)http_status);
}

/* With the resource version, the patch fails if another caller has been faster. */
static int password_put(struct admin *admin, const struct kubernetes_server *server,
    const char *name, const char *resource_version)
{
    struct json_value *change = json_make_object();
    struct json_value *metadata = json_make_object(), *texts = json_make_object();
    char path[PATH_BYTES], password[2 * PASSWORD_RANDOM_BYTES + 1];
    const struct kubernetes_request request = { "PATCH", "api/v1", path, change };
    uint8_t random[PASSWORD_RANDOM_BYTES];
    uint64_t http_status = 0;

    env_secret(admin->env, random, sizeof(random));
    text_hex(random, sizeof(random), false, password);
    json_put_text(texts, "password", password);
    explicit_bzero(random, sizeof(random));
    explicit_bzero(password, sizeof(password));
    json_put_text(metadata, "resourceVersion", resource_version);
    json_put(change, "metadata", metadata);
    json_put(change, "stringData", texts);
    (void)text_format(path, sizeof(path), "secrets/%s?fieldManager=tidectl", name);
    int code = kubernetes_call(admin, server, &request, &http_status, NULL);
    json_release(change);
    if (code == ADMIN_DONE && http_status != 200 && http_status != 409)
        return refusal_report(name, http_status);
    return code;
}

int kubernetes_secrets_keep_password(
    struct admin *admin, const struct kubernetes_server *server, const char *name)
{
    char path[PATH_BYTES];
    const struct kubernetes_request request = { "GET", "api/v1", path, NULL };
    struct json_value *secret = NULL;
    uint64_t http_status = 0;

    (void)text_format(path, sizeof(path), "secrets/%s", name);
    int code = kubernetes_call(admin, server, &request, &http_status, &secret);
    if (code == ADMIN_DONE && http_status != 200)
        code = refusal_report(name, http_status);
    if (code == ADMIN_DONE && json_get_text(json_get(secret, "data"), "password", "")[0] == 0)
        code = password_put(admin, server, name,
            json_get_text(json_get(secret, "metadata"), "resourceVersion", ""));
    json_release(secret);
    return code;
}

int kubernetes_secrets_share_operator(struct admin *admin, const struct kubernetes_server *server,
    const char *name, const char *directory)
{
    struct node_files files = { .has_public = false };

    (void)text_format(files.directory, sizeof(files.directory), "%s", directory);
    enum status status = node_files_load(&files);
    if (status != STATUS_OK) {
        node_files_wipe(&files);
        return tool_fail(admin_code_of(status), files.failed, NULL, "%s", status_text(status));
    }
    struct json_value *texts = json_make_object();

    json_put_text(texts, "node.pem", files.certificate);
    json_put_text(texts, "node.key", files.key);
    json_put_text(texts, "ca.pem", files.ca);
    node_files_wipe(&files);
    return kubernetes_secret_patch(admin, server, name, texts);
}
