/* Gives the input to each parser of the S3 client, and checks what the parser accepts. */
#include "base/assert.h"
#include "base/text.h"
#include "storage/s3/s3_issuer.h"
#include "storage/s3/s3_request.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    static struct s3_page page;
    static struct s3_request request;
    const struct s3_call call = { .method = S3_LIST };
    struct bytes in = bytes_make(data, size_bytes);
    struct bucket_settings settings = { .region = "r" };
    struct s3_credentials keys = { 0 };
    struct bucket_outcome outcome;
    struct bucket_url url;
    struct s3_error error;
    struct s3_source source;
    struct s3_rules rules;
    char *words[S3_ISSUER_WORDS_MAX + 1], expiration[S3_TIME_BYTES] = "";
    struct mem mem;

    mem_init(&mem, 0);
    if (s3_credentials_parse(&mem, in, "default", &keys, &source) == NULL)
        ASSERT(text_is_printable_ascii(bytes_from_text(keys.token)));
    mem_deinit(&mem);
    if (s3_issuer_split(source.process, words))
        ASSERT(words[0] != NULL);
    if (s3_xml_credentials(in, &keys, expiration) != STATUS_OK) {
        keys = (struct s3_credentials){ .access_key = "" };
        (void)text_copy(expiration, sizeof(expiration), in);
    }
    ASSERT(s3_issuer_parse_time(expiration) % 1000 == 0);
    if (s3_xml_rules(in, "p/", &rules) == STATUS_OK)
        ASSERT(in.size_bytes > 0);
    if (s3_xml_error(in, &error) == STATUS_OK)
        ASSERT(error.code[0] != 0);
    if (s3_xml_page(in, "p/", &call, &page) == STATUS_OK) {
        for (uint32_t i = 1; i < page.object_count; i++)
            ASSERT(strcmp(page.objects[i - 1].key, page.objects[i].key) < 0);
    }
    if (bucket_outcome_decode(in, &outcome) == STATUS_OK)
        ASSERT(outcome.fault < BUCKET_FAULT_COUNT);
    if (bucket_settings_decode(in, &settings) != STATUS_OK)
        (void)text_copy(settings.url, sizeof(settings.url), in);
    if (bucket_url_parse(settings.url, &url) == NULL) {
        s3_request_build(&request, &call, &settings, &keys, 0);
        ASSERT(strpbrk(request.url, "@# \\\r\n") == NULL);
    }
    return 0;
}
