/* The nouns' tables of commands, and what one noun's verbs need of another's. */
#pragma once

#include "tools/admin/admin_meta.h"
#include "tools/tidectl/tool.h"

extern const struct tool_command tool_cmd_hidden[]; /* what `dev up` starts */
extern const struct tool_command tool_cmd_bill[], tool_cmd_cluster[], tool_cmd_compute[],
    tool_cmd_dev[], tool_cmd_group[], tool_cmd_instance[], tool_cmd_message[], tool_cmd_meta[],
    tool_cmd_shard[], tool_cmd_storage[], tool_cmd_bucket[], tool_cmd_topic[], tool_cmd_user[],
    tool_cmd_whatif[];
extern const struct tool_command tool_cmd_apply[], tool_cmd_export[];
extern const struct tool_command tool_cmd_acl[], tool_cmd_operator[], tool_cmd_api_key[];
extern const struct tool_command tool_cmd_audit[], tool_cmd_mirror[], tool_cmd_upgrade[];
extern const struct tool_command tool_cmd_completion[], tool_cmd_context[];

/* Verbs of `cluster` that have a file of their own. */
int cmd_events(struct admin *admin, const struct admin_args *args);
int cmd_health(struct admin *admin, const struct admin_args *args);
int cmd_upgrade(struct admin *admin, const struct admin_args *args);

/* After a topic of meta->instance was deleted: prints a note if that instance is full. */
void cmd_instance_say_after_deletion(struct admin_meta *meta);
/* Asks before auto queues are turned on, if that is a risk for some topics. */
int cmd_instance_confirm_growth(
    struct admin *admin, const struct admin_args *args, const char *instance);

extern const struct admin_flag cmd_meta_recover_flags[];
int cmd_meta_recover(struct admin *admin, const struct admin_args *args);
extern const struct admin_flag cmd_meta_recover_quorum_flags[];
int cmd_meta_recover_quorum(struct admin *admin, const struct admin_args *args);

int cmd_shard_accept_loss(struct admin *admin, const struct admin_args *args);

extern const struct tool_command tool_cmd_login[], tool_cmd_token[];
extern const struct admin_flag cmd_cluster_init_flags[], cmd_cluster_adopt_flags[];
/* `args` has the flags --ttl and --uses. */
int cmd_token_create(struct admin *admin, const struct admin_args *args, const char *role);
int cmd_cluster_init(struct admin *admin, const struct admin_args *args);
int cmd_cluster_adopt_ca(struct admin *admin, const struct admin_args *args);
/* Notes on the nodes that a new cluster still needs before it takes messages. */
void cmd_cluster_say_lacks(struct admin_meta *meta);
