/* Bodies are JSON objects padded with more fields until they have the size: field names repeat, ids
 * and amounts are random, as order events are. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/prng.h"
#include "base/text.h"
#include "net/grpc/grpc.h"
#include "tools/tidebench/bench_load.h"

#define CORPUS_SEED 20251124u
#define BATCH_MAX   32
#define PLACEHOLDER "01ABCDEFABCDEF0000000000000000@@@@"
#define TOPIC_NUMBER "####"
#define TOPIC_BYTES  (sizeof(TOPIC_NUMBER) - 1)
#define GROUP_NAME  "group@@@"
#define GROUP_BYTES (sizeof(GROUP_NAME) - 1)
/* A delivery time to be patched: two tags, each with a varint of five bytes. */
#define DUE_SECONDS 4000000000
#define DUE_NANOS   999999999
#define BORN_SECONDS 3999999999 /* the same for a birth time */
#define BORN_BYTES "\x08\xff\xcf\xac\xf3\x0e\x10\xff\x93\xeb\xdc\x03"
#define DUE_BYTES   "\x08\x80\xd0\xac\xf3\x0e\x10\xff\x93\xeb\xdc\x03"

void bench_corpus_body(struct prng *prng, char *body, size_t size_bytes)
{
    static const char *const cities[] = { "Berlin", "Lagos", "Lima", "Osaka", "Oslo", "Pune" };
    static const char *const states[] = { "created", "paid", "packed", "shipped", "returned" };
    size_t used = 0;

    while (used < size_bytes) {
        char piece[256];

        (void)text_format(piece, sizeof(piece),
            "%s{\"orderId\":\"%016llx\",\"customer\":%llu,\"city\":\"%s\",\"state\":\"%s\","
            "\"amount\":%llu."
            "%02llu,\"currency\":\"EUR\",\"sku\":\"%08llx\"}",
            used == 0 ? "[" : ",", (unsigned long long)prng_next(prng),
            (unsigned long long)prng_below(prng, 1000000), cities[prng_below(prng, 6)],
            states[prng_below(prng, 5)], (unsigned long long)prng_below(prng, 10000),
            (unsigned long long)prng_below(prng, 100),
            (unsigned long long)prng_below(prng, UINT32_MAX));
        size_t take = strlen(piece);

        if (take > size_bytes - used)
            take = size_bytes - used;
        memcpy(body + used, piece, take);
        used += take;
    }
}

static size_t corpus_find(const uint8_t *base, size_t size_bytes, const char *text)
{
    const uint8_t *at = (const uint8_t *)memmem(base, size_bytes, text, strlen(text));

    ASSERT(at != NULL);
    return (size_t)(at - base);
}

/* Batches share no body unless that needs much memory, because a large block would compress the
 * repetitions away. */
static size_t body_count(size_t body_bytes, uint32_t batch)
{
    return BENCH_BODIES * u64_max(u64_min(batch, KIB(64) / u64_max(body_bytes, 1)), 1);
}

/* `all`: the bodies, one behind the other; a batch takes this one and those that follow. */
static void corpus_encode(struct bench_corpus *corpus, uint32_t index, const char *topic,
    uint8_t *all, size_t body_bytes, uint32_t batch)
{
    Apache__Rocketmq__V2__Resource resource = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Apache__Rocketmq__V2__SystemProperties system = APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__INIT;
    Apache__Rocketmq__V2__Message list[BATCH_MAX];
    Apache__Rocketmq__V2__SendMessageRequest request =
        APACHE__ROCKETMQ__V2__SEND_MESSAGE_REQUEST__INIT;
    Google__Protobuf__Timestamp born = GOOGLE__PROTOBUF__TIMESTAMP__INIT, due = born;
    Apache__Rocketmq__V2__Message *messages[BATCH_MAX];
    size_t count = body_count(body_bytes, batch);
    char name[256], id[] = PLACEHOLDER, host[] = "bench.example", group[] = GROUP_NAME;

    ASSERT(batch >= 1);
    ASSERT(batch <= BATCH_MAX);
    (void)text_format(
        name, sizeof(name), corpus->topic_count > 0 ? "%s-" TOPIC_NUMBER : "%s", topic);
    resource.name = name;
    born.seconds = corpus->has_births ? BORN_SECONDS : 1764000000;
    born.nanos = corpus->has_births ? DUE_NANOS : 0;
    system.message_id = id;
    system.born_host = host;
    system.born_timestamp = &born;
    system.body_encoding = APACHE__ROCKETMQ__V2__ENCODING__IDENTITY;
    system.message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__NORMAL;
    if (corpus->group_count > 0) {
        system.message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__FIFO;
        system.has_message_group_case =
            APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP;
        system.message_group = group;
    }
    if (corpus->is_delayed) {
        due.seconds = DUE_SECONDS;
        due.nanos = DUE_NANOS;
        system.delivery_timestamp = &due;
        system.message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__DELAY;
    }
    for (uint32_t i = 0; i < batch; i++) {
        list[i] = (Apache__Rocketmq__V2__Message)APACHE__ROCKETMQ__V2__MESSAGE__INIT;
        list[i].topic = &resource;
        list[i].system_properties = &system;
        list[i].body.data = all + ((size_t)index * batch + i) % count * body_bytes;
        list[i].body.len = body_bytes;
        messages[i] = &list[i];
    }
    request.messages = messages;
    request.n_messages = batch;
    corpus->request_bytes[index] = grpc_packed_bytes(&request.base);
    corpus->requests[index] = (uint8_t *)mem_alloc(corpus->mem, corpus->request_bytes[index]);
    grpc_pack(&request.base, corpus->requests[index]);
    corpus->id_at[index] =
        corpus_find(corpus->requests[index], corpus->request_bytes[index], PLACEHOLDER);
    if (corpus->topic_count > 0)
        corpus->topic_step = corpus->id_at[index] - corpus_find(corpus->requests[index],
                                                        corpus->id_at[index], TOPIC_NUMBER);
    if (corpus->group_count > 0)
        corpus->group_step = corpus_find(corpus->requests[index] + corpus->id_at[index],
            corpus->request_bytes[index] - corpus->id_at[index], GROUP_NAME);
    if (batch > 1) /* messages of one size, one behind the other */
        corpus->id_stride =
            BENCH_ID_BYTES +
            corpus_find(corpus->requests[index] + corpus->id_at[index] + BENCH_ID_BYTES,
                corpus->request_bytes[index] - corpus->id_at[index] - BENCH_ID_BYTES, PLACEHOLDER);
    corpus->bodies[index] = (const uint8_t *)memmem(corpus->requests[index],
        corpus->request_bytes[index], list[0].body.data, body_bytes);
    ASSERT(corpus->bodies[index] != NULL);
}

void bench_corpus_init(struct bench_corpus *corpus, struct mem *mem, const char *topic,
    size_t body_bytes, uint32_t batch, uint64_t run, bool is_noise)
{
    struct prng prng;
    size_t count = body_count(body_bytes, batch);
    char *all = (char *)mem_alloc(mem, count * body_bytes);

    prng_init(&prng, CORPUS_SEED);
    corpus->mem = mem;
    corpus->body_bytes = body_bytes;
    corpus->batch = batch;
    corpus->run = run;
    for (size_t i = 0; i < count * body_bytes && is_noise; i++)
        all[i] = (char)prng_next(&prng);
    for (size_t i = 0; i < count && !is_noise; i++)
        bench_corpus_body(&prng, all + i * body_bytes, body_bytes);
    for (uint32_t i = 0; i < BENCH_BODIES; i++)
        corpus_encode(corpus, i, topic, (uint8_t *)all, body_bytes, batch);
    mem_free(mem, all);
}

static void digits(uint8_t *out, uint32_t count, uint64_t value)
{
    for (; count > 0; value >>= 4)
        out[--count] = (uint8_t) "0123456789ABCDEF"[value & 15];
}

/* As the SDKs' ids: a version, the machine, a counter. */
void bench_corpus_stamp(struct bench_corpus *corpus, uint32_t index, uint64_t sequence)
{
    uint8_t *id = corpus->requests[index] + corpus->id_at[index];

    for (uint32_t i = 0; i < corpus->batch; i++, id += corpus->id_stride) {
        digits(id + 2, 12, corpus->run);
        digits(id + 14, 20, sequence * corpus->batch + i);
        if (corpus->topic_count > 0)
            digits(id - corpus->topic_step, TOPIC_BYTES, sequence % corpus->topic_count);
        if (corpus->group_count > 0)
            digits(id + corpus->group_step, GROUP_BYTES, sequence % corpus->group_count);
    }
}

static void varint_of_five(uint8_t *out, uint64_t value)
{
    for (unsigned i = 0; i < 5; i++, value >>= 7)
        out[i] = (uint8_t)((value & 0x7F) | (i < 4 ? 0x80 : 0));
}

/* `*step` leads from a message's id to the time. The first use finds it by the placeholder. */
static void patch_time(struct bench_corpus *corpus, uint32_t index, uint32_t i,
    const char *placeholder, size_t *step, uint64_t time_ms)
{
    uint8_t *id = corpus->requests[index] + corpus->id_at[index];

    if (*step == 0)
        *step = corpus_find(id, corpus->request_bytes[index] - corpus->id_at[index], placeholder);
    uint8_t *time = id + i * corpus->id_stride + *step;
    varint_of_five(time + 1, time_ms / 1000);
    varint_of_five(time + 7, time_ms % 1000 * 1000000);
}

void bench_corpus_due(struct bench_corpus *corpus, uint32_t index, uint32_t i, uint64_t due_ms)
{
    patch_time(corpus, index, i, DUE_BYTES, &corpus->due_at, due_ms);
}

void bench_corpus_born(struct bench_corpus *corpus, uint32_t index, uint32_t i, uint64_t born_ms)
{
    patch_time(corpus, index, i, BORN_BYTES, &corpus->born_at, born_ms);
}

void bench_corpus_deinit(struct bench_corpus *corpus)
{
    for (uint32_t i = 0; i < BENCH_BODIES; i++)
        mem_free(corpus->mem, corpus->requests[i]);
}
