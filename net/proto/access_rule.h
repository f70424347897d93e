/* Access rules: their layout, their text, and the decision. Compute nodes, the metadata service and
 * tidectl all decide with this code.
 *
 * A user without an allow rule has `pub`, `sub` and `get` on everything in its instance, and an
 * admin user also has `create` and `update`. The first allow rule makes the user restricted: from
 * then on, only rules give rights. A role replaces all that: an owner has every action, and a
 * viewer only `get`. A deny rule always wins.
 *
 * A user's row has a list of networks and a list of rules:
 *
 *   network := address[16] bit_count:u8          (struct network, without host bits)
 *   rule    := flags:u8 actions:u8 pattern_bytes:u8 network_count:u8 pattern network*
 *   flags   := 1 deny | 2 group
 *
 * A pattern is a name, or a prefix and `*`. */
#pragma once

#include "net/proto/networks.h"

enum access_action {
    ACCESS_PUB = 1,
    ACCESS_SUB = 2,
    ACCESS_GET = 4,
    ACCESS_CREATE = 8,
    ACCESS_UPDATE = 16,
    ACCESS_DELETE = 32
};
#define ACCESS_ALL 63u
/* The rights of every user that is not restricted. One of them lets a user see a name in a list. */
#define ACCESS_USE ((unsigned)(ACCESS_PUB | ACCESS_SUB | ACCESS_GET))

enum access_resource { ACCESS_TOPIC, ACCESS_GROUP };

/* A user's role in its instance. The numbers are stored. */
enum access_role { ACCESS_ROLE_NONE, ACCESS_ROLE_VIEWER, ACCESS_ROLE_OWNER };

/* What the command USER_ACCESS does. The numbers are stored. */
enum access_change {
    ACCESS_CHANGE_GRANT = 1, /* adds the rules in its row */
    /* Takes each such rule's actions from the rules with the same pattern (access_revoke.h). */
    ACCESS_CHANGE_REVOKE,
    ACCESS_CHANGE_NETWORKS, /* replaces the user's networks with those in its row */
    /* Replaces all of the user's rules with those in its row, in one step. The command's `epoch` is
     * checksum_xxh3() of the rules that the caller has seen. */
    ACCESS_CHANGE_REPLACE,
};

#define ACCESS_PATTERN_BYTES_MAX 255u
#define ACCESS_NETWORKS_MAX      30u /* of a user, and of a rule */
#define ACCESS_RULE_BYTES_MAX                                                                      \
    (4 + ACCESS_PATTERN_BYTES_MAX + ACCESS_NETWORKS_MAX * sizeof(struct network))
#define ACCESS_ACTIONS_TEXT_BYTES  40
#define ACCESS_NETWORKS_TEXT_BYTES ((size_t)ACCESS_NETWORKS_MAX * NETWORK_TEXT_BYTES)
#define ACCESS_RULE_TEXT_BYTES     (ACCESS_PATTERN_BYTES_MAX + 96 + ACCESS_NETWORKS_TEXT_BYTES)
#define ACCESS_CHANGE_TEXT_BYTES   (2 * ACCESS_RULE_TEXT_BYTES)

/* The address of a client. All zeros: the address is not known, and is in no network. */
struct access_source {
    uint8_t address[16];
    bool is_known;
};

struct access_rule {
    enum access_resource resource;
    unsigned actions;
    bool is_deny;
    struct bytes pattern;
    struct bytes networks; /* empty: the rule holds for every source */
};

/* What a user's row says about its rights. */
struct access_policy {
    struct bytes rules;
    bool is_restricted, is_admin;
    uint8_t role; /* enum access_role */
};

/* The policy of a struct meta_user, or of a struct with the same members. */
#define ACCESS_POLICY_OF(user)                                                                     \
    ((struct access_policy){ (user)->rules, (user)->is_restricted, (user)->is_admin, (user)->role })

struct access_question {
    unsigned actions; /* any one of them suffices */
    enum access_resource resource;
    struct bytes name;
    struct access_source source;
};

/* ---- sources and networks -------------------------------------------------------------------- */

/* `host` is an IP address without brackets or port. Any other text gives an unknown source. */
void access_source_parse(const char *host, struct access_source *out);
/* Parses "10.0.0.0/8,fc00::/7" or "none". `out` borrows from `memory`. */
MUST_USE enum status access_networks_parse(
    const char *text, struct networks *memory, struct bytes *out);
bool access_networks_are_valid(struct bytes networks);
/* Returns the first network of `networks` and removes it, or returns NULL at the end. */
const struct network *access_networks_next(struct bytes *networks);
/* Returns a network that is in both lists, or NULL. */
const struct network *access_networks_common(struct bytes a, struct bytes b);
void access_networks_format(struct bytes networks, char out[ACCESS_NETWORKS_TEXT_BYTES]);

/* ---- rules ----------------------------------------------------------------------------------- */

/* Parses "pub,sub" or "all". */
MUST_USE enum status access_actions_parse(const char *text, unsigned *out);
void access_actions_format(unsigned actions, char out[ACCESS_ACTIONS_TEXT_BYTES]);
const char *access_resource_name(enum access_resource resource);
const char *access_role_name(enum access_role role); /* NULL for NONE */
enum access_role access_role_of(struct bytes name);  /* NONE for any other text */
/* Returns NULL if the pattern is valid, or a sentence that says why it is not. */
const char *access_pattern_fault(enum access_resource resource, struct bytes pattern);
/* Returns the size. Precondition: the pattern and the networks are within their limits. */
size_t access_rule_encode(const struct access_rule *rule, uint8_t out[ACCESS_RULE_BYTES_MAX]);
/* Takes the first rule off `rules`. Returns false at the end, or if the rule is cut off. */
bool access_rule_next(struct bytes *rules, struct access_rule *out);
bool access_rules_are_valid(struct bytes rules);
/* For example "allow pub,sub on topic orders* from 10.0.0.0/8". */
void access_rule_format(const struct access_rule *rule, char out[ACCESS_RULE_TEXT_BYTES]);
/* Describes a grant or a revocation of these rules. */
void access_change_format(
    enum access_change change, struct bytes rules, char out[ACCESS_CHANGE_TEXT_BYTES]);

/* ---- the decision ---------------------------------------------------------------------------- */

/* Turns a question about a group's retry or dead-letter topic into one about the group. Consumers
 * send to those topics, so `pub` becomes `sub`. */
void access_question_resolve(struct access_question *question);
/* Returns true if the rule is about the question's name and source, whatever its actions are.
 * Precondition: the question is resolved. */
bool access_rule_matches(const struct access_rule *rule, const struct access_question *question);
bool access_policy_allows(const struct access_policy *policy, struct access_question question);
/* Returns true if no rule hides anything of the instance from the user. */
bool access_policy_sees_all(const struct access_policy *policy);
/* Says which right is missing, and which command gives it. Precondition: the policy refuses. */
void access_policy_explain(const struct access_policy *policy, struct access_question question,
    const char *user, const char *instance, char *text, size_t text_bytes);
