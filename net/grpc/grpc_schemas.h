/* The schemas of the client port (net/pb), for server reflection. */
#pragma once

#include "base/bytes.h"

/* A FileDescriptorSet, in which a file follows those that it imports. */
struct bytes grpc_schemas(void);
