/* Opens Apache RocketMQ as the source of a mirror: checks the options, and loads the keys. */
#include "base/text.h"
#include "net/hmac.h"
#include "net/tls_context.h"
#include "tools/admin/admin_file.h"
#include "tools/mirror/apache/apache_problem.h"
#include "tools/mirror/apache/apache_source.h"

#define NAME_SERVER_PORT 9876
#define TIMEOUT_MS_MIN   500u
#define TIMEOUT_MS_MAX   30000u
#define TLS_ERROR_BYTES  256

static bool name_servers_parse(
    const char *list, struct env_address *out, uint32_t *count, struct mirror_problem *problem)
{
    const char *hint = "write --from HOST:PORT, and separate several name servers with commas";

    *count = 0;
    for (const char *at = list; *at != '\0'; at += strspn(at, ",;")) {
        struct bytes text = bytes_make(at, strcspn(at, ",;"));

        at += text.size_bytes;
        if (*count == APACHE_NAME_SERVERS_MAX)
            return apache_problem_set(problem, ADMIN_USAGE, hint,
                "--from has more than %u name servers", APACHE_NAME_SERVERS_MAX);
        if (address_parse(text_trim(text), NAME_SERVER_PORT, &out[*count]) != STATUS_OK ||
            out[*count].port == 0)
            return apache_problem_set(problem, ADMIN_USAGE, hint,
                "\"%.*s\" in --from is not an address", (int)text.size_bytes, text.base);
        ++*count;
    }
    return *count > 0 || apache_problem_set(problem, ADMIN_USAGE, hint, "--from is empty");
}

/* An empty file is refused, because an empty CA would turn the check of certificates off. */
static bool pem_load(struct admin *admin, const char *path, const char *hint, struct bytes *out,
    struct mirror_problem *problem)
{
    char *text;
    size_t size_bytes;

    if (path == NULL)
        return true;
    enum status status = admin_file_load(admin, path, &text, &size_bytes);
    if (status != STATUS_OK)
        return apache_problem_set(
            problem, ADMIN_USAGE, hint, "%s cannot be read: %s", path, status_text(status));
    *out = bytes_make(text, size_bytes);
    return size_bytes > 0 || apache_problem_set(problem, ADMIN_USAGE, hint, "%s is empty", path);
}

static bool tls_load(struct admin *admin, const struct mirror_apache_options *options,
    struct tls_context **out, struct mirror_problem *problem)
{
    const char *ca = options->tls_ca != NULL ? options->tls_ca : options->system_ca;
    struct tls_context_options files = { 0 };
    char error[TLS_ERROR_BYTES];

    if (options->is_tls_unverified)
        ca = NULL;
    else if (ca == NULL)
        return apache_problem_set(problem, ADMIN_USAGE, "give the source's CA with --from-tls-ca",
            "this machine has no list of certificate authorities");
    if ((options->tls_cert == NULL) != (options->tls_key == NULL))
        return apache_problem_set(problem, ADMIN_USAGE,
            "give both --from-tls-cert and --from-tls-key", "a client certificate needs its key");
    bool is_loaded =
        pem_load(admin, ca, "check --from-tls-ca", &files.ca_pem, problem) &&
        pem_load(
            admin, options->tls_cert, "check --from-tls-cert", &files.certificate_pem, problem) &&
        pem_load(admin, options->tls_key, "check --from-tls-key", &files.key_pem, problem) &&
        (tls_context_create(admin->env, &files, out, error) == STATUS_OK ||
            apache_problem_set(problem, ADMIN_USAGE,
                "--from-tls-ca, --from-tls-cert and --from-tls-key take PEM files", "%s", error));
    mem_free(admin->mem, (void *)(uintptr_t)files.ca_pem.base);
    mem_free(admin->mem, (void *)(uintptr_t)files.certificate_pem.base);
    mem_free(admin->mem, (void *)(uintptr_t)files.key_pem.base);
    return is_loaded;
}

static void source_close(struct mirror_source *source)
{
    struct apache_cluster *cluster = apache_cluster_of(source);
    struct apache_client *client = &cluster->client;
    struct mem *mem = client->admin->mem;

    apache_read_forget(cluster);
    apache_cluster_deinit(cluster);
    tls_context_destroy(client->tls);
    if (client->secret != NULL)
        hmac_key_destroy(client->secret);
    mem_free(mem, client->access_key);
    mem_free(mem, client->tls_name);
    mem_free(mem, cluster);
}

struct mirror_source *mirror_apache_open(struct admin *admin,
    const struct mirror_apache_options *options, struct mirror_problem *problem)
{
    static const struct mirror_source_ops ops = { .catalog = apache_catalog_take,
        .look = apache_look_queues,
        .look_groups = apache_look_groups,
        .survey = apache_survey_take,
        .read = apache_read_start,
        .cancel = apache_read_cancel,
        .close = source_close };
    struct env_address name_servers[APACHE_NAME_SERVERS_MAX];
    struct apache_client client = { .admin = admin };
    uint32_t count;

    if ((options->access_key == NULL) != (options->secret_key == NULL)) {
        apache_problem_set(problem, ADMIN_USAGE,
            "give both --from-access-key and --from-secret-file", "an access key needs its secret");
        return NULL;
    }
    if (!name_servers_parse(options->name_servers, name_servers, &count, problem) ||
        (options->is_tls && !tls_load(admin, options, &client.tls, problem)))
        return NULL;
    if (options->tls_name != NULL)
        client.tls_name = mem_copy_text(admin->mem, options->tls_name);
    if (options->access_key != NULL) {
        client.access_key = mem_copy_text(admin->mem, options->access_key);
        client.secret =
            hmac_key_create(admin->mem, HMAC_SHA1, bytes_from_text(options->secret_key));
    }
    /* A call ends before the command's own limit, so that the error names the silent server. */
    client.timeout_ms = u64_min(u64_max(admin->timeout_ms / 4 * 3, TIMEOUT_MS_MIN), TIMEOUT_MS_MAX);

    struct apache_cluster *cluster =
        (struct apache_cluster *)mem_alloc(admin->mem, sizeof(*cluster));
    cluster->source.ops = &ops;
    cluster->client = client;
    apache_cluster_init(cluster, name_servers, count);
    return &cluster->source;
}
