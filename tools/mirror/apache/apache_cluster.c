/* See apache_cluster.h. All name servers are asked at once and their lists are merged, because a
 * name server that has just started knows only some of the brokers. */
#include "tools/mirror/apache/apache_cluster.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/body_codec.h"
#include "tools/mirror/apache/apache_names.h"
#include "tools/mirror/apache/apache_problem.h"

#define CHECK_INTERVAL_MS  1000u
#define LIST_GRACE_MS      1000u /* after one name server's answer, the others get so long */
#define UNPACKED_BYTES_MAX (32u << 20)

static struct env *env_of(const struct apache_cluster *cluster)
{
    return cluster->client.admin->env;
}

/* ---- brokers --------------------------------------------------------------------------------- */

struct apache_broker *apache_cluster_broker(const struct apache_cluster *cluster, struct bytes name)
{
    for (uint32_t i = 0; i < cluster->broker_count; i++) {
        if (bytes_equal(cluster->brokers[i]->name, name))
            return cluster->brokers[i];
    }
    return NULL;
}

const struct apache_topic_row *apache_cluster_topic(
    const struct apache_broker *broker, struct bytes name)
{
    return (const struct apache_topic_row *)mirror_catalog_find(
        name, broker->topics, broker->topic_count, sizeof(broker->topics[0]));
}

static bool is_name(struct bytes name)
{
    return name.size_bytes > 0 && name.size_bytes <= NAME_BYTES_MAX && text_is_utf8(name) &&
           memchr(name.base, 0, name.size_bytes) == NULL;
}

static struct apache_broker *broker_add(struct apache_cluster *cluster, struct bytes name,
    struct bytes cluster_name, const struct env_address *address)
{
    struct mem *mem = env_of(cluster)->mem;
    struct apache_broker *broker = (struct apache_broker *)mem_alloc(mem, sizeof(*broker));

    (void)text_copy(broker->name_text, sizeof(broker->name_text), name);
    (void)text_copy(broker->cluster_text, sizeof(broker->cluster_text), cluster_name);
    broker->name = bytes_from_text(broker->name_text);
    broker->cluster = bytes_from_text(broker->cluster_text);
    apache_link_init(&broker->questions, &cluster->client, broker->name, address);
    apache_link_init(&broker->pulls, &cluster->client, broker->name, address);
    arena_init(&broker->arena, mem, APACHE_TABLE_BYTES_MAX);
    cluster->brokers[cluster->broker_count++] = broker;
    return broker;
}

/* Takes one BrokerData. Returns false if it is malformed. */
static bool broker_take(struct apache_cluster *cluster, struct bytes data)
{
    struct bytes name = apache_json_word(apache_json_get(data, "brokerName"));
    struct bytes cluster_name = apache_json_word(apache_json_get(data, "cluster"));
    struct bytes master =
        apache_json_word(apache_json_get(apache_json_get(data, "brokerAddrs"), "0"));
    struct apache_broker *broker = apache_cluster_broker(cluster, name);
    struct env_address address = { 0 };

    if (!is_name(name) || !is_name(cluster_name) ||
        (broker == NULL && cluster->broker_count == APACHE_BROKERS_MAX) ||
        (master.size_bytes > 0 && !apache_tables_address(master, &address)))
        return false;
    if (broker == NULL)
        broker = broker_add(cluster, name, cluster_name, &address);
    /* If name servers disagree about the master, the first answer of a round counts. */
    if (address.port == 0 || broker->listed_round == cluster->list_round)
        return true;
    broker->listed_round = cluster->list_round;
    if (address.port != broker->pulls.address.port ||
        strcmp(address.host, broker->pulls.address.host) != 0) {
        apache_link_move(&broker->questions, &address);
        apache_link_move(&broker->pulls, &address);
    }
    return true;
}

/* ---- name servers ---------------------------------------------------------------------------- */

static bool list_take(struct apache_cluster *cluster, struct bytes body)
{
    struct bytes table = apache_json_get(body, "brokerAddrTable");

    if (!apache_json_is_object(body) || table.size_bytes == 0)
        return false;
    for (struct apache_json_cursor at = apache_json_enter(table); apache_json_next(&at);) {
        if (!broker_take(cluster, at.value))
            return false;
    }
    return true;
}

static void on_listed(
    void *context, const struct remoting_frame *answer, const struct mirror_problem *problem)
{
    struct apache_name_server *server = (struct apache_name_server *)context;
    struct apache_cluster *cluster = server->cluster;

    server->is_asked = false;
    if (answer == NULL)
        server->problem = *problem;
    else if (answer->code != REMOTING_SUCCESS)
        apache_problem_of_answer(
            &server->problem, &server->link, APACHE_BROKERS, BYTES_NONE, answer);
    else if (!list_take(cluster, answer->body))
        apache_problem_malformed(&server->problem, &server->link, APACHE_BROKERS);
    else if (cluster->broker_count == 0)
        apache_problem_set(&server->problem, ADMIN_UNREACHABLE,
            "start the brokers, and check their namesrvAddr", "%s knows no broker",
            server->link.title);
    else
        cluster->answered_round = cluster->list_round;
    if (cluster->is_listing)
        admin_wake(cluster->client.admin);
}

static void list_start(struct apache_cluster *cluster)
{
    cluster->list_round++;
    for (uint32_t i = 0; i < cluster->name_server_count; i++) {
        struct apache_name_server *server = &cluster->name_servers[i];
        struct remoting_out request;

        if (server->is_asked)
            continue;
        server->is_asked = true;
        remoting_out_init(&request, APACHE_BROKERS);
        (void)apache_link_call(&server->link, &request, 0, on_listed, server);
    }
}

/* Once brokers are known, name servers that are down are not waited for. */
static bool is_list_open(const struct apache_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->name_server_count; i++) {
        const struct apache_name_server *server = &cluster->name_servers[i];

        if (server->is_asked && (!server->link.is_down || cluster->broker_count == 0))
            return true;
    }
    return false;
}

static void on_check(struct env_timer *timer);

bool apache_cluster_list(struct apache_cluster *cluster, struct mirror_problem *problem)
{
    struct env *env = env_of(cluster);
    uint64_t until_ns = 0;

    list_start(cluster);
    cluster->is_listing = true;
    while (is_list_open(cluster)) {
        if (until_ns == 0 && cluster->broker_count > 0)
            until_ns = env_now_ns(env) + LIST_GRACE_MS * UINT64_C(1000000);
        if (!admin_wait(cluster->client.admin, until_ns))
            break;
    }
    cluster->is_listing = false;
    if (cluster->answered_round > 0) {
        env_timer_after_ms(env, &cluster->timer, CHECK_INTERVAL_MS, on_check);
        return true;
    }
    /* A refusal says more than a name server that cannot be reached. */
    *problem = cluster->name_servers[0].problem;
    for (uint32_t i = 1; i < cluster->name_server_count && problem->code == ADMIN_UNREACHABLE;
        i++) {
        const struct apache_name_server *server = &cluster->name_servers[i];

        if (!server->is_asked && server->problem.code != ADMIN_UNREACHABLE)
            *problem = server->problem;
    }
    if (problem->code == ADMIN_DONE)
        apache_problem_malformed(problem, &cluster->name_servers[0].link, APACHE_BROKERS);
    return false;
}

/* ---- checks in the background ---------------------------------------------------------------- */

static void on_probed(void *context, UNUSED const struct remoting_frame *answer,
    UNUSED const struct mirror_problem *problem)
{
    ((struct apache_broker *)context)->is_probing = false;
}

/* Finds out when a broker is back, also at another address. Any answer shows that. */
static void on_check(struct env_timer *timer)
{
    struct apache_cluster *cluster = CONTAINER_OF(timer, struct apache_cluster, timer);
    bool is_any_down = false;

    for (uint32_t i = 0; i < cluster->broker_count; i++) {
        struct apache_broker *broker = cluster->brokers[i];
        struct remoting_out request;

        is_any_down = is_any_down || broker->questions.is_down || broker->pulls.is_down;
        if (!broker->questions.is_down || broker->is_probing)
            continue;
        broker->is_probing = true;
        remoting_out_init(&request, APACHE_SETTINGS);
        (void)apache_link_call(&broker->questions, &request, 0, on_probed, broker);
    }
    if (is_any_down)
        list_start(cluster);
    env_timer_after_ms(env_of(cluster), &cluster->timer, CHECK_INTERVAL_MS, on_check);
}

void apache_cluster_init(
    struct apache_cluster *cluster, const struct env_address *name_servers, uint32_t count)
{
    cluster->name_server_count = count;
    for (uint32_t i = 0; i < count; i++) {
        cluster->name_servers[i].cluster = cluster;
        apache_link_init(
            &cluster->name_servers[i].link, &cluster->client, BYTES_NONE, &name_servers[i]);
    }
}

void apache_cluster_deinit(struct apache_cluster *cluster)
{
    env_timer_stop(env_of(cluster), &cluster->timer);
    for (uint32_t i = 0; i < cluster->name_server_count; i++)
        apache_link_deinit(&cluster->name_servers[i].link);
    for (uint32_t i = 0; i < cluster->broker_count; i++) {
        struct apache_broker *broker = cluster->brokers[i];

        apache_link_deinit(&broker->questions);
        apache_link_deinit(&broker->pulls);
        arena_deinit(&broker->arena);
        mem_free(env_of(cluster)->mem, broker);
    }
    cluster->client.is_closing = true;
    while (cluster->client.conn_count > 0)
        (void)admin_wait(cluster->client.admin, 0);
}

/* ---- rounds ---------------------------------------------------------------------------------- */

void apache_cluster_begin(struct apache_cluster *cluster, struct apache_round *round)
{
    *round = (struct apache_round){ .cluster = cluster };
    for (uint32_t i = 0; i < cluster->broker_count; i++)
        cluster->brokers[i]->is_silent = false;
}

static void question_fail(
    const struct apache_question *question, const struct mirror_problem *problem)
{
    struct apache_round *round = question->round;
    bool is_silence = problem->code == ADMIN_UNREACHABLE;

    if (!round->has_failed)
        round->problem = *problem;
    round->has_failed = round->has_failed || !is_silence;
    round->has_silence = round->has_silence || is_silence;
    question->broker->is_silent = true;
}

/* Returns false if the answer is malformed. A table may be compressed. */
static bool answer_take(const struct apache_question *question, const struct remoting_frame *answer)
{
    struct mem *mem = env_of(question->round->cluster)->mem;
    struct remoting_frame plain = *answer;
    struct body_buffer unpacked = { 0 };

    if (question->request == APACHE_PULL || question->request == APACHE_SETTINGS ||
        question->request == APACHE_MIN_OFFSET || question->request == APACHE_MAX_OFFSET ||
        question->request == APACHE_TIMER_PROGRESS)
        return question->on_answer(question, answer);
    if (body_codec_of(answer->body) != BODY_CODEC_NONE &&
        body_codec_unpack(mem, answer->body, UNPACKED_BYTES_MAX, &unpacked) == STATUS_OK)
        plain.body = bytes_make(unpacked.base, unpacked.size_bytes);
    bool is_valid = apache_json_is_object(plain.body) && question->on_answer(question, &plain);
    mem_free(mem, unpacked.base);
    return is_valid;
}

static void question_end(
    const struct apache_question *question, const struct remoting_frame *answer)
{
    const struct apache_link *link = &question->broker->questions;
    struct mirror_problem problem;

    if (answer->code == REMOTING_CONSUMER_NOT_ONLINE || answer->code == REMOTING_TOPIC_NOT_EXIST ||
        (answer->code == REMOTING_SUCCESS && answer_take(question, answer))) {
        question->round->has_answer = true;
        return;
    }
    if (answer->code == REMOTING_SUCCESS)
        apache_problem_malformed(&problem, link, question->request);
    else
        apache_problem_of_answer(&problem, link, question->request, question->subject, answer);
    if (question->on_refusal != NULL)
        question->on_refusal(question, &problem);
    else
        question_fail(question, &problem);
}

static void on_answered(
    void *context, const struct remoting_frame *answer, const struct mirror_problem *problem)
{
    struct apache_question *question = (struct apache_question *)context;
    struct apache_round *round = question->round;

    if (answer != NULL)
        question_end(question, answer);
    else
        question_fail(question, problem);
    mem_free(env_of(round->cluster)->mem, question);
    ASSERT(round->open_count > 0);
    if (--round->open_count == 0 && round->is_waiting)
        admin_wake(round->cluster->client.admin);
}

void apache_cluster_ask(
    struct apache_round *round, const struct apache_question *question, struct remoting_out *fields)
{
    struct mem *mem = env_of(round->cluster)->mem;
    struct apache_link *link = &question->broker->questions;
    struct apache_question *copy = (struct apache_question *)mem_alloc(mem, sizeof(*copy));
    struct remoting_out bare;

    *copy = *question;
    copy->round = round;
    if (link->is_down) {
        question_fail(copy, &link->problem);
        mem_free(mem, copy);
        return;
    }
    if (fields == NULL) {
        remoting_out_init(&bare, (int32_t)question->request);
        fields = &bare;
    }
    if (question->subject.size_bytes > 0)
        remoting_out_put(fields, question->request == APACHE_CONSUMERS ? "consumerGroup" : "topic",
            question->subject);
    round->open_count++;
    (void)apache_link_call(link, fields, 0, on_answered, copy);
}

bool apache_cluster_wait(struct apache_round *round, struct mirror_problem *problem)
{
    round->is_waiting = true;
    while (round->open_count > 0)
        (void)admin_wait(round->cluster->client.admin, 0);
    round->is_waiting = false;
    if (!round->has_failed && (round->has_answer || !round->has_silence))
        return true;
    *problem = round->problem;
    return false;
}
