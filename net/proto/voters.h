/* The members of the metadata service, as they are listed and changed.
 *
 * A change is no request that waits at the leader. Each call looks at what is, takes the next step
 * if there is one, and answers AGAIN until all is as it was asked for. So a call may be repeated at
 * any time, at any leader. AGAIN and refusals carry a meta_answer with a sentence. */
#pragma once

#include "net/proto/meta_rpc.h"

enum voters_method {
    VOTERS_LIST = 0x0130,   /* u8: 1 if who does not lead may answer; answer: voters_list */
    VOTERS_JOIN = 0x0131,   /* voters_join; answer: the voter id, u64. NOT_FOUND: register first */
    VOTERS_CHANGE = 0x0132, /* voters_change; the answer is empty */
    VOTERS_PROBE = 0x0133,  /* between members, empty; answer: voters_state */
};

#define VOTERS_FORMAT       9u /* members change from this format on */
#define VOTERS_LISTED_MAX   16u
#define VOTERS_REMOVED      "was removed" /* in each sentence that tells a node so */
#define VOTERS_LIST_BYTES   (64u + VOTERS_LISTED_MAX * (96u + 4u * VOTERS_TEXT_BYTES))
#define VOTERS_TEXT_BYTES   320u
#define VOTERS_JOIN_BYTES   (64u + 3u * VOTERS_TEXT_BYTES)
#define VOTERS_STATE_BYTES  18u
#define VOTERS_CHANGE_BYTES 40u

enum voters_role {
    VOTERS_ROLE_VOTER = 1,
    VOTERS_ROLE_NON_VOTER, /* is sent the log, and counts for no majority */
    VOTERS_ROLE_JOINING,   /* has registered, and is in no configuration yet */
};

/* A member's state beside that of who answers, at the last index that both had applied. */
enum voters_hash { VOTERS_HASH_UNKNOWN = 0, VOTERS_HASH_SAME, VOTERS_HASH_DIFFERS };

struct voters_member {
    uint64_t id;      /* in Raft; 0: it has none yet */
    struct uuid node; /* zero: it never registered */
    uint8_t role;     /* enum voters_role */
    bool is_alive;
    bool is_caught_up; /* it could vote without holding a commit up; only a leader knows */
    uint8_t hash;      /* enum voters_hash */
    uint64_t lag;      /* committed entries that it lacks */
    uint64_t applied_index, state_hash; /* as it told them last; 0: it never did */
    struct bytes name, zone;
    struct bytes rpc, raft; /* "host:port" */
};

struct voters_list {
    uint64_t own_id;    /* of who answers */
    uint64_t leader_id; /* 0: it knows of none */
    uint64_t term, commit_index;
    uint32_t election_ms;
    uint32_t count;
    struct voters_member members[VOTERS_LISTED_MAX];
};

struct voters_join {
    struct uuid node, disk;
    uint32_t format; /* the last that it reads */
    struct bytes name;
    struct bytes rpc, raft; /* where others reach it */
};

enum voters_action {
    VOTERS_PROMOTE = 1,
    VOTERS_REMOVE,
    VOTERS_TRANSFER, /* id 0: to the voter that is best for it */
    VOTERS_SNAPSHOT, /* of who is called, leader or not */
};

struct voters_change {
    uint8_t action; /* enum voters_action */
    bool is_dry_run;
    uint64_t id;      /* of the member; 0: it has none */
    struct uuid node; /* the same member; zero: it never registered */
    uint64_t index;   /* SNAPSHOT: it is to hold this entry. TRANSFER to any: the term to leave */
};

/* What a voter could do as the leader, as bits. */
enum voters_ability {
    VOTERS_WRITES = 1,            /* its disk is not full and does not hang */
    VOTERS_HAS_SPACE = 2,         /* enough for new topics and the like, too */
    VOTERS_HEARS_COMPUTE = 4,     /* at least one compute node */
    VOTERS_HEARS_FIT_COMPUTE = 8, /* at least one that reaches most storage nodes */
    VOTERS_HEARS_STORAGE = 16,    /* enough storage nodes to open a segment */
};

struct voters_state {
    uint64_t applied_index, hash;
    bool serves; /* it could lead: it is open, has the key that seals secrets, is not outvoted */
    uint8_t abilities; /* enum voters_ability; an earlier version names none */
};

/* Decoders: INVALID. Slices are borrowed. What a later version puts behind the end is left. */
void voters_list_encode(struct writer *out, const struct voters_list *list);
MUST_USE enum status voters_list_decode(struct bytes in, struct voters_list *out);
void voters_join_encode(struct writer *out, const struct voters_join *join);
MUST_USE enum status voters_join_decode(struct bytes in, struct voters_join *out);
void voters_change_encode(struct writer *out, const struct voters_change *change);
MUST_USE enum status voters_change_decode(struct bytes in, struct voters_change *out);
void voters_state_encode(struct writer *out, const struct voters_state *state);
MUST_USE enum status voters_state_decode(struct bytes in, struct voters_state *out);

/* Whom the host of "host:port" stands for. */
enum voters_reach { VOTERS_REACH_NOBODY, VOTERS_REACH_LOOPBACK, VOTERS_REACH_NETWORK };
/* NOBODY: it is no address, a wildcard, or has port 0. */
enum voters_reach voters_reach(struct bytes address);
