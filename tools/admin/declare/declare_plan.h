/* Compares a file with an instance, and gives the commands that make the instance match it. It
 * sends nothing. What the metadata service would refuse becomes an error of the file. */
#pragma once

#include "tools/admin/admin_kind.h"
#include "tools/admin/declare/declare_file.h"

/* A phase begins when the one before has ended. In this order no user can do more in between than
 * before or after: what goes away or gets narrower is dealt with before the rules change, and what
 * is new or wider comes when they are in force. Each user's rules change in one command. The
 * instance comes first, because topics depend on its retention. */
enum declare_phase {
    DECLARE_INSTANCE,
    DECLARE_DELETE,
    DECLARE_UPDATE,
    DECLARE_RULES,
    DECLARE_ADD,
    DECLARE_PHASES
};

struct declare_step {
    enum declare_phase phase;
    enum meta_command_type type;
    struct meta_row row;
    uint64_t seen_rules;   /* of META_USER_ACCESS: the checksum of the rules that it replaces */
    uint64_t sets;         /* of META_INSTANCE_UPDATE: its META_SETS_* bits */
    uint64_t keep_ms;      /* a shorter retention or lite TTL that it sets, or 0 */
    struct topic_id topic; /* that it updates */
    size_t first_change, change_count;
    const char *note;  /* what the user should know about it; may be NULL */
    bool is_dependent; /* it is valid only after an earlier step, so a dry run cannot try it */
    bool is_done;
};

struct declare_plan {
    struct mem *mem;
    struct declare_step *steps; /* they borrow from the file and from the view's memory */
    size_t step_count, step_limit;
    struct json_value *changes; /* as `tidectl apply -o json` prints them */
    uint32_t unchanged_count;   /* of the file's topics, groups and rules */
    uint32_t deleted_topic_count, deleted_group_count, deleted_rule_count;
    uint32_t kept_count; /* of what --prune would delete */
};

/* With this kind, admin_kind_begin() selects the instance that --instance names. */
extern const struct admin_kind declare_plan_scope;

/* Opens admin->service for that instance, and checks the cluster's format. */
int declare_plan_begin(struct admin *admin, const struct admin_args *args);
/* Plans for meta->instance. Precondition: the file has no error. It may have some afterwards, and
 * then the plan must not be carried out. */
void declare_plan_make(const struct admin_meta *meta, struct declare_file *file, bool is_pruning,
    struct declare_plan *out);
void declare_plan_free(struct declare_plan *plan);
struct meta_command declare_plan_command(const struct declare_step *step);
