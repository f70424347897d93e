/* See admin_usable.h. */
#include "tools/admin/admin_usable.h"

#include <unistd.h>

#include "base/text.h"
#include "tools/admin/admin_file.h"

#define NAMED_MAX 3u /* instances that get a note of their own */

struct census {
    unsigned known_count;  /* removed nodes too: they still fill up a replica set */
    unsigned member_count; /* neither removed nor drained */
    unsigned live_count;
};

static struct census census_take(const struct admin_view *view, uint8_t role, struct uuid leaving)
{
    struct census census = { 0 };

    ADMIN_VIEW_EACH (row, view, META_TABLE_NODE) {
        const struct meta_node *node = &row->node;

        census.known_count += node->role == role;
        if (node->role != role || uuid_equal(node->uuid, leaving))
            continue;
        census.member_count += !meta_node_is_leaving(node);
        census.live_count += node->state == META_NODE_ACTIVE || node->state == META_NODE_DRAINING;
    }
    return census;
}

bool admin_usable_is_dev(const struct admin_meta *meta)
{
    char path[ADMIN_PATH_BYTES + 32];

    (void)text_format(path, sizeof(path), "%s/../cluster.json", meta->context.tls);
    return access(path, F_OK) == 0;
}

bool admin_usable_storage_flaw(const struct admin_view *view, const struct meta_instance *instance,
    struct uuid leaving, bool is_dev, char *out)
{
    const struct census census = census_take(view, META_ROLE_STORAGE, leaving);
    const char *add = is_dev ? "tidectl dev add storage" : "tidectl storage join";
    char other[128] = "";

    if (census.known_count < instance->replicas) {
        if (census.member_count > 0)
            (void)text_format(other, sizeof(other),
                ", or delete the instance and create it with --replicas %u", census.member_count);
        (void)text_format(out, ADMIN_USABLE_BYTES,
            "instance %.*s takes no messages: its replicas need %u storage nodes, and the cluster "
            "has %u. Add %u with `%s`%s",
            ADMIN_TEXT(instance->name), instance->replicas, census.member_count,
            instance->replicas - census.member_count, add, other);
    } else if (census.live_count < instance->ack_quorum) {
        (void)text_format(out, ADMIN_USABLE_BYTES,
            "instance %.*s takes no messages: running storage nodes: %u, needed: %u. Start those "
            "that are down (`tidectl storage list`), or add one with `%s`",
            ADMIN_TEXT(instance->name), census.live_count, instance->ack_quorum, add);
    } else if (census.member_count < instance->replicas) {
        (void)text_format(out, ADMIN_USABLE_BYTES,
            "instance %.*s cannot keep its %u replicas: storage nodes that take new data: %u. "
            "Add %u with `%s`",
            ADMIN_TEXT(instance->name), instance->replicas, census.member_count,
            instance->replicas - census.member_count, add);
    } else {
        return false;
    }
    return true;
}

static void say_compute(const struct admin_meta *meta, struct uuid leaving)
{
    if (census_take(&meta->view, META_ROLE_COMPUTE, leaving).live_count == 0)
        admin_advise(meta->admin,
            "note: no compute node serves, so clients cannot connect. Start one, or add one "
            "with `tidectl %s compute`",
            admin_usable_is_dev(meta) ? "dev add" : "token create --role");
}

void admin_usable_instance(const struct admin_meta *meta, const struct meta_instance *instance)
{
    const struct uuid none = { { 0 } };
    char text[ADMIN_USABLE_BYTES];

    if (admin_usable_storage_flaw(&meta->view, instance, none, admin_usable_is_dev(meta), text))
        admin_advise(meta->admin, "note: %s", text);
    say_compute(meta, none);
}

void admin_usable_without(const struct admin_meta *meta, const struct meta_node *leaving)
{
    bool is_dev = admin_usable_is_dev(meta);
    char text[ADMIN_USABLE_BYTES];
    unsigned count = 0;

    if (leaving->role == META_ROLE_COMPUTE) {
        say_compute(meta, leaving->uuid);
        return;
    }
    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_INSTANCE) {
        if (admin_usable_storage_flaw(&meta->view, &row->instance, leaving->uuid, is_dev, text) &&
            ++count <= NAMED_MAX)
            admin_advise(meta->admin, "note: without %.*s, %s", ADMIN_TEXT(leaving->name), text);
    }
    if (count > NAMED_MAX)
        admin_advise(meta->admin,
            "note: %u more instances lack storage nodes: see `tidectl cluster health`",
            count - NAMED_MAX);
}

const struct meta_row *admin_usable_client_user(const struct admin_meta *meta)
{
    char error[JSON_ERROR_BYTES];
    struct json_value *file;

    if (admin_file_json(meta->admin, meta->context.client, &file, error) != STATUS_OK)
        return NULL;
    const struct meta_row *user = admin_view_find(&meta->view, META_TABLE_USER,
        (struct instance_id){ 0 }, json_get_text(file, "accessKey", ""));
    json_release(file);
    return user;
}

void admin_usable_say_client(const struct admin_meta *meta, bool is_deleted)
{
    admin_advise(meta->admin, "note: %s has %s, so `tidectl message` is refused from now on: %s",
        meta->context.client, is_deleted ? "the keys of a deleted user" : "the old secret",
        admin_context_client_remedy(&meta->context));
}
