/* Goal: a secret is shown to who made it and is in no file; a sole voter refuses a key file that is
 * lost, wrong or damaged, and has a way out; one of three fetches the key, and without any holder
 * nothing is sealed. Method: nodes in the simulator; a file is "lost" by naming another path. */
#include "meta/security/seal_keeper.h"

#include "base/tests/event_spy.h"
#include "base/text.h"
#include "meta/tests/voters_fixture.h"

#define SECRET    "a-secret-of-ours"
#define SETTLE_NS 60000000000ull

static struct meta_fixture fixture;
static struct meta_fixture_answer answer;

static void sole_with_user(void)
{
    struct meta_command command = meta_fixture_instance("default", 1);
    struct meta_row row;

    meta_fixture_init(&fixture, 1);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_fixture_command(&fixture, &command, &answer);
    cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
    command = meta_fixture_user(1, "app");
    command.row.user.secret_key = BYTES_LITERAL(SECRET);
    command.request[0] = 7;
    for (unsigned i = 0; i < 2; i++) { /* the second answer is the remembered one */
        meta_fixture_command(&fixture, &command, &answer);
        cr_assert_eq(meta_row_decode(&answer.rows, &row), STATUS_OK, "%s", answer.text);
        cr_assert(bytes_equal_text(row.user.secret_key, SECRET));
        cr_assert_eq(row.user.sealed.size_bytes, 0);
    }
}

static struct meta_row stored_user(void)
{
    struct store *store = metadata_node_store(fixture.voter);
    struct meta_row row;

    cr_assert_eq(store_get(store, store_scratch(store), META_TABLE_USER, 1, 0, &row), STATUS_OK);
    cr_assert_eq(row.user.secret_key.size_bytes, 0);
    return row;
}

static void refused(const char *words)
{
    cr_assert_not(meta_fixture_start(&fixture));
    cr_assert_not_null(strstr(fixture.reason, words), "%s", fixture.reason);
    meta_fixture_close(&fixture);
}

Test(seal_keeper, a_secret_is_in_no_file_and_opens_for_its_row_alone)
{
    static const char *const names[] = { "state.db", "raft.db" };
    struct meta_command command = meta_fixture_user(1, "short");
    struct seal_row_scratch scratch;
    size_t size_bytes;

    sole_with_user();
    command.row.user.secret_key = BYTES_LITERAL("1234567");
    meta_fixture_command(&fixture, &command, &answer);
    cr_assert_eq(answer.status, STATUS_INVALID);
    struct meta_row row = stored_user(), moved = row;
    cr_assert_eq(seal_keeper_open(fixture.voter->keeper, &row, &scratch), STATUS_OK);
    cr_assert(row.user.enabled && bytes_equal_text(row.user.secret_key, SECRET));
    moved.user.instance.value = 2;
    cr_assert_eq(seal_keeper_open(fixture.voter->keeper, &moved, &scratch), STATUS_OK);
    cr_assert(!moved.user.enabled && moved.user.secret_key.size_bytes == 0);
    EXPECT_EVENT("secrets.damaged");
    meta_fixture_close(&fixture);
    for (unsigned i = 0; i < ARRAY_COUNT(names); i++) {
        struct mem *mem = fixture.client_env->mem;
        uint8_t *base = meta_fixture_file_get(&fixture, mem, names[i], &size_bytes);

        cr_assert_not_null(memmem(base, size_bytes, "app", 3));
        cr_assert_null(memmem(base, size_bytes, SECRET, strlen(SECRET)));
        mem_free(mem, base);
    }
    meta_fixture_deinit(&fixture);
}

Test(seal_keeper, a_sole_voter_without_its_key)
{
    static const char other[] = "0101010101010101010101010101010101010101010101010101010101010101";
    struct seal_row_scratch scratch;
    char fingerprint[20];

    sole_with_user();
    (void)text_format(fingerprint, sizeof(fingerprint), "%016llx",
        (unsigned long long)seal_key_fingerprint(seal_keeper_key(fixture.voter->keeper)));
    meta_fixture_close(&fixture);
    (void)text_format(fixture.config.seal_key, sizeof(fixture.config.seal_key), "/meta/lost.key");
    refused("lost.key is missing");
    cr_assert_not_null(strstr(fixture.reason, fingerprint));
    fixture.config.seal_key[0] = 0;
    cr_assert(meta_fixture_start(&fixture), "with the file back: %s", fixture.reason);
    meta_fixture_close(&fixture);
    meta_fixture_file_put(&fixture, SEAL_FILE_NAME, "nonsense", 8);
    refused("holds no keys");
    meta_fixture_file_put(&fixture, SEAL_FILE_NAME, other, strlen(other));
    refused("has another key");
    (void)text_format(fixture.config.seal_key_lost, 20, "0123456789abcdef");
    refused("has another key");
    (void)text_format(fixture.config.seal_key_lost, 20, "%s", fingerprint);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    EXPECT_EVENT("secrets.key_given_up");
    struct meta_row row = stored_user();
    cr_assert_eq(seal_keeper_open(fixture.voter->keeper, &row, &scratch), STATUS_OK);
    cr_assert(row.user.enabled && row.user.secret_key.size_bytes == 40);
    meta_fixture_close(&fixture);
    meta_fixture_deinit(&fixture);
}

/* ---- three voters ---------------------------------------------------------------------------- */

static void run_for(struct voters_fixture *three, uint64_t ms)
{
    for (uint64_t until_ns = env_sim_now_ns(three->world) + ms * 1000000u;
        env_sim_now_ns(three->world) < until_ns;)
        voters_fixture_step(three);
}

/* Those of `mask` start again, without their file. */
static void lose(struct voters_fixture *three, unsigned mask, const char *path, uint64_t given_up)
{
    for (unsigned i = 0; i < 3; i++) {
        struct meta_config *config = &three->ones[i].config;

        if ((mask >> i & 1) == 0)
            continue;
        voters_fixture_kill(three, i);
        (void)text_format(config->seal_key, sizeof(config->seal_key), "%s", path);
        (void)text_format(config->seal_key_lost, 20, "%016llx", (unsigned long long)given_up);
        voters_fixture_start(three, i);
    }
    run_for(three, 8000);
}

/* Of the key that all three have; 0: none has one. */
static uint64_t common(struct voters_fixture *three)
{
    uint64_t fingerprints[3];

    for (unsigned i = 0; i < 3; i++) {
        const struct seal_key *key = seal_keeper_key(three->ones[i].voter->keeper);

        fingerprints[i] = key == NULL ? 0 : seal_key_fingerprint(key);
        cr_assert_eq(fingerprints[i], fingerprints[0]);
        cr_assert_eq(metadata_node_not_ready(three->ones[i].voter) != NULL, key == NULL);
    }
    return fingerprints[0];
}

Test(seal_keeper, three_voters_hand_the_key_on)
{
    struct voters_fixture *three = voters_fixture_create(5);

    for (unsigned i = 0; i < 3; i++)
        voters_fixture_start(three, i);
    cr_assert(voters_fixture_settle(three, SETTLE_NS));
    run_for(three, 2000);
    uint64_t first = common(three);
    cr_assert_neq(first, 0);
    lose(three, 3, "/meta/second.key", 0);
    cr_assert_eq(common(three), first);
    lose(three, 7, "/meta/third.key", 0);
    cr_assert_eq(common(three), 0);
    EXPECT_EVENT("secrets.key_missing");
    lose(three, 7, "/meta/third.key", first);
    cr_assert(common(three) != 0 && common(three) != first);
    voters_fixture_destroy(three);
}
