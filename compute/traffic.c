/* See traffic.h. A scrape drops the rows of what was deleted. */
#define uthash_malloc(size)    mem_alloc(mem, size)
#define uthash_free(ptr, size) mem_free(mem, ptr)
/* Ids are counted up by metadata: no client chooses them. */
#define HASH_FUNCTION(key, size, hash) ((hash) = key_hash((const struct traffic_key *)(key)))

#include "compute/traffic.h"

#include "base/hash.h"
#include "base/metrics_family.h"
#include "base/text.h"
#include "compute/compute_node.h"
#include "compute/dead_topic.h"

#define GROUP_OF_SENDS UINT64_MAX

enum traffic_figure { MESSAGES_IN, BYTES_IN, MESSAGES_OUT, BYTES_OUT };

struct traffic_key {
    uint64_t topic, group;
};

struct traffic_row {
    struct traffic_key key;
    uint64_t message_count, body_bytes;
    UT_hash_handle hh;
};

struct traffic {
    struct compute_node *node; /* borrowed */
    struct traffic_row *rows;
};

static unsigned key_hash(const struct traffic_key *key)
{
    return (unsigned)((key->topic * 0x9e3779b97f4a7c15u + key->group * 0xc2b2ae3d27d4eb4fu) >> 32);
}

static void count_at(struct traffic *traffic, struct traffic_key key,
    const struct shard_message *messages, uint32_t count)
{
    struct traffic_row *row = NULL;

    HASH_FIND(hh, traffic->rows, &key, sizeof(key), row);
    if (row == NULL) {
        struct mem *mem = traffic->node->env->mem;

        if (HASH_COUNT(traffic->rows) >= TRAFFIC_ROWS_MAX)
            return;
        row = (struct traffic_row *)mem_alloc(mem, sizeof(*row));
        row->key = key;
        HASH_ADD(hh, traffic->rows, key, sizeof(key), row);
    }
    row->message_count += count;
    for (uint32_t i = 0; i < count; i++)
        row->body_bytes += messages[i].body.size_bytes;
}

void traffic_in(struct traffic *traffic, struct topic_id topic,
    const struct shard_message *messages, uint32_t count)
{
    count_at(traffic, (struct traffic_key){ topic.value, GROUP_OF_SENDS }, messages, count);
}

void traffic_out(struct traffic *traffic, struct topic_id topic, struct group_id group,
    const struct shard_message *messages, uint32_t count)
{
    count_at(traffic, (struct traffic_key){ topic.value, group.value }, messages, count);
}

/* False: its topic or group is gone. Names have no character that a label would have to escape. */
static bool labels_of(struct compute_node *node, struct traffic_key key, char *out)
{
    const char *const types[] = { "normal", "fifo", "delay", "transaction", "lite", "priority" };
    const struct view_topic *topic =
        dead_topic_find_by_id(node->view, (struct topic_id){ key.topic });
    const struct view_group *group =
        cluster_view_group_by_id(node->view, (struct group_id){ key.group });
    const struct view_instance *instance =
        topic == NULL ? NULL : cluster_view_instance(node->view, topic->instance);
    bool is_in = key.group == GROUP_OF_SENDS;
    char cluster[TEXT_UUID_BYTES];

    if (instance == NULL || (group == NULL && !is_in && key.group != 0))
        return false;
    const char *last = group != NULL ? group->name : "";
    if (is_in && topic->type >= 1 && topic->type <= ARRAY_COUNT(types))
        last = types[topic->type - 1];
    text_hex(node->cluster.bytes, sizeof(node->cluster.bytes), false, cluster);
    const char *name = node->config->name; /* an operator's, and may have any character */
    return text_format(out, METRICS_FAMILY_LABELS_BYTES_MAX,
        "cluster=\"%s\",node_type=\"broker\",node_id=\"%.*s\",instance_id=\"%s\",topic=\"%s\",%s="
        "\"%s\"",
        cluster, (int)u64_min(strcspn(name, "\"\\\n"), NAME_BYTES_MAX), name, instance->name,
        topic->name, is_in ? "message_type" : "consumer_group", last);
}

static void row_drop(struct traffic *traffic, struct traffic_row *row)
{
    struct mem *mem = traffic->node->env->mem;

    HASH_DEL(traffic->rows, row);
    mem_free(mem, row);
}

static void collect(const struct metrics_family *family, struct metrics_page *page)
{
    struct traffic *traffic = (struct traffic *)family->context;
    bool is_in = family->index == MESSAGES_IN || family->index == BYTES_IN;
    bool is_bytes = family->index == BYTES_IN || family->index == BYTES_OUT;
    char labels[METRICS_FAMILY_LABELS_BYTES_MAX];
    struct traffic_row *row, *next;

    HASH_ITER(hh, traffic->rows, row, next)
    {
        if ((row->key.group == GROUP_OF_SENDS) != is_in)
            continue;
        if (labels_of(traffic->node, row->key, labels))
            metrics_put(page, family, labels, is_bytes ? row->body_bytes : row->message_count);
        else
            row_drop(traffic, row);
    }
}

struct traffic *traffic_create(struct compute_node *node)
{
    struct traffic *traffic = (struct traffic *)mem_alloc(node->env->mem, sizeof(*traffic));

    traffic->node = node;
#define METRIC(type, figure, text, about)                                                          \
    metrics_register_family(node->env->metrics,                                                    \
        &(struct metrics_family){ text, about, METRIC_##type, collect, traffic, figure });
#include "compute/traffic_metrics.def"
#undef METRIC
    return traffic;
}

void traffic_destroy(struct traffic *traffic)
{
    while (traffic->rows != NULL)
        row_drop(traffic, traffic->rows);
    mem_free(traffic->node->env->mem, traffic);
}
