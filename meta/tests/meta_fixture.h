/* A metadata node and a client in the simulated backend: power on and off, commands through the
 * client.  */
#pragma once

#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/sql.h"
#include "meta/node/metadata_node.h"
#include "net/rpc/meta_client.h"

#define META_FIXTURE_DIR     "/meta"
#define META_FIXTURE_WAIT_NS 60000000000ull

struct meta_fixture {
    struct env_sim_world *world;
    struct env_sim_node *node; /* the metadata node's machine */
    struct env_sim_node *client;
    struct env *env; /* of the node; a fresh one at each start */
    struct env *client_env;
    struct meta_config config;
    struct uuid cluster;
    struct metadata_node *voter; /* NULL: closed, or its machine is down */
    bool is_told;                /* on_open came */
    bool is_open;
    bool is_failed;
    bool is_closed;
    enum status status;
    char reason[1024];
    struct meta_client *meta;
    bool is_client_closed;
};

void meta_fixture_init(struct meta_fixture *fixture, uint64_t seed);
void meta_fixture_deinit(struct meta_fixture *fixture);
/* Power on and open; false: it did not open (fixture->reason), or the power went again. */
bool meta_fixture_start(struct meta_fixture *fixture);
void meta_fixture_close(struct meta_fixture *fixture); /* in order, then power off */
void meta_fixture_crash(struct meta_fixture *fixture); /* power cut */
/* Runs until *flag; false after a minute of virtual time. */
bool meta_fixture_wait(struct meta_fixture *fixture, const bool *flag);
/* One command through the client; its answer's rows are copied into `rows` if that is not NULL. */
struct meta_fixture_answer {
    enum status status;
    uint64_t index;
    char text[META_TEXT_BYTES_MAX + 1];
    uint32_t row_count;
    uint8_t bytes[65536];
    struct reader rows;
};
void meta_fixture_command(struct meta_fixture *fixture, const struct meta_command *command,
    struct meta_fixture_answer *answer);
/* Commands of tests. Texts are borrowed. */
struct uuid meta_fixture_uuid(uint8_t byte);
struct meta_command meta_fixture_instance(const char *name, uint32_t shards);
struct meta_command meta_fixture_topic(uint64_t instance, const char *name, uint32_t queues);
struct meta_command meta_fixture_group(uint64_t instance, const char *name);
struct meta_command meta_fixture_user(uint64_t instance, const char *access_key);
struct meta_command meta_fixture_node(
    enum meta_command_type type, enum meta_role role, uint8_t byte, uint64_t incarnation);
/* Durable bytes of a file of the node's machine, changed by hand between two starts. */
void meta_fixture_file_put(
    struct meta_fixture *fixture, const char *name, const void *base, size_t bytes);
uint8_t *meta_fixture_file_get(
    struct meta_fixture *fixture, struct mem *mem, const char *name, size_t *bytes);
