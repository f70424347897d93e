/* Keeps the target's copies of users equal to the users of a TideMQ source: their secrets, networks
 * and access rules (meta/state/fsm_user_mirror.c). It compares the two views, so it sends nothing
 * while they agree, and reads a secret only for a new or rotated user.
 *
 * Only copies from this source are changed or deleted. Copying ends with the first switch: from
 * then on the target's operators own its users, and a source that returns must not undo their
 * work. */
#include "base/checksum.h"
#include "base/text.h"
#include "tools/mirror/tidemq/tidemq_private.h"

#define CHANGES_MAX 8u /* in one step */
#define RETRY_NS    (60000 * MIRROR_NS_PER_MS)

/* A version of a source's user that the target has refused. */
struct refusal {
    uint64_t version;
    uint64_t retry_ns;
};

struct tidemq_users {
    struct mirror_buffer refusals; /* sorted */
    bool has_ended;
};

struct named {
    uint64_t hash; /* of the access key */
    const struct meta_user *user;
};

/* The views change during each call, so a change has its own copy of the row. */
struct change {
    bool is_deletion, needs_secret;
    bool is_taken; /* by a user of the target's instance that is no copy from this source */
    uint64_t version;
    struct meta_row row;
    uint8_t bytes[META_ROW_BYTES_MAX];
};

struct copying {
    struct tidemq *source;
    struct admin_meta *target;
    uint64_t mark; /* the mirror_source of the copies */
};

/* ---- comparing ------------------------------------------------------------------------------- */

static struct mirror_buffer users_list(
    const struct admin_view *view, struct instance_id instance, struct mem *mem)
{
    struct mirror_buffer list = { 0 };

    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_USER, instance) {
        const struct named named = { checksum_xxh3(row->user.access_key), &row->user };

        mirror_buffer_add(&list, mem, &named, sizeof(named));
    }
    mirror_buffer_sort(&list, sizeof(struct named));
    return list;
}

static const struct meta_user *users_find(const struct mirror_buffer *list, const struct named *key)
{
    const struct named *found =
        (const struct named *)mirror_buffer_find(list, sizeof(*found), key->hash);

    return found != NULL && bytes_equal(found->user->access_key, key->user->access_key)
               ? found->user
               : NULL;
}

/* Returns a hash of all that is copied. */
static uint64_t version_of(const struct meta_user *user)
{
    const uint64_t parts[] = { checksum_xxh3(user->access_key), checksum_xxh3(user->networks),
        checksum_xxh3(user->rules), user->created_ms, user->rotated_ms, user->enabled,
        user->is_admin, user->is_restricted };

    return checksum_xxh3(bytes_make(parts, sizeof(parts)));
}

static bool change_keep(struct change *change, const struct meta_user *user)
{
    const struct meta_row row = { .table = META_TABLE_USER, .user = *user };
    struct writer out = writer_make(change->bytes, sizeof(change->bytes));

    meta_row_encode(&out, &row);
    change->version = version_of(user);
    return meta_row_decode(&(struct reader){ writer_slice(&out) }, &change->row) == STATUS_OK;
}

static struct refusal *refusal_of(const struct tidemq *source, uint64_t version)
{
    return (struct refusal *)mirror_buffer_find(
        &source->users->refusals, sizeof(struct refusal), version);
}

static bool is_put_off(const struct tidemq *source, const struct meta_user *user)
{
    const struct refusal *refusal = refusal_of(source, version_of(user));

    return refusal != NULL && env_now_ns(source->admin->env) < refusal->retry_ns;
}

/* Deletions come first: a revoked key is urgent, and its networks may have gone to another user. */
static bool change_find(const struct copying *copying, const struct mirror_buffer *there,
    const struct mirror_buffer *here, struct change *out)
{
    struct named named;

    out->is_deletion = out->needs_secret = out->is_taken = false;
    for (size_t at = 0; at < here->used_bytes; at += sizeof(named)) {
        memcpy(&named, here->base + at, sizeof(named));
        out->is_deletion =
            named.user->mirror_source == copying->mark && users_find(there, &named) == NULL;
        if (out->is_deletion)
            return change_keep(out, named.user);
    }
    bool has_refused = false;
    for (size_t at = 0; at < there->used_bytes; at += sizeof(named)) {
        memcpy(&named, there->base + at, sizeof(named));
        const struct meta_user *user = named.user, *copy = users_find(here, &named);

        out->is_taken = copy != NULL && copy->mirror_source != copying->mark;
        if (copy != NULL && !out->is_taken && version_of(copy) == version_of(user))
            continue;
        if (is_put_off(copying->source, user)) {
            has_refused = true;
            continue;
        }
        out->needs_secret = copy == NULL || copy->created_ms != user->created_ms ||
                            copy->rotated_ms != user->rotated_ms;
        return change_keep(out, user);
    }
    copying->source->base.has_refused_user = has_refused;
    return false;
}

/* A view that is being loaded lacks rows, and the users of a deleted instance disappear with it.
 * Neither means that a key was revoked. */
static bool change_next(const struct copying *copying, struct change *out)
{
    const struct tidemq *source = copying->source;
    const struct admin_view *view = &source->meta->view;
    struct mem *mem = source->admin->mem;

    if (!view->is_whole || !copying->target->view.is_whole ||
        source->meta->view_status != STATUS_OK ||
        admin_view_instance(view, source->instance) == NULL)
        return false;
    struct mirror_buffer there = users_list(view, source->instance, mem);
    struct mirror_buffer here =
        users_list(&copying->target->view, copying->target->instance.id, mem);
    bool is_found = change_find(copying, &there, &here, out);
    mirror_buffer_free(&there, mem);
    mirror_buffer_free(&here, mem);
    return is_found;
}

/* ---- changing -------------------------------------------------------------------------------- */

static void command_run(struct admin_meta *meta, enum meta_command_type type,
    const struct meta_user *user, struct admin_answer *out)
{
    const struct meta_command command = { .type = type,
        .row = { .table = META_TABLE_USER, .user = *user } };

    admin_meta_command(meta, &command, admin_deadline_ns(meta->admin), out);
}

/* Puts the user off. Returns false with the problem the first time, and true after that. */
static bool refuse(struct copying *copying, const struct change *change, const char *why,
    const char *hint, struct mirror_problem *problem)
{
    struct tidemq *source = copying->source;
    const struct refusal refusal = { change->version, env_now_ns(source->admin->env) + RETRY_NS };
    struct refusal *known = refusal_of(source, change->version);

    source->base.has_refused_user = true;
    if (known != NULL) {
        *known = refusal;
        return true;
    }
    mirror_buffer_add(&source->users->refusals, source->admin->mem, &refusal, sizeof(refusal));
    mirror_buffer_sort(&source->users->refusals, sizeof(refusal));
    return mirror_problem_set(problem, ADMIN_CONFLICT, hint, "user %.*s cannot be copied: %s",
        ADMIN_TEXT(change->row.user.access_key), why);
}

static bool refuse_taken(
    struct copying *copying, const struct change *change, struct mirror_problem *problem)
{
    return refuse(copying, change, "the target cluster has a user of its own with this access key",
        "delete that user at the target with `tidectl user delete`; the mirror then copies the "
        "source's within a minute",
        problem);
}

static bool user_put(struct copying *copying, const struct change *change, struct meta_user user,
    struct mirror_problem *problem)
{
    struct admin_answer answer, second;

    user.id.value = 0;
    user.instance = copying->target->instance.id;
    user.mirror_source = copying->mark;
    command_run(copying->target, META_USER_MIRROR, &user, &answer);
    if (answer.status == STATUS_OK)
        return true;
    if (answer.status == STATUS_EXISTS)
        return refuse_taken(copying, change, problem);
    if (status_class(answer.status) != STATUS_CLASS_FINAL)
        return mirror_ask_explain_meta("target", answer.status, answer.text, problem);
    if (answer.status == STATUS_CONFLICT) {
        /* Another user has one of its networks. A new secret or a revoked right must not wait. */
        user.networks = BYTES_NONE;
        command_run(copying->target, META_USER_MIRROR, &user, &second);
    }
    return refuse(copying, change, answer.text, "the mirror tries again every minute", problem);
}

static bool change_apply(
    struct copying *copying, const struct change *change, struct mirror_problem *problem)
{
    const struct meta_user key = { .instance = change->row.user.instance,
        .access_key = change->row.user.access_key };
    struct admin_answer answer;

    if (change->is_taken)
        return refuse_taken(copying, change, problem);
    if (change->is_deletion) {
        command_run(copying->target, META_USER_DELETE, &key, &answer);
        return answer.status == STATUS_OK || answer.status == STATUS_NOT_FOUND ||
               mirror_ask_explain_meta("target", answer.status, answer.text, problem);
    }
    if (!change->needs_secret)
        return user_put(copying, change, change->row.user, problem);
    command_run(copying->source->meta, META_USER_SECRET, &key, &answer);
    if (answer.status == STATUS_NOT_FOUND) /* it has just been deleted */
        return tidemq_view(copying->source, problem);
    if (answer.status != STATUS_OK)
        return mirror_ask_explain_meta("source", answer.status, answer.text, problem);
    struct bytes secret = answer.row.user.secret_key;
    if (answer.row.table != META_TABLE_USER || secret.size_bytes == 0)
        return refuse(copying, change, "its secret is damaged at the source",
            "give it a new one there with `tidectl user rotate`", problem);
    bool is_fine = user_put(copying, change, answer.row.user, problem);
    explicit_bzero((void *)(uintptr_t)secret.base, secret.size_bytes); /* our copy of the answer */
    /* The answer may be newer than the view, which would look like a further change. */
    return is_fine && (version_of(&answer.row.user) == change->version ||
                          tidemq_view(copying->source, problem));
}

/* ---- the step -------------------------------------------------------------------------------- */

/* Returns why users are not copied, or NULL. */
static const char *end_reason(const struct tidemq *source, const struct admin_meta *target)
{
    const struct meta_row *there = admin_view_next(&source->meta->view, META_TABLE_CLUSTER, NULL);
    const struct meta_row *here = admin_view_next(&target->view, META_TABLE_CLUSTER, NULL);

    if (there != NULL && here != NULL && uuid_equal(there->cluster.uuid, here->cluster.uuid))
        return "both instances are in one cluster, where an access key can exist only once";
    ADMIN_VIEW_EACH_OF (row, &target->view, META_TABLE_TOPIC, target->instance.id) {
        if (row->topic.mirror == META_MIRROR_SWITCHED &&
            bytes_equal_text(row->topic.mirror_source, source->identity))
            return "a topic has been switched, so change users at the target from now on";
    }
    return NULL;
}

bool tidemq_users_copy(struct tidemq *source, struct admin_meta *target, bool *has_more,
    struct mirror_problem *problem)
{
    /* An instance that is created again under its old name is another source of users. */
    struct copying copying = { source, target,
        checksum_xxh3_seeded(bytes_from_text(source->identity), source->instance.value) | 1 };
    struct change change;

    if (source->users == NULL)
        source->users =
            (struct tidemq_users *)mem_alloc(source->admin->mem, sizeof(*source->users));
    for (uint32_t i = 0; !source->users->has_ended; i++) {
        const char *reason = end_reason(source, target);

        if (reason != NULL) {
            admin_note(source->admin, "note: users and access rules are not copied: %s", reason);
            source->users->has_ended = true;
        } else if (!change_next(&copying, &change)) {
            break;
        } else if (i == CHANGES_MAX) {
            *has_more = true;
            break;
        } else if (!change_apply(&copying, &change, problem)) {
            *has_more = *has_more || problem->code == ADMIN_CONFLICT;
            return false;
        } else {
            enum status status = admin_meta_view(target, admin_deadline_ns(source->admin));

            if (status != STATUS_OK)
                return mirror_ask_explain_meta("target", status, NULL, problem);
        }
    }
    return true;
}

void tidemq_users_close(struct tidemq *source)
{
    if (source->users != NULL)
        mirror_buffer_free(&source->users->refusals, source->admin->mem);
    mem_free(source->admin->mem, source->users);
}
