/* A depot on a simulated disk, asked one thing at a time: for tests that tell a story. Blocks are
 * made from (segment, index) alone, so that any test can name what it expects. */
#pragma once

#include "base/env_sim/env_sim.h"
#include "storage/depot.h"

#define ROOM_BYTES_MAX  (600u << 10)
#define ROOM_BLOCKS_MAX 4096u

struct depot_room {
    struct env_sim_world *world;
    struct env_sim_node *node;
    struct env *env;
    struct depot *depot;
    struct depot_options options; /* to be changed before boot */
    uint64_t incarnation;
    enum status status; /* of the last boot step */
    bool is_done;
    uint32_t failed_count;
};

/* What one shard's part says; zeroes are useful: replica_count 0 becomes 1, owner 0 is owner 0. */
struct room_append {
    struct segment_id segment;
    uint64_t first, lac, base;
    uint64_t epoch;              /* of who sends it; 0: the segment's own */
    uint32_t count, block_bytes; /* payload of each; 0: 100 */
    uint8_t owner, replica_count;
    bool no_replicas;   /* not the first append */
    bool other_content; /* other bytes than room_block() has there */
};

struct segment_id room_segment(uint64_t shard, uint64_t epoch, uint32_t seq);
struct owner_id room_owner(uint8_t owner);
/* Writes block `index`; its size. */
size_t room_block(const struct room_append *what, uint64_t index, uint8_t *out);

void depot_room_open(struct depot_room *room, uint64_t seed);
void depot_room_free(struct depot_room *room);
/* Recover and start; false: room->status says why, room->depot its sentence. */
bool depot_room_recover(struct depot_room *room);
bool depot_room_start(struct depot_room *room);
bool depot_room_boot(struct depot_room *room);
void depot_room_close(struct depot_room *room); /* in order */
void depot_room_power_cut(struct depot_room *room);
void depot_room_pass(struct depot_room *room, uint64_t ms);
/* Steps until *flag; false: 60 s of virtual time passed. */
bool depot_room_wait(struct depot_room *room, const bool *flag);

/* From now on the disk gives nothing; or it does again. One room at a time. */
void depot_room_fail_reads(struct depot_room *room, bool is_failing);
/* The next `count` reads fail; of one file, or NULL: of any. */
void depot_room_fail_some_reads(
    struct depot_room *room, const struct env_file *file, uint32_t count);

/* Where a block lies that is in memory or in the volume that is written. */
struct segment_place depot_room_place(
    struct depot_room *room, const struct room_append *what, uint64_t index);
struct storage_append_result depot_room_append(
    struct depot_room *room, const struct room_append *what);
/* Each is OK; first and lac move on. */
void depot_room_append_some(struct depot_room *room, struct room_append *what, uint32_t times);
/* The same in two halves, so that others come into the same commit. */
struct room_appending {
    struct depot_append op;
    struct storage_append_part part;
    struct storage_append_result result;
    struct mem mem;
    bool is_done;
};
void depot_room_append_begin(
    struct depot_room *room, const struct room_append *what, struct room_appending *out);
struct storage_append_result depot_room_append_end(
    struct depot_room *room, struct room_appending *appending);
struct storage_fence_result depot_room_fence(
    struct depot_room *room, uint64_t epoch, uint8_t owner, const struct room_append *segment);
/* Blocks [index, index + count) are answered and are room_block()'s; *count as given. */
enum status depot_room_read(
    struct depot_room *room, const struct room_append *what, uint64_t index, uint32_t *count);
void depot_room_read_all(
    struct depot_room *room, const struct room_append *what, uint64_t from, uint64_t length);
