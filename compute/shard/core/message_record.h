/* A message as clients' requests and answers have it, and as its MESSAGE record has it. */
#pragma once

#include "compute/shard/shard.h"
#include "net/proto/record.h"

/* Of what is sent: offset and store time are the owner's to fill in. Slices are borrowed. */
void message_record_from(
    const struct shard_message *message, struct topic_id topic, struct record_message *out);
/* What a delivery adds (attempt, invisible_until_ms) is the caller's to fill in. */
void message_record_to(const struct record_message *record, struct shard_message *out);
