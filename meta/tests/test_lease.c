/* Liveness of nodes by tables. */
#include <criterion/criterion.h>

#include "meta/lease.h"

static struct meta_node node(uint32_t id, enum meta_role role, enum meta_node_state state)
{
    struct meta_node row = { .id = id, .incarnation = 1 };

    memset(row.uuid.bytes, (int)id, sizeof(row.uuid.bytes));
    row.role = (uint8_t)role;
    row.state = (uint8_t)state;
    return row;
}

static bool renew(
    struct lease *lease, uint32_t id, uint64_t incarnation, uint64_t watched, uint64_t now_ns)
{
    struct meta_renew says = { .watch_index = watched, .state = META_NODE_ACTIVE };

    memset(says.node.node.bytes, (int)id, sizeof(says.node.node.bytes));
    says.node.incarnation = incarnation;
    return lease_renew(lease, &says, now_ns);
}

Test(lease, silence_is_told_once_and_a_renewal_ends_it)
{
    struct mem mem;
    struct lease lease;
    struct meta_node rows[] = { node(3, META_ROLE_COMPUTE, META_NODE_ACTIVE),
        node(1, META_ROLE_META, META_NODE_ACTIVE), node(2, META_ROLE_STORAGE, META_NODE_JOINING),
        node(4, META_ROLE_COMPUTE, META_NODE_LOST) };

    mem_init(&mem, 0);
    lease_init(&lease, &mem);
    for (unsigned i = 0; i < ARRAY_COUNT(rows); i++)
        lease_set(&lease, &rows[i], 100);
    for (unsigned i = 0; i < 4; i++)
        cr_assert_eq(lease.nodes[i].id, i + 1); /* sorted: placement wants it */
    cr_assert_null(lease_next_silent(&lease, 1099, 1000));
    cr_assert_eq(lease_next_silent(&lease, 1100, 1000)->id, 2);
    cr_assert_eq(lease_next_silent(&lease, 1100, 1000)->id, 3);
    cr_assert_null(lease_next_silent(&lease, 9999, 1000)); /* told; meta and lost ones never */
    lease_tell_again(&lease, lease.nodes[1].uuid, 2);      /* of another life: nothing */
    cr_assert_null(lease_next_silent(&lease, 9999, 1000));
    lease_tell_again(&lease, lease.nodes[1].uuid, 1);
    cr_assert_eq(lease_next_silent(&lease, 9999, 1000)->id, 2);
    cr_assert(renew(&lease, 3, 1, 7, 2000));
    cr_assert_null(lease_next_silent(&lease, 2999, 1000));
    cr_assert_eq(lease_next_silent(&lease, 3000, 1000)->id, 3);
    cr_assert(!renew(&lease, 3, 2, 7, 3000)); /* another life */
    cr_assert(!renew(&lease, 4, 1, 7, 3000)); /* lost: it has to register */
    cr_assert(!renew(&lease, 9, 1, 7, 3000));
    lease_restart(&lease, 5000);
    cr_assert_null(lease_next_silent(&lease, 5999, 1000));
    lease_deinit(&lease);
    mem_deinit(&mem);
}

/* A storage node was full when this voter led before. It has space since, as its row says: a new
 * term begins with that. */
Test(lease, what_a_node_said_to_an_earlier_leader_is_over)
{
    struct mem mem;
    struct lease lease;
    struct meta_node row = node(1, META_ROLE_STORAGE, META_NODE_ACTIVE);
    struct meta_renew full = { .node = { row.uuid, 1 }, .state = META_NODE_DRAINING };

    mem_init(&mem, 0);
    lease_init(&lease, &mem);
    lease_set(&lease, &row, 0);
    cr_assert(lease_renew(&lease, &full, 10));
    cr_assert_eq(lease_next_turned(&lease, 10)->id, 1);
    row.state = META_NODE_DRAINING;
    lease_set(&lease, &row, 20);
    row.state = META_NODE_ACTIVE; /* by the word of another leader */
    lease_set(&lease, &row, 30);
    lease_restart(&lease, 40);
    cr_expect_null(lease_next_turned(&lease, 40));
    cr_assert(lease_renew(&lease, &full, 50));
    cr_expect_not_null(lease_next_turned(&lease, 50));
    lease_deinit(&lease);
    mem_deinit(&mem);
}

/* A connection that went shortens the silence; a renewal, another life or another leader ends that.
 */
Test(lease, a_lost_connection_is_a_hint)
{
    const uint64_t silence = 6 * LEASE_SUSPECT_NS, soon = LEASE_SUSPECT_NS;
    struct mem mem;
    struct lease lease;
    struct meta_node row = node(1, META_ROLE_COMPUTE, META_NODE_ACTIVE);

    mem_init(&mem, 0);
    lease_init(&lease, &mem);
    lease_set(&lease, &row, 0);
    lease_suspect(&lease, node(2, META_ROLE_COMPUTE, META_NODE_ACTIVE).uuid, 10); /* a stranger */
    cr_assert_null(lease_next_silent(&lease, soon + 10, silence));
    lease_suspect(&lease, row.uuid, 10);
    lease_suspect(&lease, row.uuid, soon); /* the first counts */
    cr_assert_null(lease_next_silent(&lease, soon + 9, silence));
    cr_assert_eq(lease_next_silent(&lease, soon + 10, silence)->id, 1);
    cr_assert(renew(&lease, 1, 1, 0, soon + 20));
    cr_assert_null(lease_next_silent(&lease, soon + 30, silence));
    lease_suspect(&lease, row.uuid, soon + 30);
    row.incarnation = 2; /* it was dead, and is back */
    lease_set(&lease, &row, soon + 40);
    cr_assert_null(lease_next_silent(&lease, 3 * soon, silence));
    lease_suspect(&lease, row.uuid, 3 * soon);
    lease_restart(&lease, 3 * soon);
    cr_assert_null(lease_next_silent(&lease, 5 * soon, silence));
    cr_assert_eq(lease_next_silent(&lease, 9 * soon, silence)->id, 1);
    lease_deinit(&lease);
    mem_deinit(&mem);
}

Test(lease, what_all_serving_nodes_have_seen)
{
    struct mem mem;
    struct lease lease;
    struct meta_node first = node(1, META_ROLE_COMPUTE, META_NODE_ACTIVE);
    struct meta_node second = node(2, META_ROLE_COMPUTE, META_NODE_JOINING);

    mem_init(&mem, 0);
    lease_init(&lease, &mem);
    cr_assert_eq(lease_watched_index(&lease), UINT64_MAX);
    lease_set(&lease, &first, 0);
    lease_set(&lease, &second, 0);
    cr_assert_eq(lease_watched_index(&lease), 0);
    cr_assert(renew(&lease, 1, 1, 9, 10));
    cr_assert_eq(lease_watched_index(&lease), 9); /* who joins is not waited for */
    second.state = META_NODE_ACTIVE;
    lease_set(&lease, &second, 10);
    cr_assert_eq(lease_watched_index(&lease), 0);
    cr_assert(renew(&lease, 2, 1, 8, 10));
    cr_assert_eq(lease_watched_index(&lease), 8);
    first.incarnation = 2; /* a new life has seen nothing */
    lease_set(&lease, &first, 10);
    cr_assert_eq(lease_watched_index(&lease), 0);
    lease_deinit(&lease);
    mem_deinit(&mem);
}

/* Goal: a later format waits for every node that may have to read it. */
Test(lease, the_format_that_all_read)
{
    struct mem mem;
    struct lease lease;
    struct meta_node storage = node(2, META_ROLE_STORAGE, META_NODE_ACTIVE);
    struct meta_node compute = node(3, META_ROLE_COMPUTE, META_NODE_ACTIVE);
    struct meta_node other = node(4, META_ROLE_COMPUTE, META_NODE_ACTIVE);
    struct meta_renew says = { .state = META_NODE_ACTIVE, .node = { storage.uuid, 1 } };

    mem_init(&mem, 0);
    lease_init(&lease, &mem);
    cr_assert_eq(lease_format(&lease, 5), 5); /* alone */
    lease_set(&lease, &storage, 0);
    cr_assert_eq(lease_format(&lease, 5), 1); /* has not said it */
    says.format = 4;
    cr_assert(lease_renew(&lease, &says, 1));
    cr_assert_eq(lease_format(&lease, 5), 4);
    cr_assert_eq(lease_format(&lease, 3), 3); /* the leader's own */
    lease_set(&lease, &compute, 1);
    cr_assert_eq(lease_format(&lease, 5), 1);
    compute.state = META_NODE_LOST; /* and no other is there: nobody could serve in the next one */
    lease_set(&lease, &compute, 1);
    cr_assert_eq(lease_format(&lease, 5), 1);
    other.format = 5;
    lease_set(&lease, &other, 1);
    cr_assert_eq(lease_format(&lease, 5), 4); /* one that is lost holds nothing */
    storage.state = META_NODE_LOST;           /* comes back as what? */
    lease_set(&lease, &storage, 1);
    cr_assert_eq(lease_format(&lease, 5), 1);
    storage.state = META_NODE_ACTIVE;
    storage.incarnation = 2; /* the version before, started again; its row says it */
    storage.format = 3;
    lease_set(&lease, &storage, 1);
    cr_assert_eq(lease_format(&lease, 5), 3);
    storage.state = META_NODE_REMOVED;
    lease_set(&lease, &storage, 1);
    cr_assert_eq(lease_format(&lease, 5), 5);
    lease_deinit(&lease);
    mem_deinit(&mem);
}

/* One of three clocks may say what it likes. */
Test(lease, the_median_of_clocks)
{
    static const struct {
        int64_t own, clocks[4]; /* 0: it has not said; in ms, a base of 1,000,000 */
        bool is_known;
        int64_t want;
    } cases[] = {
        { 1000000, { 1000001, 999999 }, true, 1000000 },
        { 4600000, { 1000001, 1000000 }, true, 1000001 },  /* ours is an hour ahead */
        { -2600000, { 1000001, 1000000 }, true, 1000000 }, /* behind */
        { 1000000, { 4600000, 1000002 }, true, 1000002 },
        { 1000000, { 1000001, 0 }, false, 0 }, /* two cannot be outvoted */
        { 1000000, { 1000003, 1000001, 1000004, 1000002 }, true, 1000002 },
        { 1000000, { 4600000, 1000001, 4600000, 1000002 }, true, 1000002 },
        { 4600000, { 1000001, 4600000, 1000002, 0 }, true, 1000002 }, /* the earlier of two */
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const uint64_t now_ns = 50000000000000;
        struct mem mem;
        struct lease lease;
        int64_t base_ms = 0;

        mem_init(&mem, 0);
        lease_init(&lease, &mem);
        for (uint32_t k = 0; k < 4; k++) {
            struct meta_node row = node(k + 1, META_ROLE_STORAGE, META_NODE_ACTIVE);
            struct meta_renew says = { .node = { row.uuid, 1 }, .state = META_NODE_ACTIVE };

            if (k >= 2 && cases[i].clocks[2] == 0)
                continue;
            lease_set(&lease, &row, now_ns);
            if (cases[i].clocks[k] != 0)
                says.wall_ms = (uint64_t)(cases[i].clocks[k] + (int64_t)(now_ns / 1000000u));
            cr_assert(lease_renew(&lease, &says, now_ns));
        }
        bool is_known = lease_clock(&lease, cases[i].own, now_ns + 1, 1000, &base_ms);
        cr_expect_eq(is_known, cases[i].is_known, "case %u", i);
        cr_expect_eq(base_ms, cases[i].want, "case %u: %ld", i, base_ms);
        cr_expect(!lease_clock(&lease, cases[i].own, now_ns + 1000, 1000, &base_ms), "silent");
        lease_restart(&lease, now_ns);
        cr_expect(!lease_clock(&lease, cases[i].own, now_ns + 1, 1000, &base_ms), "a new leader");
        lease_deinit(&lease);
        mem_deinit(&mem);
    }
}

/* Goal: compute nodes may come and go for years: those that are lost give their places. */
Test(lease, more_nodes_than_are_looked_at)
{
    struct mem mem;
    struct lease lease;

    mem_init(&mem, 0);
    lease_init(&lease, &mem);
    for (uint32_t id = 1; id <= LEASE_NODES_MAX + 500; id++) {
        struct meta_node row = {
            .id = id, .role = META_ROLE_COMPUTE, .state = META_NODE_ACTIVE, .incarnation = 1
        };
        struct meta_renew says = { .state = META_NODE_ACTIVE };

        memcpy(row.uuid.bytes, &id, sizeof(id));
        says.node = (struct owner_id){ row.uuid, 1 };
        lease_set(&lease, &row, 1);
        cr_assert(lease_renew(&lease, &says, 1), "node %u", id);
        row.state = META_NODE_LOST;
        lease_set(&lease, &row, 1);
    }
    cr_assert_eq(lease.count, LEASE_NODES_MAX);
    lease_deinit(&lease);
    mem_deinit(&mem);
}

/* Goal: after a pause the clocks that agree are believed, not the middle of those that came first;
 * at once only if they are most of all, voters and nodes that have not come yet included. */
Test(lease, the_clocks_that_agree)
{
    static const struct {
        int64_t own, clocks[6]; /* 0: it has not come yet; the first two are voters */
        bool is_most;
        int64_t want;
    } cases[] = {
        { 1000000, { 0, 1000001, 999999, 1000001, 1000002, 1000000 }, true, 1000000 },
        { 1000000, { 0, 0, 0, 0, 0, 0 }, false, 1000000 },
        { 1000000, { 0, 0, 995000, 967000, 1000001, 0 }, false, 1000000 },
        { 1000000, { 0, 1000001, 995000, 967000, 1000002, 1000000 }, true, 1000000 },
        { 4600000, { 0, 1000001, 995000, 967000, 1000002, 1000000 }, false, 1000001 },
        { 4600000, { 0, 1000001, 4600000, 1000000, 4600000, 1000000 }, false, 1000000 },
        { 998800, { 0, 1000000, -2600000, -2600000, 1000000, 998800 }, false, 998800 },
        { 1001200, { 0, 1000000, 4600000, 4600000, 1000000, 1001200 }, false, 1001200 },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const uint64_t now_ns = 50000000000000;
        struct mem mem;
        struct lease lease;
        int64_t base_ms = 0;

        mem_init(&mem, 0);
        lease_init(&lease, &mem);
        for (uint32_t k = 0; k < 6; k++) {
            const enum meta_role role = k < 2 ? META_ROLE_META : META_ROLE_STORAGE;
            struct meta_node row = node(k + 1, role, META_NODE_ACTIVE);
            struct meta_renew says = { .node = { row.uuid, 1 }, .state = META_NODE_ACTIVE };

            lease_set(&lease, &row, now_ns);
            if (cases[i].clocks[k] == 0)
                continue;
            says.wall_ms = (uint64_t)(cases[i].clocks[k] + (int64_t)(now_ns / 1000000u));
            cr_assert(lease_renew(&lease, &says, now_ns));
        }
        uint32_t count;
        bool is_most = lease_clocks_agree(&lease, cases[i].own, now_ns + 1, 1000, &base_ms, &count);
        cr_expect_eq(is_most, cases[i].is_most, "case %u", i);
        cr_expect_eq(base_ms, cases[i].want, "case %u: %ld", i, base_ms);
        lease_deinit(&lease);
        mem_deinit(&mem);
    }
}

Test(lease, a_clock_that_is_apart_is_told_once)
{
    struct mem mem;
    struct lease lease;
    struct meta_node row = node(1, META_ROLE_STORAGE, META_NODE_ACTIVE);
    struct meta_renew says = { .node = { row.uuid, 1 }, .wall_ms = 3600000 };

    mem_init(&mem, 0);
    lease_init(&lease, &mem);
    lease_set(&lease, &row, 0);
    cr_assert_null(lease_next_apart(&lease, 0), "it has said nothing");
    cr_assert(lease_renew(&lease, &says, 0));
    cr_assert_eq(lease_next_apart(&lease, 0)->id, 1);
    cr_assert_null(lease_next_apart(&lease, 0));
    says.wall_ms = LEASE_APART_MS; /* right again, or an hour on its way? */
    cr_assert(lease_renew(&lease, &says, 0));
    cr_assert_null(lease_next_apart(&lease, 0));
    says.wall_ms = LEASE_APART_MS + LEASE_CLOCK_NS / 1000000u;
    cr_assert(lease_renew(&lease, &says, LEASE_CLOCK_NS));
    cr_assert(!lease_next_apart(&lease, 0)->is_apart);
    cr_assert_null(lease_next_apart(&lease, 0));
    lease_deinit(&lease);
    mem_deinit(&mem);
}

/* Goal: a clock that was told before its node was lost is of another time: it may have waited. */
Test(lease, the_clock_of_a_node_that_was_lost_is_forgotten)
{
    const uint64_t now_ns = 50000000000000;
    int64_t base_ms = 0;
    struct mem mem;
    struct lease lease;

    mem_init(&mem, 0);
    lease_init(&lease, &mem);
    for (uint32_t id = 1; id <= 2; id++) {
        struct meta_node row = node(id, META_ROLE_STORAGE, META_NODE_ACTIVE);
        const struct meta_renew says = {
            .node = { row.uuid, 1 }, .state = META_NODE_ACTIVE, .wall_ms = now_ns / 1000000u + 5
        };

        lease_set(&lease, &row, now_ns);
        cr_assert(lease_renew(&lease, &says, now_ns));
    }
    cr_assert(lease_clock(&lease, 9, now_ns + 1, 1000, &base_ms));
    cr_assert_eq(base_ms, 5);
    struct meta_node row = node(2, META_ROLE_STORAGE, META_NODE_LOST);
    lease_set(&lease, &row, now_ns);
    row.state = META_NODE_ACTIVE;
    lease_set(&lease, &row, now_ns);
    cr_assert_not(lease_clock(&lease, 9, now_ns + 1, 1000, &base_ms));
    lease_deinit(&lease);
    mem_deinit(&mem);
}

/* Goal: a journal's progress is written down now and then, and never that of an earlier life. */
Test(lease, a_journal_that_goes_on)
{
    const uint64_t start_ns = 5 * LEASE_JOURNAL_NS;
    struct mem mem;
    struct lease lease;
    struct meta_node row = node(2, META_ROLE_STORAGE, META_NODE_ACTIVE);
    struct meta_renew says = { .node = { row.uuid, 1 }, .state = META_NODE_ACTIVE, .journal = 7 };

    mem_init(&mem, 0);
    lease_init(&lease, &mem);
    lease_set(&lease, &row, start_ns);
    cr_assert_null(lease_next_grown(&lease, start_ns));
    cr_assert(lease_renew(&lease, &says, start_ns));
    cr_assert_eq(lease_next_grown(&lease, start_ns)->journal, 7);
    row.journal = 7;
    lease_set(&lease, &row, start_ns);
    says.journal = 8;
    cr_assert(lease_renew(&lease, &says, start_ns));
    cr_assert_null(lease_next_grown(&lease, start_ns + LEASE_JOURNAL_NS - 1));
    cr_assert_eq(lease_next_grown(&lease, start_ns + LEASE_JOURNAL_NS)->journal, 8);
    row.journal = 8;
    lease_set(&lease, &row, start_ns + LEASE_JOURNAL_NS);
    says.journal = 9; /* its last word: a copy that comes back may be seconds old */
    cr_assert(lease_renew(&lease, &says, start_ns + LEASE_JOURNAL_NS + 5));
    cr_assert_null(lease_next_grown(&lease, start_ns + LEASE_JOURNAL_NS + 5));
    lease_suspect(&lease, row.uuid, start_ns + LEASE_JOURNAL_NS + 6);
    cr_assert_eq(lease_next_grown(&lease, start_ns + LEASE_JOURNAL_NS + 6)->journal, 9);
    cr_assert_null(lease_next_grown(&lease, start_ns + LEASE_JOURNAL_NS + 7), "once");
    row.incarnation = 2; /* from a copy */
    row.journal = 3;
    lease_set(&lease, &row, start_ns + LEASE_JOURNAL_NS);
    cr_assert_null(lease_next_grown(&lease, start_ns + 9 * LEASE_JOURNAL_NS));
    lease_deinit(&lease);
    mem_deinit(&mem);
}

/* Goal: a new leader takes cluster time from the nodes that heard it in time, not from one that
 * heard it late, nor from one that did not hear that it was set back. */
Test(lease, the_time_that_nodes_know)
{
    static const struct {
        int64_t told[4]; /* 1: it knows none */
        uint32_t count;
        int64_t wanted;
    } cases[] = {
        { { 1, 1, 1, 1 }, 0, 0 },
        { { -250, 0, 1, 1 }, 2, 0 },
        { { -250, -900, 0, -250 }, 4, 0 },
        { { 0, 3600000, 0, -20 }, 4, 0 },
        { { 0, -3600000, 0, 3600000 }, 4, 0 },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        const uint64_t now_ns = 5000000000u;
        int64_t base_ms = 0;
        bool all_spoke;
        struct mem mem;
        struct lease lease;

        mem_init(&mem, 0);
        lease_init(&lease, &mem);
        for (uint32_t k = 0; k < 4; k++) {
            const struct meta_node row = node(k + 1, META_ROLE_STORAGE, META_NODE_ACTIVE);
            struct meta_renew says = { .node = { row.uuid, 1 }, .state = META_NODE_ACTIVE };
            int64_t told_ms = cases[i].told[k];

            lease_set(&lease, &row, now_ns);
            if (told_ms != 1)
                says.time_ms = (uint64_t)(10000000 + told_ms) + now_ns / 1000000u;
            if (i > 0 || k > 0)
                says.wall_ms = 1;
            cr_assert(lease_renew(&lease, &says, now_ns));
        }
        cr_expect_eq(lease_time(&lease, 1 - (int64_t)(now_ns / 1000000u), &base_ms, &all_spoke),
            cases[i].count);
        cr_expect_eq(all_spoke, i > 0);
        if (cases[i].count > 0)
            cr_expect_eq(
                base_ms, 10000000 + cases[i].wanted, "case %zu: %lld", i, (long long)base_ms);
        lease_deinit(&lease);
        mem_deinit(&mem);
    }
}

/* The node was cut off from the new leader for seconds. What it said meanwhile comes now, and is as
 * old: its clock seems to be behind by as much. The next that it says is believed, also where the
 * clock is behind indeed. A clock that is far ahead hides how old the word is. */
Test(lease, the_time_that_waited_in_a_network)
{
    const uint64_t now_ns = 5000000000u, next_ns = now_ns + LEASE_STALE_NS;
    const int64_t true_ms = 10000000;
    const struct {
        uint64_t at_ns;
        int64_t late_ms, slow_ms;
        uint32_t count;
    } words[] = { { now_ns, 4240, 0, 0 }, { now_ns + 1000000, 3240, 0, 0 }, { next_ns, 0, 0, 1 },
        { now_ns, 0, 3000, 0 }, { next_ns, 0, 3000, 1 }, { now_ns, 900, 0, 1 },
        { now_ns, 3090, -824469, 0 }, { next_ns, 0, -824469, 1 } };
    struct mem mem;
    struct lease lease;
    int64_t base_ms = 0;
    bool all_spoke;

    mem_init(&mem, 0);
    lease_init(&lease, &mem);
    const struct meta_node row = node(1, META_ROLE_STORAGE, META_NODE_ACTIVE);
    lease_set(&lease, &row, now_ns);
    for (size_t i = 0; i < ARRAY_COUNT(words); i++) {
        uint64_t sent_ms = words[i].at_ns / 1000000u - (uint64_t)words[i].late_ms;
        struct meta_renew says = { .node = { row.uuid, 1 },
            .state = META_NODE_ACTIVE,
            .wall_ms = (uint64_t)(true_ms - words[i].slow_ms) + sent_ms,
            .time_ms = (uint64_t)true_ms + sent_ms };

        if (words[i].at_ns == now_ns)
            lease_restart(&lease, now_ns); /* we lead since now */
        cr_assert(lease_renew(&lease, &says, u64_max(words[i].at_ns, now_ns)));
        cr_expect_eq(
            lease_time(&lease, true_ms, &base_ms, &all_spoke), words[i].count, "word %zu", i);
        cr_expect_eq(all_spoke, words[i].count == 1, "word %zu", i);
        if (words[i].count == 1)
            cr_expect_eq(base_ms, true_ms - words[i].late_ms, "word %zu", i);
    }
    lease_deinit(&lease);
    mem_deinit(&mem);
}

/* Then every other clock seems to be ahead. That delays the new leader once, and moves nothing. */
Test(lease, the_time_where_the_leaders_clock_is_behind)
{
    const uint64_t first_ns = 5000000000u;
    const int64_t true_ms = 10000000;
    struct mem mem;
    struct lease lease;
    int64_t base_ms = 0;
    bool all_spoke;

    mem_init(&mem, 0);
    lease_init(&lease, &mem);
    for (uint32_t round = 0; round < 2; round++) {
        const uint64_t now_ns = first_ns + (uint64_t)round * LEASE_STALE_NS;
        const uint64_t now_ms = (uint64_t)true_ms + now_ns / 1000000u;

        for (uint32_t k = 1; k <= 3; k++) {
            const struct meta_node row = node(k, META_ROLE_STORAGE, META_NODE_ACTIVE);
            const struct meta_renew says = { .node = { row.uuid, 1 },
                .state = META_NODE_ACTIVE,
                .wall_ms = now_ms,
                .time_ms = now_ms };

            lease_set(&lease, &row, now_ns);
            cr_assert(lease_renew(&lease, &says, now_ns));
        }
        cr_expect_eq(lease_time(&lease, true_ms - 3600000, &base_ms, &all_spoke), 3 * round);
        cr_expect_eq(all_spoke, round == 1);
    }
    cr_expect_eq(base_ms, true_ms);
    lease_deinit(&lease);
    mem_deinit(&mem);
}
