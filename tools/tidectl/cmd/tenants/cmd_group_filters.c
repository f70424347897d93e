/* tidectl group show: the topics that a group's members poll with different filters. The shards'
 * owners know them, so a member that has just gone still counts. */
#include <inttypes.h>
#include <stdio.h>

#include "net/proto/filter_live.h"
#include "tools/tidectl/cmd/tenants/cmd_group.h"

#define LINES_MAX 4096u /* different filters of all topics together; further ones are left out */

/* Each filter once, however many shards name it. Returns how many there are. */
static uint32_t collect(const struct admin_asked *asked, struct filter_live_line *lines)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < asked->count; i++) {
        struct reader in = { asked->answers[i].status == STATUS_OK ? asked->answers[i].bytes
                                                                   : BYTES_NONE };
        struct filter_live_line line;

        while (filter_live_line_next(&in, &line) == STATUS_OK) {
            uint32_t k = 0;

            while (
                k < count && (lines[k].topic.value != line.topic.value || lines[k].id != line.id))
                k++;
            if (k < count)
                lines[k].left_ms = u64_max(lines[k].left_ms, line.left_ms);
            else if (count < LINES_MAX)
                lines[count++] = line;
        }
    }
    return count;
}

/* Takes the lines of the first one's topic out of `lines`, by clearing their topic. */
static struct json_value *filters_json(struct filter_live_line *lines, uint32_t count)
{
    struct json_value *list = json_make_array();
    struct topic_id topic = lines[0].topic;

    for (uint32_t i = 0; i < count; i++) {
        if (lines[i].topic.value != topic.value)
            continue;
        struct json_value *entry = json_make_object();
        json_put_text(entry, "filterType", lines[i].is_sql ? "sql" : "tag");
        json_put_bytes(entry, "filter", lines[i].text);
        json_put_u64(entry, "liveMs", lines[i].left_ms);
        json_append(list, entry);
        lines[i].topic.value = 0;
    }
    return list;
}

void cmd_group_filters_put(struct admin_meta *meta, const struct meta_group *group,
    struct topic_id only, const char *what, struct json_value *object)
{
    const struct ask_request request = { .instance = meta->instance.id,
        .shard = ASK_EVERY_SHARD,
        .verb = ASK_GROUP_FILTERS,
        .bytes = bytes_make(&group->id, sizeof(group->id)) };
    const struct meta_row *cluster = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);
    struct admin_asked asked;

    if (cluster == NULL || cluster->cluster.format < FORMAT_MESSAGING ||
        admin_ask(meta, &request, what, &asked) != ADMIN_DONE)
        return;
    struct json_value *topics = json_make_array();
    struct filter_live_line *lines =
        (struct filter_live_line *)mem_alloc(meta->admin->mem, LINES_MAX * sizeof(*lines));
    uint32_t count = collect(&asked, lines);
    for (uint32_t i = 0; i < count; i++) {
        struct cmd_group_topic topic;

        if (lines[i].topic.value == 0 || (only.value != 0 && only.value != lines[i].topic.value) ||
            !cmd_group_topic(meta, lines[i].topic, &topic))
            continue;
        struct json_value *entry = json_make_object();
        json_put_text(entry, "topic", topic.name);
        json_put(entry, "filters", filters_json(lines + i, count - i));
        json_append(topics, entry);
    }
    json_put(object, "differingFilters", topics);
    mem_free(meta->admin->mem, lines);
    admin_ask_free(meta, &asked);
}

void cmd_group_filters_print(const struct json_value *object)
{
    const struct json_value *topics = json_get(object, "differingFilters");

    for (size_t i = 0; i < json_count(topics); i++) {
        const struct json_value *filters = json_get(json_at(topics, i), "filters");

        printf("\nThe members' filters for topic %s differ. A message waits for a member whose "
               "filter matches it:\n",
            json_get_text(json_at(topics, i), "topic", "?"));
        for (size_t k = 0; k < json_count(filters); k++) {
            const struct json_value *filter = json_at(filters, k);

            printf("  %s ", json_get_text(filter, "filterType", "?"));
            /* Clients choose this text, so it must not steer the terminal. */
            for (const char *at = json_get_text(filter, "filter", "?"); *at != 0; at++)
                putchar(*at >= ' ' && *at <= '~' ? *at : '?');
            printf(
                "  (active for another %" PRIu64 " s)\n", json_get_u64(filter, "liveMs", 0) / 1000);
        }
    }
}
