/* tidectl cluster init and adopt-ca: how a cluster comes to have a CA of its own. */
#include <stdio.h>

#include "base/text.h"
#include "net/tls_key.h"
#include "net/tls_context.h"
#include "tools/admin/admin_usable.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"
#include "tools/tidectl/cmd/cluster/first_node.h"

const struct admin_flag cmd_cluster_init_flags[] = {
    ADMIN_FLAG(TEXT, "data", "DIR", "data directory of the node; must be empty or not exist"),
    ADMIN_FLAG(TEXT, "advertise", "HOST[:PORT]",
        "address at which other nodes reach this node (default port 9701)"),
    ADMIN_FLAG(TEXT, "name", "NAME", "name of the context on this host (default: default)"),
    ADMIN_FLAG(TEXT, "zone", "ZONE", "failure domain of the node (default: its host)"),
    ADMIN_FLAG(TEXT, "listen", "IP:PORT", "RPC listen address (default: from --advertise)"),
    ADMIN_FLAG(
        TEXT, "raft", "IP:PORT", "Raft address for other voters (default: the RPC port minus 1)"),
    ADMIN_FLAG(
        TEXT, "http", "IP:PORT", "address of the metrics and the console (default 127.0.0.1:9702)"),
    ADMIN_FLAG(DURATION, "certificate-life", "TIME", "certificate lifetime (default 720h)",
        .is_positive = true),
    ADMIN_FLAG(TEXT, "region", "NAME", "region of the cluster (default: local)"),
    { 0 },
};

const struct admin_flag cmd_cluster_adopt_flags[] = {
    ADMIN_FLAG(TEXT, "ca-key", "FILE", "private key of the CA, in PEM format without a passphrase"),
    { 0 },
};

/* The node will judge it by its setting `regions`: this is that setting's default. */
static int check_region(const char *region)
{
    static const char *const defaults[][2] = {
#define CONFIG_U64(...)
#define CONFIG_DURATION(...)
#define CONFIG_BOOL(...)
#define CONFIG_TEXT(field, name, value, help) { name, value },
#include "meta/config.def"
    };
    const char *known = "";

    for (size_t i = 0; i < ARRAY_COUNT(defaults); i++)
        known = strcmp(defaults[i][0], "regions") == 0 ? defaults[i][1] : known;
    for (const char *at = known; *at != 0; at += strspn(at, ",")) {
        size_t size_bytes = strcspn(at, ",");

        if (bytes_equal_text(bytes_make(at, size_bytes), region))
            return ADMIN_DONE;
        at += size_bytes;
    }
    return tool_fail(ADMIN_USAGE, "--region",
        "for another region, set `regions` on the metadata nodes and run `tidectl cluster region`",
        "%s is not one of %s", region, known);
}

int cmd_cluster_init(struct admin *admin, const struct admin_args *args)
{
    struct first_node first = { .data = admin_args_text(args, "data", NULL),
        .advertise = admin_args_text(args, "advertise", NULL),
        .context = admin_args_text(args, "name", NULL),
        .zone = admin_args_text(args, "zone", NULL),
        .listen = admin_args_text(args, "listen", NULL),
        .raft = admin_args_text(args, "raft", NULL),
        .http = admin_args_text(args, "http", NULL),
        .life_ms = admin_args_number(args, "certificate-life", 0),
        .region = admin_args_text(args, "region", NULL) };
    char id[TEXT_UUID_BYTES];

    ADMIN_TRY(first.region == NULL ? ADMIN_DONE : check_region(first.region));
    ADMIN_TRY(first_node_make(admin, &first));
    text_hex(first.cluster.bytes, sizeof(first.cluster.bytes), false, id);
    if (tool_is_json()) {
        struct json_value *object = json_make_object();

        json_put_text(object, "clusterId", admin->is_dry_run ? NULL : id);
        json_put_text(object, "data", first.data);
        json_put_text(object, "meta", admin->is_dry_run ? NULL : first.made.meta);
        json_put_text(object, "context", first.made.tls[0] == 0 ? NULL : first.made.name);
        return tool_print_json(admin, object);
    }
    if (admin->is_dry_run) {
        printf("would create a cluster in %s\n", first.data);
        return ADMIN_DONE;
    }
    printf("cluster %s created in %s\n", id, first.data);
    if (first.made.tls[0] != 0)
        printf("context %s selected\n", first.made.name);
    printf(
        "\nstart the node:     tidemq-meta --data %s\n"
        "create join tokens: tidectl token create --role storage --uses 3\n"
        "                    tidectl token create --role compute\n\n"
        "The instance `default` keeps three replicas. It serves when three storage nodes and one\n"
        "compute node have joined.\n",
        first.data);
    return ADMIN_DONE;
}

/* Returns the commands that add a node, up to its role. It may change the view. */
static const char *how_to_add(struct admin_meta *meta)
{
    struct admin_answer answer;

    if (admin_usable_is_dev(meta))
        return "tidectl dev add";
    admin_meta_call(meta, META_GREET, BYTES_NONE, admin_deadline_ns(meta->admin), &answer);
    return answer.status == STATUS_UNSUPPORTED
               ? "tidectl cluster adopt-ca --ca-key FILE && tidectl token create --role"
               : "tidectl token create --role";
}

void cmd_cluster_say_lacks(struct admin_meta *meta)
{
    unsigned storage_count = 0, compute_count = 0, replicas = 0;
    char instance[NAME_BYTES_MAX + 1] = "", uses[32] = "";

    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_NODE) {
        storage_count +=
            row->node.role == META_ROLE_STORAGE && row->node.state != META_NODE_REMOVED;
        compute_count += row->node.role == META_ROLE_COMPUTE;
    }
    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_INSTANCE) {
        if (storage_count < row->instance.replicas) {
            (void)text_copy(instance, sizeof(instance), row->instance.name);
            replicas = row->instance.replicas;
            break;
        }
    }
    if (replicas == 0 && compute_count > 0)
        return;
    (void)fflush(stdout);
    const char *command = how_to_add(meta);
    if (replicas > 0 && !admin_usable_is_dev(meta))
        (void)text_format(uses, sizeof(uses), " --uses %u", replicas - storage_count);
    if (replicas > 0)
        tool_say("note: instance %s accepts no messages: the cluster has %u of %u storage nodes. "
                 "To add more, run: %s storage%s",
            instance, storage_count, replicas, command, uses);
    if (compute_count == 0)
        tool_say("note: no compute node has joined. To add one, run: %s compute", command);
}

static int adopt_print(struct admin *admin, const char *outcome)
{
    struct json_value *object = json_make_object();

    json_put_text(object, "ca", outcome);
    return cmd_cluster_print(admin, object, "CA %s\n", outcome);
}

int cmd_cluster_adopt_ca(struct admin *admin, const struct admin_args *args)
{
    const char *path = admin_args_text(args, "ca-key", NULL);
    char key[ENROL_PEM_BYTES_MAX];
    uint8_t bytes[ENROL_BYTES_MAX];
    struct writer request = writer_make(bytes, sizeof(bytes));
    struct node_files files = { .has_public = false };
    struct admin_answer answer;
    struct admin_meta meta;

    if (path == NULL)
        return tool_fail(ADMIN_USAGE, "--ca-key", admin->command->example,
            "this flag is required and must name a file");
    enum status status = env_uv_store_read(path, key, sizeof(key));
    if (status != STATUS_OK)
        return admin_operator_fail(admin, path, status);
    ADMIN_TRY(admin_meta_open(admin, &meta));
    (void)text_format(files.directory, sizeof(files.directory), "%s", meta.context.tls);
    status = node_files_load(&files);
    if (status != STATUS_OK)
        return admin_operator_fail(admin, files.failed, status);
    if (admin->is_dry_run) {
        struct tls_ca *ca;

        status = tls_ca_load(admin->env, bytes_from_text(files.ca), bytes_from_text(key), &ca);
        if (status != STATUS_OK)
            return tool_fail(
                ADMIN_USAGE, "cluster adopt-ca", NULL, "this is not the key of the cluster's CA");
        tls_ca_destroy(ca);
        return adopt_print(admin, "would be adopted");
    }
    enrol_authority_encode(&request,
        &(struct enrol_authority){ bytes_from_text(files.ca), bytes_from_text(key), BYTES_NONE });
    admin_meta_call(&meta, META_ADOPT, writer_slice(&request), admin_deadline_ns(admin), &answer);
    if (answer.status != STATUS_OK && answer.status != STATUS_EXISTS)
        return admin_meta_report(admin, answer.status, "cluster adopt-ca", answer.text);
    return adopt_print(admin, answer.status == STATUS_OK ? "adopted" : "unchanged");
}
