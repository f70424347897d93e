/* See log_dictionary.h. */
#include "compute/shard/log/log_dictionary.h"

#include "base/assert.h"
#include "net/proto/format.h"

/* A larger block has enough repetitions of its own, and a dictionary nearly doubles the time that
 * its compression takes. A few messages repeat little even if they are larger. */
#define SMALL_BYTES_MAX  KIB(4)
#define FEW_BYTES_MAX    KIB(16)
#define FEW_COUNT_MAX    4u
#define LEAD_COUNT_MAX   256
#define SAMPLE_BYTES     KIB(128)
#define SAMPLE_BYTES_MIN KIB(4)
#define SAMPLE_COUNT_MAX 1024u
#define SEGMENT_SAMPLES  16u /* The samples are at most such a part of a segment. */
/* The other sizes, as multiples or parts of the samples' size: */
#define DICTIONARY_PARTS 8u
#define WAITING_PARTS    2u   /* A shard with less traffic would not repay its carriers. */
#define APART_PARTS      4u   /* small blocks between two carriers */
#define RESTATE_TIMES    8u   /* all blocks between two carriers */
#define RETRAIN_TIMES    512u /* Messages change, and so does their gain. */

struct log_training {
    struct env_req req;
    struct log_dictionary *owner;
    struct mem *mem;
    struct compress *compress;
    bool is_stale; /* it was retired meanwhile */
    size_t dictionary_bytes;
    uint8_t *samples;
    size_t used_bytes, sizes[SAMPLE_COUNT_MAX];
    uint32_t count;
    /* out; NULL if it gains too little */
    struct compress_dictionary *dictionary;
    uint8_t *carried;
    size_t carried_bytes;
};

static uint64_t sample_bytes(const struct log_dictionary *self)
{
    return u64_min(u64_max(self->segment_bytes / SEGMENT_SAMPLES, SAMPLE_BYTES_MIN), SAMPLE_BYTES);
}

static bool is_small(const struct raw_block *raw)
{
    return raw->message_count > 0 &&
           raw->raw_bytes < (raw->message_count <= FEW_COUNT_MAX ? FEW_BYTES_MAX : SMALL_BYTES_MAX);
}

/* Where most messages are in large blocks, the few small ones would gain little in all. */
static bool is_worthwhile(const struct log_dictionary *self, const struct raw_block *raw)
{
    return is_small(raw) && self->small_lead_count >= 0;
}

static void update_lead(struct log_dictionary *self, const struct raw_block *raw)
{
    int32_t count = (int32_t)u64_min(raw->message_count, LEAD_COUNT_MAX);
    int32_t lead = self->small_lead_count + (is_small(raw) ? count : -count);

    self->small_lead_count = lead > LEAD_COUNT_MAX    ? LEAD_COUNT_MAX
                             : lead < -LEAD_COUNT_MAX ? -LEAD_COUNT_MAX
                                                      : lead;
}

/* ---- training, in a worker ------------------------------------------------------------------- */

static size_t packed_bytes(
    const struct log_training *op, struct compress_dictionary *dictionary, struct bytes raw)
{
    struct block_pack pack = {
        .compress = op->compress, .mem = op->mem, .raw = raw, .dictionary = dictionary
    };

    block_pack_run(&pack);
    mem_free(op->mem, pack.frame);
    return pack.payload_bytes;
}

/* Judges by the samples from `first` on, which the training has not seen. */
static bool saves_a_tenth(const struct log_training *op, uint32_t first)
{
    size_t end = op->used_bytes, with_bytes = 0, without_bytes = 0;

    for (uint32_t i = op->count; i-- > first; end -= op->sizes[i]) {
        struct bytes raw = bytes_make(op->samples + end - op->sizes[i], op->sizes[i]);

        with_bytes += packed_bytes(op, op->dictionary, raw);
        without_bytes += packed_bytes(op, NULL, raw);
    }
    return with_bytes * 10 < without_bytes * 9;
}

static bool make_carried(struct log_training *op, struct bytes content)
{
    size_t frame_bytes = 2 * content.size_bytes;

    op->carried = (uint8_t *)mem_alloc(op->mem, BLOCK_PAYLOAD_CARRIER_HEAD_BYTES + frame_bytes);
    if (compress_encode(op->compress, content, op->carried + BLOCK_PAYLOAD_CARRIER_HEAD_BYTES,
            &frame_bytes) != STATUS_OK)
        return false;
    op->carried_bytes = BLOCK_PAYLOAD_CARRIER_HEAD_BYTES + frame_bytes;
    op->carried = (uint8_t *)mem_realloc(op->mem, op->carried, op->carried_bytes);
    struct writer head = writer_make(op->carried, BLOCK_PAYLOAD_CARRIER_HEAD_BYTES);
    writer_u16_le(&head, (uint16_t)content.size_bytes);
    writer_u16_le(&head, (uint16_t)frame_bytes);
    return true;
}

static void train(void *argument)
{
    struct log_training *op = (struct log_training *)argument;
    uint32_t count = op->count - op->count / 8 - 1;
    uint8_t *buffer = (uint8_t *)mem_alloc(op->mem, op->dictionary_bytes);
    struct bytes content = bytes_make(
        buffer, compress_train(op->samples, op->sizes, count, buffer, op->dictionary_bytes));

    if (content.size_bytes > 0)
        op->dictionary = compress_dictionary_for_encoding(op->mem, content);
    if (op->dictionary != NULL && !(saves_a_tenth(op, count) && make_carried(op, content))) {
        compress_dictionary_unref(op->dictionary);
        op->dictionary = NULL;
    }
    mem_free(op->mem, buffer);
}

/* ---- states ---------------------------------------------------------------------------------- */

static void training_destroy(struct log_dictionary *self)
{
    struct log_training *op = self->training;

    compress_dictionary_unref(op->dictionary);
    mem_free(op->mem, op->carried);
    mem_free(op->mem, op->samples);
    mem_free(op->mem, op);
    self->training = NULL;
}

void log_dictionary_retire(struct log_dictionary *self)
{
    if (self->is_working) {
        self->training->is_stale = true;
        return;
    }
    if (self->training != NULL)
        training_destroy(self);
    if (self->state != LOG_DICTIONARY_WAITING)
        self->link->dictionary_count--;
    compress_dictionary_unref(self->current);
    mem_free(self->link->env->mem, self->carried);
    *self = (struct log_dictionary){
        .link = self->link, .segment_bytes = self->segment_bytes, .on_trained = self->on_trained
    };
}

static void rest(struct log_dictionary *self, uint64_t size_bytes)
{
    log_dictionary_retire(self);
    self->counted_bytes = -(int64_t)size_bytes;
}

static void on_trained(struct env_req *req)
{
    struct log_training *op = CONTAINER_OF(req, struct log_training, req);
    struct log_dictionary *self = op->owner;

    block_pack_return(&self->link->pool, op->compress);
    self->is_working = false;
    if (op->is_stale || op->dictionary == NULL) {
        rest(self, op->is_stale ? 0 : RETRAIN_TIMES * sample_bytes(self));
    } else {
        self->state = LOG_DICTIONARY_READY;
        self->current = compress_dictionary_ref(op->dictionary);
        self->carried = op->carried;
        self->carried_bytes = op->carried_bytes;
        self->counted_bytes = 0;
        self->link->trained_count++;
        op->carried = NULL;
        training_destroy(self);
    }
    self->on_trained(self);
}

static void begin_sampling(struct log_dictionary *self)
{
    struct mem *mem = self->link->env->mem;

    if (self->link->dictionary_count == LOG_DICTIONARY_NODE_MAX) {
        self->link->declined_count++;
        rest(self, RESTATE_TIMES * sample_bytes(self));
        return;
    }
    self->link->dictionary_count++;
    self->state = LOG_DICTIONARY_SAMPLING;
    self->training = (struct log_training *)mem_alloc(mem, sizeof(*self->training));
    self->training->owner = self;
    self->training->mem = mem;
    self->training->dictionary_bytes = sample_bytes(self) / DICTIONARY_PARTS;
    self->training->samples = (uint8_t *)mem_realloc(mem, NULL, sample_bytes(self));
    ASSERT(self->training->dictionary_bytes <= BLOCK_PAYLOAD_DICTIONARY_BYTES_MAX);
}

/* No block may take over the samples. */
static void sample(struct log_dictionary *self, const struct raw_block *raw)
{
    struct log_training *op = self->training;
    size_t size_bytes = u64_min(
        u64_min(raw->raw_bytes, sample_bytes(self) / 16), sample_bytes(self) - op->used_bytes);

    memcpy(op->samples + op->used_bytes, raw->raw, size_bytes);
    op->used_bytes += size_bytes;
    op->sizes[op->count++] = size_bytes;
    if (op->used_bytes < sample_bytes(self) && op->count < SAMPLE_COUNT_MAX)
        return;
    self->state = LOG_DICTIONARY_TRAINING;
    self->is_working = true;
    op->compress = block_pack_take(&self->link->pool);
    env_work(self->link->env, &op->req, train, op, on_trained);
}

static uint32_t carriers_needed(UNUSED const struct log_dictionary *self)
{
    return BUG(self->link->env, dictionary_carried_once) ? 1 : 2;
}

struct compress_dictionary *log_dictionary_push(
    struct log_dictionary *self, const struct raw_block *raw)
{
    const uint32_t *format = self->link->format;

    if (raw->has_removal) {
        log_dictionary_retire(self);
        return NULL;
    }
    update_lead(self, raw);
    if (!is_worthwhile(self, raw) || self->segment_bytes == 0 || format == NULL ||
        *format < FORMAT_DICTIONARY)
        return NULL;
    if (self->state == LOG_DICTIONARY_SAMPLING) {
        sample(self, raw);
    } else if (self->state == LOG_DICTIONARY_WAITING) {
        self->counted_bytes += raw->raw_bytes;
        if (self->counted_bytes >= (int64_t)(sample_bytes(self) / WAITING_PARTS))
            begin_sampling(self);
    }
    return self->durable_count < carriers_needed(self) ? NULL
                                                       : compress_dictionary_ref(self->current);
}

/* ---- carriers -------------------------------------------------------------------------------- */

/* Only the newest two durable carriers are named. Where no small block has come to carry it for
 * long, it needs two new ones, so that no trim has to keep more than a few MiB. */
static void update_carriers(struct log_dictionary *self, uint64_t durable_length)
{
    if (self->carrier_count > 0 && self->carriers[self->carrier_count - 1] < durable_length)
        self->durable_count = self->carrier_count;
    if (self->durable_count == ARRAY_COUNT(self->carriers)) {
        memmove(self->carriers, self->carriers + 1, 2 * sizeof(self->carriers[0]));
        self->durable_count = self->carrier_count = 2;
    }
    if (self->since_bytes > 2 * RESTATE_TIMES * sample_bytes(self))
        self->durable_count = self->carrier_count = 0;
}

static bool wants_carrier(const struct log_dictionary *self, const struct raw_block *raw)
{
    if (self->current == NULL || !is_worthwhile(self, raw) ||
        self->durable_count < self->carrier_count ||
        self->small_since_bytes < sample_bytes(self) / APART_PARTS)
        return false;
    return self->carrier_count < carriers_needed(self) ||
           self->since_bytes >= RESTATE_TIMES * sample_bytes(self);
}

static void pack_again(struct log_dictionary *self, struct log_block *block, bool is_carrier)
{
    struct block_pack *pack = &block->pack;

    mem_free(pack->mem, pack->frame);
    *pack = (struct block_pack){ .compress = block_pack_take(&self->link->pool),
        .mem = pack->mem,
        .raw = pack->raw,
        .dictionary = is_carrier ? self->current : NULL,
        .carried = bytes_make(self->carried, is_carrier ? self->carried_bytes : 0) };
    block_pack_run(pack);
    block_pack_return(&self->link->pool, pack->compress);
    pack->compress = NULL;
    pack->dictionary = NULL;
}

static uint16_t distance_to(const struct block_header *header, uint64_t carrier)
{
    ASSERT(carrier < header->index);
    ASSERT(header->index - carrier <= UINT16_MAX); /* by update_carriers() and the header's size */
    return (uint16_t)(header->index - carrier);
}

void log_dictionary_place(
    struct log_dictionary *self, struct log_block *block, struct block_header *header)
{
    if (self->counted_bytes > (int64_t)(RETRAIN_TIMES * sample_bytes(self)))
        log_dictionary_retire(self);
    update_carriers(self, header->lac);
    bool is_carrier = wants_carrier(self, block->raw);
    bool is_usable = self->durable_count >= carriers_needed(self) &&
                     block->dictionary == compress_dictionary_id(self->current);

    if (is_carrier || block->pack.codec == BLOCK_CODEC_CARRIER ||
        (block->pack.codec == BLOCK_CODEC_DICTIONARY && !is_usable))
        pack_again(self, block, is_carrier);
    if (self->carrier_count > 0 || is_carrier)
        header->dictionary = compress_dictionary_id(self->current);
    if (self->carrier_count > 0)
        header->older_carrier = distance_to(header, self->carriers[0]);
    if (self->durable_count >= carriers_needed(self))
        header->newer_carrier = distance_to(header, self->carriers[self->durable_count - 1]);
    uint64_t stored_bytes = BLOCK_HEADER_BYTES + (uint64_t)block->pack.payload_bytes;
    self->since_bytes = is_carrier ? 0 : self->since_bytes + stored_bytes;
    self->small_since_bytes =
        is_carrier ? 0 : self->small_since_bytes + (is_small(block->raw) ? stored_bytes : 0);
    if (is_carrier)
        self->carriers[self->carrier_count++] = header->index;
    if (self->state == LOG_DICTIONARY_READY)
        self->counted_bytes += (int64_t)stored_bytes;
}
