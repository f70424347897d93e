/* See old_secrets.h. The timer runs only while there is an old secret, or a use to tell. */
#include "compute/broker/old_secrets.h"

#include "base/assert.h"

#define TICK_MS       1000u
#define NOTE_NS       UINT64_C(5000000000)
#define NOTE_USER_MAX 64u
#define LATE_MS       60000u /* A use is told for so long after the secret's end. */

struct old_secrets {
    struct old_secrets_options options;
    struct env_timer timer;
    bool is_ticking, is_stopped, is_noting, has_work;
    uint64_t before_ms, now_ms; /* the cluster times of the last two looks */
    struct meta_client_call note;
    uint64_t pairs[NOTE_USER_MAX][2];
    uint32_t pair_count;
};

static void on_noted(struct meta_client_call *call)
{
    ((struct old_secrets *)call->context)->is_noting = false;
}

/* A failed note needs no retry, because the row still differs at the next look. */
static void visit(const struct view_user *user, void *context)
{
    struct old_secrets *self = (struct old_secrets *)context;

    if (user->old_until_ms == 0 || user->old_until_ms + LATE_MS < self->before_ms)
        return;
    self->has_work = true;
    if (user->old_until_ms > self->before_ms && user->old_until_ms <= self->now_ms)
        self->options.on_ended(user->id, self->options.context);
    uint64_t used_ms = access_old_used_ms(self->options.access, user->id);
    bool is_due = self->is_stopped || self->now_ms >= user->old_used_ms + META_OLD_SECRET_NOTE_MS;
    if (self->is_noting || !is_due || used_ms <= user->old_used_ms || used_ms < user->rotated_ms ||
        self->pair_count == NOTE_USER_MAX)
        return;
    self->pairs[self->pair_count][0] = user->id.value;
    self->pairs[self->pair_count++][1] = used_ms;
}

static void look(struct old_secrets *self)
{
    self->before_ms = self->now_ms;
    self->now_ms = cluster_view_time_ms(self->options.view);
    self->has_work = false;
    self->pair_count = 0;
    cluster_view_each_user(self->options.view, visit, self);
    if (self->pair_count == 0)
        return;
    self->is_noting = true;
    self->note = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_OLD_SECRET_NOTE,
            .payload = bytes_make(self->pairs, self->pair_count * sizeof(self->pairs[0])) },
        .deadline_ns = env_now_ns(self->options.env) + NOTE_NS,
        .done = on_noted,
        .context = self };
    meta_client_call(self->options.meta, &self->note);
}

static void on_tick(struct env_timer *timer)
{
    struct old_secrets *self = CONTAINER_OF(timer, struct old_secrets, timer);

    look(self);
    self->is_ticking = self->has_work;
    if (self->is_ticking)
        env_timer_after_ms(self->options.env, timer, TICK_MS, on_tick);
}

struct old_secrets *old_secrets_create(const struct old_secrets_options *options)
{
    struct old_secrets *self = (struct old_secrets *)mem_alloc(options->env->mem, sizeof(*self));

    self->options = *options;
    return self;
}

void old_secrets_on_user(struct old_secrets *self, struct user_id user)
{
    const struct view_user *row = cluster_view_user_by_id(self->options.view, user);

    if (row == NULL || row->old_until_ms == 0 || self->is_ticking || self->is_stopped)
        return;
    self->is_ticking = true;
    self->now_ms = cluster_view_time_ms(self->options.view);
    env_timer_after_ms(self->options.env, &self->timer, TICK_MS, on_tick);
}

void old_secrets_stop(struct old_secrets *self)
{
    self->is_stopped = true;
    env_timer_stop(self->options.env, &self->timer);
    if (self->is_ticking)
        look(self);
}

void old_secrets_destroy(struct old_secrets *self)
{
    ASSERT(!self->is_noting);
    mem_free(self->options.env->mem, self);
}
