/* Keeps the public keys of the OpenID Connect issuer. It fetches them every five minutes, and when
 * a token needs another key. While the issuer does not answer, the last keys stay in use. */
#pragma once

#include "base/env_http.h"
#include "meta/meta_config.h"
#include "net/json.h"

#define OIDC_KEYS_REFRESH_MS 300000u
#define OIDC_KEYS_RETRY_MS   10000u
#define OIDC_KEYS_PAUSE_MS   1000u /* between two fetches, however many tokens ask for one */
#define OIDC_KEYS_FETCH_MS   5000u

struct oidc_keys {
    struct env *env;                            /* in */
    const struct meta_config *config;           /* in */
    void (*on_fetched)(struct oidc_keys *keys); /* in: after each attempt, and after a stop */

    struct json_value *set; /* NULL until the first success */
    uint64_t begun_count;   /* of attempts */
    uint64_t failed_count;  /* in a row */
    bool is_fetching;

    /* private */
    struct env_http_request request;
    struct env_timer timer;
    uint64_t ended_ms;
    bool is_wanted, is_stopped;
    char url[2 * CONFIG_TEXT_BYTES_MAX];
};

/* Returns NULL if the settings of single sign-on are valid or absent, or else a sentence. */
const char *oidc_keys_check(const struct meta_config *config);
/* Asks for an attempt that begins after this call. The first call starts the refreshes. */
void oidc_keys_want(struct oidc_keys *keys);
/* The caller waits until `is_fetching` is false, and then releases `set`. */
void oidc_keys_stop(struct oidc_keys *keys);
