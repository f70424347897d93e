/* Goal: a new cluster is founded whenever the power fails; without a certificate a peer gets
 * enrolment and nothing else, within limits; renewals are for members alone; the CA outlives its
 * own dates. Method: one voter with TLS on the simulated backend, and the real enrolment client. */
#include "base/text.h"
#include "meta/node/metadata_node_private.h"
#include "meta/state/token.h"
#include "meta/tests/meta_fixture.h"
#include "net/rpc/enrol_client.h"
#include "net/tls_certificate.h"

#define SECOND_NS UINT64_C(1000000000)
#define DAY_MS    INT64_C(86400000)

/* Texts go with the memory of the client's machine. */
static struct {
    struct env_sim_world *world;
    struct env_sim_node *machine, *client;
    struct env *env;
    struct meta_config config;
    struct tls_ca *ca;
    char *ca_pem, *ca_key;
    struct tls_context *tls, *newcomer_tls;
    struct metadata_node *voter;
    bool is_founded, is_done;
    struct enrol_client enrolment;
    uint8_t answer[ENROL_BYTES_MAX];
    struct enrol_grant grant;
} the;

static const struct env_address address = { "m", 9701 };

static void run_ms(uint64_t ms)
{
    env_sim_run_until(the.world, env_sim_now_ns(the.world) + ms * 1000000u);
}

static void wait_done(void)
{
    cr_assert(env_sim_run_while_not(the.world, &the.is_done, 60 * SECOND_NS));
    the.is_done = false;
}

static void on_done(UNUSED void *context)
{
    the.is_done = true;
}

static struct tls_context *context_of(const char *pem, const char *key)
{
    const struct tls_context_options options = { bytes_from_text(pem), bytes_from_text(key),
        bytes_from_text(the.ca_pem), .verify_internal = true, .is_newcomer = pem[0] == 0 };
    struct tls_context *context;
    char error[256] = "";

    cr_assert_eq(tls_context_create(the.env, &options, &context, error), STATUS_OK, "%s", error);
    return context;
}

static struct enrol_holding holding_of(enum tls_role role, uint8_t node, uint32_t days)
{
    struct tls_issue issue = { .role = role, .common_name = "n", .days = days };
    char *pem, *key;

    memcpy(issue.cluster_uuid, meta_fixture_uuid(0xC1).bytes, sizeof(issue.cluster_uuid));
    memcpy(issue.node_uuid, meta_fixture_uuid(node).bytes, sizeof(issue.node_uuid));
    cr_assert_eq(tls_ca_issue(the.ca, &issue, &pem, &key), STATUS_OK);
    return (struct enrol_holding){ bytes_from_text(key), bytes_from_text(pem),
        bytes_from_text(the.ca_pem), .hosts = BYTES_NONE };
}

static struct tls_context *context_for(const struct enrol_holding *holding)
{
    return context_of((const char *)holding->certificate.base, (const char *)holding->key.base);
}

static void on_open(UNUSED void *context, enum status status, const char *reason)
{
    cr_assert_eq(status, STATUS_OK, "%s", reason);
}

static void on_founded(UNUSED void *context)
{
    the.is_founded = true;
}

static void voter_start(bool has_tls)
{
    struct metadata_node_options options = { .env = env_sim_node_start(the.machine),
        .config = &the.config,
        .tls = has_tls ? the.tls : NULL,
        .cluster = meta_fixture_uuid(0xC1),
        .node = meta_fixture_uuid(0xA1),
        .on_founded = on_founded,
        .on_open = on_open };

    if (!the.is_founded)
        options.founding = (struct enrol_authority){ bytes_from_text(the.ca_pem),
            bytes_from_text(the.ca_key), BYTES_NONE };
    the.voter = metadata_node_create(&options);
}

static void begin(void)
{
    struct env_sim_options options;

    sql_process_init();
    env_sim_options_default(&options, 1);
    options.log_level = LOG_ERROR;
    the.world = env_sim_create(&options);
    the.machine = env_sim_node_add(the.world, "m");
    the.client = env_sim_node_add(the.world, "c");
    the.env = env_sim_node_start(the.client);
    config_defaults(&meta_config_table, &the.config);
    struct config_error error;
    cr_assert_eq(config_parse_text(&meta_config_table, &the.config,
                     "data=/m\nlisten=m:9701\nraft=m:9700\nbootstrap=true\nfirst-instance=default\n"
                     "first-region=us-east-1",
                     &error),
        STATUS_OK);
    cr_assert_eq(tls_ca_create(the.env, "CA", &the.ca), STATUS_OK);
    cr_assert_eq(tls_ca_export(the.ca, &the.ca_pem, &the.ca_key), STATUS_OK);
    const struct enrol_holding own = holding_of(TLS_ROLE_META, 0xA1, 3600);
    the.tls = context_for(&own);
    the.newcomer_tls = context_of("", "");
}

static void end(void)
{
    metadata_node_close(the.voter, on_done);
    wait_done();
    tls_context_destroy(the.tls);
    tls_context_destroy(the.newcomer_tls);
    tls_ca_destroy(the.ca);
    env_sim_node_kill(the.machine);
    env_sim_node_kill(the.client);
    env_sim_destroy(the.world);
}

TestSuite(authority, .init = begin, .fini = end);

static void found(void)
{
    voter_start(true);
    cr_assert(env_sim_run_while_not(the.world, &the.is_founded, 60 * SECOND_NS));
}

/* ---- calls ----------------------------------------------------------------------------------- */

static struct rpc_client *connect_as(struct tls_context *tls)
{
    struct rpc_client_options options = { .env = the.env, .address = address, .tls = tls };

    memcpy(options.cluster_uuid, meta_fixture_uuid(0xC1).bytes, sizeof(options.cluster_uuid));
    return rpc_client_create(&options);
}

static void hang_up(struct rpc_client *client)
{
    rpc_client_close(client, on_done, NULL);
    wait_done();
}

static void on_answer(struct rpc_call *call)
{
    if (call->status == STATUS_OK && call->method == META_CERTIFY) {
        memcpy(the.answer, call->answer.base, call->answer.size_bytes);
        cr_assert_eq(
            enrol_grant_decode(bytes_make(the.answer, call->answer.size_bytes), &the.grant),
            STATUS_OK);
    }
    the.is_done = true;
}

static enum status call_as(struct tls_context *tls, uint16_t method, struct bytes payload)
{
    struct rpc_client *client = connect_as(tls);
    struct rpc_call call = { .method = method,
        .payload = payload,
        .deadline_ns = env_now_ns(the.env) + 5 * SECOND_NS,
        .done = on_answer };

    rpc_client_call(client, &call);
    wait_done();
    hang_up(client);
    return call.status;
}

static void on_applied(struct propose_command *op)
{
    cr_assert_eq(op->status, STATUS_OK);
    the.is_done = true;
}

static void command(struct meta_command wanted)
{
    static struct propose_command op;

    op = (struct propose_command){ .command = wanted, .done = on_applied };
    propose_submit(&the.voter->propose, NULL, &op);
    wait_done();
}

static struct enrol_token token_make(uint8_t role, uint32_t uses)
{
    struct enrol_token token = { .role = role, .cluster = meta_fixture_uuid(0xC1) };
    struct enrol_ticket ticket = { .role = role, .uses = uses, .created_ms = env_wall_ms(the.env) };
    uint8_t bytes[ENROL_TICKET_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    cr_assert_eq(tls_certificate_digest(bytes_from_text(the.ca_pem), token.pin), STATUS_OK);
    env_secret(the.env, token.secret, sizeof(token.secret));
    tls_digest(bytes_make(token.secret, sizeof(token.secret)), ticket.hash);
    ticket.expires_ms = ticket.created_ms + 900000;
    enrol_ticket_encode(&out, &ticket);
    command((struct meta_command){ .type = META_TOKEN_CREATE, .payload = writer_slice(&out) });
    return token;
}

static void on_enrolled(UNUSED struct enrol_client *client)
{
    the.is_done = true;
}

static enum status enrol_as(
    struct enrol_token token, struct enrol_holding holding, const char *name)
{
    if (holding.key.size_bytes == 0)
        holding.key = bytes_from_text(tls_key_create(the.env->mem));
    the.enrolment = (struct enrol_client){ .env = the.env,
        .addresses = { address },
        .address_count = 1,
        .token = token,
        .holding = holding,
        .name = bytes_from_text(name),
        .deadline_ns = env_now_ns(the.env) + 10 * SECOND_NS,
        .done = on_enrolled };
    enrol_client_start(&the.enrolment);
    wait_done();
    return the.enrolment.status;
}

static enum status enrol(struct enrol_token token, struct enrol_holding holding)
{
    return enrol_as(token, holding, "");
}

static struct enrol_holding nothing;

/* `caller` shows `shown`. */
static enum status renew(
    const struct enrol_holding *caller, uint8_t role, const struct enrol_holding *shown)
{
    uint8_t bytes[ENROL_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct tls_context *tls = context_for(caller);

    cr_assert_eq(enrol_renewal_encode(role, shown, &out), STATUS_OK);
    enum status status = call_as(tls, META_CERTIFY, writer_slice(&out));
    tls_context_destroy(tls);
    return status;
}

static void clocks_ahead(int64_t days)
{
    env_sim_clock_skew(the.machine, days * DAY_MS);
    env_sim_clock_skew(the.client, days * DAY_MS);
}

/* ---- tests ----------------------------------------------------------------------------------- */

Test(authority, founding_goes_on_after_each_power_cut)
{
    struct enrol_authority stored;
    struct meta_row row;
    unsigned cut_count = 0;

    for (; !the.is_founded; cut_count++) {
        cr_assert_lt(cut_count, 2000);
        voter_start(false);
        run_ms(cut_count);
        env_sim_node_crash(the.machine);
    }
    cr_expect_gt(cut_count, 5);
    voter_start(true); /* the key's file is gone */
    run_ms(2000);
    struct store *store = the.voter->store;
    cr_assert_eq(store_find(store, store_scratch(store), META_TABLE_INSTANCE, 0,
                     BYTES_LITERAL("default"), &row),
        STATUS_OK);
    cr_expect(row.instance.replicas == 3 && row.instance.id.value == 1);
    cr_assert_eq(store_get(store, store_scratch(store), META_TABLE_CLUSTER, 1, 0, &row), STATUS_OK);
    cr_expect(bytes_equal_text(row.cluster.region, "us-east-1"));
    cr_assert_eq(token_authority(store, store_scratch(store), &stored), STATUS_OK);
    cr_expect_null(memmem(stored.key.base, stored.key.size_bytes, "PRIVATE", 7));
    cr_expect_eq(enrol(token_make(ENROL_META, 1), nothing), STATUS_OK, "%s", the.enrolment.why);
    cr_expect(bytes_equal_text(the.enrolment.grant.name, "meta-2"));
}

Test(authority, a_newcomer_gets_enrolment_and_nothing_else)
{
    static uint8_t much[64 << 10];

    found();
    for (uint16_t method = 0x0100; method < 0x0180; method++) {
        enum status status = call_as(the.newcomer_tls, method, BYTES_NONE);

        if (method == META_GREET || method == META_ENROL)
            cr_expect_eq(status, method == META_GREET ? STATUS_OK : STATUS_INVALID);
        else
            cr_expect(status == STATUS_DENIED || status == STATUS_UNSUPPORTED, "%x", method);
    }
    cr_expect_eq(
        call_as(the.newcomer_tls, META_GREET, bytes_make(much, sizeof(much))), STATUS_DISCONNECTED);
}

Test(authority, the_secret_goes_only_to_a_voter_of_the_pinned_ca)
{
    found();
    struct enrol_token token = token_make(ENROL_STORAGE, 1), wrong = token;
    wrong.pin[31] ^= 1;
    cr_expect_eq(enrol(wrong, nothing), STATUS_DENIED);

    /* Whoever shows the right CA must also have a metadata node's certificate of it. */
    const struct enrol_holding other = holding_of(TLS_ROLE_STORAGE, 7, 30);
    struct tls_context *impostor = context_for(&other);
    metadata_node_close(the.voter, on_done);
    wait_done();
    env_sim_node_kill(the.machine);
    tls_context_destroy(the.tls);
    the.tls = impostor;
    voter_start(true);
    cr_expect_eq(enrol(token, nothing), STATUS_UNAVAILABLE);
    cr_expect(the.enrolment.is_greeted);
    cr_expect_eq(the.voter->authority.enrolled_count + the.voter->authority.refused_count, 0);
}

/* Each connect begins after a look-up of 5 s, as when the first name server is down. */
static struct {
    const struct env_ops *ops;
    struct env_timer timer;
    struct env_req *req;
    struct env_stream **out;
} lookup;

static void lookup_end(UNUSED struct env_timer *timer)
{
    lookup.ops->connect(the.env, lookup.req, &address, lookup.out);
}

static void lookup_begin(struct env *env, struct env_req *req,
    UNUSED const struct env_address *wanted, struct env_stream **out)
{
    lookup.req = req;
    lookup.out = out;
    env_timer_after_ms(env, &lookup.timer, 5000, lookup_end);
}

Test(authority, a_node_joins_when_name_resolution_is_slow)
{
    found();
    struct enrol_token token = token_make(ENROL_STORAGE, 1);
    struct env_ops ops = *the.env->ops;
    lookup.ops = the.env->ops;
    ops.connect = lookup_begin;
    the.env->ops = &ops;
    cr_expect_eq(enrol(token, nothing), STATUS_OK, "%s", the.enrolment.why);
    the.env->ops = lookup.ops;
}

static uint32_t counts[STATUS_COUNT];

static void on_counted(struct rpc_call *call)
{
    counts[call->status]++;
}

/* 300 calls with one key, as fast as the connections allow. */
static void flood(const struct enrol_token *token)
{
    static struct rpc_call calls[300];
    uint8_t text[ENROL_PROOF_BYTES], der[128], mark[128], bytes[512];
    struct writer key = writer_make(der, sizeof(der)), signature = writer_make(mark, sizeof(mark));
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct bytes pem = bytes_from_text(tls_key_create(the.env->mem));
    struct enrol_request request = { .role = token->role };
    struct rpc_client *clients[10];

    memcpy(request.secret, token->secret, sizeof(request.secret));
    cr_assert_eq(tls_key_public(pem, &key), STATUS_OK);
    cr_assert_eq(tls_key_sign(pem, enrol_proof_text(token->secret, text), &signature), STATUS_OK);
    request.key = writer_slice(&key);
    request.signature = writer_slice(&signature);
    enrol_request_encode(&out, &request);
    memset(counts, 0, sizeof(counts));
    for (size_t i = 0; i < ARRAY_COUNT(calls); i++) {
        if (i < ARRAY_COUNT(clients))
            clients[i] = connect_as(the.newcomer_tls);
        calls[i] = (struct rpc_call){
            .method = META_ENROL, .payload = writer_slice(&out), .done = on_counted
        };
        rpc_client_call(clients[i % ARRAY_COUNT(clients)], &calls[i]);
    }
    run_ms(900);
    for (size_t i = 0; i < ARRAY_COUNT(clients); i++)
        hang_up(clients[i]);
}

Test(authority, floods_are_bounded)
{
    struct rpc_client *idle[100];
    unsigned up_count = 0;

    found();
    struct enrol_token token = token_make(ENROL_COMPUTE, 2), invented = token;
    invented.secret[0] ^= 1;
    uint64_t proposed = the.voter->propose.count;
    flood(&invented);
    cr_expect_eq(counts[STATUS_DENIED], 300);
    cr_expect_lt(the.voter->propose.count - proposed, 5, "none of them reaches the log");
    flood(&token);
    cr_expect(counts[STATUS_OK] > 0 && counts[STATUS_OK] <= 100, "%u", counts[STATUS_OK]);
    cr_expect_eq(counts[STATUS_OK] + counts[STATUS_OVERLOAD], 300);

    for (size_t i = 0; i < ARRAY_COUNT(idle); i++) {
        idle[i] = connect_as(the.newcomer_tls);
        run_ms(1);
    }
    run_ms(15);
    for (size_t i = 0; i < ARRAY_COUNT(idle); i++)
        up_count += rpc_client_is_up(idle[i]);
    cr_expect_lt(up_count, 90);
    cr_expect_eq(enrol(token, nothing), STATUS_OK, "they keep nobody out: %s", the.enrolment.why);
    for (size_t i = 0; i < ARRAY_COUNT(idle); i++)
        hang_up(idle[i]);
}

Test(authority, renewal_is_for_members_when_it_is_time)
{
    found();
    struct enrol_holding own = holding_of(TLS_ROLE_STORAGE, 1, 30);
    const struct enrol_holding other = holding_of(TLS_ROLE_STORAGE, 2, 30);
    clocks_ahead(19);
    cr_assert_eq(renew(&own, ENROL_STORAGE, &own), STATUS_OK);
    cr_expect_eq(the.grant.certificate.size_bytes, 0);
    clocks_ahead(21);
    own.public_key = other.key;
    cr_assert_eq(renew(&own, ENROL_STORAGE, &own), STATUS_OK);
    cr_expect(the.grant.certificate.size_bytes > 0 && the.grant.public_certificate.size_bytes == 0);
    cr_expect_null(enrol_grant_why_not(&the.grant, &own, env_wall_ms(the.env)));
    cr_expect_eq(renew(&own, ENROL_STORAGE, &other), STATUS_DENIED);
    cr_expect_eq(renew(&own, ENROL_OPERATOR, &own), STATUS_DENIED);

    command(meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 1, 1));
    command(meta_fixture_node(META_NODE_LOSE, META_ROLE_STORAGE, 1, 1));
    command(meta_fixture_node(META_NODE_REMOVE, META_ROLE_STORAGE, 1, 1));
    cr_expect_neq(renew(&own, ENROL_STORAGE, &own), STATUS_OK);
    cr_expect_eq(enrol(token_make(ENROL_STORAGE, 1), own), STATUS_DENIED);
    cr_expect_not_null(strstr(the.enrolment.why, "removed"), "%s", the.enrolment.why);
}

Test(authority, a_compute_node_without_a_row_renews_only_while_it_joins)
{
    found();
    const struct enrol_holding own = holding_of(TLS_ROLE_COMPUTE, 1, 30);
    cr_expect_eq(renew(&own, ENROL_COMPUTE, &own), STATUS_DENIED);
    cr_assert_eq(enrol(token_make(ENROL_COMPUTE, 1), own), STATUS_OK, "%s", the.enrolment.why);
    cr_expect_eq(renew(&own, ENROL_COMPUTE, &own), STATUS_OK);
    clocks_ahead(1);
    run_ms(5000);
    cr_expect_eq(renew(&own, ENROL_COMPUTE, &own), STATUS_DENIED, "its token has ended");
    command(meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 1, 1));
    cr_expect_eq(renew(&own, ENROL_COMPUTE, &own), STATUS_OK);
}

/* A new compute node of that name. */
static struct tls_context *pod_enrol(struct uuid *out)
{
    char pem[ENROL_PEM_BYTES_MAX];
    struct tls_peer self;

    cr_assert_eq(enrol_as(token_make(ENROL_COMPUTE, 1), nothing, "compute-2"), STATUS_OK, "%s",
        the.enrolment.why);
    cr_assert(text_copy(pem, sizeof(pem), the.enrolment.grant.certificate));
    struct tls_context *tls = context_of(pem, (const char *)the.enrolment.holding.key.base);
    cr_assert(tls_context_self(tls, &self));
    memcpy(out->bytes, self.node_uuid, sizeof(out->bytes));
    return tls;
}

static void pod_do(enum meta_command_type type, struct uuid uuid)
{
    struct meta_command wanted = meta_fixture_node(type, META_ROLE_COMPUTE, 0, 1);

    wanted.row.node.uuid = uuid;
    wanted.row.node.name = BYTES_LITERAL("compute-2");
    command(wanted);
}

static void on_item(UNUSED struct rpc_call *call, UNUSED struct bytes item)
{
}

Test(authority, a_compute_node_is_revoked_with_its_name)
{
    uint8_t bytes[32];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct uuid uuid;

    found();
    struct tls_context *lost = pod_enrol(&uuid);
    pod_do(META_NODE_REGISTER, uuid);
    pod_do(META_NODE_LOSE, uuid);
    cr_expect_eq(call_as(lost, META_STATUS, BYTES_NONE), STATUS_OK);
    struct tls_context *late = pod_enrol(&uuid);
    cr_expect_eq(call_as(lost, META_STATUS, BYTES_NONE), STATUS_UNAUTHENTICATED);

    /* This one never registers, and its watch stands. */
    struct rpc_client *client = connect_as(late);
    meta_watch_request_encode(&out, &(struct meta_watch_request){ 0, true, 0 });
    struct rpc_call watch = {
        .method = META_WATCH, .payload = writer_slice(&out), .on_item = on_item, .done = on_answer
    };
    rpc_client_call(client, &watch);
    run_ms(61000);
    cr_assert(!the.is_done);
    struct enrol_token token = token_make(ENROL_STORAGE, 1);
    cr_assert_eq(enrol_as(token, nothing, "compute-2"), STATUS_OK);
    wait_done();
    cr_expect_eq(watch.status, STATUS_UNAUTHENTICATED);
    hang_up(client);

    env_sim_node_crash(the.machine);
    voter_start(true);
    run_ms(2000);
    cr_expect_eq(call_as(lost, META_STATUS, BYTES_NONE), STATUS_UNAUTHENTICATED);
    cr_expect_eq(call_as(late, META_STATUS, BYTES_NONE), STATUS_UNAUTHENTICATED);
    tls_context_destroy(lost);
    tls_context_destroy(late);
}

Test(authority, the_ca_is_renewed_and_its_tokens_stay_good)
{
    struct tls_certificate before, after;

    found();
    run_ms(1000); /* it has looked at its dates, and does again in a minute */
    clocks_ahead(2500);
    struct enrol_token token = token_make(ENROL_STORAGE, 1);
    run_ms(61000);
    cr_assert_eq(enrol(token, nothing), STATUS_OK, "%s", the.enrolment.why);
    cr_assert_eq(tls_certificate_read(bytes_from_text(the.ca_pem), &before), STATUS_OK);
    cr_assert_eq(tls_certificate_read(the.enrolment.grant.ca, &after), STATUS_OK);
    cr_expect_geq(after.ends_ms, before.ends_ms + 2500 * DAY_MS);
}

static bool ca_has_begun(void)
{
    struct store *store = the.voter->store;
    struct enrol_authority stored;
    struct tls_certificate ca;

    cr_assert_eq(token_authority(store, store_scratch(store), &stored), STATUS_OK);
    cr_assert_eq(tls_certificate_read(stored.certificate, &ca), STATUS_OK);
    return ca.begins_ms <= env_wall_ms(the.env);
}

static void restart_ahead(int64_t days)
{
    env_sim_node_crash(the.machine);
    env_sim_clock_skew(the.machine, days * DAY_MS);
    voter_start(true);
    run_ms(125000);
}

Test(authority, a_ca_that_was_dated_by_a_wrong_clock_is_dated_again)
{
    found();
    restart_ahead(3000);
    cr_assert(!ca_has_begun());
    restart_ahead(0);
    cr_expect(ca_has_begun());
}
