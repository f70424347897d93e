/* Shows the results of `mirror plan`, `status` and `switch` to people. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "net/proto/mirror_state.h"
#include "tools/admin/admin_text.h"
#include "tools/mirror/verbs/mirror_result.h"
#include "tools/tidectl/cmd/mirror/cmd_mirror.h"
#include "tools/tidectl/cmd/tenants/cmd_group.h"

#define NAMES_SHOWN 3u

/* Prints one line, which may quote text from a source and is therefore escaped. */
PRINTF_LIKE(1, 2) static void line_print(const char *format, ...)
{
    char line[MIRROR_RESULT_LINE_BYTES], shown[MIRROR_RESULT_LINE_BYTES];
    va_list values;

    va_start(values, format);
    (void)vsnprintf(line, sizeof(line), format, values);
    va_end(values);
    admin_text_escape(line, false, shown, sizeof(shown));
    printf("%s\n", shown);
}

static void table_print(
    struct admin *admin, const struct tool_column *columns, const struct json_value *rows)
{
    if (json_count(rows) == 0)
        return;
    printf("\n");
    tool_print_table(admin, columns, rows);
}

/* Prints "KIND NAME: WHY (hint: HINT)" for each row that has a member "why". */
static void problems_print(const struct json_value *rows, const char *kind)
{
    bool is_first = true;

    for (size_t i = 0; i < json_count(rows); i++) {
        const struct json_value *row = json_at(rows, i);
        const char *why = json_get_text(row, "why", NULL), *hint = json_get_text(row, "hint", NULL);

        if (why == NULL)
            continue;
        if (is_first)
            printf("\n");
        is_first = false;
        line_print("%s %s: %s%s%s%s", kind, json_get_text(row, kind, "?"), why,
            hint != NULL ? " (hint: " : "", hint != NULL ? hint : "", hint != NULL ? ")" : "");
    }
}

static void cell_names(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *names = json_get(row, key);
    char text[(NAMES_SHOWN + 1) * (NAME_BYTES_MAX + 2)] = "";
    size_t count = json_count(names), used = 0;

    for (size_t i = 0; i < u64_min(count, NAMES_SHOWN); i++, used = strlen(text))
        (void)text_format(text + used, sizeof(text) - used, "%s%s", i == 0 ? "" : ", ",
            json_at_text(names, i, "?"));
    if (count > NAMES_SHOWN)
        (void)text_format(text + used, sizeof(text) - used, " and %zu more", count - NAMES_SHOWN);
    tool_table_cell(table, "%s", text);
}

static void cell_amount(struct tool_table *table, const struct json_value *row, const char *key)
{
    if (json_is_nothing(json_get(row, key)))
        tool_table_cell(table, "unknown");
    else
        tool_table_cell(table, "%" PRIu64, json_get_u64(row, key, 0));
}

static void cell_lag(struct tool_table *table, const struct json_value *row, const char *key)
{
    if (json_is_nothing(json_get(row, key)) &&
        strcmp(json_get_text(row, "mirror", ""), "switched") != 0)
        tool_table_cell(table, "unknown");
    else
        cmd_group_cell_age(table, row, key);
}

/* Prints "SUBJECT: WHY (hint: HINT)". */
static void subject_print(const struct json_value *row)
{
    const char *hint = json_get_text(row, "hint", NULL);

    line_print("%s: %s%s%s%s", json_get_text(row, "subject", "?"), json_get_text(row, "why", ""),
        hint != NULL ? " (hint: " : "", hint != NULL ? hint : "", hint != NULL ? ")" : "");
}

/* Prints the "gaps" and the "remarks" of a result. */
static void gaps_print(const struct json_value *result)
{
    static const char *const keys[] = { "gaps", "remarks" };

    for (size_t k = 0; k < ARRAY_COUNT(keys); k++) {
        const struct json_value *rows = json_get(result, keys[k]);

        if (json_count(rows) > 0)
            printf("\n%s:\n", k == 0 ? "Not copied" : "Remarks");
        for (size_t i = 0; i < json_count(rows); i++) {
            const struct json_value *row = json_at(rows, i);
            const char *since = json_get_text(row, "since", NULL);
            uint64_t left_count = json_get_u64(row, "left", 0);
            char amount[64] = "an unknown amount is";

            if (left_count > 0)
                (void)text_format(amount, sizeof(amount), "at least %" PRIu64 " message%s",
                    left_count, left_count == 1 ? " is" : "s are");
            subject_print(row);
            if (k == 0 &&
                mirror_state_has_amount(bytes_from_text(json_get_text(row, "subject", ""))))
                line_print("  %s missing%s%s", amount, since != NULL ? "; known since " : "",
                    since != NULL ? since : "");
        }
    }
}

/* ---- plan ------------------------------------------------------------------------------------ */

void mirror_print_plan(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *plan)
{
    static const struct tool_column topic_columns[] = { { "TOPIC", "topic", NULL },
        { "ACTION", "action", NULL }, { "TYPE", "type", NULL }, { "QUEUES", "queues", NULL },
        { "MESSAGES", "sourceMessages", NULL }, { "TO COPY", "messages", NULL },
        { "SIZE TO COPY", "bytes", tool_cell_size }, { 0 } };
    static const struct tool_column group_columns[] = { { "GROUP", "group", NULL },
        { "ACTION", "action", NULL }, { "MEMBERS", "members", NULL }, { "LAG", "lag", NULL },
        { "DEAD LETTERS", "deadLetters", NULL }, { "RETRIES", "retries", NULL },
        { "TOPICS", "topics", cell_names }, { 0 } };
    static const struct tool_column client_columns[] = { { "CLIENT", "clientId", NULL },
        { "KIND", "kind", NULL }, { "GROUP", "group", NULL }, { "ADDRESS", "address", NULL },
        { "LANGUAGE", "language", NULL }, { "VERSION", "version", NULL }, { 0 } };
    const struct json_value *source = json_get(plan, "source"), *notes = json_get(plan, "notes");
    uint64_t count = json_get_u64(plan, "messages", 0), refused = json_get_u64(plan, "refused", 0);
    char size[MIRROR_RESULT_SIZE_BYTES];

    line_print("mirror of %s (%s) into instance %s", json_get_text(source, "identity", "?"),
        json_get_text(source, "version", "unknown version"), json_get_text(plan, "instance", ""));
    table_print(admin, topic_columns, json_get(plan, "topics"));
    table_print(admin, group_columns, json_get(plan, "groups"));
    table_print(admin, client_columns, json_get(plan, "clients"));
    if (json_count(json_get(plan, "clients")) == 0)
        printf("\nThe source lists no connected client.\n");
    problems_print(json_get(plan, "topics"), "topic");
    problems_print(json_get(plan, "groups"), "group");
    if (json_count(notes) > 0)
        printf("\nBefore you begin:\n");
    for (size_t i = 0; i < json_count(notes); i++)
        line_print("- %s: %s", json_get_text(json_at(notes, i), "subject", "source"),
            json_get_text(json_at(notes, i), "text", ""));
    printf("\nThe mirror would copy %" PRIu64 " message%s, about %s. Nothing was changed.\n", count,
        mirror_result_plural(count), mirror_result_size(json_get_u64(plan, "bytes", 0), size));
    if (refused > 0)
        printf("It would leave out the %" PRIu64 " refused %s above.\n", refused,
            refused == 1 ? "entry" : "entries");
    line_print("Next: %s", json_get_text(plan, "next", ""));
}

/* ---- status ---------------------------------------------------------------------------------- */

/* A live topic has a range that is not copied yet in each queue, so those get one line together. */
static void topic_explain(const struct json_value *topic)
{
    const struct json_value *queues = json_get(topic, "queues");
    const char *name = json_get_text(topic, "topic", "?");
    uint64_t counts[ARRAY_COUNT(mirror_verify_reasons)] = { 0 };

    for (size_t i = 0; i < json_count(queues); i++) {
        const struct json_value *queue = json_at(queues, i), *gaps = json_get(queue, "uncompared");
        uint64_t number = json_get_u64(queue, "queue", 0);

        if (json_get_text(queue, "why", NULL) != NULL)
            line_print(
                "topic %s, queue %" PRIu64 ": %s", name, number, json_get_text(queue, "why", ""));
        for (size_t k = 0; k < json_count(gaps); k++) {
            const struct json_value *gap = json_at(gaps, k);
            uint64_t first = json_get_u64(gap, "first", 0), end = json_get_u64(gap, "end", 0);
            size_t reason = 0;

            while (reason + 1 < ARRAY_COUNT(mirror_verify_reasons) &&
                   strcmp(mirror_verify_reasons[reason][0], json_get_text(gap, "reason", "")) != 0)
                reason++;
            if (reason < MIRROR_COMPARE_ACCEPTED_LOSS)
                counts[reason] += end - first;
            else
                line_print("topic %s, queue %" PRIu64 ": source offsets %" PRIu64 " to %" PRIu64
                           " were not compared, because %s",
                    name, number, first, end - 1, mirror_verify_reasons[reason][1]);
        }
    }
    for (size_t i = 0; i < ARRAY_COUNT(counts); i++) {
        if (counts[i] > 0)
            line_print("topic %s: %" PRIu64 " of its messages %s not compared, because %s", name,
                counts[i], counts[i] == 1 ? "was" : "were", mirror_verify_reasons[i][1]);
    }
}

static void verify_print(struct admin *admin, const struct json_value *verify)
{
    static const struct tool_column columns[] = { { "VERIFIED TOPIC", "topic", NULL },
        { "RESULT", "result", NULL }, { "COMPARED", "compared", NULL },
        { "DIFFERENT", "different", NULL }, { "NOT COMPARED", "uncompared", NULL },
        { "SOURCE CHECKSUM", "sourceChecksum", NULL },
        { "TARGET CHECKSUM", "targetChecksum", NULL }, { 0 } };
    const struct json_value *topics = json_get(verify, "topics");
    const struct json_value *missing = json_get(verify, "missing");
    uint64_t compared_count = json_get_u64(verify, "compared", 0);
    uint64_t uncompared_count = json_get_u64(verify, "uncompared", 0);

    table_print(admin, columns, topics);
    printf("\n");
    for (size_t i = 0; i < json_count(topics); i++)
        topic_explain(json_at(topics, i));
    for (size_t i = 0; i < json_count(missing); i++)
        subject_print(json_at(missing, i));
    if (json_get_u64(verify, "different", 0) > 0)
        printf("The copy differs from the source. Check whether the source has lost messages or "
               "was replaced.\nTo copy a topic again, delete it here and start the mirror.\n");
    else
        printf("%" PRIu64 " message%s compared, and none differs%s.%s\n", compared_count,
            compared_count == 1 ? " was" : "s were",
            json_count(missing) > 0                 ? ", but the copy is incomplete"
            : json_get_bool(verify, "equal", false) ? ""
                                                    : ", but the comparison is incomplete",
            uncompared_count > 0 ? " -o json lists the offsets that were not compared." : "");
}

static void drained_print(const struct json_value *drained)
{
    const struct json_value *reasons = json_get(drained, "reasons");
    const struct json_value *brokers = json_get(drained, "brokers");

    for (size_t i = 0; i < json_count(reasons); i++) {
        const struct json_value *reason = json_at(reasons, i);

        line_print("- %s %s: %s%s", json_get_text(reason, "code", ""),
            json_get_text(reason, "subject", ""), json_get_text(reason, "text", ""),
            json_get_bool(reason, "ignored", false) ? " (ignored)" : "");
    }
    if (!json_get_bool(drained, "isDrained", false)) {
        printf("The source is not drained. Do not switch it off.\n");
        return;
    }
    printf("The source is drained. These brokers were checked, and can be switched off:\n");
    for (size_t i = 0; i < json_count(brokers); i++)
        line_print("  %s", json_at_text(brokers, i, "?"));
    if (!json_get_bool(drained, "listsAllClients", false))
        printf("They cannot list all clients. No message arrived for %u s, but check yourself that "
               "no idle producer is left.\n",
            MIRROR_DRAINED_LONG_WATCH_MS / 1000);
}

static void cell_side(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *side = json_get(row, key);
    uint64_t copied_count = json_get_u64(side, "copied", 0);
    uint64_t left_count = json_get_u64(side, "left", 0);
    uint64_t skipped_count = json_get_u64(side, "skipped", 0);

    if (json_is_nothing(json_get(side, "left")))
        tool_table_cell(table, "%" PRIu64 " copied, unknown left%s%.0" PRIu64 "%s", copied_count,
            skipped_count > 0 ? ", " : "", skipped_count, skipped_count > 0 ? " lost" : "");
    else if (copied_count + left_count + skipped_count == 0)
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
    const struct json_value *verify = json_get(status, "verify");
    uint64_t left_count = json_get_u64(status, "left", 0);
    bool is_running = json_count(json_get(status, "runners")) > 0;

    printf("\n");
    if (left_count > 0)
        printf(
            "%" PRIu64 " message%s left to copy.\n", left_count, left_count == 1 ? " is" : "s are");
    else if (json_is_nothing(json_get(status, "left")))
        printf("It is not known what is left to copy.\n");
    /* Only a running mirror or a verification notices the changes outside the queues. */
    else if (json_get_bool(status, "caughtUp", false) &&
             (verify != NULL ? json_count(json_get(verify, "missing")) > 0 : !is_running))
        printf("The queues have caught up, but %s.\n",
            verify != NULL ? "the verification below finds the copy incomplete"
                           : "waiting delayed messages and other changes may be left");
    else if (json_get_bool(status, "caughtUp", false))
        printf("%s is left to copy.\n",
            json_count(json_get(status, "gaps")) > 0 ? "No message" : "Nothing");
    else
        printf("No message is known to be left, but not every topic has caught up.\n");
    /* A mirror shows itself only on the topics that it copies, but it stores gaps without any. */
    if (!is_running && !json_is_nothing(json_get(json_at(json_get(status, "gaps"), 0), "since")) &&
        !has_row(topics, "mirror", "following") && !has_row(topics, "mirror", "switched"))
        printf("No mirror is copying a topic.\n");
    else if (!is_running)
        line_print("No mirror is running.%s%s",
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
    const char *first = json_get_text(json_at(topics, 0), "source", "its source");

    for (size_t i = 1; name == NULL && i < json_count(topics); i++) {
        if (strcmp(json_get_text(json_at(topics, i), "source", first), first) != 0)
            name = "several sources";
    }
    return name != NULL ? name : first;
}

void mirror_print_status(
    struct admin *admin, const struct admin_args *args, const struct json_value *status)
{
    static const struct tool_column topic_columns[] = { { "TOPIC", "topic", NULL },
        { "STATE", "state", NULL }, { "QUEUES", "queues", NULL }, { "COPIED", "copied", NULL },
        { "LEFT", "left", cell_amount }, { "ACCEPTED LOSS", "skipped", tool_cell_limit },
        { "LAG", "lagMs", cell_lag }, { "LAST COPIED MESSAGE", "lastMessage", NULL },
        { "RUNNER", "runner", NULL }, { 0 } };
    static const struct tool_column group_columns[] = { { "GROUP", "group", NULL },
        { "STATE", "state", NULL }, { "MEMBERS AT SOURCE", "sourceMembers", NULL },
        { "MEMBERS HERE", "members", NULL }, { "DEAD LETTERS", "deadLetters", cell_side },
        { "RETRIES", "retries", cell_side }, { "TOPICS", "topics", cell_names }, { 0 } };
    static const struct tool_column alone_columns[] = { { "GROUP", "group", NULL },
        { "DEAD LETTERS", "deadLetters", cell_side }, { "RETRIES", "retries", cell_side }, { 0 } };
    const struct json_value *source = json_get(status, "source");
    const struct json_value *topics = json_get(status, "topics");
    const char *instance = json_get_text(status, "instance", "");
    bool is_reachable = json_get_bool(source, "reachable", false);
    char words[MIRROR_FROM_WORDS_BYTES];

    if (admin_args_has(args, "drained")) {
        drained_print(json_get(status, "drained"));
        return;
    }
    if (json_count(topics) == 0) {
        line_print(is_reachable ? "The source has no matching topic for instance %s."
                                : "No matching topic of instance %s is mirrored.",
            instance);
        gaps_print(status);
        return;
    }
    line_print("mirror of %s into instance %s", source_name(status), instance);
    table_print(admin, topic_columns, topics);
    table_print(admin, is_reachable ? group_columns : alone_columns, json_get(status, "groups"));
    problems_print(json_get(status, "groups"), "group");
    gaps_print(status);
    advice_print(status, is_reachable ? mirror_from_words(args, words) : NULL);
    if (json_get(status, "verify") != NULL)
        verify_print(admin, json_get(status, "verify"));
}

/* ---- switch ---------------------------------------------------------------------------------- */

/* Returns the end of the sentence on the lag, which names what the lag does not cover. */
static const char *lag_exception(const struct json_value *report)
{
    const struct json_value *topics = json_get(report, "topics");
    bool has_gaps = json_count(json_get(report, "gaps")) > 0;

    for (size_t i = 0; i < json_count(topics); i++) {
        const struct json_value *queues = json_get(json_at(topics, i), "queues");

        for (size_t k = 0; k < json_count(queues); k++) {
            if (json_get_u64(json_at(queues, k), "skipped", 0) > 0)
                return has_gaps
                           ? ", except for the accepted losses and what is listed as not copied"
                           : ", except for the accepted losses";
        }
    }
    return has_gaps ? ", except for what is listed as not copied" : "";
}

static void lag_print(const struct json_value *report)
{
    uint64_t lag_ms = json_get_u64(report, "lagMs", 0);

    if (json_is_nothing(json_get(report, "lagMs")))
        printf("\nThe lag is unknown, so any message behind the offsets above may be missing.\n");
    else
        printf("\nThe lag is %" PRIu64
               " s: for the topics above, all that the source had stored by %s is here%s.\n",
            (lag_ms + 999) / 1000, json_get_text(report, "completeUntil", "then"),
            lag_exception(report));
}

void mirror_print_switch(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *report)
{
    static const struct tool_column columns[] = { { "QUEUE", "queue", NULL },
        { "SOURCE QUEUE", "sourceQueue", NULL }, { "LAST COPIED OFFSET", "lastOffset", NULL },
        { "STORED AT THE SOURCE", "lastTime", NULL }, { "KNOWN TO BE LEFT", "left", cell_amount },
        { "ACCEPTED LOSS", "skipped", tool_cell_limit }, { 0 } };
    const struct json_value *topics = json_get(report, "topics"), *next = json_get(report, "next");
    bool is_gone = json_get_bool(report, "sourceGone", false);

    for (size_t i = 0; i < json_count(topics); i++) {
        const struct json_value *topic = json_at(topics, i);
        const char *name = json_get_text(topic, "topic", "?");
        const char *outcome = json_get_text(topic, "outcome", "");

        if (strcmp(outcome, "refused") == 0)
            continue;
        if (is_gone && i > 0)
            printf("\n");
        if (strcmp(outcome, "would-switch") == 0)
            line_print("would be: topic %s switched", name);
        else
            line_print("topic %s %s", name,
                strcmp(outcome, "unchanged") == 0 ? "unchanged: it was switched before"
                                                  : "switched: it is open to producers");
        if (is_gone)
            tool_print_table(admin, columns, json_get(topic, "queues"));
    }
    gaps_print(report);
    if (is_gone)
        lag_print(report);
    if (json_count(next) > 0)
        printf("\nNext:\n");
    for (size_t i = 0; i < json_count(next); i++)
        line_print("%zu. %s", i + 1, json_at_text(next, i, ""));
}
