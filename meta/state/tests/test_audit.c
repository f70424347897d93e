/* What the state machine records of commands: the audit and the events. */
#include "base/text.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/enrol.h"
#include "net/proto/events.h"

#define SECRET "do-not-keep-this-secret"

static struct fsm_fixture fixture;
static struct fsm_heard heard;
static char listed[4096];
static uint32_t listed_count;

static bool list_visit(UNUSED void *context, uint64_t key, struct bytes row)
{
    struct events_record record;
    size_t used = strlen(listed);

    cr_assert_eq(events_record_decode(row, &record), STATUS_OK);
    cr_assert_eq(record.key, key);
    cr_assert_null(memmem(row.base, row.size_bytes, SECRET, strlen(SECRET)));
    listed_count++;
    if (uuid_is_zero(record.caller))
        (void)text_format(listed + used, sizeof(listed) - used, "%s ", events_name(record.type));
    else
        (void)text_format(listed + used, sizeof(listed) - used, "%s:%.*s/%.*s:%s ",
            meta_command_name((enum meta_command_type)record.type), (int)record.instance.size_bytes,
            (const char *)record.instance.base, (int)record.subject.size_bytes,
            (const char *)record.subject.base,
            record.is_unchanged ? "unchanged" : status_name((enum status)record.status));
    return true;
}

static const char *list(enum events_ring ring)
{
    const struct bill_keys keys = { STORE_KIND_EVENTS + (uint64_t)ring, 0, UINT64_MAX };

    listed[0] = 0;
    listed_count = 0;
    cr_assert_eq(store_item_each(fixture.store, &keys, list_visit, NULL), STATUS_OK);
    return listed;
}

static enum status apply(struct meta_command command)
{
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static enum status operate(struct meta_command command)
{
    command.caller = meta_fixture_uuid(0x0A);
    return apply(command);
}

static void node(enum meta_command_type type, uint64_t incarnation, const char *version)
{
    struct meta_command command = meta_fixture_node(type, META_ROLE_STORAGE, 0x20, incarnation);

    command.row.node.version = bytes_from_text(version);
    cr_assert_eq(apply(command), STATUS_OK, "%s", heard.text);
}

static struct meta_command shop(void)
{
    struct meta_command command = meta_fixture_instance("shop", 1);

    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    command.row.instance.retention_ms = 3600000;
    command.row.instance.receipt_keys[0].id = 1;
    memcpy(command.row.instance.receipt_keys[0].key, SECRET, strlen(SECRET));
    return command;
}

Test(audit, commands_with_objects_and_outcomes_and_no_secret)
{
    struct meta_command user = meta_fixture_user(1, "till");
    const struct meta_command deletion = { .type = META_INSTANCE_DELETE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .id = { 1 }, .name = BYTES_LITERAL("shop") } } };

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, EVENTS_FORMAT);
    cr_assert_eq(operate(shop()), STATUS_OK, "%s", heard.text);
    cr_assert_eq(operate(shop()), STATUS_OK);
    user.row.user.secret_key = BYTES_LITERAL(SECRET);
    user.request[5] = 1;
    cr_assert_eq(operate(user), STATUS_OK, "%s", heard.text);
    cr_assert_eq(operate(user), STATUS_OK); /* sent again: it happened once */
    node(META_NODE_REGISTER, 1, "1");
    struct meta_command removal = meta_fixture_node(META_NODE_REMOVE, META_ROLE_STORAGE, 0x20, 0);
    removal.row.node.name = BYTES_NONE;
    cr_assert_eq(operate(removal), STATUS_CONFLICT);
    cr_assert_eq(operate(deletion), STATUS_OK, "%s", heard.text);
    fsm_fixture_reopen(&fixture);
    cr_assert_str_eq(list(EVENTS_AUDIT),
        "instance_create:shop/shop:OK instance_create:shop/shop:unchanged user_create:shop/till:OK "
        "node_remove:/node:CONFLICT instance_delete:shop/shop:OK ");
    fsm_fixture_deinit(&fixture);
}

/* Goal: below its format the state is that of the version before; then a node's life is told. */
Test(audit, events_begin_with_finalize)
{
    const struct meta_command finalize = { .type = META_CLUSTER_FINALIZE,
        .row = { .table = META_TABLE_CLUSTER, .cluster = { .format = EVENTS_FORMAT } } };
    struct bytes head;

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, EVENTS_FORMAT - 1);
    node(META_NODE_REGISTER, 1, "1");
    node(META_NODE_LOSE, 1, "1");
    cr_assert_eq(store_item_get(
                     fixture.store, store_scratch(fixture.store), STORE_KIND_EVENTS_HEAD, 1, &head),
        STATUS_NOT_FOUND);
    cr_assert_eq(operate(finalize), STATUS_OK);
    node(META_NODE_REGISTER, 2, "1");
    node(META_NODE_ACTIVATE, 2, "1");
    node(META_NODE_REGISTER, 3, "2");
    node(META_NODE_LOSE, 3, "2");
    node(META_NODE_LOSE, 3, "2");
    node(META_NODE_REMOVE, 3, "2");
    cr_assert_eq(
        apply(meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 0x30, 0)), STATUS_OK);
    cr_assert_str_eq(list(EVENTS_AUDIT), "cluster_finalize:/:OK ");
    cr_assert_str_eq(list(EVENTS_PASSING), "node.back node.restarted node.lost ");
    cr_assert_str_eq(list(EVENTS_LASTING), "cluster.format node.version node.removed node.joined ");
    fsm_fixture_deinit(&fixture);
}

Test(audit, a_storm_pushes_out_its_own_kind_alone)
{
    uint32_t limit = events_ring_limit(EVENTS_SCALING);
    struct meta_command scale = { .type = META_CLUSTER_SCALE,
        .row = { .table = META_TABLE_CLUSTER } };

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, EVENTS_FORMAT);
    cr_assert_eq(operate(shop()), STATUS_OK);
    node(META_NODE_REGISTER, 1, "1");
    for (uint32_t i = 0; i < limit + 50; i++) {
        scale.row.cluster.nodes_wanted = 2 + i % 2;
        memset(scale.request, 0xEE, sizeof(scale.request));
        memcpy(scale.request, &i, sizeof(i));
        cr_assert_eq(apply(scale), STATUS_OK);
    }
    (void)list(EVENTS_SCALING);
    cr_assert_eq(listed_count, limit);
    cr_assert_str_eq(list(EVENTS_LASTING), "node.joined ");
    cr_assert_str_eq(list(EVENTS_AUDIT), "instance_create:shop/shop:OK ");
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

static enum status token(uint8_t id, uint8_t role, uint32_t uses, uint64_t life_ms)
{
    static uint8_t count;
    uint8_t bytes[ENROL_TICKET_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    enrol_ticket_encode(
        &out, &(struct enrol_ticket){ { id }, role, false, uses, 0, 1000, 1000 + life_ms });
    return operate((struct meta_command){
        .type = META_TOKEN_CREATE, .request = { 0xEE, ++count }, .payload = writer_slice(&out) });
}

Test(audit, the_tokens_of_a_provisioner_count_as_scaling)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, EVENTS_FORMAT);
    cr_assert_eq(token(1, ENROL_COMPUTE, 1, 60000), STATUS_OK);
    cr_expect_str_eq(list(EVENTS_AUDIT), "");
    cr_assert_eq(token(1, ENROL_COMPUTE, 1, 60000), STATUS_EXISTS);
    cr_assert_eq(token(2, ENROL_COMPUTE, 1, 60001), STATUS_OK);
    cr_assert_eq(token(3, ENROL_COMPUTE, 2, 60000), STATUS_OK);
    cr_assert_eq(token(4, ENROL_OPERATOR, 1, 60000), STATUS_OK);
    (void)list(EVENTS_AUDIT);
    cr_expect_eq(listed_count, 4);
    cr_expect_str_eq(list(EVENTS_SCALING), "token.created ");
    fsm_fixture_deinit(&fixture);
}

Test(audit, a_revocation_names_whom)
{
    const uint8_t payload[sizeof(struct uuid) + 1] = { 0xAB, [15] = 0xCD, 1 };

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, EVENTS_FORMAT);
    cr_assert_eq(operate((struct meta_command){ .type = META_OPERATOR_REVOKE,
                     .payload = bytes_make(payload, sizeof(payload)) }),
        STATUS_OK);
    cr_expect_str_eq(list(EVENTS_AUDIT), "operator_revoke:/ab0000000000000000000000000000cd:OK ");
    fsm_fixture_deinit(&fixture);
}
