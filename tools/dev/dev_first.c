/* First things of a cluster; see dev_first.h. */
#include "tools/dev/dev_first.h"

#include "base/text.h"
#include "tools/admin/admin_client.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/tenants/row_settings.h"
#include "tools/dev/dev_count.h"
#include "tools/dev/dev_supervisor.h"

#define POLL_NS    (4u * 1000 * 1000)
#define ASK_NS     UINT64_C(3000000000)
#define REFUSED_NS UINT64_C(1000000000) /* no node is behind for so long */

/* Fields that stay 0 get the leader's settings. */
static void choose_replicas(struct admin *admin, const struct dev_cluster *cluster,
    const struct dev_settings *settings, struct meta_instance *instance)
{
    uint64_t wanted = dev_settings_number(settings, META_ROLE_META, "default-replicas");
    bool is_set =
        wanted != 0 || dev_settings_number(settings, META_ROLE_META, "default-ack-quorum") != 0;

    if (is_set &&
        (wanted != 0 ? wanted : REPLICAS_MAX) <= dev_role_count(cluster, META_ROLE_STORAGE))
        return;
    dev_count_replicas(cluster, &instance->replicas, &instance->ack_quorum);
    if (is_set)
        admin_note(admin,
            "note: instance default keeps one replica, because there are too few storage "
            "nodes for default-replicas");
}

/* The keys of a local cluster's operator lie in the cluster's directory. */
uint8_t dev_first_spare_broker(const struct admin_meta *meta)
{
    const struct meta_row *row = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);
    char dir[DEV_PATH_BYTES], error[DEV_ERROR_BYTES];
    struct dev_cluster cluster;

    if (row == NULL || row->cluster.format < FORMAT_CLIENTS)
        return META_SPARE_UNSET;
    (void)text_format(dir, sizeof(dir), "%s/..", meta->context.tls);
    bool is_local = dev_cluster_load(meta->admin, dir, &cluster, error) == STATUS_OK;
    return is_local && cluster.is_single ? META_SPARE_OFF : META_SPARE_UNSET;
}

static int make_instance(struct admin_meta *meta, const struct dev_cluster *cluster,
    const struct dev_settings *settings, uint64_t deadline_ns, struct instance_id *out)
{
    struct meta_command command = { .type = META_INSTANCE_CREATE };
    struct meta_instance *instance = &command.row.instance;
    struct admin_answer answer;

    command.row.table = META_TABLE_INSTANCE;
    instance->name = BYTES_LITERAL("default");
    choose_replicas(meta->admin, cluster, settings, instance);
    instance->route = cluster->is_container ? META_ROUTE_ACCESS_POINT : META_ROUTE_DIRECT;
    instance->auto_create_topics = true;
    instance->spare_broker = cluster->is_single ? META_SPARE_OFF : META_SPARE_UNSET;
    admin_meta_command(meta, &command, deadline_ns, &answer);
    /* An earlier version, or an interrupted start with other flags, began this cluster. */
    if (answer.status == STATUS_VERSION || answer.status == STATUS_CONFLICT) {
        instance->spare_broker = META_SPARE_UNSET;
        admin_meta_command(meta, &command, deadline_ns, &answer);
    }
    if (answer.status == STATUS_VERSION) {
        instance->auto_create_topics = false;
        admin_meta_command(meta, &command, deadline_ns, &answer);
    }
    if (answer.status != STATUS_OK)
        return admin_meta_report(meta->admin, answer.status, "instance default", answer.text);
    if (answer.row.table != META_TABLE_INSTANCE)
        return admin_fail(meta->admin, ADMIN_FAILED, "instance default", NULL,
            "the response does not contain the instance");
    *out = answer.row.instance.id;
    return ADMIN_DONE;
}

/* A user that is there from an attempt that was cut off gets a new secret: the old one is lost. */
static int make_user(struct admin_meta *meta, uint64_t deadline_ns, struct instance_id instance,
    const struct dev_client *client)
{
    struct meta_command command = { .type = META_USER_CREATE, .row = { .table = META_TABLE_USER } };
    struct admin_answer answer;

    command.row.user.instance = instance;
    command.row.user.access_key = bytes_from_text(client->access_key);
    command.row.user.secret_key = bytes_from_text(client->secret_key);
    admin_meta_command(meta, &command, deadline_ns, &answer);
    if (answer.status == STATUS_EXISTS) {
        command.type = META_USER_ROTATE;
        admin_meta_command(meta, &command, deadline_ns, &answer);
    }
    return admin_meta_report(meta->admin, answer.status, "user default", answer.text);
}

/* A client that starts together with the cluster can create the name first, with other settings. */
static int create_if_missing(struct admin_meta *meta, const struct meta_command *command,
    uint64_t deadline_ns, const char *what)
{
    struct admin_answer answer;

    admin_meta_command(meta, command, deadline_ns, &answer);
    if (answer.status == STATUS_CONFLICT)
        return ADMIN_DONE;
    return admin_meta_report(meta->admin, answer.status, what, answer.text);
}

static int make_demo(struct admin_meta *meta, uint64_t deadline_ns, struct instance_id instance)
{
    struct meta_command topic = { .type = META_TOPIC_CREATE,
        .row = row_settings_defaults(META_TABLE_TOPIC) };
    struct meta_command group = { .type = META_GROUP_CREATE,
        .row = row_settings_defaults(META_TABLE_GROUP) };

    topic.row.topic.instance = instance;
    topic.row.topic.name = BYTES_LITERAL("demo");
    group.row.group.instance = instance;
    group.row.group.name = BYTES_LITERAL("demo-group");
    ADMIN_TRY(create_if_missing(meta, &topic, deadline_ns, "topic demo"));
    return create_if_missing(meta, &group, deadline_ns, "group demo-group");
}

/* The one connection of `dev up`: to this cluster, whatever --meta says. It and its watch go on
 * while the run does. */
static int open_meta(struct dev_first *first)
{
    struct admin *admin = first->admin;

    admin->place.dir = first->cluster->dir;
    admin->place.meta = admin->place.tls = admin->place.context = NULL;
    return first->meta.client != NULL ? ADMIN_DONE : admin_meta_open(admin, &first->meta);
}

int dev_first_make(struct dev_first *first, const struct dev_settings *settings)
{
    struct dev_client client = { .access_key = "default" };
    struct instance_id instance = { 0 };

    ADMIN_TRY(open_meta(first));
    admin_secret_draw(first->admin, client.secret_key);
    ADMIN_TRY(make_instance(&first->meta, first->cluster, settings, first->deadline_ns, &instance));
    ADMIN_TRY(make_user(&first->meta, first->deadline_ns, instance, &client));
    ADMIN_TRY(make_demo(&first->meta, first->deadline_ns, instance));
    enum status status = dev_client_save(first->admin, first->cluster, &client);
    if (status != STATUS_OK)
        return admin_fail(
            first->admin, admin_code_of(status), "client.json", NULL, "%s", status_text(status));
    return ADMIN_DONE;
}

static int set_region(struct admin_meta *meta, const char *name, uint64_t deadline_ns)
{
    struct meta_command command;
    struct admin_answer answer;

    ADMIN_TRY(admin_cluster_region_command(meta->admin, name, &command));
    for (;;) { /* after an upgrade the cluster has the format for it within seconds */
        uint64_t again_ns = env_now_ns(meta->admin->env) + REFUSED_NS / 10;

        admin_meta_command(meta, &command, deadline_ns, &answer);
        if (answer.status != STATUS_VERSION || again_ns + REFUSED_NS >= deadline_ns)
            return admin_meta_report(meta->admin, answer.status, "--region", answer.text);
        (void)admin_wait(meta->admin, again_ns);
    }
}

int dev_first_region(struct dev_first *first, const char *name, bool is_running)
{
    struct admin_meta *meta = &first->meta;

    if (name == NULL)
        return ADMIN_DONE;
    ADMIN_TRY(open_meta(first));
    ADMIN_TRY(admin_meta_report(
        first->admin, admin_meta_view(meta, first->deadline_ns), "--region", NULL));
    struct bytes region = admin_view_region(&meta->view);
    if (bytes_equal_text(region, name))
        return ADMIN_DONE;
    if (is_running)
        return admin_fail(first->admin, ADMIN_CONFLICT, "--region",
            "`tidectl cluster region NAME` changes the region",
            "the cluster runs with %.*s, not %s", ADMIN_TEXT(region), name);
    return set_region(meta, name, first->deadline_ns);
}

/* Returns false if there is no view. The start continues without one. */
static bool try_view(struct dev_first *first, uint64_t deadline_ns)
{
    int code = open_meta(first);

    admin_warn(first->admin);
    return code == ADMIN_DONE && admin_meta_view(&first->meta, deadline_ns) == STATUS_OK;
}

bool dev_first_is_removed(struct dev_first *first, const struct dev_node *node)
{
    uint64_t deadline_ns = u64_min(first->deadline_ns, env_now_ns(first->admin->env) + ASK_NS);

    if (!try_view(first, deadline_ns))
        return false;
    const struct meta_node *known = admin_view_node(&first->meta.view, node->uuid);
    return known != NULL && known->state == META_NODE_REMOVED;
}

void dev_first_ids(struct dev_first *first)
{
    char order[1024] = "ids", answer[DEV_CONTROL_BYTES];

    if (!try_view(first, first->deadline_ns))
        return;
    ADMIN_VIEW_EACH (row, &first->meta.view, META_TABLE_NODE) {
        size_t used = strlen(order);

        (void)text_format(order + used, sizeof(order) - used, " %.*s=%u",
            ADMIN_TEXT(row->node.name), row->node.id);
    }
    if (dev_supervisor_ask(first->cluster->dir, order, 2000, answer) != STATUS_OK)
        admin_note(first->admin, "note: cluster.json has no node ids yet");
}

/* Is the topic's route given? An enum admin_code; *client is there for the next try, or NULL. */
static enum admin_code ask_route(struct admin *admin, const struct admin_client_config *config,
    uint64_t deadline_ns, struct admin_client **client, char *text)
{
    enum admin_code outcome = ADMIN_UNREACHABLE;

    if (*client == NULL)
        (void)admin_client_open(admin, config, deadline_ns, true, client);
    if (*client != NULL)
        outcome = admin_client_route(*client, config->topic, 3000, NULL, NULL, text);
    if (*client != NULL && outcome == ADMIN_UNREACHABLE) {
        admin_client_close(*client);
        *client = NULL;
    }
    return outcome;
}

int dev_first_reach(struct dev_first *first, bool is_old)
{
    struct admin *admin = first->admin;
    struct admin_client_config config;
    struct admin_client *client = NULL;
    char path[DEV_PATH_BYTES], text[256] = "no response", local[DEV_ADDRESS_BYTES] = "";
    uint64_t refused_ns = 0; /* when it was first */

    dev_path(first->cluster, path, sizeof(path), "client.json");
    ADMIN_TRY(admin_client_load(admin, path, &config));
    /* What it advertises may be elsewhere. */
    dev_node_local(dev_node_endpoint(first->cluster), local, sizeof(local));
    config.endpoint = local;
    for (;;) {
        enum admin_code outcome = ask_route(admin, &config, first->deadline_ns, &client, text);
        uint64_t now_ns = env_now_ns(admin->env);
        bool is_refused = outcome == ADMIN_NOT_FOUND || outcome == ADMIN_DENIED;

        if (is_refused && refused_ns == 0)
            refused_ns = now_ns;
        if (is_old && is_refused && now_ns - refused_ns >= REFUSED_NS) {
            admin_note(first->admin, "note: client.json is out of date: %s", text);
            outcome = ADMIN_DONE;
        }
        if (outcome == ADMIN_DONE || now_ns >= first->deadline_ns) {
            if (client != NULL)
                admin_client_close(client);
            return outcome == ADMIN_DONE
                       ? ADMIN_DONE
                       : admin_fail(first->admin, outcome, local,
                             "see `tidectl dev logs compute-1`",
                             "timed out waiting for the route of topic %s: %s", config.topic, text);
        }
        (void)admin_wait(admin, now_ns + (is_refused ? REFUSED_NS / 10 : POLL_NS));
    }
}
