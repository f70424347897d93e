/* The members: ids, addresses and disks. The raft configuration says who and where they are: an
 * address there is "host:port/disk", and the disk is the one that keeps its votes. A voter that
 * comes with another disk is not that voter: it has forgotten its vote. The knob --voters,
 * "1@10.0.0.1:9700,2@10.0.0.2:9700", names those of a new cluster, and later where one has moved. */
#pragma once

#include "base/env.h"
#include "net/proto/ids.h"

#define RAFT_VOTERS_MAX           7
#define RAFT_VOTERS_ADDRESS_BYTES 320

struct raft_voter {
    uint64_t id;
    char address[RAFT_VOTERS_ADDRESS_BYTES]; /* "host:port" */
    struct uuid disk;                        /* zero: not known */
    bool is_standby;                         /* it is sent the log, and has no vote */
};

struct raft_voters {
    struct raft_voter list[RAFT_VOTERS_MAX]; /* by id */
    uint32_t count;
};

/* INVALID: not of that form, an id twice, too many. Empty text: nobody. */
MUST_USE enum status raft_voters_parse(struct bytes text, struct raft_voters *out);
/* Of a configuration that raft_check_configuration() has passed. INVALID: an address of no form of
 * ours. A voter from before there were several has no disk there. */
MUST_USE enum status raft_voters_read(struct bytes configuration, struct raft_voters *out);
/* The address as it stands in a configuration. */
void raft_voters_address(const struct raft_voter *voter, char *out, size_t out_bytes);
struct raft_voter *raft_voters_find(struct raft_voters *voters, uint64_t id);
/* NULL: no member has it. */
const struct raft_voter *raft_voters_of_disk(const struct raft_voters *voters, struct uuid disk);
uint32_t raft_voters_voting_count(const struct raft_voters *voters);
/* Of ids and addresses, without disks: two that differ were given other knobs. */
uint64_t raft_voters_digest(const struct raft_voters *voters);
