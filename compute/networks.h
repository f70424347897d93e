/* Moved to net/proto/networks.h. */
#pragma once

#include "net/proto/networks.h"
