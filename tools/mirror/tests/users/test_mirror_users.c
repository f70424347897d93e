/* Goal: users follow the source, and after the first switch no change at the target is undone.
 * Method: the mirror's code between two real state machines. The linker replaces the calls to the
 * metadata service. */
#include "base/text.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/access_rule.h"
#include "net/proto/own_users.h"
#include "tools/mirror/mirror_run_private.h"
#include "tools/mirror/tidemq/tidemq_private.h"

#define ROWS_MAX 256u

struct cluster {
    struct admin_meta meta;
    struct fsm_fixture fixture;
    struct meta_row rows[ROWS_MAX];
    struct fsm_heard heard[2];            /* the mirror's last answer, and the test's */
    unsigned command_count, secret_count; /* of the mirror */
};

static struct cluster east, west;
static struct admin admin;
static struct mirror_target target;
static struct mirror_run run;
static void (*before_write)(void); /* runs once, between the mirror's view and its command */

enum status fake_meta_view(struct admin_meta *meta, uint64_t deadline_ns) __asm__(
    "__wrap_admin_meta_view");
void fake_meta_command(struct admin_meta *meta, const struct meta_command *command,
    uint64_t deadline_ns, struct admin_answer *out) __asm__("__wrap_admin_meta_command");

/* ---- the clusters ---------------------------------------------------------------------------- */

static bool row_visit(void *context, UNUSED const struct meta_row *row, struct bytes encoded)
{
    struct cluster *cluster = (struct cluster *)context;
    struct reader in = { arena_copy(&cluster->meta.arena, encoded) };

    cr_assert_lt(cluster->meta.view.count, ROWS_MAX);
    struct meta_row *kept = &cluster->rows[cluster->meta.view.count++];
    cr_assert_eq(meta_row_decode(&in, kept), STATUS_OK);
    meta_row_hide_secrets(kept);
    if (kept->table == META_TABLE_CLUSTER)
        kept->cluster.uuid.bytes[0] = cluster == &east ? 1 : 2;
    return true;
}

enum status fake_meta_view(struct admin_meta *meta, UNUSED uint64_t deadline_ns)
{
    struct cluster *cluster = CONTAINER_OF(meta, struct cluster, meta);

    arena_reset(&meta->arena);
    meta->view = (struct admin_view){ .rows = cluster->rows, .is_whole = true };
    for (unsigned table = META_TABLE_CLUSTER; table <= META_TABLE_USER; table++) {
        uint64_t a = 0, b = 0;

        for (bool is_done = false; !is_done;)
            cr_assert_eq(store_each(cluster->fixture.store, (enum meta_table)table, &a, &b,
                             row_visit, cluster, &is_done),
                STATUS_OK);
    }
    return STATUS_OK;
}

void fake_meta_command(struct admin_meta *meta, const struct meta_command *command,
    UNUSED uint64_t deadline_ns, struct admin_answer *out)
{
    struct cluster *cluster = CONTAINER_OF(meta, struct cluster, meta);
    void (*hook)(void) = before_write;

    if (hook != NULL && command->type != META_USER_SECRET) {
        before_write = NULL;
        hook();
    }
    cluster->command_count++;
    cluster->secret_count += command->type == META_USER_SECRET;
    *out = (struct admin_answer){ .status = fsm_fixture_apply(
                                      &cluster->fixture, command, &cluster->heard[0]) };
    (void)text_format(out->text, sizeof(out->text), "%s", cluster->heard[0].text);
    if (cluster->heard[0].row_count > 0)
        out->row = cluster->heard[0].rows[0];
}

static void order(struct cluster *cluster, struct meta_command command)
{
    cr_assert_eq(fsm_fixture_apply(&cluster->fixture, &command, &cluster->heard[1]), STATUS_OK,
        "%s", cluster->heard[1].text);
}

static void cluster_init(struct cluster *cluster, uint32_t format)
{
    fsm_fixture_init(&cluster->fixture);
    fsm_fixture_raise(&cluster->fixture, format);
    for (unsigned i = 0; i < 2; i++) {
        struct meta_command command = meta_fixture_instance(i == 0 ? "default" : "other", 1);

        command.row.instance.replicas = command.row.instance.ack_quorum = 1;
        command.row.instance.receipt_keys[0].id = 1;
        order(cluster, command);
    }
    cluster->meta.admin = &admin;
    cluster->meta.instance =
        (struct meta_instance){ .id = { 1 }, .name = BYTES_LITERAL("default") };
    arena_init(&cluster->meta.arena, cluster->fixture.env->mem, 1u << 24);
}

/* ---- the mirror ------------------------------------------------------------------------------ */

static void on_note(UNUSED const char *text)
{
}

static void on_warning(UNUSED const struct admin_error *error)
{
}

static void mirror_stop(void)
{
    while (run.subjects != NULL)
        mirror_run_subject_remove(&run, run.subjects);
    if (run.source != NULL)
        run.source->ops->close(run.source);
}

static void mirror_start(void)
{
    struct mirror_problem problem;

    mirror_stop();
    target.meta = &west.meta;
    run = (struct mirror_run){ .admin = &admin,
        .source = mirror_tidemq_open(&east.meta, "default", &problem),
        .target = &target,
        .copy = { .env = admin.env, .target = &target } };
    cr_assert(tidemq_view(tidemq_of(run.source), &problem));
}

/* Runs rounds until the mirror is idle. */
static void follow(void)
{
    for (unsigned i = 0, count = UINT32_MAX; count != west.command_count; i++) {
        cr_assert_lt(i, 10, "the mirror does not come to rest");
        count = west.command_count;
        (void)fake_meta_view(&east.meta, 0);
        (void)fake_meta_view(&west.meta, 0);
        cr_assert_eq(mirror_run_users_copy(&run), MIRROR_GOES_ON);
        cr_assert(!run.has_extras);
    }
}

static void begin(uint32_t format)
{
    cluster_init(&east, format);
    cluster_init(&west, format);
    admin = (struct admin){ .env = west.fixture.env,
        .mem = west.fixture.env->mem,
        .host = { .on_note = on_note, .on_warning = on_warning },
        .timeout_ms = 10000 };
    mirror_start();
}

static void tear_down(void)
{
    mirror_stop();
    arena_deinit(&east.meta.arena);
    arena_deinit(&west.meta.arena);
    fsm_fixture_reopen(&west.fixture);
    fsm_fixture_deinit(&west.fixture);
    fsm_fixture_deinit(&east.fixture);
}

TestSuite(mirror_users, .fini = tear_down);

/* ---- what operators do and see --------------------------------------------------------------- */

static void user(
    struct cluster *cluster, enum meta_command_type type, const char *key, const char *secret)
{
    struct meta_command command = meta_fixture_user(1, key);

    command.type = type;
    command.row.user.secret_key = bytes_from_text(secret);
    command.row.user.is_admin = type == META_USER_UPDATE;
    order(cluster, command);
}

static void rule(struct cluster *cluster, enum access_change change, const char *key)
{
    const struct access_rule rule = {
        .resource = ACCESS_TOPIC, .actions = ACCESS_PUB, .pattern = BYTES_LITERAL("orders")
    };
    struct meta_command command = meta_fixture_user(1, key);
    uint8_t encoded[ACCESS_RULE_BYTES_MAX];

    command.type = META_USER_ACCESS;
    command.position = change;
    command.row.user.rules = bytes_make(encoded, access_rule_encode(&rule, encoded));
    order(cluster, command);
}

static void networks(struct cluster *cluster, const char *key, const char *text)
{
    struct meta_command command = meta_fixture_user(1, key);
    struct networks memory;

    command.type = META_USER_ACCESS;
    command.position = ACCESS_CHANGE_NETWORKS;
    cr_assert_eq(access_networks_parse(text, &memory, &command.row.user.networks), STATUS_OK);
    order(cluster, command);
}

static void topic(enum meta_command_type type, const char *name, enum meta_mirror mirror)
{
    struct meta_command command = meta_fixture_topic(1, name, 1);

    command.type = type;
    command.row.topic.type = META_TOPIC_NORMAL;
    command.row.topic.permission = META_PERM_READ_WRITE;
    if (type == META_TOPIC_MIRROR) {
        command.row.topic.mirror = (uint8_t)mirror;
        command.row.topic.mirror_source = bytes_from_text(tidemq_of(run.source)->identity);
        command.row.topic.mirror_queues = BYTES_LITERAL("1");
    }
    order(&west, command);
}

/* The topic "rest" goes on following. */
static void switch_first(void)
{
    topic(META_TOPIC_MIRROR, "rest", META_MIRROR_FOLLOWING);
    topic(META_TOPIC_MIRROR, "first", META_MIRROR_FOLLOWING);
    topic(META_TOPIC_MIRROR, "first", META_MIRROR_SWITCHED);
}

/* Returns the target's user, or NULL. */
static const struct meta_user *copy_of(const char *key)
{
    struct meta_command command = meta_fixture_user(1, key);

    command.type = META_USER_SECRET;
    return fsm_fixture_apply(&west.fixture, &command, &west.heard[1]) == STATUS_OK
               ? &west.heard[1].rows[0].user
               : NULL;
}

static struct meta_user shop(void)
{
    cr_assert_not_null(copy_of("shop"));
    return west.heard[1].rows[0].user;
}

static bool has_secret(const char *key, const char *secret)
{
    const struct meta_user *copy = copy_of(key);

    return copy != NULL && bytes_equal_text(copy->secret_key, secret);
}

static bool has_gap(const char *key, const char *text)
{
    for (const struct mirror_subject *subject = run.subjects; subject != NULL;
        subject = (const struct mirror_subject *)subject->hh.next) {
        if (strcmp(subject->name + strlen("user "), key) == 0)
            return subject->problem->code != ADMIN_DONE &&
                   strstr(subject->problem->why, text) != NULL;
    }
    return false;
}

/* Both sides get the users "shop", which may send to a topic, and "clerk". */
static void begin_with_users(uint32_t format)
{
    begin(format);
    user(&east, META_USER_CREATE, "shop", "first secret");
    user(&east, META_USER_CREATE, "clerk", "first secret");
    rule(&east, ACCESS_CHANGE_GRANT, "shop");
    follow();
    cr_assert(has_secret("shop", "first secret") && has_secret("clerk", "first secret"));
}

/* ---- before the first switch ----------------------------------------------------------------- */

Test(mirror_users, the_source_decides_before_the_first_switch)
{
    begin_with_users(FORMAT_SETTINGS);
    user(&west, META_USER_ROTATE, "shop", "local secret");
    rule(&west, ACCESS_CHANGE_REVOKE, "shop");
    user(&west, META_USER_DELETE, "clerk", "");
    user(&west, META_USER_CREATE, "local", "local secret");
    follow();
    cr_assert(has_secret("shop", "first secret") && shop().rules.size_bytes > 0);
    cr_assert(has_secret("clerk", "first secret") && has_secret("local", "local secret"));
    /* What has been undone is no change of the target any more. */
    switch_first();
    user(&east, META_USER_ROTATE, "shop", "second secret");
    user(&east, META_USER_DELETE, "clerk", "");
    follow();
    cr_assert(has_secret("shop", "second secret") && copy_of("clerk") == NULL);
    cr_assert_null(run.subjects);
}

Test(mirror_users, each_taken_key_is_a_gap_that_clears_by_itself)
{
    struct meta_command elsewhere = meta_fixture_user(2, "shop");

    begin(FORMAT_SETTINGS);
    elsewhere.row.user.secret_key = BYTES_LITERAL("local secret");
    order(&west, elsewhere);
    user(&west, META_USER_CREATE, "default", "local secret");
    user(&east, META_USER_CREATE, "default", "first secret");
    user(&east, META_USER_CREATE, "shop", "first secret");
    follow();
    cr_assert(has_gap("default", "of its own") && has_gap("shop", "of its own"));
    user(&west, META_USER_DELETE, "default", "");
    follow();
    cr_assert(has_secret("default", "first secret") && !has_gap("default", ""));
    cr_assert(has_gap("shop", "of its own"));
    cr_assert_eq(east.secret_count, 2, "a retry has read a secret in vain");
    elsewhere.type = META_USER_DELETE;
    order(&west, elsewhere);
    user(&west, META_USER_CREATE, "local", "local secret"); /* any change ends the wait */
    follow();
    cr_assert(has_secret("shop", "first secret"));
    cr_assert_null(run.subjects);
}

Test(mirror_users, a_taken_network_holds_back_no_revocation)
{
    begin_with_users(FORMAT_SETTINGS);
    user(&west, META_USER_CREATE, "local", "local secret");
    networks(&west, "local", "10.0.0.0/8");
    networks(&east, "shop", "10.0.0.0/8");
    rule(&east, ACCESS_CHANGE_REVOKE, "shop");
    follow();
    cr_assert(shop().rules.size_bytes == 0 && has_gap("shop", "10.0.0.0/8"));
    networks(&west, "local", "none");
    follow();
    cr_assert(shop().networks.size_bytes > 0 && run.subjects == NULL);
}

/* ---- after the first switch ------------------------------------------------------------------ */

Test(mirror_users, unchanged_users_follow_until_the_last_switch)
{
    begin_with_users(FORMAT_SETTINGS);
    switch_first();
    user(&east, META_USER_CREATE, "anonymous", "first secret");
    user(&east, META_USER_DELETE, "clerk", "");
    rule(&east, ACCESS_CHANGE_REVOKE, "shop");
    follow();
    cr_assert(copy_of("anonymous") != NULL && copy_of("clerk") == NULL);
    cr_assert_eq(shop().rules.size_bytes, 0);
    user(&east, META_USER_CREATE, "clerk", "second secret");
    follow();
    cr_assert(has_secret("clerk", "second secret"));
    topic(META_TOPIC_MIRROR, "rest", META_MIRROR_SWITCHED);
    user(&east, META_USER_DELETE, "shop", "");
    follow();
    cr_assert(copy_of("shop") != NULL && run.subjects == NULL);
}

Test(mirror_users, changes_of_the_target_stay_and_are_no_gap)
{
    begin_with_users(FORMAT_SETTINGS);
    user(&west, META_USER_ROTATE, "shop", "local secret"); /* while the mirror is down */
    switch_first();
    topic(META_TOPIC_DELETE, "first", META_MIRROR_NONE);
    rule(&west, ACCESS_CHANGE_REVOKE, "shop");
    user(&west, META_USER_DELETE, "clerk", "");
    mirror_start();
    unsigned count = east.command_count + west.command_count;
    follow();
    cr_assert(has_secret("shop", "local secret") && shop().rules.size_bytes == 0);
    cr_assert(copy_of("clerk") == NULL && run.subjects == NULL);
    cr_assert_eq(east.command_count + west.command_count, count);
}

Test(mirror_users, a_change_of_both_sides_is_a_gap_until_they_are_equal)
{
    begin_with_users(FORMAT_SETTINGS);
    switch_first();
    user(&west, META_USER_ROTATE, "shop", "local secret");
    rule(&east, ACCESS_CHANGE_REVOKE, "shop");
    follow();
    cr_assert(has_secret("shop", "local secret") && has_gap("shop", "revocation"));
    rule(&west, ACCESS_CHANGE_REVOKE, "shop");
    follow();
    cr_assert_null(run.subjects);

    user(&east, META_USER_ROTATE, "shop", "second secret");
    follow();
    cr_assert(has_secret("shop", "local secret") && has_gap("shop", "another secret"));
    user(&west, META_USER_ROTATE, "shop", "second secret");
    follow();
    cr_assert_null(run.subjects);

    user(&east, META_USER_DELETE, "shop", "");
    mirror_start();
    follow();
    cr_assert(has_secret("shop", "second secret") && has_gap("shop", "deleted at the source"));
    user(&west, META_USER_DELETE, "shop", "");
    follow();
    cr_assert_null(run.subjects);
}

Test(mirror_users, a_deleted_user_never_comes_back)
{
    begin_with_users(FORMAT_SETTINGS);
    switch_first();
    user(&west, META_USER_DELETE, "clerk", "");
    user(&east, META_USER_DELETE, "clerk", "");
    follow();
    user(&east, META_USER_CREATE, "clerk", "first secret");
    user(&east, META_USER_CREATE, "twin", "first secret");
    user(&west, META_USER_CREATE, "twin", "first secret");
    follow();
    cr_assert(has_gap("clerk", "deleted here") && !has_gap("twin", ""));
    user(&west, META_USER_DELETE, "twin", "");
    mirror_start();
    follow();
    cr_assert(copy_of("clerk") == NULL && copy_of("twin") == NULL);
    cr_assert(has_gap("clerk", "deleted here") && has_gap("twin", "deleted here"));
}

static void delete_shop(void)
{
    user(&west, META_USER_DELETE, "shop", "");
}

static void change_clerk_and_switch(void)
{
    user(&west, META_USER_UPDATE, "clerk", "");
    switch_first();
}

Test(mirror_users, an_operator_wins_a_race_with_the_mirror)
{
    begin_with_users(FORMAT_SETTINGS);
    user(&east, META_USER_DELETE, "clerk", "");
    before_write = change_clerk_and_switch;
    follow();
    cr_assert(copy_of("clerk") != NULL && has_gap("clerk", "deleted at the source"));
    user(&east, META_USER_ROTATE, "shop", "second secret");
    before_write = delete_shop;
    follow();
    cr_assert(copy_of("shop") == NULL && has_gap("shop", "deleted here"));
}

Test(mirror_users, a_full_list_protects_all_users)
{
    char key[16];

    begin(FORMAT_SETTINGS);
    for (unsigned i = 0; i <= OWN_USERS_MAX; i++) {
        (void)text_format(key, sizeof(key), "user%u", i);
        user(&east, META_USER_CREATE, key, "first secret");
    }
    follow();
    switch_first();
    for (unsigned i = 0; i <= OWN_USERS_MAX; i++) {
        (void)text_format(key, sizeof(key), "user%u", i);
        user(&west, META_USER_DELETE, key, "");
    }
    follow();
    cr_assert(copy_of(key) == NULL && has_gap(key, "no complete record"));
    cr_assert_eq(HASH_COUNT(run.subjects), 1);
}

Test(mirror_users, an_earlier_format_ends_the_copy_and_tells_what_differs)
{
    begin_with_users(FORMAT_MIRROR);
    switch_first();
    user(&west, META_USER_ROTATE, "shop", "local secret");
    user(&east, META_USER_DELETE, "clerk", "");
    for (unsigned i = 0; i < 2; i++) {
        follow();
        cr_assert(has_secret("shop", "local secret") && copy_of("clerk") != NULL);
        cr_assert(has_gap("clerk", "deleted at the source"));
        if (i > 0)
            break;
        /* The first switch in the new format does not forget the earlier one. */
        fsm_fixture_raise(&west.fixture, FORMAT_SETTINGS);
        topic(META_TOPIC_MIRROR, "second", META_MIRROR_FOLLOWING);
        topic(META_TOPIC_MIRROR, "second", META_MIRROR_SWITCHED);
    }
}

/* ---- comparing ------------------------------------------------------------------------------- */

static void on_difference(
    void *context, UNUSED struct bytes access_key, const struct mirror_problem *problem)
{
    cr_assert_null(strstr(problem->why, "second secret"));
    ++*(unsigned *)context;
}

Test(mirror_users, a_comparison_sends_no_command)
{
    unsigned count = 0;
    struct mirror_users_step step = {
        .is_read_only = true, .tell = on_difference, .context = &count
    };
    struct mirror_problem problem;

    begin_with_users(FORMAT_SETTINGS);
    user(&west, META_USER_CREATE, "local", "local secret");
    cr_assert(tidemq_users_copy(run.source, &west.meta, &step, &problem));
    cr_assert_eq(count, 0);
    user(&east, META_USER_CREATE, "fresh", "second secret");
    user(&east, META_USER_ROTATE, "clerk", "second secret");
    rule(&east, ACCESS_CHANGE_REVOKE, "shop");
    east.command_count = west.command_count = 0;
    cr_assert(tidemq_users_copy(run.source, &west.meta, &step, &problem));
    cr_assert(step.is_complete && !step.has_more);
    cr_assert_eq(count, 3);
    cr_assert_eq(east.command_count + west.command_count, 0);
}
