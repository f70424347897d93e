/* A metadata node and a client in the simulated room: power on and off, commands through the stub.
 */
#pragma once

#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/sql.h"
#include "meta/voter.h"
#include "net/stub_meta.h"

#define META_ROOM_DIR     "/meta"
#define META_ROOM_WAIT_NS 60000000000ull

struct meta_room {
    struct env_sim_world *world;
    struct env_sim_node *node; /* the metadata node's machine */
    struct env_sim_node *client;
    struct env *env; /* of the node; a fresh one at each start */
    struct env *client_env;
    struct meta_config config;
    struct uuid cluster;
    struct voter *voter; /* NULL: closed, or its machine is down */
    bool is_told;        /* on_open came */
    bool is_open;
    bool is_failed;
    bool is_closed;
    enum status status;
    char reason[1024];
    struct stub_meta *stub;
    bool is_stub_closed;
};

void meta_room_init(struct meta_room *room, uint64_t seed);
void meta_room_deinit(struct meta_room *room);
/* Power on and open; false: it did not open (room->reason), or the power went again. */
bool meta_room_start(struct meta_room *room);
void meta_room_close(struct meta_room *room); /* in order, then power off */
void meta_room_crash(struct meta_room *room); /* power cut */
/* Runs until *flag; false after a minute of virtual time. */
bool meta_room_wait(struct meta_room *room, const bool *flag);
/* One command through the stub; its answer's rows are copied into `rows` if that is not NULL. */
struct meta_room_answer {
    enum status status;
    uint64_t index;
    char text[META_TEXT_BYTES_MAX + 1];
    uint32_t row_count;
    uint8_t bytes[65536];
    struct reader rows;
};
void meta_room_command(
    struct meta_room *room, const struct meta_command *command, struct meta_room_answer *answer);
/* Commands of tests. Texts are borrowed. */
struct uuid meta_room_uuid(uint8_t byte);
struct meta_command meta_room_instance(const char *name, uint32_t shards);
struct meta_command meta_room_topic(uint64_t instance, const char *name, uint32_t queues);
struct meta_command meta_room_group(uint64_t instance, const char *name);
struct meta_command meta_room_user(uint64_t instance, const char *access_key);
struct meta_command meta_room_node(
    enum meta_command_type type, enum meta_role role, uint8_t byte, uint64_t incarnation);
/* Durable bytes of a file of the node's machine, changed by hand between two starts. */
void meta_room_file_put(struct meta_room *room, const char *name, const void *base, size_t bytes);
uint8_t *meta_room_file_get(
    struct meta_room *room, struct mem *mem, const char *name, size_t *bytes);
