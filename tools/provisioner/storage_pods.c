/* Storage nodes as the pods of StatefulSets: gathers what core/pod_plan.h needs, and takes the
 * step that it returns. Every change in Kubernetes has a precondition, and the cluster itself
 * refuses to remove a node that holds data, so several provisioners can do this at once. */
#include "base/assert.h"
#include "base/text.h"
#include "tools/provisioner/provisioner.h"

#define MIN_ANNOTATION  "tidemq/min-replicas"
#define MAX_ANNOTATION  "tidemq/max-replicas"
#define MARK_ANNOTATION "tidemq/leaving"
#define WISH_TIMEOUT_NS 2000000000u
#define PUBLISH_LOOKS   12u

static const char *const mark_names[] = {
    [PLAN_MARK_NONE] = NULL, [PLAN_MARK_UNUSED] = "unused", [PLAN_MARK_DRAINED] = "drained"
};

/* ---- gathering ------------------------------------------------------------------------------- */

static bool bound_read(const struct release_set *set, const char *annotation, uint32_t *out)
{
    struct bytes text = bytes_from_text(release_annotation(set->json, annotation));
    uint64_t number = 0;

    if (text_parse_u64(text, &number) != STATUS_OK || number > PLAN_PODS_MAX)
        return false;
    *out = (uint32_t)number;
    return true;
}

static enum plan_mark mark_read(const struct json_value *claim)
{
    const char *name = release_annotation(claim, MARK_ANNOTATION);

    if (strcmp(name, mark_names[PLAN_MARK_DRAINED]) == 0)
        return PLAN_MARK_DRAINED;
    return strcmp(name, mark_names[PLAN_MARK_UNUSED]) == 0 ? PLAN_MARK_UNUSED : PLAN_MARK_NONE;
}

/* *out is a list with that pod or with none. It is the caller's, also after a failure. */
static bool pod_list(struct provisioner *self, const struct release_set *set, uint32_t ordinal,
    struct json_value **out)
{
    char resource[RELEASE_PATH_BYTES];

    (void)text_format(resource, sizeof(resource), "pods?fieldSelector=metadata.name%%3D%s-%u",
        set->name, ordinal);
    return api_is_done(release_call(&self->release, "GET", "api/v1", resource, NULL, out)) &&
           json_is_list(json_get(*out, "items"));
}

static void set_read(struct provisioner *self, const struct release_set *set, struct plan_set *out)
{
    uint64_t replicas = json_get_u64(json_get(set->json, "spec"), "replicas", 0);
    const struct json_value *claim = NULL;
    uint32_t ordinal = 0;
    size_t at = 0;

    memset(out, 0, sizeof(*out));
    out->replicas = (uint32_t)u64_min(replicas, PLAN_PODS_MAX);
    /* The nodes of higher ordinals are not seen, so such a set must not be lowered. */
    out->has_bounds = replicas <= PLAN_PODS_MAX && bound_read(set, MIN_ANNOTATION, &out->min) &&
                      bound_read(set, MAX_ANNOTATION, &out->max);
    while ((claim = release_next_claim(&self->release, set, &at, &ordinal)) != NULL) {
        struct plan_pod *pod = &out->pods[ordinal];
        struct json_value *pods = NULL;

        pod->has_claim = true;
        pod->is_claim_deleted = release_metadata(claim, "deletionTimestamp")[0] != 0;
        pod->mark = mark_read(claim);
        /* After a failed call, the pod counts as present, which keeps its claim. */
        pod->has_pod = pod->mark == PLAN_MARK_NONE || !pod_list(self, set, ordinal, &pods) ||
                       json_count(json_get(pods, "items")) > 0;
        json_release(pods);
    }
}

/* No row carries the wish, so the leader is asked. */
static uint32_t wish_ask(struct provisioner *self)
{
    struct admin_answer answer;

    admin_meta_call(&self->meta, META_STORAGE_WISH, BYTES_NONE,
        env_now_ns(self->admin.env) + WISH_TIMEOUT_NS, &answer);
    wish_take_storage(&self->wish, answer.status, answer.result);
    return wish_storage_count(&self->wish);
}

void storage_pods_read(struct provisioner *self)
{
    bool may_grow = false;

    self->plan.set_count = self->release.storage_count;
    for (uint32_t i = 0; i < self->plan.set_count; i++) {
        set_read(self, &self->release.sets[i], &self->plan.sets[i]);
        may_grow |= self->plan.sets[i].max > self->plan.sets[i].replicas;
    }
    self->plan.wished_count = may_grow ? wish_ask(self) : 0;
}

static void members_read(struct provisioner *self)
{
    struct plan_view *view = &self->plan;

    view->needed_count = members_needed(&self->members);
    view->other_count = 0;
    for (uint32_t i = 0; i < self->members.count; i++) {
        const struct member *member = &self->members.nodes[i];
        struct plan_pod *pod = NULL;

        for (uint32_t k = 0; k < view->set_count && pod == NULL; k++) {
            uint32_t ordinal = release_ordinal(&self->release.sets[k], member->name);

            pod = ordinal != UINT32_MAX ? &view->sets[k].pods[ordinal] : NULL;
        }
        if (pod == NULL)
            view->other_count += !member->is_draining;
        else if (member->is_draining)
            pod->draining_count++;
        else
            pod->staying_count++;
    }
}

/* ---- steps in Kubernetes; each returns the status of its call -------------------------------- */

static long scale(struct provisioner *self, const struct plan_step *step)
{
    const struct release_set *set = &self->release.sets[step->set];
    struct json_value *patch = release_patch_make(set->json), *spec = json_make_object();
    const uint32_t before = self->plan.sets[step->set].replicas;
    char resource[RELEASE_PATH_BYTES];

    json_put_u64(spec, "replicas", step->replicas);
    json_put(patch, "spec", spec);
    (void)text_format(resource, sizeof(resource), "statefulsets/%s/scale", set->name);
    long status = release_call(&self->release, "PATCH", "apis/apps/v1", resource, patch, NULL);
    if (!api_is_done(status))
        return status;
    LOG_EVENT(self->admin.env, LOG_INFO, "statefulset.scaled", "name=%s/%s from=%u to=%u",
        self->release.namespace_name, set->name, before, step->replicas);
    release_tell(&self->release, set, false, "Scaled", "%s went from %u to %u replicas.", set->name,
        before, step->replicas);
    return status;
}

static struct json_value *deletion_make(const struct json_value *object)
{
    struct json_value *options = json_make_object(), *preconditions = json_make_object();

    json_put_text(preconditions, "uid", release_metadata(object, "uid"));
    json_put_text(preconditions, "resourceVersion", release_metadata(object, "resourceVersion"));
    json_put(options, "preconditions", preconditions);
    return options;
}

static long claim_change(struct provisioner *self, const struct plan_step *step)
{
    const struct release_set *set = &self->release.sets[step->set];
    const struct json_value *claim = NULL;
    char resource[RELEASE_PATH_BYTES];
    uint32_t ordinal = 0;
    size_t at = 0;

    do
        claim = release_next_claim(&self->release, set, &at, &ordinal);
    while (claim != NULL && ordinal != step->ordinal);
    ASSERT(claim != NULL);
    const char *name = release_metadata(claim, "name");
    (void)text_format(resource, sizeof(resource), "persistentvolumeclaims/%s", name);
    if (step->action == PLAN_MARK) {
        struct json_value *patch = release_patch_make(claim), *annotations = json_make_object();

        json_put_text(annotations, MARK_ANNOTATION, mark_names[step->mark]);
        json_put(json_get(patch, "metadata"), "annotations", annotations);
        return release_call(&self->release, "PATCH", "api/v1", resource, patch, NULL);
    }
    long status =
        release_call(&self->release, "DELETE", "api/v1", resource, deletion_make(claim), NULL);
    if (api_is_done(status))
        LOG_EVENT(self->admin.env, LOG_INFO, "claim.deleted", "name=%s", name);
    return status;
}

static long pod_delete(struct provisioner *self, const struct plan_step *step)
{
    const struct release_set *set = &self->release.sets[step->set];
    struct json_value *pods = NULL;
    char resource[RELEASE_PATH_BYTES];
    long status = pod_list(self, set, step->ordinal, &pods) ? 404 : 0;
    const struct json_value *pod = json_at(json_get(pods, "items"), 0);

    (void)text_format(resource, sizeof(resource), "pods/%s-%u", set->name, step->ordinal);
    if (pod != NULL && release_metadata(pod, "deletionTimestamp")[0] == 0)
        status =
            release_call(&self->release, "DELETE", "api/v1", resource, deletion_make(pod), NULL);
    json_release(pods);
    return status;
}

/* The chart reads this number, so that `helm upgrade` can refuse too few replicas. */
static bool needed_publish(struct provisioner *self)
{
    const uint64_t now_ms = env_now_ms(self->admin.env);
    char resource[RELEASE_PATH_BYTES], number[16];

    if (self->plan.needed_count == self->published_count && now_ms < self->publish_at_ms)
        return true;
    self->published_count = self->plan.needed_count;
    self->publish_at_ms = now_ms + PUBLISH_LOOKS * self->config.look_ms;

    struct json_value *patch = json_make_object(), *data = json_make_object();
    (void)text_format(number, sizeof(number), "%u", self->plan.needed_count);
    json_put_text(data, "neededStorageNodes", number);
    json_put(patch, "data", data);
    (void)text_format(resource, sizeof(resource), "configmaps/%s-provisioner", self->release.name);
    return api_is_done(release_call(&self->release, "PATCH", "api/v1", resource, patch, NULL));
}

/* ---- steps in the cluster -------------------------------------------------------------------- */

/* Returns a copy, because the list changes while a command waits. */
static struct member member_of(const struct provisioner *self, const struct plan_step *step)
{
    const struct member *member = self->members.nodes, *end = member + self->members.count;

    while (member < end &&
           (member->is_draining != (step->action != PLAN_DRAIN) ||
               release_ordinal(&self->release.sets[step->set], member->name) != step->ordinal))
        member++;
    ASSERT(member < end);
    return *member;
}

/* The leader tries the command first, so that a refusal in every look adds nothing to its log. */
static void command_run(
    struct provisioner *self, const struct meta_command *command, struct admin_answer *answer)
{
    self->admin.is_dry_run = true;
    admin_meta_change(&self->meta, command, admin_deadline_ns(&self->admin), answer);
    self->admin.is_dry_run = false;
    if (answer->status == STATUS_OK)
        admin_meta_change(&self->meta, command, admin_deadline_ns(&self->admin), answer);
}

static void node_change(struct provisioner *self, const struct plan_step *step)
{
    const struct release_set *set = &self->release.sets[step->set];
    const struct member member = member_of(self, step);
    const bool removes = step->action == PLAN_REMOVE;
    const struct meta_command command = { .type = removes ? META_NODE_REMOVE : META_STORAGE_DRAIN,
        .epoch = removes, /* only if it is empty, even if it is down */
        .row = { .table = META_TABLE_NODE,
            .node = { .uuid = member.uuid,
                .role = META_ROLE_STORAGE,
                .name = bytes_from_text(member.name),
                .mark = step->action == PLAN_DRAIN ? META_MARK_DRAIN : META_MARK_NONE } } };
    struct admin_answer answer;

    command_run(self, &command, &answer);
    if (removes && answer.status == STATUS_CONFLICT) {
        release_tell(&self->release, set, false, "Draining",
            "%s keeps its pod until other nodes have its data: see `tidectl storage list`.",
            member.name);
    } else if (answer.status != STATUS_OK) {
        release_tell(&self->release, set, true, "DrainRefused", "%s stays as it is for now: %s",
            member.name, answer.text[0] != 0 ? answer.text : status_text(answer.status));
    } else if (removes) {
        LOG_EVENT(self->admin.env, LOG_INFO, "pod.removed", "node=%s", member.name);
        release_tell(&self->release, set, false, "Removed",
            "%s is drained and has left the cluster.", member.name);
    } else if (step->action == PLAN_DRAIN) {
        LOG_EVENT(self->admin.env, LOG_INFO, "pod.draining", "node=%s", member.name);
    } else {
        LOG_EVENT(self->admin.env, LOG_INFO, "pod.kept", "node=%s", member.name);
    }
}

const char *storage_pods_look(struct provisioner *self)
{
    long status = 0;

    members_read(self);
    const struct plan_step step = pod_plan(&self->plan);
    if (step.is_refused)
        release_tell(&self->release, &self->release.sets[0], true, "TooFewReplicas",
            "All storage pods stay, because an instance keeps %u replicas of its messages. Set "
            "storage.replicas to %u or more.",
            self->plan.needed_count, self->plan.needed_count);
    switch (step.action) {
    case PLAN_REST:
        return needed_publish(self) ? NULL : self->api.why;
    case PLAN_DRAIN:
    case PLAN_UNDRAIN:
    case PLAN_REMOVE:
        node_change(self, &step); /* The changed row starts the next look. */
        return needed_publish(self) ? NULL : self->api.why;
    case PLAN_SCALE:
        status = scale(self, &step);
        break;
    case PLAN_MARK:
    case PLAN_DELETE_CLAIM:
        status = claim_change(self, &step);
        break;
    case PLAN_DELETE_POD:
        status = pod_delete(self, &step);
        break;
    }
    /* 409 means a concurrent change. A pod may be missing meanwhile, so look again now. */
    self->is_changed |= api_is_done(status) || status == 409;
    return api_is_done(status) || status == 409 || status == 404 ? NULL : self->api.why;
}
