/* The rules for a message that an operator sends. tidectl checks a file by them before it imports
 * the file, and the compute node checks each message again. */
#pragma once

#include "compute/broker/refusal.h"
#include "net/proto/record.h"

/* Applies the rules of the classic gateway if `is_classic`, and those of the gRPC gateway
 * otherwise. Returns true, or fills `out` and returns false. */
MUST_USE bool validate_import(
    const struct record_message *message, bool is_classic, struct refusal *out);
