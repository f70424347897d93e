/* Parses the answers of a TideMQ source (net/proto/mirror_read.h). The results borrow from the
 * answer. Each function returns END behind the last item, and INVALID for malformed bytes. */
#pragma once

#include "net/proto/mirror_read.h"
#include "net/proto/record.h"

/* Reads the head of the next slice, and finds the blobs of its messages. */
MUST_USE enum status tidemq_answer_slice(
    struct reader *in, uint32_t wish_count, struct mirror_slice *out, struct bytes *out_blobs);
/* Decodes the messages of a slice into `arena`, and checks that they are those of the wish. */
MUST_USE enum status tidemq_answer_messages(const struct mirror_wish *wish,
    const struct mirror_slice *slice, struct bytes blobs, struct arena *arena,
    struct record_message **out);

struct tidemq_client {
    struct group_id group; /* 0: a producer */
    struct bytes id, address, language, version;
};

MUST_USE enum status tidemq_answer_client(struct reader *in, struct tidemq_client *out);
