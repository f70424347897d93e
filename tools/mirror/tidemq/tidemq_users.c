/* Copies the users of a TideMQ source: their secrets, networks and access rules. It compares the
 * two views, so it sends nothing while they agree, and reads a secret only when it has changed.
 * tools/mirror/core/mirror_user.h decides about each user, and meta/state/fsm_user_mirror.c refuses
 * a change that a newer view would have ruled out.
 *
 * Copying ends when no topic follows the source any more because all have been switched. */
#include "base/assert.h"
#include "base/bug.h"
#include "base/checksum.h"
#include "base/text.h"
#include "tools/mirror/core/mirror_user.h"
#include "tools/mirror/mirror_target.h"
#include "tools/mirror/tidemq/tidemq_private.h"

#define CALLS_MAX 8u /* users that one step sends commands for */
#define RETRY_NS  (60000 * MIRROR_NS_PER_MS)

/* What commands have found out about a user. Each command leaves a record in an audit log, so it is
 * not repeated in every step. */
struct memo {
    uint64_t id; /* a hash of the user's versions that it is about */
    /* of a comparison of secrets */
    bool has_same_secret;
    /* of a refusal */
    enum status status;
    uint64_t retry_ns;
    uint64_t target_hash; /* the refusal may end with any change of the target's users */
    struct mirror_problem problem;
};

struct tidemq_users {
    struct mirror_buffer memos; /* those that the last step used, sorted */
    bool had_more;
    bool has_told_end;
};

struct named {
    uint64_t hash; /* of the access key */
    const struct meta_user *user;
};

/* The views change during each call, so a step finds its users again by their keys. */
struct key {
    char text[NAME_BYTES_MAX + 1];
};

struct copying {
    struct tidemq *source;
    struct admin_meta *target;
    struct mirror_users_step *step;
    struct mirror_user_target state; /* as of the last state_take() */
    uint64_t target_hash;            /* of the target's users when the step began */
    struct mirror_buffer memos;      /* for the next step */
    uint32_t call_count;
    char flag[MIRROR_TEXT_BYTES / 2]; /* from mirror_target_flags() */
};

/* ---- comparing ------------------------------------------------------------------------------- */

static uint64_t version_hash(const struct meta_user *user, uint64_t seed)
{
    const struct own_users_version version = own_users_version_of(user);

    return checksum_xxh3_seeded(
        bytes_make(&version, sizeof(version)), checksum_xxh3_seeded(user->access_key, seed));
}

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

static void key_add(const struct copying *copying, const struct meta_user *there,
    const struct meta_user *here, struct mirror_buffer *keys)
{
    enum mirror_user_verdict verdict = mirror_user_judge(&copying->state, there, here, false);

    if (verdict == MIRROR_USER_FINE || (copying->step->is_plan && verdict != MIRROR_USER_TAKEN))
        return;
    struct key key = { { 0 } };

    (void)text_copy(key.text, sizeof(key.text), (there != NULL ? there : here)->access_key);
    mirror_buffer_add(keys, copying->source->admin->mem, &key, sizeof(key));
}

/* Lists the users that need a look. Deletions come first: a revoked key is urgent, and its networks
 * may have gone to another user. */
static struct mirror_buffer keys_list(struct copying *copying)
{
    const struct tidemq *source = copying->source;
    struct mem *mem = source->admin->mem;
    struct mirror_buffer there = users_list(&source->meta->view, source->instance, mem);
    struct mirror_buffer here =
        users_list(&copying->target->view, copying->target->instance.id, mem);
    struct mirror_buffer keys = { 0 };
    struct named named;

    for (size_t at = 0; at < here.used_bytes; at += sizeof(named)) {
        memcpy(&named, here.base + at, sizeof(named));
        copying->target_hash += version_hash(named.user, 0);
        if (users_find(&there, &named) == NULL &&
            !BUG(source->admin->env, mirror_keeps_deleted_user))
            key_add(copying, NULL, named.user, &keys);
    }
    for (size_t at = 0; at < there.used_bytes; at += sizeof(named)) {
        memcpy(&named, there.base + at, sizeof(named));
        key_add(copying, named.user, users_find(&here, &named), &keys);
    }
    mirror_buffer_free(&there, mem);
    mirror_buffer_free(&here, mem);
    return keys;
}

/* Returns false if the views cannot be compared. A view that is being loaded lacks rows, and the
 * users of a deleted instance disappear with it. Neither means that a key was revoked. */
static bool state_take(struct copying *copying)
{
    const struct admin_meta *there = copying->source->meta, *here = copying->target;
    const struct meta_instance *instance = admin_view_instance(&here->view, here->instance.id);

    if (!there->view.is_whole || !here->view.is_whole || there->view_status != STATUS_OK ||
        instance == NULL || admin_view_instance(&there->view, copying->source->instance) == NULL)
        return false;
    copying->state.own_users = instance->own_users;
    return true;
}

/* Returns why no user is copied, or NULL. */
static const char *end_reason(struct copying *copying)
{
    const struct admin_view *view = &copying->target->view;
    const struct meta_row *there =
        admin_view_next(&copying->source->meta->view, META_TABLE_CLUSTER, NULL);
    const struct meta_row *here = admin_view_next(view, META_TABLE_CLUSTER, NULL);
    bool has_following = false;

    if (there != NULL && here != NULL && uuid_equal(there->cluster.uuid, here->cluster.uuid))
        return "both instances are in one cluster, where an access key can exist only once";
    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_TOPIC, copying->target->instance.id) {
        if (!bytes_equal_text(row->topic.mirror_source, copying->source->identity))
            continue;
        has_following |= row->topic.mirror == META_MIRROR_FOLLOWING;
        copying->state.has_switched_topic |= row->topic.mirror == META_MIRROR_SWITCHED;
    }
    return copying->state.has_switched_topic && !has_following
               ? "all topics have been switched, so change users at the target from now on"
               : NULL;
}

/* ---- gaps ------------------------------------------------------------------------------------ */

static void explain_taken(const struct copying *copying, const char *key, bool is_in_instance,
    struct mirror_problem *problem)
{
    (void)mirror_problem_set(problem, ADMIN_CONFLICT, NULL,
        "user %s cannot be copied: the target cluster has a user of its own with this access key",
        key);
    (void)mirror_problem_hint(problem,
        "delete that user at the target with `tidectl user delete %s%s`; the mirror then copies "
        "the source's within a minute",
        key, is_in_instance ? copying->flag : " --instance NAME");
}

static void explain_conflict(const struct copying *copying, const char *key,
    enum mirror_user_verdict verdict, struct mirror_problem *problem)
{
    const char *what = "its rights at the source differ, so a revocation may be missing here";
    const char *why = "the target has changed this user too";

    if (verdict == MIRROR_USER_NOT_DELETED)
        what = "it was deleted at the source, but its key still works here";
    if (verdict == MIRROR_USER_OTHER_SECRET)
        what = "the source has another secret for it";
    if (verdict == MIRROR_USER_NOT_CREATED) {
        what = "the target lacks the user that the source has now";
        why = "it was deleted here";
    }
    if (mirror_user_is_unrecorded(&copying->state))
        why = "the target has no complete record of its own changes of users";
    (void)mirror_problem_set(problem, ADMIN_CONFLICT,
        "give the user the same access rules, networks and admin right in both clusters; `tidectl "
        "acl list` and `tidectl user list` show them",
        "it is not copied after the first switch, because %s: %s", why, what);
    if (verdict == MIRROR_USER_NOT_DELETED)
        (void)mirror_problem_hint(
            problem, "delete it at the target with `tidectl user delete %s%s`", key, copying->flag);
    if (verdict == MIRROR_USER_OTHER_SECRET)
        (void)mirror_problem_hint(problem,
            "give it the source's secret at the target with `tidectl user rotate %s --secret-file "
            "FILE%s`, or delete it at the source",
            key, copying->flag);
    if (verdict == MIRROR_USER_NOT_CREATED)
        (void)mirror_problem_hint(problem,
            "delete it at the source, or create it at the target with the source's rights and "
            "`tidectl user create %s --secret-file FILE%s`",
            key, copying->flag);
}

/* Describes a change that a read-only step has found, and that no mirror has copied yet. */
static void explain_pending(
    enum mirror_user_verdict verdict, bool has_copy, struct mirror_problem *problem)
{
    const char *why = "its secret or its rights differ from the source's";

    if (verdict == MIRROR_USER_DELETE)
        why = "it was deleted at the source, but its key still works here";
    if (verdict == MIRROR_USER_COPY_RIGHTS)
        why = "its access rules, networks or admin right differ from the source's";
    (void)mirror_problem_set(problem, ADMIN_CONFLICT,
        "check that `tidectl mirror run` is running, and read its warnings", "%s",
        has_copy ? why : "it has no copy here");
}

/* ---- commands -------------------------------------------------------------------------------- */

/* Returns false for an outage. The caller judges a refusal. */
static bool command_run(struct copying *copying, struct admin_meta *meta,
    enum meta_command_type type, const struct meta_user *user, struct admin_answer *out,
    struct mirror_problem *problem)
{
    const struct meta_command command = { .type = type,
        .row = { .table = META_TABLE_USER, .user = *user } };

    ASSERT(type == META_USER_SECRET || meta == copying->target);
    ASSERT(type == META_USER_SECRET || !copying->step->is_read_only);
    admin_meta_command(meta, &command, admin_deadline_ns(meta->admin), out);
    if (out->status == STATUS_OK || status_class(out->status) == STATUS_CLASS_FINAL)
        return true;
    copying->step->has_target_failed = meta == copying->target;
    return mirror_ask_explain_meta(
        meta == copying->target ? "target" : "source", out->status, out->text, problem);
}

static bool secret_read(struct copying *copying, bool is_of_target, const char *key,
    struct admin_answer *out, struct mirror_problem *problem)
{
    const struct meta_user user = { .access_key = bytes_from_text(key),
        .instance = is_of_target ? copying->target->instance.id : copying->source->instance };

    return command_run(copying, is_of_target ? copying->target : copying->source->meta,
        META_USER_SECRET, &user, out, problem);
}

/* Returns no bytes if the secret was refused or is damaged. */
static struct bytes secret_of(const struct admin_answer *answer)
{
    return answer->status == STATUS_OK && answer->row.table == META_TABLE_USER
               ? answer->row.user.secret_key
               : BYTES_NONE;
}

static void secret_wipe(const struct admin_answer *answer)
{
    struct bytes secret = secret_of(answer); /* it lies in our copy of the answer */

    if (secret.size_bytes > 0)
        explicit_bzero((void *)(uintptr_t)secret.base, secret.size_bytes);
}

static bool secrets_compare(
    struct copying *copying, const char *key, struct memo *memo, struct mirror_problem *problem)
{
    struct admin_answer there, here = { .status = STATUS_NOT_FOUND };
    bool is_fine = secret_read(copying, false, key, &there, problem) &&
                   secret_read(copying, true, key, &here, problem);

    memo->has_same_secret =
        secret_of(&there).size_bytes > 0 && bytes_equal(secret_of(&there), secret_of(&here));
    secret_wipe(&there);
    secret_wipe(&here);
    return is_fine;
}

static void refuse(struct memo *memo, const char *key, const struct admin_answer *answer)
{
    ASSERT(answer->status != STATUS_OK);
    memo->status = answer->status;
    (void)mirror_problem_set(&memo->problem, ADMIN_CONFLICT, "the mirror tries again every minute",
        "user %s cannot be copied: %s", key, answer->text);
}

/* Sends USER_MIRROR or USER_DELETE to the target, and sets memo->status. */
static bool user_write(struct copying *copying, enum meta_command_type type, const char *key,
    struct meta_user user, struct memo *memo, struct mirror_problem *problem)
{
    struct admin_answer answer;

    user.id.value = 0;
    user.instance = copying->target->instance.id;
    user.access_key = bytes_from_text(key);
    user.mirror_source = copying->state.mark;
    if (!command_run(copying, copying->target, type, &user, &answer, problem))
        return false;
    memo->status = STATUS_OK;
    if (answer.status == STATUS_OK)
        return true;
    refuse(memo, key, &answer);
    if (answer.status == STATUS_EXISTS)
        explain_taken(copying, key, false, &memo->problem);
    if (answer.status != STATUS_CONFLICT)
        return true;
    /* Another user has one of its networks. A new secret or a revoked right must not wait. */
    user.networks = BYTES_NONE;
    return command_run(copying, copying->target, type, &user, &answer, problem);
}

static bool user_copy_all(
    struct copying *copying, const char *key, struct memo *memo, struct mirror_problem *problem)
{
    struct admin_answer answer;

    /* The view does not show the users of other instances. A command without a secret finds out
     * whether the key is still taken, and spares the source's audit log. */
    if (memo->status == STATUS_EXISTS && admin_view_find(&copying->target->view, META_TABLE_USER,
                                             copying->target->instance.id, key) == NULL) {
        if (!user_write(copying, META_USER_MIRROR, key, (struct meta_user){ .is_restricted = true },
                memo, problem))
            return false;
        if (memo->status == STATUS_EXISTS)
            return true;
    }
    if (!secret_read(copying, false, key, &answer, problem))
        return false;
    if (answer.status != STATUS_OK) {
        refuse(memo, key, &answer);
    } else if (secret_of(&answer).size_bytes == 0) {
        memo->status = STATUS_CORRUPT;
        (void)mirror_problem_set(&memo->problem, ADMIN_CONFLICT,
            "give it a new one there with `tidectl user rotate`",
            "user %s cannot be copied: its secret is damaged at the source", key);
    } else {
        bool is_fine = user_write(copying, META_USER_MIRROR, key, answer.row.user, memo, problem);

        secret_wipe(&answer);
        return is_fine;
    }
    return true;
}

static bool user_copy_rights(struct copying *copying, const char *key,
    const struct meta_user *there, struct memo *memo, struct mirror_problem *problem)
{
    uint8_t bytes[META_ROW_BYTES_MAX];
    struct meta_row row = { .table = META_TABLE_USER, .user = *there };
    struct writer out = writer_make(bytes, sizeof(bytes));

    /* `there` lies in the view, which changes during a call. */
    meta_row_hide_secrets(&row);
    meta_row_encode(&out, &row);
    enum status status = meta_row_decode(&(struct reader){ writer_slice(&out) }, &row);
    ASSERT(status == STATUS_OK);
    return user_write(copying, META_USER_MIRROR, key, row.user, memo, problem);
}

/* Both views must show what a command has found or done. Else it would look like a further change
 * or like a gap. */
static bool views_take(struct copying *copying, struct mirror_problem *problem)
{
    enum status status =
        admin_meta_view(copying->target, admin_deadline_ns(copying->target->admin));

    if (status == STATUS_OK)
        return tidemq_view(copying->source, problem);
    copying->step->has_target_failed = true;
    return mirror_ask_explain_meta("target", status, NULL, problem);
}

/* ---- one user -------------------------------------------------------------------------------- */

struct finding {
    const struct meta_user *there, *here; /* in the views; each may be NULL */
    enum mirror_user_verdict verdict;
    uint64_t memo_id;
};

static struct finding finding_of(const struct copying *copying, const char *key)
{
    const struct meta_row *there = admin_view_find(
        &copying->source->meta->view, META_TABLE_USER, copying->source->instance, key);
    const struct meta_row *here =
        admin_view_find(&copying->target->view, META_TABLE_USER, copying->target->instance.id, key);
    struct finding found = { .there = there != NULL ? &there->user : NULL,
        .here = here != NULL ? &here->user : NULL };

    if (there == NULL && here == NULL)
        return found;
    found.verdict = mirror_user_judge(&copying->state, found.there, found.here, false);
    found.memo_id = version_hash(there != NULL ? found.there : found.here, there != NULL);
    if (found.verdict == MIRROR_USER_OTHER_SECRET && here != NULL)
        found.memo_id = version_hash(found.here, found.memo_id);
    return found;
}

static bool is_change(enum mirror_user_verdict verdict)
{
    return verdict == MIRROR_USER_DELETE || verdict == MIRROR_USER_COPY_ALL ||
           verdict == MIRROR_USER_COPY_RIGHTS;
}

/* `memo` is NULL if no command has been sent for these versions. */
static bool needs_call(
    const struct copying *copying, enum mirror_user_verdict verdict, const struct memo *memo)
{
    if (!is_change(verdict) || copying->step->is_read_only)
        return verdict == MIRROR_USER_OTHER_SECRET && memo == NULL;
    return memo == NULL || memo->status == STATUS_OK ||
           env_now_ns(copying->source->admin->env) >= memo->retry_ns ||
           (memo->target_hash != copying->target_hash && !copying->source->users->had_more);
}

static bool user_call(struct copying *copying, const char *key, const struct finding *found,
    struct memo *memo, struct mirror_problem *problem)
{
    memo->retry_ns = env_now_ns(copying->source->admin->env) + RETRY_NS;
    memo->target_hash = copying->target_hash;
    if (found->verdict == MIRROR_USER_OTHER_SECRET)
        return secrets_compare(copying, key, memo, problem);
    if (found->verdict == MIRROR_USER_DELETE)
        return user_write(copying, META_USER_DELETE, key, (struct meta_user){ 0 }, memo, problem);
    if (found->verdict == MIRROR_USER_COPY_ALL)
        return user_copy_all(copying, key, memo, problem);
    ASSERT(found->verdict == MIRROR_USER_COPY_RIGHTS);
    ASSERT(found->there != NULL);
    return user_copy_rights(copying, key, found->there, memo, problem);
}

/* `memo` is NULL, or is about the versions that were found. */
static void user_tell(
    struct copying *copying, const char *key, const struct finding *found, const struct memo *memo)
{
    enum mirror_user_verdict verdict = found->verdict;
    struct mirror_users_step *step = copying->step;
    struct mirror_problem problem;

    if (verdict == MIRROR_USER_OTHER_SECRET && memo != NULL)
        verdict =
            mirror_user_judge(&copying->state, found->there, found->here, memo->has_same_secret);
    if (verdict == MIRROR_USER_FINE)
        return;
    if (verdict == MIRROR_USER_TAKEN) {
        explain_taken(copying, key, true, &problem);
    } else if (is_change(verdict) && step->is_read_only) {
        explain_pending(verdict, found->here != NULL, &problem);
    } else if (is_change(verdict) && memo != NULL && memo->status != STATUS_OK) {
        problem = memo->problem;
    } else if (is_change(verdict) || (verdict == MIRROR_USER_OTHER_SECRET && memo == NULL)) {
        step->has_more = true;
        return;
    } else {
        explain_conflict(copying, key, verdict, &problem);
    }
    step->tell(step->context, bytes_from_text(key), &problem);
}

static bool user_settle(struct copying *copying, const char *key, struct mirror_problem *problem)
{
    struct finding found = finding_of(copying, key);
    const struct memo *known = (const struct memo *)mirror_buffer_find(
        &copying->source->users->memos, sizeof(*known), found.memo_id);
    struct memo memo = known != NULL ? *known : (struct memo){ .id = found.memo_id };

    if (copying->call_count < CALLS_MAX && needs_call(copying, found.verdict, known)) {
        copying->call_count++;
        if (!user_call(copying, key, &found, &memo, problem) || !views_take(copying, problem))
            return false;
        if (!state_take(copying))
            return true;
        found = finding_of(copying, key);
        known = memo.id == found.memo_id ? &memo : NULL;
    }
    if (known != NULL && found.verdict != MIRROR_USER_FINE)
        mirror_buffer_add(&copying->memos, copying->source->admin->mem, known, sizeof(*known));
    user_tell(copying, key, &found, known);
    return true;
}

/* ---- the step -------------------------------------------------------------------------------- */

static bool users_settle(struct copying *copying, struct mirror_problem *problem)
{
    struct tidemq_users *users = copying->source->users;
    struct mem *mem = copying->source->admin->mem;
    struct mirror_buffer keys = keys_list(copying);
    bool is_fine = true, has_views = true;

    for (size_t at = 0; is_fine && has_views && at < keys.used_bytes; at += sizeof(struct key)) {
        is_fine = user_settle(copying, (const char *)keys.base + at, problem);
        has_views = state_take(copying);
    }
    copying->step->is_complete = is_fine && has_views;
    if (copying->step->is_complete) {
        const struct mirror_buffer old = users->memos;

        users->memos = copying->memos;
        copying->memos = old;
        mirror_buffer_sort(&users->memos, sizeof(struct memo));
    }
    users->had_more = copying->step->has_more;
    mirror_buffer_free(&copying->memos, mem);
    mirror_buffer_free(&keys, mem);
    return is_fine;
}

bool tidemq_users_copy(struct mirror_source *base, struct admin_meta *target,
    struct mirror_users_step *step, struct mirror_problem *problem)
{
    struct tidemq *source = tidemq_of(base);
    /* An instance that is created again under its old name is another source of users. */
    struct copying copying = { .source = source,
        .target = target,
        .step = step,
        .state.mark =
            checksum_xxh3_seeded(bytes_from_text(source->identity), source->instance.value) | 1 };

    ASSERT(source->instance.value != 0);
    step->has_more = step->is_complete = step->has_target_failed = false;
    if (source->users == NULL)
        source->users =
            (struct tidemq_users *)mem_alloc(source->admin->mem, sizeof(*source->users));
    if (step->is_read_only && !views_take(&copying, problem))
        return false;
    if (!state_take(&copying))
        return true;
    const char *reason = end_reason(&copying);
    if (reason != NULL && !source->users->has_told_end && !step->is_read_only)
        admin_note(source->admin, "note: users and access rules are not copied: %s", reason);
    source->users->has_told_end = step->is_complete = reason != NULL;
    mirror_target_flags(target->admin, target->instance.name, copying.flag, sizeof(copying.flag));
    return reason != NULL || users_settle(&copying, problem);
}

void tidemq_users_close(struct tidemq *source)
{
    if (source->users != NULL)
        mirror_buffer_free(&source->users->memos, source->admin->mem);
    mem_free(source->admin->mem, source->users);
}
