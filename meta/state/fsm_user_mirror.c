/* The users that `tidectl mirror` copies between two clusters. A copy names its source, and has the
 * source's created_ms and rotated_ms. So the mirror can tell a copy from a user that was made here,
 * and needs to read a secret only when it has changed.
 *
 * From FORMAT_SETTINGS on, the instance's row lists the users that an operator has changed or
 * deleted here (net/proto/own_users.h). Before the first switch, the mirror overwrites such a user,
 * which takes it off the list. After the first switch, its commands for that access key are
 * refused for ever. The check is made here because the mirror's view may be older than the
 * operator's change. */
#include "meta/state/fsm_user.h"
#include "meta/state/rules/name_rule.h"
#include "net/proto/own_users.h"

#define TIDEMQ_SOURCE BYTES_LITERAL("tidemq ") /* how the identity of such a source begins */

/* ---- the list of the instance's own users ---------------------------------------------------- */

static MUST_USE enum status instance_get(
    struct fsm_call *call, struct instance_id id, struct meta_row *out)
{
    return fsm_call_get(call, META_TABLE_INSTANCE, id.value, out);
}

static MUST_USE enum status list_put(
    struct fsm_call *call, struct meta_row instance, struct bytes list)
{
    if (bytes_equal(instance.instance.own_users, list))
        return STATUS_OK;
    ASSERT(call->format >= FORMAT_SETTINGS);
    instance.instance.own_users = list;
    return store_put(call->store, &instance);
}

/* Refuses a mirror's command for a user that the operators of this instance have taken over. */
static MUST_USE enum status check_not_own(
    struct fsm_call *call, const struct meta_instance *instance)
{
    uint8_t flags = own_users_flags(instance->own_users);
    struct own_users_version version;

    if ((flags & OWN_USERS_SWITCHED) != 0 &&
        ((flags & OWN_USERS_PARTIAL) != 0 ||
            own_users_find(instance->own_users, call->command->row.user.access_key, &version)))
        return fsm_call_refuse(call, STATUS_EXISTS,
            "a topic has been switched, so a mirror does not undo a change of this user");
    return STATUS_OK;
}

static MUST_USE enum status check_is_copy(struct fsm_call *call, const struct meta_user *before)
{
    const struct meta_user *asked = &call->command->row.user;

    if (before->instance.value != asked->instance.value ||
        before->mirror_source != asked->mirror_source)
        return fsm_call_refuse(call, STATUS_EXISTS,
            "the access key belongs to a user that was not copied from this source");
    return STATUS_OK;
}

enum status fsm_user_mirror_note_change(struct fsm_call *call, const struct meta_user *before)
{
    uint8_t memory[META_OWN_USERS_BYTES_MAX];
    struct meta_row instance;

    if (call->format < FORMAT_SETTINGS || before->mirror_source == 0)
        return STATUS_OK;
    TRY(instance_get(call, before->instance, &instance));
    return list_put(call, instance,
        own_users_add(
            instance.instance.own_users, before->access_key, own_users_version_of(before), memory));
}

enum status fsm_user_mirror_note_deletion(struct fsm_call *call, const struct meta_user *before)
{
    uint8_t memory[META_OWN_USERS_BYTES_MAX];
    struct meta_row instance;

    if (call->format < FORMAT_SETTINGS)
        return STATUS_OK;
    TRY(instance_get(call, before->instance, &instance));
    struct bytes list = instance.instance.own_users;
    if (call->command->row.user.mirror_source != 0) {
        TRY(check_is_copy(call, before));
        TRY(check_not_own(call, &instance.instance));
        return list_put(call, instance, own_users_remove(list, before->access_key, memory));
    }
    /* A user that was made here may have the key and the secret of one at the source. Before the
     * first switch, its deletion frees the key for the copy. */
    if (before->mirror_source == 0 && (own_users_flags(list) & OWN_USERS_SWITCHED) != 0)
        return list_put(call, instance,
            own_users_add(list, before->access_key, (struct own_users_version){ 0 }, memory));
    return fsm_user_mirror_note_change(call, before);
}

static bool is_switched_standby(const struct meta_topic *topic)
{
    const struct bytes prefix = TIDEMQ_SOURCE;

    return topic->mirror == META_MIRROR_SWITCHED &&
           topic->mirror_source.size_bytes >= prefix.size_bytes &&
           memcmp(topic->mirror_source.base, prefix.base, prefix.size_bytes) == 0;
}

struct switch_search {
    const struct meta_topic *topic;
    bool has_earlier;
};

static bool find_earlier_switch(void *context, const struct meta_row *row)
{
    struct switch_search *search = (struct switch_search *)context;

    search->has_earlier = row->topic.instance.value == search->topic->instance.value &&
                          row->topic.id.value != search->topic->id.value &&
                          is_switched_standby(&row->topic);
    return !search->has_earlier;
}

/* The flag outlives the topic, which may be deleted right after its switch. */
enum status fsm_user_mirror_observe(struct fsm_call *call)
{
    struct reader rows = { bytes_make(call->rows, call->rows_bytes) };
    uint8_t memory[META_OWN_USERS_BYTES_MAX];
    struct meta_row row, instance;

    if (call->format < FORMAT_SETTINGS || call->command->type != META_TOPIC_MIRROR ||
        store_changes(call->store)->row_count == 0 || meta_row_decode(&rows, &row) != STATUS_OK ||
        row.table != META_TABLE_TOPIC || !is_switched_standby(&row.topic))
        return STATUS_OK;
    enum status status = store_get(
        call->store, call->arena, META_TABLE_INSTANCE, row.topic.instance.value, 0, &instance);
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    struct bytes list = instance.instance.own_users;
    if ((own_users_flags(list) & OWN_USERS_SWITCHED) != 0)
        return STATUS_OK;
    /* After a switch in an earlier format, users may have been changed without a record. */
    struct switch_search search = { .topic = &row.topic };
    TRY(store_all(call->store, META_TABLE_TOPIC, find_earlier_switch, &search));
    uint8_t flags = OWN_USERS_SWITCHED | (search.has_earlier ? OWN_USERS_PARTIAL : 0);
    return list_put(call, instance, own_users_set_flags(list, flags, memory));
}

/* ---- the mirror's commands ------------------------------------------------------------------- */

/* The secret is read by a command, so that it is never given out without a record in the audit. */
enum status fsm_user_secret(struct fsm_call *call)
{
    struct meta_row row;

    TRY(fsm_user_find(call, &row));
    fsm_call_add(call, &row);
    return STATUS_OK;
}

static MUST_USE enum status create(struct fsm_call *call, struct meta_row *row)
{
    const char *why = name_rule_access_key(row->user.access_key, call->format);
    struct meta_row instance;

    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, row->user.instance.value, &instance));
    TRY(fsm_acl_check(call, &row->user));
    TRY(fsm_call_one_more(call, "users", row->user.instance, FSM_USERS_MAX));
    TRY(store_count(call->store, BYTES_LITERAL("user"), 1, &row->user.id.value));
    return fsm_call_put(call, row);
}

static MUST_USE enum status replace(
    struct fsm_call *call, struct meta_row *row, const struct meta_user *before, bool has_secret)
{
    TRY(check_is_copy(call, before));
    TRY(fsm_acl_check(call, &row->user));
    row->user.id = before->id;
    if (!has_secret) {
        row->user.secret_key = before->secret_key;
        row->user.old_secret_key = before->old_secret_key;
        row->user.sealed = before->sealed;
        row->user.created_ms = before->created_ms;
        row->user.rotated_ms = before->rotated_ms;
    }
    return fsm_call_put(call, row);
}

enum status fsm_user_mirror(struct fsm_call *call)
{
    struct meta_row row = call->command->row, before, instance = { .table = META_TABLE_INSTANCE };
    uint8_t memory[META_OWN_USERS_BYTES_MAX];

    if (row.table != META_TABLE_USER || row.deleted || row.user.mirror_source == 0)
        return fsm_call_refuse(call, STATUS_INVALID, "a copied user must name its source");
    if (call->format >= FORMAT_SETTINGS) {
        TRY(instance_get(call, row.user.instance, &instance));
        TRY(check_not_own(call, &instance.instance));
    }
    bool has_secret = row.user.secret_key.size_bytes > 0 || row.user.sealed.size_bytes > 0;
    enum status status =
        store_find(call->store, call->arena, META_TABLE_USER, 0, row.user.access_key, &before);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    if ((has_secret || status == STATUS_NOT_FOUND) && fsm_user_is_too_short(&row.user))
        return fsm_call_refuse(call, STATUS_INVALID, "a secret key has at least 8 characters");
    TRY(status == STATUS_NOT_FOUND ? create(call, &row)
                                   : replace(call, &row, &before.user, has_secret));
    if (!has_secret) /* the copy may still have a secret from an operator */
        return STATUS_OK;
    return list_put(
        call, instance, own_users_remove(instance.instance.own_users, row.user.access_key, memory));
}
