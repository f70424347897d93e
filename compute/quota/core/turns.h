/* Core: the requests that a quota has lately turned away at one node, so that they are preferred
 * when they come again. Without that, a steady stream of other requests would take every unit as it
 * becomes free.
 *
 * Requests carry no ticket. One is recognised by its client and the order of magnitude of its size.
 * A command that runs again has a new client id. So an unknown client takes over a turn with the
 * same topic and exact size, once that turn has come. Before that it gets a turn of its own: it may
 * be another command. Time is an argument. */
#pragma once

#include "base/base.h"

#define TURNS_MAX     32u    /* beyond that, the smallest request that came last loses its place */
#define TURNS_KEEP_MS 60000u /* a request keeps its place for so long after it was expected */

#define TURNS_GRACE_MS 500u  /* a request is still expected while it is late by less than this */
#define TURNS_LATE_MS  1000u /* a loan that begins later than this delays the next one too much */

/* Turns of unknown clients with one shape; further ones share the last. While other nodes lend too
 * there is one, because each retry that goes to another node leaves a turn unused. */
#define TURNS_ALIKE_MAX 8u

struct turn_key {
    uint64_t client;
    uint64_t shape; /* the same for the same request from another client */
    uint32_t size_class;
};

struct turn {
    struct turn_key key;
    uint64_t since_ms;   /* when it was first turned away; 0: it has been admitted since */
    uint64_t rank;       /* in the order of since_ms, without ties */
    uint64_t due_ms;     /* when it is expected back */
    uint32_t loan_units; /* the size of the loan that it needs; 0: none */
    bool is_counted;     /* as throttled */
    bool is_asking;      /* at its last retry, the request waited only for the loan permit */

    /* private */
    bool is_known;    /* the client has come again under the same id */
    bool has_missed;  /* it was late for a loan */
    uint64_t turn_ms; /* its next request from then on is preferred; 0: none is */
};

/* All 0 is empty. */
struct turns {
    uint32_t count;
    uint64_t due_ms;          /* the latest of all */
    uint64_t rank;            /* the last that was given */
    uint64_t spread_until_ms; /* in: until then, other nodes count as lending too */
    struct turn at[TURNS_MAX];
};

struct turn_key turns_key(uint64_t client, uint64_t shape, uint32_t units);
/* NULL: no such request is waiting. */
struct turn *turns_find(struct turns *turns, struct turn_key key, uint64_t now_ms);
/* The request cannot be admitted now. It keeps its place if it has one. */
struct turn *turns_enter(struct turns *turns, struct turn_key key, uint64_t now_ms);
/* It is refused, and told to come back at `due_ms`. A client that comes back earlier gains nothing,
 * and does not lose the turn that it was promised first. */
void turns_promise(struct turns *turns, struct turn *turn, uint64_t due_ms);
/* False: the request was admitted or is late, so no loan is planned for it. */
bool turns_is_expected(const struct turns *turns, const struct turn *turn, uint64_t now_ms);
/* A request arrives. True, once for each promise: its turn has come. A known client that is too
 * late for its loan moves behind the others, but only once, so that it cannot starve. */
bool turns_redeem(struct turns *turns, struct turn_key key, uint64_t now_ms);
/* Call this when a receive retries a message. The receive moves to the end of the line if it gave
 * up before its loan permit arrived. Otherwise a receive that always times out first would starve
 * the receives behind it. */
void turns_resume(struct turns *turns, struct turn_key key, uint64_t now_ms);
/* It was admitted. */
void turns_leave(struct turns *turns, struct turn_key key, uint64_t now_ms);
