/* Finds the word that a user probably meant: the nearest of some candidates by edit distance, where
 * two swapped letters count as one edit and letter case does not count. */
#pragma once

#include <stddef.h>

/* Set `typed`, leave the rest zero, and offer each candidate. */
struct admin_suggest {
    const char *typed;   /* in: borrowed */
    const char *nearest; /* out: borrowed from the candidate; NULL if none is near enough */

    /* private */
    size_t distance;
};

/* Keeps `candidate`, and returns true, if it is near and nearer than all earlier ones. It is near
 * if about a third of the typed letters differ at most, or if one word begins with the other. */
bool admin_suggest_offer(struct admin_suggest *suggest, const char *candidate);
/* Returns the nearest of `count` words, or NULL. */
const char *admin_suggest_among(const char *typed, const char *const *words, size_t count);
