/* See arrivals.h. */
#include "compute/broker/consume/arrivals.h"

#include "base/assert.h"
#include "base/list.h"

/* Numbers of one life: a million a second for 12 days; then the next begins. */
#define LIFE_SHIFT 40

/* What was given before is not known to have arrived any more, and comes again at worst. */
static void new_life(struct arrivals *arrivals, struct env *env)
{
    arrivals->first = arrivals->next = ((env_random(env) | 1) << LIFE_SHIFT) | 1;
    arrivals->lost_count = 0;
}

void arrivals_init(struct arrivals *arrivals, struct env *env)
{
    *arrivals = (struct arrivals){ 0 };
    new_life(arrivals, env);
}

void arrivals_begin(struct arrivals *arrivals, struct env *env, struct arrival *receive)
{
    ASSERT(receive->number == 0);
    arrivals->last_ns = env_now_ns(env);
    receive->number = arrivals->next++;
    DL_APPEND(arrivals->open, receive);
}

void arrivals_move(struct arrivals *arrivals, struct arrival *from, struct arrival *to)
{
    ASSERT(to->number == 0);
    if (from->number == 0)
        return;
    to->number = from->number;
    DL_REPLACE_ELEM(arrivals->open, from, to);
    from->number = 0;
}

static bool is_of_this_life(const struct arrivals *arrivals, uint64_t number)
{
    return number >= arrivals->first && number < arrivals->next;
}

void arrivals_end(struct arrivals *arrivals, struct env *env, struct arrival *receive, bool is_lost)
{
    uint64_t number = receive->number;

    if (number == 0)
        return;
    DL_DELETE(arrivals->open, receive);
    receive->number = 0;
    if (!is_lost || !is_of_this_life(arrivals, number))
        return;
    if (arrivals->lost_count == ARRIVALS_LOST_MAX) {
        new_life(arrivals, env);
        return;
    }
    arrivals->lost[arrivals->lost_count] = number;
    arrivals->lost_ns[arrivals->lost_count++] = env_now_ns(env);
}

static void forget_lost(struct arrivals *arrivals, uint64_t before_ns)
{
    uint32_t gone = 0;

    while (gone < arrivals->lost_count && arrivals->lost_ns[gone] < before_ns)
        gone++;
    arrivals->lost_count -= gone;
    memmove(arrivals->lost, arrivals->lost + gone, arrivals->lost_count * sizeof(uint64_t));
    memmove(arrivals->lost_ns, arrivals->lost_ns + gone, arrivals->lost_count * sizeof(uint64_t));
}

bool arrivals_tell(struct arrivals *arrivals, struct env *env, struct shard_clients *out)
{
    uint64_t now_ns = env_now_ns(env), kept_ns = 2 * out->period_ms * 1000000u;
    const struct arrival *receive;

    forget_lost(arrivals, now_ns > kept_ns ? now_ns - kept_ns : 0);
    out->first = arrivals->first;
    out->next = arrivals->next;
    DL_FOREACH(arrivals->open, receive)
    {
        if (!is_of_this_life(arrivals, receive->number))
            continue;
        out->next = receive->number;
        break;
    }
    out->lost = arrivals->lost;
    out->lost_count = arrivals->lost_count;
    return arrivals->last_ns != 0 && now_ns - arrivals->last_ns < kept_ns;
}
