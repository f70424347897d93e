/* Interests of parked polls, wherever their shards are. One is in forwarder->interests from add to
 * ready or remove, in one of the states below; LOST ones are placed again by a timer, so that a
 * shard that moves, or a node that goes, costs a moment and no poll. An owner refuses more than it
 * has space for: such an interest is ready after a while, and its poll asks for messages
 * instead. */
#include "base/assert.h"
#include "base/list.h"
#include "compute/compute_node.h"
#include "compute/router/forward_codec.h"
#include "compute/router/forward_private.h"
#include "compute/router/router.h"
#include "net/rpc_peers.h"

#define FORWARD_REFUSED_MS     5000 /* to twice as long */
#define FORWARD_INTEREST_BYTES 4096

enum interest_state { INTEREST_LOST, INTEREST_LOCAL, INTEREST_REMOTE, INTEREST_REFUSED };

static void interest_lose(struct forward_interest *interest)
{
    interest->state = INTEREST_LOST;
    forward_look_later(interest->forwarder);
}

static void interest_fire(struct forward_interest *interest)
{
    DL_DELETE(interest->forwarder->interests, interest);
    interest->forwarder = NULL;
    interest->ready(interest);
}

static void interest_on_ready(struct shard_interest *at)
{
    interest_fire(CONTAINER_OF(at, struct forward_interest, at));
}

static void interest_on_refused(struct env_timer *timer)
{
    struct forward_interest *interest = CONTAINER_OF(timer, struct forward_interest, timer);

    interest->is_refused = true;
    interest_fire(interest);
}

static void interest_on_answer(struct rpc_call *rpc)
{
    struct forward_interest *interest = CONTAINER_OF(rpc, struct forward_interest, rpc);

    if (rpc->status == STATUS_OK) {
        interest_fire(interest);
    } else if (rpc->status == STATUS_OVERLOAD) {
        interest->state = INTEREST_REFUSED;
        /* After a shard has moved they are refused together, and are not to come back so. */
        env_timer_after_ms(interest->forwarder->env, &interest->timer,
            FORWARD_REFUSED_MS + env_random(interest->forwarder->env) % FORWARD_REFUSED_MS,
            interest_on_refused);
    } else {
        interest_lose(interest);
    }
}

static void interest_ask(struct forward_interest *interest)
{
    struct forwarder *forwarder = interest->forwarder;
    size_t size_bytes = forward_codec_interest_bytes(&interest->at);
    uint8_t small[FORWARD_INTEREST_BYTES];
    uint8_t *buffer = size_bytes <= sizeof(small)
                          ? small
                          : (uint8_t *)mem_realloc(forwarder->env->mem, NULL, size_bytes);
    struct writer out = writer_make(buffer, size_bytes);

    forward_codec_interest_encode(&out, interest->shard, &interest->at);
    ASSERT(!out.failed);
    interest->rpc = (struct rpc_call){
        .method = FORWARD_INTEREST, .payload = writer_slice(&out), .done = interest_on_answer
    };
    rpc_peers_call(forwarder->peers, interest->node, &interest->rpc);
    if (buffer != small)
        mem_free(forwarder->env->mem, buffer);
}

static void interest_place(struct forward_interest *interest)
{
    struct router_target target = router_find(interest->forwarder->node, interest->shard);

    switch (target.place) {
    case ROUTER_NOWHERE:
        interest_lose(interest);
        return;
    case ROUTER_HERE:
        interest->state = INTEREST_LOCAL;
        interest->at.ready = interest_on_ready;
        shard_interest_add(target.shard, &interest->at);
        return;
    case ROUTER_THERE:
        interest->state = INTEREST_REMOTE;
        interest->node = target.node;
        interest_ask(interest);
        return;
    }
}

void forward_interest_add(struct forwarder *forwarder, struct forward_interest *interest)
{
    ASSERT(interest->forwarder == NULL);
    interest->forwarder = forwarder;
    interest->is_refused = false;
    DL_APPEND(forwarder->interests, interest);
    interest_place(interest);
}

/* Not at its shard any more, wherever that is. */
static void interest_take_back(struct forward_interest *interest)
{
    if (interest->state == INTEREST_LOCAL)
        shard_interest_remove(&interest->at);
    else if (interest->state == INTEREST_REMOTE)
        rpc_peers_cancel(interest->forwarder->peers, interest->node, &interest->rpc);
    else if (interest->state == INTEREST_REFUSED)
        env_timer_stop(interest->forwarder->env, &interest->timer);
    interest->state = INTEREST_LOST;
}

void forward_interest_remove(struct forward_interest *interest)
{
    if (interest->forwarder == NULL)
        return;
    interest_take_back(interest);
    DL_DELETE(interest->forwarder->interests, interest);
    interest->forwarder = NULL;
}

void forward_interest_shard_gone(struct forwarder *forwarder, const struct shard *shard)
{
    struct forward_interest *interest;

    DL_FOREACH(forwarder->interests, interest)
    {
        if (interest->state != INTEREST_LOCAL || interest->at.shard != shard)
            continue;
        interest_take_back(interest);
        forward_look_later(forwarder);
    }
}

void forward_interest_follow(struct forwarder *forwarder, const struct view_shard *row)
{
    struct forward_interest *interest;

    DL_FOREACH(forwarder->interests, interest)
    {
        if (interest->state != INTEREST_REMOTE || interest->shard.value != row->row.id.value ||
            uuid_equal(interest->node, row->row.owner.node))
            continue;
        interest_take_back(interest);
        forward_look_later(forwarder);
    }
}

void forward_interest_place_lost(struct forwarder *forwarder)
{
    struct forward_interest *interest, *next;

    DL_FOREACH_SAFE(forwarder->interests, interest, next)
    {
        if (interest->state == INTEREST_LOST)
            interest_place(interest); /* nothing fires inside */
    }
}
