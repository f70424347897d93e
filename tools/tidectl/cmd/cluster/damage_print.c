/* See damage_print.h. */
#include "tools/tidectl/cmd/cluster/damage_print.h"

#include <stdio.h>

#include "base/text.h"

#define NAMES_BYTES 60u /* No further name begins after so many. */

static void cell_topics(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *topics = json_get(row, key);
    char text[2 * NAMES_BYTES + NAME_BYTES_MAX] = "";
    size_t count = 0;

    for (size_t used = 0; count < json_count(topics) && used < NAMES_BYTES; count++) {
        (void)text_format(text + used, sizeof(text) - used, "%s%s", count > 0 ? ", " : "",
            json_at_text(topics, count, ""));
        used = strlen(text);
    }
    if (count < json_count(topics))
        tool_table_cell(table, "%s and %zu more (-o json)", text, json_count(topics) - count);
    else
        tool_table_cell(table, "%s", text);
}

void damage_print_table(struct admin *admin, const struct json_value *list)
{
    static const struct tool_column columns[] = { { "SHARD", "shard", NULL },
        { "SEGMENT", "segment", NULL }, { "BLOCKS", "blocks", NULL }, { "FROM", "from", NULL },
        { "TO", "to", NULL }, { "TOPICS", "topics", cell_topics },
        { "FIRST OBJECT", "object", NULL }, { "CAUSE", "cause", NULL }, { 0 } };

    if (json_count(list) == 0)
        return;
    printf("\nThese segments have missing or damaged objects in the bucket:\n");
    tool_print_table(admin, columns, list);
    printf("The blocks may hold messages of these topics, dead letters and retries.\n");
}
