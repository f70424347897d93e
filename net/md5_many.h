/* The MD5 of each of several texts. One MD5 is a single chain of steps that wait for each other,
 * so sixteen side by side in a processor's vectors take little longer than one. */
#pragma once

#include "base/bytes.h"

#define MD5_MANY_BYTES 16

struct md5_many_digest {
    uint8_t bytes[MD5_MANY_BYTES];
};

void md5_many(const struct bytes *texts, size_t count, struct md5_many_digest *out);
