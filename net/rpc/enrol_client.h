/* A newcomer's way to its certificates; net/proto/enrol.h has the calls. It makes sure whom it
 * speaks to before it sends the token's secret, follows the word of who leads, and asks again
 * until its deadline. That is safe: the same key and token get the same answer. */
#pragma once

#include "base/sm.h"
#include "net/rpc/meta_client.h"
#include "net/proto/enrol.h"

#define ENROL_WHY_BYTES 768

/* What its holder has, as PEM texts. All but the key may be empty. */
struct enrol_holding {
    struct bytes key, certificate, ca;
    struct bytes public_key, public_certificate; /* without the key it wants no certificate */
    struct bytes hosts;
};

struct enrol_client;

/* Zeroed before use. What is borrowed stays until `done`. */
struct enrol_client {
    struct env *env;                                         /* in */
    struct env_address addresses[META_CLIENT_ADDRESSES_MAX]; /* in */
    uint32_t address_count;                                  /* in */
    struct enrol_token token;                                /* in */
    struct enrol_holding holding;                            /* in, borrowed */
    struct bytes name;                                       /* in, borrowed; may be empty */
    const char *local_flag; /* in: the setting by which only this host would reach us, or NULL */
    uint64_t deadline_ns;   /* in */
    void (*done)(struct enrol_client *client); /* in: never inside enrol_client_start() */
    enum status status;                        /* out */
    char why[ENROL_WHY_BYTES];                 /* out: for a person */
    struct enrol_grant grant;                  /* out: checked; borrows from `bytes` */

    /* private */
    struct sm sm;
    struct tls_context *tls;
    struct rpc_client *rpc;
    struct rpc_call call;
    struct env_timer timer;
    struct env_address target;
    uint32_t attempt_count;
    bool is_greeted, is_told, is_over;
    bool has_reason;   /* `why` has a failure that a redirect does not disprove */
    uint64_t asked_ms; /* by the wall clock */
    char ca[ENROL_PEM_BYTES_MAX + 1];
    uint8_t bytes[ENROL_BYTES_MAX];
};

void enrol_client_start(struct enrol_client *client);

/* Appends the request of META_CERTIFY. INVALID: the public key cannot be read. TOO_LARGE. */
MUST_USE enum status enrol_renewal_encode(
    uint8_t role, const struct enrol_holding *holding, struct writer *out);
/* NULL: its certificates fit the holder's keys, are of the CA that the holder trusts, name the
 * node that the holder is, and are valid at `wall_ms`. Else why not, a static sentence. */
const char *enrol_grant_why_not(
    const struct enrol_grant *grant, const struct enrol_holding *holding, uint64_t wall_ms);
