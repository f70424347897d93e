/* See sim_join.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_join.h"

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/cluster/sim_replace.h"
#include "cluster-tests/sim/scenarios/cluster/sim_upgrade.h"
#include "net/rpc/enrol_client.h"
#include "net/tls_certificate.h"

#define TOKENS_MAX 24u
#define CONTENDERS 4u /* for each token */
#define CALL_MS    3000u
#define END_MS     60000u
#define MS         UINT64_C(1000000)

enum step { ADOPT, CREATE, REVOKE };
enum kind { HONEST, OTHER_CA, OTHERS_CERTIFICATE };

struct newcomer {
    struct sim_join *join;
    struct invitation *invitation;
    enum kind kind;
    struct enrol_client client;
    struct env_timer timer;
    char *key;
    bool is_late; /* it began after the revocation was answered */
    bool is_busy, is_used_up;
    uint32_t grant_count;
    char name[ENROL_NAME_BYTES_MAX + 1];
    struct tls_peer peer;
};

struct invitation {
    struct enrol_token token;
    struct enrol_ticket ticket;
    bool is_revoked;
    uint32_t count;
    struct newcomer newcomers[CONTENDERS];
};

struct sim_join {
    struct sim_operator *op;
    struct sim_world *world;
    struct env *env; /* the operator's */
    struct prng prng;
    struct meta_client_call call;
    struct env_timer timer;
    enum step step;
    bool is_calling, is_ending;
    uint8_t payload[ENROL_BYTES_MAX];
    char *old_pem; /* of a storage node, without its key */
    uint32_t count;
    struct invitation invitations[TOKENS_MAX];
    char wrong[META_TEXT_BYTES_MAX];
};

static uint64_t draw(struct sim_join *join, uint64_t below)
{
    return prng_below(&join->prng, below);
}

/* ---- newcomers ------------------------------------------------------------------------------- */

static void newcomer_on_timer(struct env_timer *timer);

static void newcomer_take(struct newcomer *newcomer)
{
    const struct enrol_grant *grant = &newcomer->client.grant;
    struct sim_join *join = newcomer->join;
    struct tls_certificate certificate;

    ASSERT(tls_certificate_read(grant->certificate, &certificate) == STATUS_OK);
    if (newcomer->grant_count++ > 0 && !bytes_equal_text(grant->name, newcomer->name))
        (void)text_format(join->wrong, sizeof(join->wrong), "%s asked again and got another name",
            newcomer->name);
    join->world->deeds[SIM_DEED_JOIN] += newcomer->grant_count == 1;
    (void)text_copy(newcomer->name, sizeof(newcomer->name), grant->name);
    newcomer->peer = certificate.peer;
    sim_world_say(join->world, "%s has enrolled", newcomer->name);
}

static void newcomer_on_done(struct enrol_client *client)
{
    struct newcomer *newcomer = CONTAINER_OF(client, struct newcomer, client);
    struct sim_join *join = newcomer->join;

    if (client->status == STATUS_OK)
        newcomer_take(newcomer);
    newcomer->is_used_up =
        client->status == STATUS_DENIED && strstr(client->why, "used up") != NULL;
    if (newcomer->is_used_up && newcomer->grant_count > 0)
        (void)text_format(join->wrong, sizeof(join->wrong),
            "%s asked again and its token was used up", newcomer->name);
    /* One in two loses its power before it has written what it got. */
    newcomer->is_busy = client->status == STATUS_OK
                            ? newcomer->grant_count == 1 && draw(join, 2) == 0
                            : status_class(client->status) != STATUS_CLASS_FINAL;
    if (newcomer->is_busy)
        env_timer_after_ms(client->env, &newcomer->timer, draw(join, 1000), newcomer_on_timer);
}

static void newcomer_on_timer(struct env_timer *timer)
{
    struct newcomer *newcomer = CONTAINER_OF(timer, struct newcomer, timer);
    struct enrol_client *client = &newcomer->client;
    struct sim_join *join = newcomer->join;
    struct env *env = client->env;
    uint64_t first = draw(join, 3);

    *client = (struct enrol_client){ .env = env,
        .token = newcomer->invitation->token,
        .holding = { .key = bytes_from_text(newcomer->key) },
        .deadline_ns = env_now_ns(env) + (1 + draw(join, CALL_MS)) * MS,
        .done = newcomer_on_done };
    client->token.pin[0] ^= newcomer->kind == OTHER_CA;
    if (newcomer->kind == OTHERS_CERTIFICATE)
        client->holding.certificate = bytes_from_text(join->old_pem);
    for (uint32_t i = 0; i < join->world->count; i++) {
        const struct sim_node *node = &join->world->nodes[(first + i) % join->world->count];

        if (node->role != SIM_META || node->is_removed ||
            client->address_count == ARRAY_COUNT(client->addresses))
            continue;
        struct env_address *address = &client->addresses[client->address_count++];
        (void)text_format(address->host, sizeof(address->host), "%s", node->name);
        address->port = 9701;
    }
    enrol_client_start(client);
}

static void newcomer_add(struct sim_join *join, struct invitation *invitation, bool is_late)
{
    struct newcomer *newcomer = &invitation->newcomers[invitation->count++];
    struct env *env = join->world->machine_env[draw(join, SIM_MACHINES)];
    uint64_t kind = draw(join, 10);

    env->bug = sim_upgrade_bug(sim_world_node(join->world, SIM_META, 1)); /* it is our code, too */
    *newcomer = (struct newcomer){ .join = join,
        .invitation = invitation,
        .kind = kind <= OTHERS_CERTIFICATE ? (enum kind)kind : HONEST,
        .client = { .env = env },
        .key = tls_key_create(join->env->mem),
        .is_late = is_late,
        .is_busy = true };
    /* Those of every other token race; the rest come one by one, between the repeats of others. */
    env_timer_after_ms(
        env, &newcomer->timer, draw(join, join->count % 2 == 0 ? 3 : 4000), newcomer_on_timer);
}

/* ---- the operator ---------------------------------------------------------------------------- */

static void operator_on_timer(struct env_timer *timer);

static void operator_on_answer(struct meta_client_call *call)
{
    struct sim_join *join = CONTAINER_OF(call, struct sim_join, call);
    struct invitation *invitation = &join->invitations[join->count - (join->step == REVOKE)];

    join->is_calling = false;
    if (join->step == ADOPT && (call->status == STATUS_OK || call->status == STATUS_EXISTS)) {
        join->step = CREATE;
    } else if (join->step == CREATE && call->status == STATUS_OK) {
        join->count++;
        join->step = draw(join, 4) == 0 ? REVOKE : CREATE;
        invitation->is_revoked = join->step == REVOKE;
        while (invitation->count < (invitation->is_revoked ? 1 : CONTENDERS))
            newcomer_add(join, invitation, false);
    } else if (join->step == REVOKE && call->status != STATUS_TIMEOUT) {
        join->step = CREATE;
        while (call->status == STATUS_OK && invitation->count < CONTENDERS)
            newcomer_add(join, invitation, true);
    }
    if (!join->is_ending && join->count < TOKENS_MAX)
        env_timer_after_ms(join->env, &join->timer,
            join->step == REVOKE ? draw(join, 20) : draw(join, 2000), operator_on_timer);
}

static void invitation_draw(struct sim_join *join, struct invitation *out)
{
    uint8_t role = (uint8_t)(ENROL_STORAGE + draw(join, 2));

    out->token = (struct enrol_token){ .role = role, .cluster = join->world->cluster };
    ASSERT(
        tls_certificate_digest(bytes_from_text(join->world->ca_pem), out->token.pin) == STATUS_OK);
    prng_fill(&join->prng, out->token.secret, sizeof(out->token.secret));
    out->ticket = (struct enrol_ticket){ .role = role,
        .uses = 1 + (uint32_t)draw(join, 2),
        .created_ms = env_wall_ms(join->env),
        .expires_ms = env_wall_ms(join->env) + ENROL_TTL_MS_MAX };
    tls_digest(bytes_make(out->token.secret, sizeof(out->token.secret)), out->ticket.hash);
}

static void operator_on_timer(struct env_timer *timer)
{
    struct sim_join *join = CONTAINER_OF(timer, struct sim_join, timer);
    struct writer out = writer_make(join->payload, sizeof(join->payload));
    struct meta_client_call *call = &join->call;
    char *pem, *key;

    *call = (struct meta_client_call){ .method = META_COMMAND,
        .deadline_ns = env_now_ns(join->env) + CALL_MS * MS,
        .done = operator_on_answer };
    if (join->step == ADOPT) {
        ASSERT(tls_ca_export(join->world->ca, &pem, &key) == STATUS_OK);
        enrol_authority_encode(&out,
            &(struct enrol_authority){ bytes_from_text(pem), bytes_from_text(key), BYTES_NONE });
        mem_free(join->env->mem, pem);
        mem_free(join->env->mem, key);
        call->method = META_ADOPT;
        call->payload = writer_slice(&out);
    } else if (join->step == CREATE) {
        invitation_draw(join, &join->invitations[join->count]);
        enrol_ticket_encode(&out, &join->invitations[join->count].ticket);
        call->command =
            (struct meta_command){ .type = META_TOKEN_CREATE, .payload = writer_slice(&out) };
    } else {
        call->command = (struct meta_command){ .type = META_TOKEN_REVOKE,
            .position = enrol_id(join->invitations[join->count - 1].ticket.hash) };
    }
    join->is_calling = true;
    meta_client_call(join->op->meta, call);
}

struct sim_join *sim_join_start(struct sim_operator *op)
{
    struct sim_world *world = op->world;
    struct tls_issue issue = { .role = TLS_ROLE_STORAGE, .common_name = "old", .days = 30 };
    char *key;

    if (world->options.joins == 0)
        return NULL;
    struct sim_join *join = (struct sim_join *)mem_alloc(world->operator_env->mem, sizeof(*join));
    join->op = op;
    join->world = world;
    join->env = world->operator_env;
    prng_init(&join->prng, world->options.seed ^ 0x101717u);
    memcpy(issue.cluster_uuid, world->cluster.bytes, sizeof(issue.cluster_uuid));
    memcpy(issue.node_uuid, sim_world_node(world, SIM_STORAGE, 1)->uuid.bytes,
        sizeof(issue.node_uuid));
    ASSERT(tls_ca_issue(world->ca, &issue, &join->old_pem, &key) == STATUS_OK);
    mem_free(join->env->mem, key);
    env_timer_after_ms(join->env, &join->timer, 0, operator_on_timer);
    return join;
}

/* ---- the judge ------------------------------------------------------------------------------- */

static struct newcomer *newcomer_at(struct sim_join *join, uint32_t index)
{
    return &join->invitations[index / CONTENDERS].newcomers[index % CONTENDERS];
}

static bool is_busy(struct sim_join *join)
{
    bool has_one = join->is_calling;

    for (uint32_t i = 0; i < join->count * CONTENDERS; i++)
        has_one = has_one || newcomer_at(join, i)->is_busy;
    return has_one;
}

static const char *judge_invitation(const struct invitation *invitation)
{
    uint32_t in_count = 0, out_count = 0;

    for (uint32_t i = 0; i < invitation->count; i++) {
        const struct newcomer *newcomer = &invitation->newcomers[i];

        in_count += newcomer->grant_count > 0;
        out_count += newcomer->is_used_up;
        if (newcomer->grant_count > 0 && newcomer->kind != HONEST)
            return newcomer->kind == OTHER_CA ? "a newcomer joined a cluster of another CA"
                                              : "a newcomer became a node whose key it has not";
        if (newcomer->grant_count > 0 && newcomer->is_late)
            return "a revoked token let somebody in";
    }
    if (in_count > invitation->ticket.uses)
        return "a token let in more than it has uses";
    return out_count > 0 && in_count < invitation->ticket.uses && !invitation->is_revoked
               ? "a use of a token was spent on nobody"
               : NULL;
}

static bool is_alone(struct sim_join *join, uint32_t index)
{
    const struct newcomer *one = newcomer_at(join, index);

    for (uint32_t i = 0; i < join->world->count; i++) {
        const struct sim_node *node = &join->world->nodes[i];
        const char *name =
            node->role == SIM_STORAGE ? node->storage_config.name : node->compute_config.name;

        if (node->role != SIM_META && strcmp(name, one->name) == 0)
            return false;
    }
    for (uint32_t i = 0; i < index; i++) {
        const struct newcomer *other = newcomer_at(join, i);

        if (other->grant_count > 0 &&
            (strcmp(other->name, one->name) == 0 ||
                memcmp(other->peer.node_uuid, one->peer.node_uuid, 16) == 0))
            return false;
    }
    return true;
}

static const char *replace_a_node(struct sim_join *join)
{
    struct writer out = writer_make(join->payload, sizeof(join->payload));
    struct invitation invitation;

    invitation_draw(join, &invitation);
    invitation.token.role = invitation.ticket.role = ENROL_STORAGE;
    invitation.ticket.uses = 2;
    enrol_ticket_encode(&out, &invitation.ticket);
    if (sim_operator_submit(join->op, &(struct meta_command){ .type = META_TOKEN_CREATE,
                                          .payload = writer_slice(&out) }) != STATUS_OK)
        return "no token can be created after the heal";
    return sim_replace_run(join->op, &invitation.token);
}

const char *sim_join_end(struct sim_join *join)
{
    if (join == NULL)
        return NULL;
    struct sim_operator *op = join->op;
    uint64_t until_ms = sim_world_now_ms(join->world) + END_MS;
    const char *wrong = NULL;

    join->is_ending = true;
    env_timer_stop(join->env, &join->timer);
    while (is_busy(join) && sim_world_now_ms(join->world) < until_ms)
        sim_world_run_until(join->world, env_sim_now_ns(join->world->sim) + 100 * MS);
    if (is_busy(join)) /* its memory stays: calls are in flight */
        return "a newcomer gets no answer after the heal";
    for (uint32_t i = 0; i < join->count * CONTENDERS; i++) {
        if (i % CONTENDERS == 0 && wrong == NULL)
            wrong = judge_invitation(&join->invitations[i / CONTENDERS]);
        if (wrong == NULL && newcomer_at(join, i)->grant_count > 0 && !is_alone(join, i))
            wrong = "two have one name or one id";
        mem_free(join->env->mem, newcomer_at(join, i)->key);
    }
    if (wrong == NULL && join->world->options.joins == 2 && join->step != ADOPT)
        wrong = replace_a_node(join);
    (void)text_format(op->text, sizeof(op->text), "%s", wrong != NULL ? wrong : join->wrong);
    mem_free(join->env->mem, join->old_pem);
    mem_free(join->env->mem, join);
    return op->text[0] != 0 ? op->text : NULL;
}
