/* The part of remoting_pull.c that other files use too. */
#pragma once

#include "compute/gateway/remoting/remoting_op.h"

/* Bits of a pull's sysFlag. */
#define PULL_COMMITS    1u
#define PULL_MAY_WAIT   2u
#define PULL_HAS_FILTER 4u
#define PULL_IS_LITE    16u

#define JAVA_4_9_8 409
#define JAVA_5_0_0 412
#define JAVA_5_5_0 513

/* Returns true if a broadcasting consumer of this version is known to write a queue's offset to its
 * file when it drops the queue. */
static inline bool remoting_pull_java_saves_offset(int32_t version)
{
    return version >= JAVA_5_5_0 || (version >= JAVA_4_9_8 && version < JAVA_5_0_0);
}

/* The pulls of C++ differ only in their wait: 15 s for push consumers, and 20 s for the others. */
static inline bool remoting_pull_is_cpp_push(const struct remoting_op *op)
{
    return op->frame.language == REMOTING_LANGUAGE_CPP &&
           remoting_frame_number(&op->frame, "suspendTimeoutMillis", 0) == 15000;
}
