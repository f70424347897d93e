/* The tables and the advice of `mirror status`; see mirror_status_print.h. */
#include "tools/tidectl/cmd/mirror/mirror_status_print.h"

#include <inttypes.h>
#include <stdio.h>

#include "tools/tidectl/cmd/mirror/mirror_print.h"
#include "tools/tidectl/cmd/mirror/mirror_verify.h"
#include "tools/tidectl/cmd/tenants/cmd_group.h"

static void cell_side(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *side = json_get(row, key);
    uint64_t copied_count = json_get_u64(side, "copied", 0);
    uint64_t left_count = json_get_u64(side, "left", 0);
    uint64_t skipped_count = json_get_u64(side, "skipped", 0);

    if (copied_count + left_count + skipped_count == 0)
        tool_table_cell(table, "-");
    else
        tool_table_cell(table, "%" PRIu64 " copied%s%.0" PRIu64 "%s%s%.0" PRIu64 "%s", copied_count,
            left_count > 0 ? ", " : "", left_count, left_count > 0 ? " left" : "",
            skipped_count > 0 ? ", " : "", skipped_count, skipped_count > 0 ? " lost" : "");
}

static bool has_row(const struct json_value *rows, const char *key, const char *value)
{
    for (size_t i = 0; i < json_count(rows); i++) {
        if (strcmp(json_get_text(json_at(rows, i), key, ""), value) == 0)
            return true;
    }
    return false;
}

static void advice_print(const struct json_value *status, const char *words)
{
    const struct json_value *topics = json_get(status, "topics");
    const struct json_value *groups = json_get(status, "groups");
    uint64_t left_count = json_get_u64(status, "left", 0);
    bool is_running = json_count(json_get(status, "runners")) > 0;

    printf("\n");
    if (left_count > 0)
        printf(
            "%" PRIu64 " message%s left to copy.\n", left_count, left_count == 1 ? " is" : "s are");
    else if (json_is_nothing(json_get(status, "left")))
        printf("It is not known what is left to copy.\n");
    else if (json_get_bool(status, "caughtUp", false))
        printf("Nothing is left to copy.\n");
    else
        printf("No message is known to be left, but not every topic has caught up.\n");
    if (!is_running)
        mirror_print_line("No mirror is running.%s%s",
            words != NULL ? " To start one: tidectl mirror run" : "", words != NULL ? words : "");
    else if (has_row(topics, "state", "stopped"))
        printf("A mirror is running, but it does not copy the stopped topics. Its output says why, "
               "unless its --topic leaves them out.\n");
    if (has_row(groups, "state", "waiting"))
        printf("Do not start a waiting group here yet: its last positions have not arrived.\n");
    if (has_row(groups, "state", "at-source"))
        printf("To move a group, stop it at the source, wait until it is ready, and start it "
               "here.\n");
    else if (words != NULL && has_row(topics, "state", "caught-up") &&
             !has_row(groups, "state", "both"))
        printf(
            "No group runs at the source. `tidectl mirror switch` opens a topic to producers.\n");
    if (words == NULL)
        printf("This is what the target alone knows.%s\n",
            json_is_nothing(json_get(status, "source"))
                ? " Add the source's flags, such as --from, to see where each group runs."
                : "");
}

static const char *source_name(const struct json_value *status)
{
    const struct json_value *topics = json_get(status, "topics");
    const char *name = json_get_text(json_get(status, "source"), "identity", NULL);
    const char *first = json_get_text(json_at(topics, 0), "source", "?");

    for (size_t i = 1; name == NULL && i < json_count(topics); i++) {
        if (strcmp(json_get_text(json_at(topics, i), "source", "?"), first) != 0)
            name = "several sources";
    }
    return name != NULL ? name : first;
}

void mirror_status_print(struct admin *admin, const struct json_value *status, const char *words)
{
    static const struct tool_column topic_columns[] = { { "TOPIC", "topic", NULL },
        { "STATE", "state", NULL }, { "QUEUES", "queues", NULL }, { "COPIED", "copied", NULL },
        { "LEFT", "left", NULL }, { "ACCEPTED LOSS", "skipped", tool_cell_limit },
        { "LAG", "lagMs", cmd_group_cell_age }, { "LAST COPIED MESSAGE", "lastMessage", NULL },
        { "RUNNER", "runner", NULL }, { 0 } };
    static const struct tool_column group_columns[] = { { "GROUP", "group", NULL },
        { "STATE", "state", NULL }, { "MEMBERS AT SOURCE", "sourceMembers", NULL },
        { "MEMBERS HERE", "members", NULL }, { "DEAD LETTERS", "deadLetters", cell_side },
        { "RETRIES", "retries", cell_side }, { "TOPICS", "topics", mirror_print_cell_names },
        { 0 } };
    static const struct tool_column alone_columns[] = { { "GROUP", "group", NULL },
        { "DEAD LETTERS", "deadLetters", cell_side }, { "RETRIES", "retries", cell_side }, { 0 } };
    const struct json_value *source = json_get(status, "source");
    const struct json_value *topics = json_get(status, "topics");
    const char *instance = json_get_text(status, "instance", "");
    bool is_reachable = json_get_bool(source, "reachable", false);

    if (json_count(topics) == 0) {
        mirror_print_line(is_reachable ? "The source has no matching topic for instance %s."
                                       : "No matching topic of instance %s is mirrored.",
            instance);
        return;
    }
    mirror_print_line("mirror of %s into instance %s", source_name(status), instance);
    mirror_print_table(admin, topic_columns, topics);
    mirror_print_table(
        admin, is_reachable ? group_columns : alone_columns, json_get(status, "groups"));
    mirror_print_problems(topics, "topic");
    mirror_print_problems(json_get(status, "groups"), "group");
    advice_print(status, is_reachable ? words : NULL);
    if (json_get(status, "verify") != NULL)
        mirror_verify_print(admin, json_get(status, "verify"));
}
