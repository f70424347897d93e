/* See remoting_address.h. */
#include "compute/gateway/remoting/remoting_address.h"

#include "net/address.h"

#define LOOPBACK 0x7F000001u

enum { STABLE, ADVERTISED, INTERNAL, CANDIDATE_COUNT };

struct candidate {
    struct remoting_address *owner;
    struct env_address name;
    uint32_t ipv4; /* 0: it has none, so far */
    bool is_pending, has_warned;
    struct env_ipv4_list found;
    struct env_req lookup;
    struct env_timer timer;
};

struct remoting_address {
    struct remoting *remoting;
    struct candidate candidates[CANDIDATE_COUNT];
    struct env_timer starting;
    bool is_stopped;
};

/* A loopback address counts only if the operator has written one. */
static bool is_usable(const struct candidate *candidate)
{
    return candidate->ipv4 != 0 &&
           (candidate->ipv4 >> 24 != LOOPBACK >> 24 || address_is_loopback(candidate->name.host));
}

static bool is_needed(const struct candidate *candidate)
{
    for (const struct candidate *at = candidate->owner->candidates; at < candidate; at++) {
        if (is_usable(at))
            return false;
    }
    return true;
}

static void choose(struct remoting_address *address)
{
    struct remoting_host host = { 0, address->candidates[ADVERTISED].name.port };

    for (unsigned i = 0; i < CANDIDATE_COUNT; i++) {
        const struct candidate *candidate = &address->candidates[i];

        if (candidate->ipv4 != 0 && (host.address == 0 || candidate->ipv4 >> 24 != LOOPBACK >> 24))
            host = (struct remoting_host){ candidate->ipv4, candidate->name.port };
        if (is_usable(candidate))
            break;
    }
    if (host.address == 0)
        host.address = LOOPBACK;
    address->remoting->store_host = host;
}

/* Name servers rotate their answers, but a message should keep its id. */
static uint32_t keep_or_replace(uint32_t current, const struct env_ipv4_list *found)
{
    for (uint32_t i = 0; i < found->count; i++) {
        if (found->addresses[i] == current)
            return current;
    }
    return found->addresses[0];
}

static void on_due(struct env_timer *timer);

static void on_resolved(struct env_req *lookup)
{
    struct candidate *candidate = CONTAINER_OF(lookup, struct candidate, lookup);
    struct remoting *remoting = candidate->owner->remoting;
    bool is_found = lookup->status == STATUS_OK && candidate->found.count > 0;

    candidate->is_pending = false;
    if (is_found) {
        candidate->ipv4 = keep_or_replace(candidate->ipv4, &candidate->found);
        candidate->has_warned = false;
        choose(candidate->owner);
    } else if (!candidate->has_warned && is_needed(candidate)) {
        candidate->has_warned = true;
        LOG_EVENT(remoting->env, LOG_WARN, "route.unresolved", "host=%s", candidate->name.host);
    }
    if (!candidate->owner->is_stopped)
        env_timer_after_ms(remoting->env, &candidate->timer,
            is_found ? REMOTING_ADDRESS_REFRESH_MS : REMOTING_ADDRESS_RETRY_MS, on_due);
    remoting_task_end(remoting);
}

static void on_due(struct env_timer *timer)
{
    struct candidate *candidate = CONTAINER_OF(timer, struct candidate, timer);
    struct remoting *remoting = candidate->owner->remoting;

    if (!is_needed(candidate)) {
        env_timer_after_ms(remoting->env, timer, REMOTING_ADDRESS_REFRESH_MS, on_due);
        return;
    }
    remoting_task_begin(remoting);
    env_resolve(
        remoting->env, &candidate->lookup, candidate->name.host, &candidate->found, on_resolved);
}

static void on_start(struct env_timer *timer)
{
    struct remoting_address *address = CONTAINER_OF(timer, struct remoting_address, starting);
    const struct broker *broker = address->remoting->broker;
    const char *const texts[CANDIDATE_COUNT] = { broker->config->remoting_advertise,
        broker->self->advertise, broker->self->rpc };

    for (unsigned i = 0; i < CANDIDATE_COUNT; i++) {
        struct candidate *candidate = &address->candidates[i];
        struct bytes text = bytes_from_text(texts[i]);
        struct remoting_host literal;

        if (text.size_bytes == 0 || address_parse(text, 0, &candidate->name) != STATUS_OK)
            continue;
        if (remoting_host_parse(text, &literal)) {
            candidate->ipv4 = literal.address;
        } else if (strchr(candidate->name.host, ':') == NULL) { /* not an IPv6 address */
            candidate->is_pending = true;
            on_due(&candidate->timer);
        }
    }
    address->candidates[INTERNAL].name.port = address->candidates[ADVERTISED].name.port;
    choose(address);
}

struct remoting_address *remoting_address_create(struct remoting *remoting)
{
    struct remoting_address *address =
        (struct remoting_address *)mem_alloc(remoting->env->mem, sizeof(*address));

    address->remoting = remoting;
    for (unsigned i = 0; i < CANDIDATE_COUNT; i++)
        address->candidates[i].owner = address;
    /* The node knows its own addresses only when all of its ports are open. */
    env_timer_after_ms(remoting->env, &address->starting, 0, on_start);
    return address;
}

bool remoting_address_is_pending(const struct remoting_address *address)
{
    for (unsigned i = 0; i < CANDIDATE_COUNT; i++) {
        if (address->candidates[i].is_pending && is_needed(&address->candidates[i]))
            return true;
    }
    return false;
}

void remoting_address_stop(struct remoting_address *address)
{
    address->is_stopped = true;
    env_timer_stop(address->remoting->env, &address->starting);
    for (unsigned i = 0; i < CANDIDATE_COUNT; i++)
        env_timer_stop(address->remoting->env, &address->candidates[i].timer);
}

void remoting_address_destroy(struct remoting_address *address)
{
    ASSERT(address->is_stopped);
    mem_free(address->remoting->env->mem, address);
}
