/* See forget.h. */
#include "compute/forget.h"

#include "base/mem.h"
#include "compute/ownership.h"

#define LOOK_MS   600000u
#define GONE_MAX  256u /* at a time */
#define FORGET_MS 20u  /* each is looked for in all queues: the node does other work in between */

struct gone {
    struct topic_id topic;
    struct group_id group; /* one of both is 0 */
};

struct forget {
    struct compute_node *node; /* borrowed */
    struct env_timer timer;
    struct cluster_view_confirm confirm;
    struct gone list[GONE_MAX];
    uint32_t count;
    uint32_t next; /* to be forgotten, once the leader has said so */
    bool is_asking, is_stopped;
};

static bool is_there(struct cluster_view *view, struct topic_id topic, struct group_id group)
{
    if (topic_is_half(topic))
        topic = topic_of_half(topic);
    return topic.value != 0 ? cluster_view_topic_by_id(view, topic) != NULL
                            : cluster_view_group_by_id(view, group) != NULL;
}

static bool is_listed(const struct forget *forget, struct topic_id topic, struct group_id group)
{
    for (uint32_t i = 0; i < forget->count; i++) {
        const struct gone *gone = &forget->list[i];

        if (gone->topic.value == topic.value && gone->group.value == group.value)
            return true;
    }
    return false;
}

static void look(struct topic_id topic, struct group_id group, void *context)
{
    struct forget *forget = (struct forget *)context;

    if (forget->count < GONE_MAX && !is_there(forget->node->view, topic, group) &&
        !is_listed(forget, topic, group))
        forget->list[forget->count++] = (struct gone){ topic, group };
}

static void look_at_shard(struct shard *shard, void *context)
{
    shard_each_known(shard, look, context);
}

static void forget_in_shard(struct shard *shard, void *context)
{
    const struct gone *gone = (const struct gone *)context;

    shard_forget(shard, gone->topic, gone->group);
}

static void look_at_shards(struct forget *forget)
{
    forget->count = forget->next = 0;
    ownership_each_serving(forget->node->ownership, look_at_shard, forget);
}

static void on_time(struct env_timer *timer);

static void forget_next(struct env_timer *timer)
{
    struct forget *forget = CONTAINER_OF(timer, struct forget, timer);
    struct compute_node *node = forget->node;

    if (forget->next == forget->count) {
        look_at_shards(forget); /* there may be more than fit */
        env_timer_after_ms(node->env, &forget->timer, LOOK_MS, on_time);
        return;
    }
    struct gone *gone = &forget->list[forget->next++];
    if (!is_there(node->view, gone->topic, gone->group))
        ownership_each_serving(node->ownership, forget_in_shard, gone);
    env_timer_after_ms(node->env, &forget->timer, FORGET_MS, forget_next);
}

static void on_confirmed(struct cluster_view_confirm *confirm)
{
    struct forget *forget = (struct forget *)confirm->context;

    forget->is_asking = false;
    if (confirm->status == STATUS_OK && !forget->is_stopped)
        env_timer_after_ms(forget->node->env, &forget->timer, FORGET_MS, forget_next);
}

static void on_time(struct env_timer *timer)
{
    struct forget *forget = CONTAINER_OF(timer, struct forget, timer);
    struct compute_node *node = forget->node;

    env_timer_after_ms(node->env, &forget->timer, LOOK_MS, on_time);
    if (forget->is_asking || !cluster_view_is_ready(node->view))
        return;
    if (forget->count == 0) {
        look_at_shards(forget);
        return;
    }
    forget->is_asking = true;
    forget->confirm = (struct cluster_view_confirm){ .done = on_confirmed, .context = forget };
    cluster_view_confirm_submit(node->view, &forget->confirm);
}

struct search {
    struct cluster_view *view;
    bool is_found;
};

static void search_visit(struct topic_id topic, struct group_id group, void *context)
{
    struct search *search = (struct search *)context;

    search->is_found = search->is_found || !is_there(search->view, topic, group);
}

bool forget_is_due(struct forget *forget, struct shard *shard)
{
    struct search search = { .view = forget->node->view };

    shard_each_known(shard, search_visit, &search);
    return search.is_found;
}

struct forget *forget_create(struct compute_node *node)
{
    struct forget *forget = (struct forget *)mem_alloc(node->env->mem, sizeof(*forget));

    forget->node = node;
    env_timer_after_ms(node->env, &forget->timer, LOOK_MS, on_time);
    return forget;
}

void forget_stop(struct forget *forget)
{
    forget->is_stopped = true;
    env_timer_stop(forget->node->env, &forget->timer);
}

void forget_destroy(struct forget *forget)
{
    mem_free(forget->node->env->mem, forget);
}
