/* tidectl cluster events and audit list: prints the entries, and follows them with -f. */
#include <stdio.h>

#include "tools/admin/cluster/admin_events.h"
#include "tools/admin/cluster/events_text.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define FOLLOW_MS 500u

/* Prints one line for each entry, also with -o json. Releases `entries`. */
static void lines_print(struct admin *admin, struct json_value *entries)
{
    char line[EVENTS_LINE_BYTES];

    for (size_t i = 0; i < json_count(entries); i++) {
        char *json = json_print(admin->mem, json_at(entries, i), JSON_STYLE_LINE);

        events_text_line(json_at(entries, i), line);
        printf("%s\n", tool_is_json() ? json : line);
        mem_free(admin->mem, json);
    }
    json_release(entries);
}

/* Following ends at --timeout, or when the output is closed. */
int cmd_events(struct admin *admin, const struct admin_args *args)
{
    bool follows = admin_args_has(args, "follow");
    struct admin_events *reading;
    struct json_value *entries;

    ADMIN_TRY(admin_events_begin(admin, args, &reading, &entries));
    if (tool_is_json() && !follows)
        return tool_print_json(admin, entries);
    lines_print(admin, entries);
    while (follows && fflush(stdout) == 0 && admin_pause(admin, FOLLOW_MS, UINT64_MAX)) {
        int code = admin_events_next(reading, &entries);

        lines_print(admin, entries);
        ADMIN_TRY(code);
        tool_report(admin);
    }
    return ADMIN_DONE;
}

const struct tool_command tool_cmd_audit[] = {
    { &admin_audit_list, .run = cmd_events },
    { 0 },
};
