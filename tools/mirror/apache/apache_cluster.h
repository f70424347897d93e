/* The servers of an Apache RocketMQ cluster, and rounds of questions to its brokers.
 *
 * A broker that was seen once is never forgotten. If it stops, the name servers drop it, and its
 * topics would seem to have fewer queues. Instead it is reported as silent until it is back.
 *
 * Only masters are read. A slave may lag, and its table of commits is only a periodic copy. */
#pragma once

#include "tools/mirror/apache/apache_link.h"
#include "tools/mirror/apache/apache_tables.h"
#include "tools/mirror/mirror_catalog.h"

#define APACHE_NAME_SERVERS_MAX 16u
#define APACHE_BROKERS_MAX      1024u
#define APACHE_TABLE_BYTES_MAX  (64u << 20) /* of a catalog, and of one broker's topics */

struct apache_broker {
    struct bytes name, cluster; /* they point to the two arrays */
    char name_text[NAME_BYTES_MAX + 1], cluster_text[NAME_BYTES_MAX + 1];
    /* Pulls have their own connection, so that questions do not wait behind messages. */
    struct apache_link questions, pulls;
    uint64_t listed_round; /* the last round in which a name server gave its master */
    bool is_probing;
    bool is_silent; /* it has left a question of the current round unanswered */

    /* These are from its last complete answers to catalog(). */
    bool is_apache; /* it has been checked that this is not a node of TideMQ */
    bool lacks_reader;
    int32_t version;
    struct arena arena;
    struct apache_topic_row *topics; /* by name */
    uint32_t topic_count;
};

struct apache_name_server {
    struct apache_cluster *cluster;
    struct apache_link link;
    bool is_asked;
    struct mirror_problem problem; /* of its last answer */
};

struct apache_cluster {
    struct mirror_source source;
    struct apache_client client;
    struct apache_name_server name_servers[APACHE_NAME_SERVERS_MAX];
    struct apache_broker *brokers[APACHE_BROKERS_MAX]; /* in the order in which they appeared */
    uint32_t name_server_count, broker_count;
    uint64_t list_round;         /* counts how often the name servers were asked */
    uint64_t answered_round;     /* the last of those rounds that had an answer */
    bool is_listing;             /* apache_cluster_list() is waiting */
    struct env_timer timer;      /* for the checks in the background */
    uint32_t member_round;       /* of apache_look.c */
    struct apache_queue *queues; /* a map, of apache_read.c */
};

static inline struct apache_cluster *apache_cluster_of(struct mirror_source *source)
{
    return CONTAINER_OF(source, struct apache_cluster, source);
}

/* Precondition: `client` is filled in. */
void apache_cluster_init(
    struct apache_cluster *cluster, const struct env_address *name_servers, uint32_t count);
/* Runs the loop until all connections are closed. */
void apache_cluster_deinit(struct apache_cluster *cluster);

/* Asks the name servers for their brokers. It fails only if no broker is known afterwards, so a
 * running mirror does not depend on the name servers. */
bool apache_cluster_list(struct apache_cluster *cluster, struct mirror_problem *problem);
/* Returns NULL if there is no such broker. */
struct apache_broker *apache_cluster_broker(
    const struct apache_cluster *cluster, struct bytes name);
const struct apache_topic_row *apache_cluster_topic(
    const struct apache_broker *broker, struct bytes name);

/* ---- rounds ---------------------------------------------------------------------------------- */

/* Questions that are asked together. Only one round is open at a time. */
struct apache_round {
    struct apache_cluster *cluster;
    bool has_silence; /* a broker did not answer */

    /* private */
    uint32_t open_count;
    bool is_waiting, has_answer, has_failed;
    struct mirror_problem problem;
};

struct apache_question {
    struct apache_broker *broker;
    enum apache_request request;
    struct bytes subject; /* borrowed; the topic or group that it is about, if any */
    /* Gets a successful answer, and returns false if it is malformed. It may ask more questions. */
    bool (*on_answer)(const struct apache_question *question, const struct remoting_frame *answer);
    /* Gets a refusal. NULL: a refusal fails the round. */
    void (*on_refusal)(
        const struct apache_question *question, const struct mirror_problem *problem);
    void *context;
    uint32_t index; /* for the callbacks */

    struct apache_round *round; /* set by apache_cluster_ask() */
};

void apache_cluster_begin(struct apache_cluster *cluster, struct apache_round *round);
/* `fields` is a request with the code and any further fields, or NULL. A broker that is known to
 * be down is silent at once, so that it does not hold up each round. Neither callback is called for
 * a group that has no consumers, or for a topic that was deleted meanwhile. */
void apache_cluster_ask(struct apache_round *round, const struct apache_question *question,
    struct remoting_out *fields);
/* Runs the loop until all questions have ended. It fails if one was refused, or if all the brokers
 * that were asked are silent. More questions may be asked afterwards. */
bool apache_cluster_wait(struct apache_round *round, struct mirror_problem *problem);
