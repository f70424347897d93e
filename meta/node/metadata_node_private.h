/* What the files of the metadata node share: the node itself. */
#pragma once

#include "base/fair_share.h"
#include "base/metrics.h"
#include "meta/security/authority.h"
#include "meta/billing/biller.h"
#include "meta/elastic/grower.h"
#include "meta/elastic/opener.h"
#include "meta/elastic/scaler.h"
#include "meta/elastic/sleep.h"
#include "meta/elastic/storage_scaler.h"
#include "meta/events_service.h"
#include "meta/lifecycle.h"
#include "meta/points/points.h"
#include "meta/security/seal_keeper.h"
#include "meta/voters/recover.h"
#include "meta/replicas/replicator.h"
#include "meta/space.h"
#include "meta/state/store/store.h"
#include "meta/summary.h"
#include "meta/node/metadata_node.h"
#include "meta/voters/voters.h"
#include "meta/watch.h"
#include "meta/voters/witnesses.h"
#include "net/rpc/meta_client.h"
#include "net/program/node_identity.h"
#include "net/rpc/revoked.h"

#define NODE_DISK_LOW_BYTES  (64u << 20) /* free on the disk below it: no new things */
#define NODE_DISK_STOP_BYTES (16u << 20) /* below it: no command at all */

enum registration_step {
    REGISTRATION_REGISTER,
    REGISTRATION_ACTIVATE,
    REGISTRATION_RENEW,
    REGISTRATION_JOIN, /* a newcomer asks for its voter id */
};

struct registration {
    struct propose_command own; /* a sole voter's */
    bool has_own;
    struct meta_client *client; /* one of several; NULL: not yet, or closed */
    struct meta_client_call call;
    struct env_timer timer;
    enum registration_step step; /* RENEW: the cluster knows that it serves */
    uint8_t join[VOTERS_JOIN_BYTES];
    uint32_t vain_count; /* calls of a newcomer in a row that nobody answered */
    bool was_leaderless; /* at the last turn of the voters */
};

struct leader_duties {
    bool is_leader;
    bool is_busy;       /* the barrier or the command is in flight */
    bool wants_barrier; /* a new leadership began meanwhile, or the log was too busy */
    struct raft_proposal barrier;
    struct propose_command command;
};

struct service_commands {
    uint32_t request_count;          /* commands that came by rpc and are not answered */
    struct service_command *waiting; /* of those: applied, but the nodes have not seen them */
    struct env_timer wait_timer;
    uint32_t capping_count; /* of those: an operator's that carry a cap, until they are applied */
    struct fair_ledger tenants; /* of those: the tenants', by instance */
    uint64_t over_share_count;  /* commands of tenants that were refused for their share */
    uint64_t refused_count;     /* a metric, as the next */
    struct metric_histogram request_time;
};

struct service_barriers {
    struct service_barrier *sent;     /* behind the entry that is in flight */
    struct service_barrier *gathered; /* behind the next one */
    uint32_t count;                   /* of both */
    struct raft_proposal entry;
    struct env_req req;
    bool has_entry, has_turn;
    uint64_t entry_count; /* a metric */
};

struct metadata_node {
    struct metadata_node_options options;
    const struct meta_config *config;
    struct env *env;
    struct sm sm;
    struct lifecycle life; /* what the parts see of `sm` */
    bool is_open_told;
    bool is_fresh; /* the directory is being made */
    bool has_req;  /* a request of the opening is in flight */
    struct env_req req;
    struct env_file *lock;
    struct env_space disk;
    struct env_dir_list list;
    struct node_identity_op id;
    uint32_t wiped;
    struct raft_voters places; /* of --voters */
    struct {
        char rpc[NAME_BYTES_MAX + 1], raft[NAME_BYTES_MAX + 1], http[NAME_BYTES_MAX + 1];
    } reached;     /* where others reach it */
    bool is_alone; /* the only member since its start: it has no Raft port and renews nothing */
    bool is_removed;

    struct store *store;
    struct store_copy *copy; /* being made for a voter that is behind */
    struct fsm *fsm;         /* NULL: it has none of the parts below yet */
    struct raft_node *raft;
    struct propose propose;
    struct reconcile reconcile;
    struct scaler *scaler;
    struct biller *biller;
    struct sleep *sleep;
    struct grower *grower;
    struct storage_scaler storage_scaler;
    struct opener *opener;
    struct space *space;
    struct seal_keeper *keeper;
    struct replicator *replicator;
    struct points *points;
    struct replicator_metrics copies;
    struct voters voters;
    struct witnesses witnesses;
    struct roll_call roll_call;
    struct survivor survivor;
    struct recover recover;
    struct authority authority;
    struct revoked revoked;
    uint32_t operator_note_count; /* commands in flight */
    struct leader_duties duties;
    struct registration registration;
    struct {
        struct meta_client_call call;
        uint32_t count; /* in flight */
    } zone;
    struct watch *watch;
    struct service_commands commands;
    struct service_barriers barriers;
    struct events_service events;
    uint64_t denied_count, renew_count; /* metrics */
    struct rpc_server *server;
    struct env_address address;

    struct env_timer timer; /* housekeeping */
    struct env_req space_req;
    bool has_space_req;
    uint64_t free_bytes; /* on the disk, as last measured while it serves */
    uint64_t checkpoint_at_ns;
    uint32_t leaderless_count;
    bool is_raft_closing;
    void (*closed)(void *context);
    char reason[NODE_REASON_BYTES];
    struct metadata_node_status gauges;
    struct summary summary;
};

void metadata_node_fail(struct metadata_node *node, enum status status, const char *format, ...)
    PRINTF_LIKE(3, 4);
void metadata_node_serve(struct metadata_node *node); /* opened: house is kept, on_open is told */
void metadata_node_close_step(
    struct metadata_node *node); /* something that closing waits for is over */
void metadata_node_assemble(struct metadata_node *node); /* makes its parts; state.db is open */
/* The whole state was replaced: watchers begin again, and the ports are screened anew. */
MUST_USE enum status metadata_node_on_other_state(struct metadata_node *node);
/* The command that makes the cluster's row. */
struct meta_command metadata_node_cluster_init(const struct metadata_node *node);

static inline bool metadata_node_is_several(const struct metadata_node *node)
{
    return !node->is_alone;
}

/* state.db becomes durable, and a snapshot follows if the last is `entries` behind. May fail the
 * node. */
void metadata_node_checkpoint(struct metadata_node *node, uint64_t entries);

/* metadata_node_address.c. Reads the settings into `places` and `reached`. false: it has failed. */
bool metadata_node_address_read(struct metadata_node *node);
/* Whom a newcomer asks. false: as above. */
bool metadata_node_address_join(struct metadata_node *node, struct meta_client_options *out);
uint32_t metadata_node_election_ms(const struct metadata_node *node);

/* leader_lookup.c. */
/* This does not prove that its state is current: see service_barrier_before(). */
bool leader_lookup_leads(struct metadata_node *node);
/* Now and then: who follows us goes elsewhere when nobody leads for a while. */
void leader_lookup_look(struct metadata_node *node);
bool leader_lookup_is_missing(const struct metadata_node *node); /* for a while */
bool leader_lookup_is_alone(void *context);                      /* the same, and now */
/* raft_node_options.why_not. */
const char *leader_lookup_why_not(
    void *context, const struct tls_peer *peer, const struct raft_envelope *envelope);

/* service.c */
void service_register(struct metadata_node *node, struct rpc_server *server);
/* Both ports refuse whom this row revokes, or any row of a state that is new to us. */
void service_revoke(struct metadata_node *node, const struct meta_row *row);
MUST_USE enum status service_revoke_all(struct metadata_node *node);
void service_screen(struct metadata_node *node); /* now and then: no row tells that a member went */
/* Answers a failure, NOT_LEADER with who leads if that is known. OK: it was answered already. */
void service_refuse(struct metadata_node *node, struct rpc_request *request, enum status status);
/* A node of ours speaks for another one, or does what its role may not. */
void service_note_denied(struct metadata_node *node, const struct tls_peer *peer, const char *why);

/* service_command.c */
void service_command_on_request(struct rpc_request *rpc, void *context); /* META_COMMAND */
void service_command_on_try(struct rpc_request *rpc, void *context);     /* META_TRY */
/* A renewal came, or the node closes: answers may not have to wait any more. */
void service_command_on_watched(struct metadata_node *node);

/* service_mirrors.c */
void service_mirrors_on_request(struct rpc_request *request, void *context);
void service_mirrors_register_metrics(struct metadata_node *node);

/* service_operators.c */
void service_operators_note(struct metadata_node *node, const struct tls_peer *peer);
void service_operators_on_request(struct rpc_request *request, void *context);

/* service_barrier.c */
void service_backup_on_request(struct rpc_request *request, void *context);
void service_barrier_on_request(struct rpc_request *request, void *context);
/* Calls `serve` when the state has every command that was answered before now, or refuses the
 * request. Being the leader is not enough for that: a new leader may not have applied its log yet,
 * and a deposed leader may not know of its successor. The context of `serve` is the node. */
void service_barrier_before(
    struct metadata_node *node, struct rpc_request *request, rpc_handler serve);
void service_barrier_submit(struct metadata_node *node); /* of a closing node: they are refused */

/* metadata_node_apply.c: Raft's callbacks. The context is the node. */
MUST_USE enum status metadata_node_apply_begin(void *context);
MUST_USE enum status metadata_node_apply(void *context, uint64_t index, uint64_t term,
    struct bytes entry, struct raft_proposal *proposal);
MUST_USE enum status metadata_node_apply_end(void *context, uint64_t index, uint64_t term);

/* metadata_node_metrics.c */
void metadata_node_metrics_register(struct metadata_node *node);

/* metadata_node_register.c. Alone: the cluster's row and ours, then a step of opening. */
void metadata_node_register_alone(struct metadata_node *node);
void metadata_node_register_begin(struct metadata_node *node); /* if it has not yet */
/* Stops a voter that the cluster has removed. The context is the node. */
void metadata_node_register_on_removed(void *context, struct bytes why);
/* The next three are callbacks of struct voters. The context is the node. */
void metadata_node_register_follow(void *context, bool has_new_members);
/* Another wants to join: a node that was alone is one of several from now on. Else `why` says why
 * not. */
MUST_USE enum status metadata_node_grow(void *context, char *why, size_t why_bytes);
/* Now and then. Beside the row of a join that did not finish, its own would count as silent. */
void metadata_node_renew_alone(void *context);

/* metadata_node_zone.c. Now and then: tells it, if its row has another. */
void metadata_node_zone_look(struct metadata_node *node);

/* leader_duties.c */
bool leader_duties_start(struct metadata_node *node); /* false: the node has failed */
void leader_duties_on_state(void *context, bool is_leader, uint64_t term);

/* metadata_node_open.c */
void metadata_node_open_begin(struct metadata_node *node); /* from the loop, a little later */
void metadata_node_open_step(struct metadata_node *node, enum status status);
void metadata_node_open_on_raft(void *context, enum status status, const char *reason);
void metadata_node_open_on_ready(void *context);
