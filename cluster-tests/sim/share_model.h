/* One quota without a cluster: the leader's shares, each node's throttle, and between them what
 * compute/quota/admission*.c does (a queue of sends, the times of reports), in steps of a
 * millisecond. A second takes microseconds, so tests can try thousands of loads. */
#pragma once

#include "base/prng.h"
#include "compute/quota/core/throttle.h"
#include "meta/elastic/core/shares.h"

#define MODEL_NODES_MAX   8u
#define MODEL_WAITING_MAX 4096u
#define MODEL_MS_MAX      70000u

#define MODEL_CLIENTS_MAX   8u
#define MODEL_BORROWERS_MAX 256u

struct model_send {
    struct throttle_request request;
    uint32_t client, at_ms;
};

/* The outcomes of one client's requests. */
struct model_client {
    uint64_t id; /* in: as the nodes see it */
    uint32_t open_count, admitted_count, refused_count;
    uint32_t admitted_ms, retry_at_ms; /* of the last admission; as the last refusal said */
};

struct model_node {
    struct throttle throttle;
    bool is_used, is_urgent, is_pressed;
    struct model_send waiting[MODEL_WAITING_MAX]; /* from `first` to `end`, in a ring */
    uint32_t first, end;
    struct model_send borrowers[MODEL_BORROWERS_MAX];
    uint32_t borrower_count;
    uint64_t serial;
    uint32_t reported_ms, arrives_ms, answered_ms; /* the last two are 0 without a call in flight */
    struct quota_claim claim;
    struct quota_grant grant;
    struct quota_answer answer;
};

struct model {
    struct mem mem;
    struct prng prng;
    struct shares *shares;
    struct quota_key key;
    uint32_t limit, node_count, way_ms; /* a message takes 1 to way_ms */
    uint32_t now_ms;
    struct model_node nodes[MODEL_NODES_MAX];
    struct model_client clients[MODEL_CLIENTS_MAX];
    uint32_t client;    /* in: makes the next sends and receives */
    bool has_one_topic; /* in: equal sizes of different clients have the same shape */
    uint32_t refused_count, longest_wait_ms;
    uint32_t lent_ms; /* when a node last had a loan to repay */
    char why[160];    /* the first breach of C16 */

    /* Units up to and with each millisecond, and the largest request admitted in it. */
    uint32_t offered[MODEL_MS_MAX], admitted[MODEL_MS_MAX], largest[MODEL_MS_MAX];
};

struct model *model_create(
    uint64_t seed, enum quota_kind kind, uint32_t limit, uint32_t node_count);
void model_destroy(struct model *model);
void model_send(struct model *model, uint32_t node, uint32_t units);
/* A message for a consumer. False: there is no space, and it asks again after *rest_ms. */
bool model_receive(struct model *model, uint32_t node, uint32_t units, uint32_t *rest_ms);
void model_step(struct model *model);
/* In the second that ends with that millisecond. */
uint32_t model_admitted(const struct model *model, uint32_t end_ms);
