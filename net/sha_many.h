/* The compression functions of SHA-1 and SHA-256, for eight texts at once. hmac.c adds the padding.
 * OpenSSL does not export such a function. */
#pragma once

#include "net/hmac.h"
#include "net/lanes.h"

#define SHA_MANY_STATE_WORDS 8u /* SHA-1 uses the first five */

struct sha_many {
    lanes_word state[SHA_MANY_STATE_WORDS];
};

/* Returns true if this processor hashes eight texts faster together than one by one. */
bool sha_many_is_faster(void);
/* Adds one block of 64 bytes to the state of each lane. It works on every processor. */
void sha_many_add(
    struct sha_many *sha, enum hmac_digest digest, const uint8_t *const blocks[LANES_COUNT]);
