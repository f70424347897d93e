/* See forget.h. */
#include "compute/forget.h"

#include "base/mem.h"

#define LOOK_MS   600000u
#define SOON_MS   1000u
#define GONE_MAX  256u /* at a time */
#define FORGET_MS 20u  /* each is looked for in all queues: the node does other work in between */

struct gone {
    struct topic_id topic;
    struct group_id group; /* one of both is 0 */
};

/* Goes round: look, wait, ask the leader, forget each that is still unknown. */
struct pass {
    struct forget_options options;
    bool is_quick;             /* only for ids that the instance's row proves to be deleted */
    bool is_running;           /* the quick pass ends with a look that finds nothing */
    struct env_timer timer;
    struct cluster_view_confirm confirm;
    const struct view_instance *instance; /* of the shard that is being looked at */
    struct gone list[GONE_MAX];
    uint32_t count;
    uint32_t next; /* to be forgotten, once the leader has said so */
    bool is_asking, is_stopped;
};

struct forget {
    struct forget_options options;
    struct pass slow, quick;
};

static bool is_there(struct cluster_view *view, struct topic_id topic, struct group_id group)
{
    if (topic_is_half(topic))
        topic = topic_of_half(topic);
    if (topic_is_retry(topic))
        return cluster_view_group_by_id(view, topic_owner_group(topic)) != NULL;
    return topic.value != 0 ? cluster_view_topic_by_id(view, topic) != NULL
                            : cluster_view_group_by_id(view, group) != NULL;
}

/* Ids only rise, so this one was made before something that the view has seen deleted. */
static bool is_old(
    const struct view_instance *instance, struct topic_id topic, struct group_id group)
{
    if (topic_owner_group(topic).value != 0)
        return topic_owner_group(topic).value <= instance->deleted_group_max;
    return topic.value != 0 ? topic_of_half(topic).value <= instance->deleted_topic_max
                            : group.value <= instance->deleted_group_max;
}

static bool is_listed(const struct pass *pass, struct topic_id topic, struct group_id group)
{
    for (uint32_t i = 0; i < pass->count; i++) {
        const struct gone *gone = &pass->list[i];

        if (gone->topic.value == topic.value && gone->group.value == group.value)
            return true;
    }
    return false;
}

static void look(struct topic_id topic, struct group_id group, void *context)
{
    struct pass *pass = (struct pass *)context;

    if (pass->count < GONE_MAX && (!pass->is_quick || is_old(pass->instance, topic, group)) &&
        !is_there(pass->options.view, topic, group) && !is_listed(pass, topic, group))
        pass->list[pass->count++] = (struct gone){ topic, group };
}

static void look_at_shard(const struct view_shard *view, void *context)
{
    struct pass *pass = (struct pass *)context;
    struct shard *shard = ownership_serving(pass->options.ownership, view->row.id);

    pass->instance =
        shard == NULL ? NULL : cluster_view_instance(pass->options.view, view->row.instance);
    if (pass->instance != NULL && (!pass->is_quick || pass->instance->deleted_topic_max != 0 ||
                                      pass->instance->deleted_group_max != 0))
        shard_each_known(shard, look, pass);
}

static void forget_in_shard(struct shard *shard, void *context)
{
    const struct gone *gone = (const struct gone *)context;

    shard_forget(shard, gone->topic, gone->group);
}

static void on_time(struct env_timer *timer);

static void go_on_later(struct pass *pass)
{
    env_timer_after_ms(
        pass->options.env, &pass->timer, pass->is_quick ? SOON_MS : LOOK_MS, on_time);
}

static void look_at_shards(struct pass *pass)
{
    pass->count = pass->next = 0;
    cluster_view_shards_desired_at(
        pass->options.view, pass->options.self->uuid, look_at_shard, pass);
    pass->is_running = !pass->is_quick || pass->count > 0;
    if (pass->is_running)
        go_on_later(pass);
}

static void forget_next(struct env_timer *timer)
{
    struct pass *pass = CONTAINER_OF(timer, struct pass, timer);
    const struct forget_options *options = &pass->options;

    if (pass->next == pass->count) {
        look_at_shards(pass); /* there may be more than fit */
        return;
    }
    struct gone *gone = &pass->list[pass->next++];
    if (!is_there(options->view, gone->topic, gone->group))
        ownership_each_serving(options->ownership, forget_in_shard, gone);
    env_timer_after_ms(options->env, &pass->timer, FORGET_MS, forget_next);
}

static void on_confirmed(struct cluster_view_confirm *confirm)
{
    struct pass *pass = (struct pass *)confirm->context;

    pass->is_asking = false;
    if (confirm->status == STATUS_OK && !pass->is_stopped)
        env_timer_after_ms(pass->options.env, &pass->timer, FORGET_MS, forget_next);
}

static void on_time(struct env_timer *timer)
{
    struct pass *pass = CONTAINER_OF(timer, struct pass, timer);
    bool may_act = !pass->is_asking && cluster_view_is_ready(pass->options.view);

    if (may_act && pass->count == 0) {
        look_at_shards(pass);
        return;
    }
    go_on_later(pass);
    if (!may_act)
        return;
    pass->is_asking = true;
    pass->confirm = (struct cluster_view_confirm){ .done = on_confirmed, .context = pass };
    cluster_view_confirm_submit(pass->options.view, &pass->confirm);
}

void forget_soon(struct forget *forget)
{
    if (forget->quick.is_running || forget->quick.is_stopped)
        return;
    forget->quick.is_running = true;
    go_on_later(&forget->quick);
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

bool forget_is_due(struct cluster_view *view, struct shard *shard)
{
    struct search search = { .view = view };

    shard_each_known(shard, search_visit, &search);
    return search.is_found;
}

struct forget *forget_create(const struct forget_options *options)
{
    struct forget *forget = (struct forget *)mem_alloc(options->env->mem, sizeof(*forget));

    forget->options = forget->slow.options = forget->quick.options = *options;
    forget->quick.is_quick = true;
    go_on_later(&forget->slow);
    return forget;
}

void forget_stop(struct forget *forget)
{
    forget->slow.is_stopped = forget->quick.is_stopped = true;
    env_timer_stop(forget->options.env, &forget->slow.timer);
    env_timer_stop(forget->options.env, &forget->quick.timer);
}

void forget_destroy(struct forget *forget)
{
    mem_free(forget->options.env->mem, forget);
}
