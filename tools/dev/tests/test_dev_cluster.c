/* cluster.json and client.json: what is written reads back, ports follow their rule, broken files
 * are refused with a sentence. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/admin/admin_file.h"
#include "tools/dev/dev_cluster.h"

static struct admin admin;
static char dir[] = "/tmp/tidectl-XXXXXX";

static void setup(void)
{
    const struct env_uv_options options = { .log_level = LOG_ERROR };

    cr_assert_eq(env_uv_create(&options, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    cr_assert_not_null(mkdtemp(dir));
}

static void teardown(void)
{
    static const char *const names[] = { "cluster.json", "client.json" };
    char path[64];

    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        (void)snprintf(path, sizeof(path), "%s/%s", dir, names[i]);
        (void)unlink(path);
    }
    cr_assert_eq(rmdir(dir), 0);
    env_uv_destroy(admin.env); /* asserts that no memory is left */
}

TestSuite(dev_cluster, .init = setup, .fini = teardown);

static void make(struct dev_cluster *cluster)
{
    memset(cluster, 0, sizeof(*cluster));
    (void)text_copy(cluster->dir, sizeof(cluster->dir), bytes_from_text(dir));
    cluster->uuid.bytes[3] = 7;
    (void)dev_node_add(&admin, cluster, META_ROLE_META);
    (void)dev_node_add(&admin, cluster, META_ROLE_STORAGE);
    (void)dev_node_add(&admin, cluster, META_ROLE_COMPUTE);
    (void)dev_node_add(&admin, cluster, META_ROLE_COMPUTE);
    dev_cluster_place(cluster);
}

Test(dev_cluster, round_trip)
{
    struct dev_cluster cluster, back;
    char error[DEV_ERROR_BYTES] = "";

    make(&cluster);
    cluster.port_base = 20000;
    cluster.allow_clear = true;
    cluster.supervisor_pid = 4711;
    cluster.nodes[3].pid = 4712;
    cluster.nodes[3].is_held = true;
    cluster.nodes[3].id = 9;
    dev_cluster_place(&cluster);
    cr_assert_eq(dev_cluster_save(&admin, &cluster), STATUS_OK);
    cr_assert_eq(dev_cluster_load(&admin, dir, &back, error), STATUS_OK, "%s", error);
    cr_assert_eq(memcmp(&cluster, &back, sizeof(back)), 0);
    cr_assert_str_eq(back.nodes[3].name, "compute-2");
    cr_assert_eq(dev_node_find(&back, "compute-2"), &back.nodes[3]);
    cr_assert_null(dev_node_find(&back, "compute-3"));
}

/* Goal: well-known ports and 100 a node, or the base and a fixed offset; an advertised name is what
 * clients are told, and binds beyond loopback only if it is beyond loopback. */
Test(dev_cluster, ports)
{
    struct dev_cluster cluster;

    make(&cluster);
    cr_assert_str_eq(cluster.nodes[0].rpc, "127.0.0.1:9701");
    cr_assert_str_eq(cluster.nodes[1].rpc, "127.0.0.1:9711");
    cr_assert_str_eq(cluster.nodes[2].grpc, "127.0.0.1:8081");
    cr_assert_str_eq(cluster.nodes[3].grpc, "127.0.0.1:8181");
    cluster.port_base = 20000;
    (void)text_copy(
        cluster.advertise, sizeof(cluster.advertise), BYTES_LITERAL("mq.example.com:443"));
    dev_cluster_place(&cluster);
    cr_assert_str_eq(cluster.nodes[0].http, "127.0.0.1:20007");
    cr_assert_str_eq(cluster.nodes[2].grpc, "mq.example.com:443");
    cr_assert_str_eq(cluster.nodes[2].listen, "0.0.0.0:20000");
    cr_assert_str_eq(cluster.nodes[3].listen, "127.0.0.1:20100");
    cluster.elastic.max_compute = 2; /* clients are sent to nodes that nobody has set up */
    dev_cluster_place(&cluster);
    cr_assert_str_eq(cluster.nodes[3].grpc, "mq.example.com:543");
    cr_assert_str_eq(cluster.nodes[3].listen, "0.0.0.0:20100");
    (void)text_copy(cluster.advertise, sizeof(cluster.advertise), BYTES_LITERAL("localhost:20000"));
    dev_cluster_place(&cluster);
    cr_assert_str_eq(cluster.nodes[2].listen, "127.0.0.1:20000");
}

/* Goal: a node listens where clients are sent, in both address families, and a name that only looks
 * like loopback is none. */
Test(dev_cluster, advertised_addresses)
{
    static const struct {
        const char *advertise, *listen, *local;
        bool is_local;
    } rows[] = {
        { "", "127.0.0.1:8081", "127.0.0.1:8081", true },
        { "LocalHost:9", "127.0.0.1:8081", "127.0.0.1:8081", true },
        { "127.0.0.5:9", "127.0.0.1:8081", "127.0.0.1:8081", true },
        { "192.0.2.1:9", "0.0.0.0:8081", "127.0.0.1:8081", false },
        { "127.example.com:9", "0.0.0.0:8081", "127.0.0.1:8081", false },
        { "[::1]:9", "[::1]:8081", "[::1]:8081", true },
        { "[0:0:0:0:0:0:0:1]:9", "[::1]:8081", "[::1]:8081", true },
        { "[2001:db8::1]:9", "[::]:8081", "[::1]:8081", false },
    };
    struct dev_cluster cluster;
    char local[DEV_ADDRESS_BYTES];

    make(&cluster);
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        (void)text_copy(
            cluster.advertise, sizeof(cluster.advertise), bytes_from_text(rows[i].advertise));
        dev_cluster_place(&cluster);
        dev_node_local(&cluster.nodes[2], local, sizeof(local));
        cr_expect_str_eq(cluster.nodes[2].listen, rows[i].listen, "%s", rows[i].advertise);
        cr_expect_str_eq(local, rows[i].local, "%s", rows[i].advertise);
        cr_expect_eq(dev_cluster_is_local(&cluster), rows[i].is_local, "%s", rows[i].advertise);
    }
}

Test(dev_cluster, client)
{
    struct dev_cluster cluster;
    struct dev_client client = { "default", "s3cret" }, back;

    make(&cluster);
    cr_assert_eq(dev_client_load(&admin, &cluster, &back), STATUS_NOT_FOUND);
    cr_assert_eq(dev_client_save(&admin, &cluster, &client), STATUS_OK);
    cr_assert_eq(dev_client_load(&admin, &cluster, &back), STATUS_OK);
    cr_assert_str_eq(back.access_key, "default");
    cr_assert_str_eq(back.secret_key, "s3cret");
}

Test(dev_cluster, refuses)
{
#define ID "\"clusterId\":\"00000000000000000000000000000001\""
    static const char *const broken[] = { "", "{", "{}", "{\"clusterId\":\"1\",\"nodes\":[]}",
        "{" ID ",\"nodes\":[]}", "{" ID ",\"nodes\":[{\"name\":\"a\",\"role\":\"king\"}]}",
        "{" ID ",\"nodes\":[{\"name\":\"../x\",\"role\":\"meta\",\"uuid\":"
        "\"00000000000000000000000000000001\"}]}",
        "{" ID ",\"nodes\":[{\"name\":\"meta-1\",\"role\":\"meta\",\"uuid\":\"zz\"}]}" };
    struct dev_cluster cluster;
    char path[64];

    cr_assert_eq(dev_cluster_load(&admin, "/nowhere", &cluster, path), STATUS_NOT_FOUND);
    (void)snprintf(path, sizeof(path), "%s/cluster.json", dir);
    for (size_t i = 0; i < ARRAY_COUNT(broken); i++) {
        char error[DEV_ERROR_BYTES] = "";

        cr_assert_eq(admin_file_replace(path, bytes_from_text(broken[i]), 0600), STATUS_OK);
        cr_expect_eq(dev_cluster_load(&admin, dir, &cluster, error), STATUS_CORRUPT, "%zu", i);
        cr_expect_neq(error[0], 0, "%zu", i);
    }
}
