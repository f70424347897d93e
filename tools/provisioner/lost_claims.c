/* See lost_claims.h. */
#include "tools/provisioner/lost_claims.h"

#include "base/text.h"
#include "net/proto/replacement.h"
#include "net/proto/voters.h"
#include "tools/provisioner/claim_marks.h"

#define PATH_BYTES 1024

struct look {
    struct admin_meta *meta;
    struct api *api;
    const char *namespace_name, *release;
};

static const char *explain(const struct look *look, const char *step,
    const struct claim_mark *claim, const struct admin_answer *answer)
{
    (void)text_format(look->api->why, sizeof(look->api->why), "%s %s: %s", step, claim->pod,
        answer->text[0] != 0 ? answer->text : status_text(answer->status));
    return look->api->why;
}

static void voters_call(
    const struct look *look, enum voters_action action, struct uuid node, struct admin_answer *out)
{
    uint8_t bytes[VOTERS_CHANGE_BYTES];
    struct writer request = writer_make(bytes, sizeof(bytes));

    voters_change_encode(
        &request, &(struct voters_change){ .action = (uint8_t)action, .node = node });
    admin_meta_call(look->meta, VOTERS_CHANGE, writer_slice(&request),
        admin_deadline_ns(look->meta->admin), out);
}

/* Health explains each reason to wait. */
static const char *remove_old_self(const struct look *look, const struct claim_mark *claim)
{
    struct admin *admin = look->meta->admin;
    struct replacement_answer old;
    struct admin_answer answer;

    admin_meta_call(look->meta, REPLACEMENT_ASK, bytes_from_text(claim->pod),
        admin_deadline_ns(admin), &answer);
    struct reader in = { answer.result };
    if (answer.status != STATUS_OK || reader_copy(&in, &old, sizeof(old)) != STATUS_OK ||
        old.state != REPLACEMENT_SAFE)
        return NULL;
    if (old.role == META_ROLE_META)
        voters_call(look, VOTERS_REMOVE, old.node, &answer);
    else
        admin_meta_command(look->meta,
            &(struct meta_command){ .type = META_NODE_REMOVE,
                .row = { .table = META_TABLE_NODE,
                    .node = { .uuid = old.node,
                        .role = old.role,
                        .name = bytes_from_text(claim->pod) } } },
            admin_deadline_ns(admin), &answer);
    if (answer.status != STATUS_OK)
        return explain(look, "cannot remove the old node", claim, &answer);
    LOG_EVENT(admin->env, LOG_INFO, "node.replaced", "name=%s claim=%s", claim->pod, claim->name);
    return NULL;
}

/* The leader promotes only up to three voters. One of five leaves an even number behind. */
static const char *restore_vote(const struct look *look, const struct claim_mark *claim)
{
    const struct voters_member *own = NULL;
    struct admin_answer answer;
    struct voters_list list;
    uint32_t voter_count = 0;

    admin_meta_call(look->meta, VOTERS_LIST, BYTES_LITERAL("\0"),
        admin_deadline_ns(look->meta->admin), &answer);
    if (answer.status == STATUS_OK)
        answer.status = voters_list_decode(answer.result, &list);
    for (uint32_t i = 0; answer.status == STATUS_OK && i < list.count; i++) {
        voter_count += list.members[i].role == VOTERS_ROLE_VOTER;
        if (list.members[i].role != VOTERS_ROLE_VOTER &&
            bytes_equal_text(list.members[i].name, claim->pod))
            own = &list.members[i];
    }
    if (own != NULL && voter_count % 2 == 0)
        voters_call(look, VOTERS_PROMOTE, own->node, &answer);
    return answer.status == STATUS_OK ? NULL : explain(look, "cannot promote", claim, &answer);
}

/* The uid makes the patch fail if the claim was created again meanwhile. */
static const char *mark(const struct look *look, const struct claim_mark *claim)
{
    const char *why = claim->is_meta && claim->is_new ? restore_vote(look, claim) : NULL;
    char path[PATH_BYTES], patch[PATH_BYTES], now[TEXT_TIME_BYTES];

    if (why != NULL)
        return why;
    text_time(env_wall_ms(look->meta->admin->env), now);
    (void)text_format(path, sizeof(path), "/api/v1/namespaces/%s/persistentvolumeclaims/%s",
        look->namespace_name, claim->name);
    (void)text_format(patch, sizeof(patch),
        "{\"metadata\":{\"uid\":\"%s\",\"annotations\":{\"" CLAIM_USE_ANNOTATION "\":\"%s\"}}}",
        claim->uid, now);
    return api_is_done(api_call(look->api, "PATCH", path, patch, NULL)) ? NULL : look->api->why;
}

static bool list_read(const struct look *look, const char *kind, struct json_value **out)
{
    char path[PATH_BYTES];

    (void)text_format(path, sizeof(path),
        "/api/v1/namespaces/%s/%s?labelSelector=app.kubernetes.io/name%%3Dtidemq,"
        "app.kubernetes.io/instance%%3D%s,app.kubernetes.io/component!%%3Dcompute",
        look->namespace_name, kind, look->release);
    return api_is_done(api_call(look->api, "GET", path, NULL, out));
}

static const char *look_at_claims(const struct look *look, const struct json_value *claims)
{
    struct json_value *pods = NULL;
    struct claim_mark claim;
    const char *why = NULL;

    for (size_t i = 0; i < json_count(claims); i++) {
        if (!claim_marks_read(claims, NULL, i, &claim))
            continue;
        if (pods == NULL && !list_read(look, "pods", &pods)) { /* Usually, no claim needs them. */
            why = look->api->why;
            break;
        }
        (void)claim_marks_read(claims, json_get(pods, "items"), i, &claim);
        const char *failure = claim.is_ready ? mark(look, &claim)
                              : claim.is_new ? remove_old_self(look, &claim)
                                             : NULL;
        why = failure != NULL ? failure : why;
    }
    json_release(pods);
    return why;
}

const char *lost_claims_look(
    struct admin_meta *meta, struct api *api, const char *namespace_name, const char *release)
{
    const struct look look = { meta, api, namespace_name, release };
    struct json_value *claims = NULL;

    const char *why = list_read(&look, "persistentvolumeclaims", &claims)
                          ? look_at_claims(&look, json_get(claims, "items"))
                          : api->why;
    json_release(claims);
    return why;
}
