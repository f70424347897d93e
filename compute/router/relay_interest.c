/* Interests of parked polls, wherever their shards are. One is in relay->interests from add to
 * ready or remove, in one of the states below; LOST ones are placed again by a timer, so that a
 * shard that moves, or a node that goes, costs a moment and no poll. An owner refuses more than it
 * has room for: such an interest is ready after a while, and its poll asks for messages instead. */
#include "base/assert.h"
#include "base/list.h"
#include "compute/compute_node.h"
#include "compute/router/relay_codec.h"
#include "compute/router/relay_private.h"
#include "compute/router/router.h"
#include "net/stub_peers.h"

#define RELAY_REFUSED_MS     5000 /* to twice as long */
#define RELAY_INTEREST_BYTES 4096

enum interest_state { INTEREST_LOST, INTEREST_LOCAL, INTEREST_REMOTE, INTEREST_REFUSED };

static void interest_lose(struct relay_interest *interest)
{
    interest->state = INTEREST_LOST;
    relay_look_later(interest->relay);
}

static void interest_fire(struct relay_interest *interest)
{
    DL_DELETE(interest->relay->interests, interest);
    interest->relay = NULL;
    interest->ready(interest);
}

static void interest_on_ready(struct shard_interest *at)
{
    interest_fire(CONTAINER_OF(at, struct relay_interest, at));
}

static void interest_on_refused(struct env_timer *timer)
{
    struct relay_interest *interest = CONTAINER_OF(timer, struct relay_interest, timer);

    interest->is_refused = true;
    interest_fire(interest);
}

static void interest_on_answer(struct rpc_call *rpc)
{
    struct relay_interest *interest = CONTAINER_OF(rpc, struct relay_interest, rpc);

    if (rpc->status == STATUS_OK) {
        interest_fire(interest);
    } else if (rpc->status == STATUS_OVERLOAD) {
        interest->state = INTEREST_REFUSED;
        /* After a shard has moved they are refused together, and are not to come back so. */
        env_timer_after_ms(interest->relay->env, &interest->timer,
            RELAY_REFUSED_MS + env_random(interest->relay->env) % RELAY_REFUSED_MS,
            interest_on_refused);
    } else {
        interest_lose(interest);
    }
}

static void interest_ask(struct relay_interest *interest)
{
    struct relay *relay = interest->relay;
    size_t size_bytes = relay_codec_interest_bytes(&interest->at);
    uint8_t small[RELAY_INTEREST_BYTES];
    uint8_t *buffer = size_bytes <= sizeof(small)
                          ? small
                          : (uint8_t *)mem_realloc(relay->env->mem, NULL, size_bytes);
    struct writer out = writer_make(buffer, size_bytes);

    relay_codec_interest_encode(&out, interest->shard, &interest->at);
    ASSERT(!out.failed);
    interest->rpc = (struct rpc_call){
        .method = RELAY_INTEREST, .payload = writer_slice(&out), .done = interest_on_answer
    };
    stub_peers_call(relay->peers, interest->node, &interest->rpc);
    if (buffer != small)
        mem_free(relay->env->mem, buffer);
}

static void interest_place(struct relay_interest *interest)
{
    struct router_target target = router_find(interest->relay->node, interest->shard);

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

void relay_interest_add(struct relay *relay, struct relay_interest *interest)
{
    ASSERT(interest->relay == NULL);
    interest->relay = relay;
    interest->is_refused = false;
    DL_APPEND(relay->interests, interest);
    interest_place(interest);
}

/* Not at its shard any more, wherever that is. */
static void interest_take_back(struct relay_interest *interest)
{
    if (interest->state == INTEREST_LOCAL)
        shard_interest_remove(&interest->at);
    else if (interest->state == INTEREST_REMOTE)
        stub_peers_cancel(interest->relay->peers, interest->node, &interest->rpc);
    else if (interest->state == INTEREST_REFUSED)
        env_timer_stop(interest->relay->env, &interest->timer);
    interest->state = INTEREST_LOST;
}

void relay_interest_remove(struct relay_interest *interest)
{
    if (interest->relay == NULL)
        return;
    interest_take_back(interest);
    DL_DELETE(interest->relay->interests, interest);
    interest->relay = NULL;
}

void relay_interest_shard_gone(struct relay *relay, const struct shard *shard)
{
    struct relay_interest *interest;

    DL_FOREACH(relay->interests, interest)
    {
        if (interest->state != INTEREST_LOCAL || interest->at.shard != shard)
            continue;
        interest_take_back(interest);
        relay_look_later(relay);
    }
}

void relay_interest_follow(struct relay *relay, const struct view_shard *row)
{
    struct relay_interest *interest;

    DL_FOREACH(relay->interests, interest)
    {
        if (interest->state != INTEREST_REMOTE || interest->shard.value != row->row.id.value ||
            uuid_equal(interest->node, row->row.owner.node))
            continue;
        interest_take_back(interest);
        relay_look_later(relay);
    }
}

void relay_interest_place_lost(struct relay *relay)
{
    struct relay_interest *interest, *next;

    DL_FOREACH_SAFE(relay->interests, interest, next)
    {
        if (interest->state == INTEREST_LOST)
            interest_place(interest); /* nothing fires inside */
    }
}
