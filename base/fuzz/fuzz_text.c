/* The first byte chooses the reader of foreign text or frames; the rest is its input. What is read
 * and written again must be the same. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/compress.h"
#include "base/config/config.h"
#include "base/reader.h"
#include "base/text.h"

#define CONFIG_NAME fuzz_config
#define CONFIG_DEF  "base/tests/config_test.def"
#include "base/config/config_table.h"
#define CONFIG_NAME fuzz_config
#define CONFIG_DEF  "base/tests/config_test.def"
#define CONFIG_IMPLEMENT
#include "base/config/config_table.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void fuzz_base64(struct mem *mem, struct bytes in)
{
    size_t out_bytes = in.size_bytes;
    uint8_t *out = (uint8_t *)mem_alloc(mem, out_bytes);
    char *again = (char *)mem_alloc(mem, in.size_bytes + 1);

    if (text_parse_base64_url(in, out, &out_bytes) == STATUS_OK) {
        enum status status = text_base64_url(bytes_make(out, out_bytes), again, in.size_bytes + 1);
        ASSERT(status == STATUS_OK);
        ASSERT(bytes_equal_text(in, again));
    }
    mem_free(mem, out);
    mem_free(mem, again);
}

static void fuzz_numbers(struct bytes in)
{
    struct reader reader = { in };
    struct bytes blob = BYTES_NONE;
    uint64_t number = 0;
    char host[64];
    char text[32];
    uint16_t port = 0;
    uint8_t hex[8];

    if (text_parse_address(in, host, sizeof(host), &port) == STATUS_OK)
        ASSERT(strlen(host) > 0);
    if (text_parse_u64(in, &number) == STATUS_OK && in.base[0] != '0') {
        ASSERT(text_format(text, sizeof(text), "%llu", (unsigned long long)number));
        ASSERT(bytes_equal_text(in, text));
    }
    (void)!text_parse_hex(in, hex, sizeof(hex));
    (void)!text_is_utf8(in);
    while (reader_blob(&reader, 100, &blob) == STATUS_OK)
        ASSERT(blob.size_bytes <= 100);
}

static void fuzz_frame(struct mem *mem, struct bytes in)
{
    struct compress *compress = compress_create(mem);
    size_t raw_bytes = in.size_bytes == 0 ? 0 : (size_t)in.base[0] << 4;
    void *out = mem_alloc(mem, raw_bytes);

    if (in.size_bytes > 0)
        (void)!compress_decode(
            compress, bytes_make(in.base + 1, in.size_bytes - 1), out, raw_bytes);
    mem_free(mem, out);
    compress_destroy(compress);
}

static void fuzz_config_text(struct mem *mem, struct bytes in)
{
    static struct fuzz_config config;
    struct config_error error = { "" };
    char *text = (char *)mem_alloc(mem, in.size_bytes + 1);

    (void)text_copy(text, in.size_bytes + 1, in);
    config_defaults(&fuzz_config_table, &config);
    if (config_parse_text(&fuzz_config_table, &config, text, &error) != STATUS_OK)
        ASSERT(error.text[0] != '\0');
    ASSERT(config.port >= 1);
    ASSERT(config.port <= 65535);
    mem_free(mem, text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct mem mem;

    if (size_bytes == 0)
        return 0;
    struct bytes in = bytes_make(data + 1, size_bytes - 1);
    mem_init(&mem, 0);
    switch (data[0] % 4) {
    case 0:
        fuzz_base64(&mem, in);
        break;
    case 1:
        fuzz_numbers(in);
        break;
    case 2:
        fuzz_frame(&mem, in);
        break;
    default:
        fuzz_config_text(&mem, in);
        break;
    }
    mem_deinit(&mem);
    return 0;
}
