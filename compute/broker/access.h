/* Decides who sends a request, and what that user may do (net/proto/access_rule.h). A signed
 * request acts as the user of its access key. An unsigned one acts as the user with the longest
 * network that contains its source. The instance always comes from the user. */
#pragma once

#include "base/status.h"
#include "compute/view/cluster_view.h"
#include "net/proto/access_rule.h"
#include "net/hmac.h"

enum access_use { ACCESS_PUBLISH, ACCESS_SUBSCRIBE, ACCESS_SESSION, ACCESS_ROUTE };

/* Headers of one request as a gateway found them; empty when absent. */
struct access_request {
    struct bytes authorization; /* MQv2-HMAC-SHA1 Credential=..., Signature=... */
    struct bytes date_time;     /* raw x-mq-date-time: signed as it came, never parsed */
    bool is_secure;             /* TLS */
    bool is_loopback;
    struct access_source source;
};

/* The signature that a request should have, as access_sign_ahead() has computed it. */
struct access_expected {
    uint64_t version; /* private: it holds while no user changes; 0: it was not computed */
    uint8_t mac[HMAC_SHA1];
};

/* A request of the classic protocol; empty when absent. */
struct access_classic {
    struct bytes access_key; /* empty: the request is unsigned */
    struct bytes signature;  /* HMAC-SHA1 of `fields` followed by `body`, in Base64 */
    struct bytes fields, body;
    struct access_expected expected; /* for exactly this key, these fields and this body; or zero */
    bool is_secure, is_loopback;
    struct access_source source;
};

struct access_grant {
    struct instance_id instance;
    struct user_id user; /* 0: nobody, of a node that asks for no credentials */
    struct access_source source;
    bool is_unsigned; /* a change of any user's networks can end the grant */

    /* private */
    bool has_no_rules;
    uint64_t secret;  /* a hash of the secret that was shown */
    uint64_t version; /* while no user has changed, the grant needs no further lookup */
};

struct access;
/* allow_clear: credentials in clear text beyond loopback; insecure: who sends no credential is in
 * instance `default`. */
struct access *access_create(
    struct env *env, struct cluster_view *view, bool allow_clear, bool insecure);
void access_destroy(struct access *access);
/* Must be called whenever a user is new, changed or gone. */
void access_forget_user(struct access *access, struct user_id user);
/* Returns true if the same request would get this grant again. It would not if its user is gone,
 * is disabled or has another secret, or if its source now belongs to another user. */
bool access_holds(struct access *access, const struct access_grant *grant);
/* If `newer` shows the same user's current secret, `grant` no longer depends on an old one. */
void access_renew(struct access_grant *grant, const struct access_grant *newer);
/* Returns the cluster time at which this node last accepted an old secret of the user, or 0. */
uint64_t access_old_used_ms(const struct access *access, struct user_id user);
/* OK, or UNAUTHENTICATED with one sentence in `text` (ACCESS_TEXT_BYTES). An unknown key is
 * confirmed by the caller through cluster_view_confirm when *unknown_user is set: it may be younger
 * than this view. */
#define ACCESS_TEXT_BYTES 320
MUST_USE enum status access_authenticate(struct access *access,
    const struct access_request *request, struct access_grant *out, bool *unknown_user, char *text);
MUST_USE enum status access_authenticate_classic(struct access *access,
    const struct access_classic *request, struct access_grant *out, bool *unknown_user, char *text);
/* Sets `expected` in those of up to HMAC_MANY_MAX requests that have the first one's access key.
 * Signatures are faster to compute together. It grants nothing, and skips an unknown key. */
void access_sign_ahead(struct access *access, struct access_classic *const *requests, size_t count);
/* Returns the user that the grant acts as, or NULL. On a node that asks for no credentials, a
 * request of no other user acts as the user `anonymous` of instance `default`, if that exists. */
const struct view_user *access_user(const struct access *access, const struct access_grant *grant);
/* Returns true if the grant has one of the actions, by the rules as they are now. */
bool access_allows(const struct access *access, const struct access_grant *grant, unsigned actions,
    enum access_resource resource, struct bytes name);
/* Says which right is missing, and how to get it. Precondition: access_allows() is false. */
void access_explain(const struct access *access, const struct access_grant *grant, unsigned actions,
    enum access_resource resource, struct bytes name, char *text, size_t text_bytes);
/* Checks that `topic` and `group` (either may be NULL) belong to the grant's instance, and that the
 * topic's own permission allows `action`. It does not look at access rules. */
MUST_USE enum status access_authorize(const struct access_grant *grant, enum access_use action,
    const struct view_topic *topic, const struct view_group *group);
