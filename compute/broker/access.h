/* The one authorisation choke point: who is asking (credential), and may they (tenant, resource,
 * action)? The tenant comes from the credential only. The texts for absent and forbidden are equal.
 */
#pragma once

#include "base/status.h"
#include "compute/view/cluster_view.h"

enum access_action { ACCESS_PUBLISH, ACCESS_SUBSCRIBE, ACCESS_SESSION, ACCESS_ROUTE };

/* Headers of one request as a gateway found them; empty when absent. */
struct access_request {
    struct bytes authorization; /* MQv2-HMAC-SHA1 Credential=..., Signature=... */
    struct bytes date_time;     /* raw x-mq-date-time: signed as it came, never parsed */
    bool is_secure;             /* TLS */
    bool is_loopback;
};

/* A request of the classic protocol; empty when absent. */
struct access_classic {
    struct bytes access_key;
    struct bytes signature; /* HMAC-SHA1 of the content, in Base64 */
    struct bytes content;
    bool is_secure, is_loopback;
};

struct access_grant {
    struct instance_id instance;
    struct user_id user; /* 0: nobody, of a node that asks for no credentials */
    uint64_t secret;     /* a hash of the secret that was shown; private */
};

struct access;
/* allow_clear: credentials in clear text beyond loopback; insecure: who sends no credential is in
 * instance `default`. */
struct access *access_create(
    struct env *env, struct cluster_view *view, bool allow_clear, bool insecure);
void access_destroy(struct access *access);
void access_forget_user(struct access *access, struct user_id user); /* prepared keys of it */
/* Would it be given again? Not if its user is gone, disabled or has another secret. */
bool access_holds(const struct access *access, const struct access_grant *grant);
/* OK, or UNAUTHENTICATED with one sentence in `text` (ACCESS_TEXT_BYTES). An unknown key is
 * confirmed by the caller through cluster_view_confirm when *unknown_user is set: it may be younger
 * than this view. */
#define ACCESS_TEXT_BYTES 192
MUST_USE enum status access_authenticate(struct access *access,
    const struct access_request *request, struct access_grant *out, bool *unknown_user, char *text);
MUST_USE enum status access_authenticate_classic(struct access *access,
    const struct access_classic *request, struct access_grant *out, bool *unknown_user, char *text);
/* The admin user that the grant stands for. NULL: none, and `text` (ACCESS_ADMIN_TEXT_BYTES) says
 * what to do. Where no credentials are asked for, who shows none is the user `anonymous`. */
#define ACCESS_ADMIN_TEXT_BYTES 448
const struct view_user *access_admin(
    const struct access *access, const struct access_grant *grant, char *text);
/* May this grant do `action` on `topic` or `group` (either may be NULL) of its instance? */
MUST_USE enum status access_authorize(const struct access_grant *grant, enum access_action action,
    const struct view_topic *topic, const struct view_group *group);
