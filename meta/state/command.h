/* Steps 2 and 3 of meta/propose.c, by the columns of meta_command.def: who may send a command, what
 * it must carry, and what the leader puts in because apply may not (secrets, keys, defaults). */
#pragma once

#include "base/env.h"
#include "net/conn.h"
#include "net/proto/meta_rpc.h"

#define COMMAND_KEY_BYTES_MAX 64 /* access and secret keys that are drawn */
#define COMMAND_WHY_BYTES_MAX META_TEXT_BYTES_MAX

struct command_defaults {
    uint32_t shard_count;
    uint8_t replicas;
    uint8_t ack_quorum;
    uint64_t retention_ms;
    uint32_t queue_count;
    uint32_t node_tps;
    uint32_t shard_count_max; /* that an instance may grow to */
    struct capacity_rules rules;
    const char *regions; /* borrowed: names with commas between; NULL: none */
};

/* Texts that the command borrows when it is prepared. */
struct command_scratch {
    char access_key[COMMAND_KEY_BYTES_MAX];
    char secret_key[COMMAND_KEY_BYTES_MAX];
    char why[COMMAND_WHY_BYTES_MAX];
    uint8_t loads[SHARDS_PER_INSTANCE_MAX];
};

/* `is_leader_own`: the leader's own commands (assign, lose, init). OK; DENIED, INVALID with *why, a
 * sentence. `peer` with role NONE is a clear connection (tests): it may be anybody. */
MUST_USE enum status command_prepare(struct env *env, const struct tls_peer *peer,
    bool is_leader_own, const struct command_defaults *defaults, struct meta_command *command,
    struct command_scratch *scratch, const char **why);
/* A prepared command holds nothing that the cluster's format does not have; VERSION with *why. A
 * node that registers must read that format. */
MUST_USE enum status command_fit(uint32_t cluster_format, struct meta_command *command,
    struct command_scratch *scratch, const char **why);
/* Gives a user or an instance new secrets. A user's borrows from `scratch`. */
void command_draw_secrets(
    struct env *env, struct meta_row *row, char scratch[COMMAND_KEY_BYTES_MAX]);
/* Nobody speaks for another node. */
bool command_speaks_for(const struct tls_peer *peer, struct uuid node);
/* Does the answer wait until the serving nodes have seen it? */
bool command_waits_for_nodes(enum meta_command_type type);
/* Does it make the state larger, so that a disk that is nearly full refuses it? */
bool command_grows(enum meta_command_type type);
