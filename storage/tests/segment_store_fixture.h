/* A segment store on a simulated disk, asked one thing at a time: for tests that tell a story.
 * Blocks are made from (segment, index) alone, so that any test can name what it expects. */
#pragma once

#include "base/env_sim/env_sim.h"
#include "storage/segments/segment_store.h"

#define FIXTURE_BYTES_MAX  (600u << 10)
#define FIXTURE_BLOCKS_MAX 4096u

struct segment_store_fixture {
    struct env_sim_world *world;
    struct env_sim_node *node;
    struct env *env;
    struct segment_store *store;
    struct segment_store_options options; /* to be changed before boot */
    uint64_t incarnation;
    enum status status; /* of the last boot step */
    bool is_done;
    uint32_t failed_count;
};

/* What one shard's part says; zeroes are useful: replica_count 0 becomes 1, owner 0 is owner 0. */
struct fixture_append {
    struct segment_id segment;
    uint64_t first, lac, base;
    uint64_t epoch;              /* of who sends it; 0: the segment's own */
    uint32_t count, block_bytes; /* payload of each; 0: 100 */
    uint8_t owner, replica_count;
    bool no_replicas;   /* not the first append */
    bool other_content; /* other bytes than fixture_block() has there */
};

struct segment_id fixture_segment(uint64_t shard, uint64_t epoch, uint32_t seq);
struct owner_id fixture_owner(uint8_t owner);
/* Writes block `index`; its size. */
size_t fixture_block(const struct fixture_append *what, uint64_t index, uint8_t *out);

void segment_store_fixture_open(struct segment_store_fixture *fixture, uint64_t seed);
void segment_store_fixture_free(struct segment_store_fixture *fixture);
/* Recover and start; false: fixture->status says why, fixture->store its sentence. */
bool segment_store_fixture_recover(struct segment_store_fixture *fixture);
void segment_store_fixture_recover_begin(struct segment_store_fixture *fixture); /* does not wait */
bool segment_store_fixture_start(struct segment_store_fixture *fixture);
void segment_store_fixture_start_begin(struct segment_store_fixture *fixture); /* does not wait */
bool segment_store_fixture_boot(struct segment_store_fixture *fixture);
void segment_store_fixture_close(struct segment_store_fixture *fixture); /* in order */
void segment_store_fixture_power_cut(struct segment_store_fixture *fixture);
void segment_store_fixture_pass(struct segment_store_fixture *fixture, uint64_t ms);
/* Steps until *flag; false: 60 s of virtual time passed. */
bool segment_store_fixture_wait(struct segment_store_fixture *fixture, const bool *flag);

/* From now on the disk gives nothing; or it does again. One fixture at a time. */
void segment_store_fixture_fail_reads(struct segment_store_fixture *fixture, bool is_failing);
/* The next `count` reads fail; of one file, or NULL: of any. */
void segment_store_fixture_fail_some_reads(
    struct segment_store_fixture *fixture, const struct env_file *file, uint32_t count);

/* Where a block lies that is in memory or in the volume that is written. */
struct segment_place segment_store_fixture_place(
    struct segment_store_fixture *fixture, const struct fixture_append *what, uint64_t index);
struct storage_append_result segment_store_fixture_append(
    struct segment_store_fixture *fixture, const struct fixture_append *what);
/* Each is OK; first and lac move on. */
void segment_store_fixture_append_some(
    struct segment_store_fixture *fixture, struct fixture_append *what, uint32_t times);
/* The same in two halves, so that others come into the same commit. */
struct fixture_appending {
    struct segment_store_append op;
    struct storage_append_part part;
    struct storage_append_result result;
    struct mem mem;
    bool is_done;
};
void segment_store_fixture_append_begin(struct segment_store_fixture *fixture,
    const struct fixture_append *what, struct fixture_appending *out);
struct storage_append_result segment_store_fixture_append_end(
    struct segment_store_fixture *fixture, struct fixture_appending *appending);
struct storage_fence_result segment_store_fixture_fence(struct segment_store_fixture *fixture,
    uint64_t epoch, uint8_t owner, const struct fixture_append *segment);
/* Blocks [index, index + count) are answered and are fixture_block()'s; *count as given. */
enum status segment_store_fixture_read(struct segment_store_fixture *fixture,
    const struct fixture_append *what, uint64_t index, uint32_t *count);
void segment_store_fixture_read_all(struct segment_store_fixture *fixture,
    const struct fixture_append *what, uint64_t from, uint64_t length);
