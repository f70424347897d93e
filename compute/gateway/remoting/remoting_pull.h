/* The part of remoting_pull.c that other files use too. */
#pragma once

#include "compute/gateway/remoting/remoting_op.h"

/* Bits of a pull's sysFlag. */
#define PULL_COMMITS    1u
#define PULL_MAY_WAIT   2u
#define PULL_HAS_FILTER 4u
#define PULL_IS_LITE    16u

/* The pulls of C++ differ only in their wait: 15 s for push consumers, and 20 s for the others. */
static inline bool remoting_pull_is_cpp_push(const struct remoting_op *op)
{
    return op->frame.language == REMOTING_LANGUAGE_CPP &&
           remoting_frame_number(&op->frame, "suspendTimeoutMillis", 0) == 15000;
}
