/* Checks signatures, requests, responses and credentials files against fixed examples. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "storage/s3/s3_issuer.h"
#include "storage/s3/s3_response.h"
#include "storage/s3/s3_sign.h"

/* The keys, the date and the three signatures are the examples in Amazon's S3 API reference. */
#define EXAMPLE_MS 1369353600000u
static struct s3_credentials keys = { "AKIAIOSFODNN7EXAMPLE",
    "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", "" };
static struct bucket_settings settings = { .url = "https://s3.amazonaws.com/examplebucket",
    .region = "us-east-1",
    .style = BUCKET_STYLE_VIRTUAL_HOST };
static struct s3_request request;
static struct s3_page page;
static struct s3_source source;

Test(s3_formats, signatures_match_the_published_examples)
{
    const struct s3_call call = { .method = S3_GET, .key = "test.txt", .size_bytes = 10 };
    const char *const examples[][2] = {
        { "/?max-keys=2&prefix=J",
            "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7" },
        { "/?lifecycle=", "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543" },
    };

    s3_request_build(&request, &call, &settings, &keys, EXAMPLE_MS);
    cr_assert_str_eq(request.url, "https://examplebucket.s3.amazonaws.com/test.txt");
    cr_assert(strstr(
        request.headers, "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"));
    for (size_t i = 0; i < ARRAY_COUNT(examples); i++) {
        char line[512] = "";
        struct writer out = writer_make(line, sizeof(line));
        const struct s3_sign_input input = { "GET", examples[i][0],
            bytes_from_text(
                "host:examplebucket.s3.amazonaws.com\n"
                "x-amz-content-sha256:" S3_EMPTY_SHA256 "\nx-amz-date:20130524T000000Z\n"),
            S3_EMPTY_SHA256, "20130524T000000Z", "us-east-1" };

        s3_sign(&input, &keys, &out);
        cr_assert(strstr(line, examples[i][1]));
    }
}

static void fill(char *text, size_t size_bytes, char c)
{
    memset(text + strlen(text), c, size_bytes - 1 - strlen(text));
}

Test(s3_formats, the_longest_requests_fit_and_only_a_put_asks_for_encryption)
{
    struct s3_call call = { .method = S3_PUT };

    settings =
        (struct bucket_settings){ .url = "https://h/abc/", .encryption = BUCKET_ENCRYPTION_KMS };
    fill(settings.url, BUCKET_TEXT_BYTES, '=');
    fill(settings.region, BUCKET_TEXT_BYTES, 'r');
    fill(settings.kms_key, BUCKET_TEXT_BYTES, 'k');
    fill(keys.access_key, S3_SECRET_BYTES, 'a');
    fill(keys.token, S3_TOKEN_BYTES, 't');
    fill(call.key, S3_KEY_BYTES, '=');
    fill(request.cursor, S3_CURSOR_BYTES, '=');
    s3_request_build(&request, &call, &settings, &keys, EXAMPLE_MS);
    cr_assert(strstr(request.headers, "encryption:aws:kms\n"));
    cr_assert(strstr(request.headers, "aws-kms-key-id, Signature="));
    call.method = S3_LIST;
    s3_request_build(&request, &call, &settings, &keys, EXAMPLE_MS);
    cr_assert_null(strstr(request.headers, "encryption"));
}

#define ERROR(code) "<Error><Code>" code "</Code></Error>"
#define OBJECT(key) "<Contents><Key>" key "</Key><Size>7</Size></Contents>"
#define PAGE(more, xml)                                                                            \
    "<ListBucketResult><IsTruncated>" more "</IsTruncated>" xml "</ListBucketResult>"

Test(s3_formats, uncertain_responses_are_never_a_success)
{
    const struct {
        enum s3_method method;
        uint32_t code;
        const char *range, *body;
        enum s3_verdict verdict;
    } cases[] = {
        { S3_GET, 206, "bytes 2-5/9", "abcd", S3_VERDICT_OK },
        { S3_GET, 206, "bytes 2-3/4", "ab", S3_VERDICT_OK },
        { S3_GET, 206, "bytes 2-3/40", "ab", S3_VERDICT_RETRY },
        { S3_GET, 206, "bytes 0-3/9", "abcd", S3_VERDICT_RETRY },
        { S3_GET, 200, "", "<html/>", S3_VERDICT_RETRY },
        { S3_GET, 200, "bytes 2-5/9", "abcd", S3_VERDICT_OK },
        { S3_GET, 200, "bytes 1-4/9", "abcd", S3_VERDICT_RETRY },
        { S3_GET, 200, "", ERROR("NoSuchKey"), S3_VERDICT_RETRY },
        { S3_GET, 404, "", ERROR("NoSuchKey"), S3_VERDICT_NO_KEY },
        { S3_GET, 404, "", "<!DOCTYPE Error>" ERROR("NoSuchKey"), S3_VERDICT_REFUSED },
        { S3_GET, 400, "", ERROR("hidden"), S3_VERDICT_REFUSED },
        { S3_PUT, 400, "", ERROR("RequestTimeout"), S3_VERDICT_RETRY },
        { S3_PUT, 404, "", ERROR("NoSuchKey"), S3_VERDICT_REFUSED },
        { S3_PUT, 200, "", " \n<?xml version='1.0'?>" ERROR("AccessDenied"), S3_VERDICT_REFUSED },
        { S3_DELETE, 404, "", ERROR("NoSuchKey"), S3_VERDICT_OK },
        { S3_LIST, 200, "", PAGE("false", ""), S3_VERDICT_OK },
        { S3_LIST, 200, "", PAGE("true", ""), S3_VERDICT_RETRY },
        { S3_LIST, 200, "", PAGE("false", OBJECT("a") OBJECT("a")), S3_VERDICT_RETRY },
        { S3_LIST, 200, "", PAGE("false", "<Contents/>"), S3_VERDICT_RETRY },
        { S3_LIST, 200, "", "<ListAllMyBucketsResult/>", S3_VERDICT_RETRY },
    };

    (void)text_format(request.headers, sizeof(request.headers), "x-amz-security-token:a-hidden\n");
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct s3_call call = { .method = cases[i].method, .position = 2, .size_bytes = 4 };
        struct env_http_response *response = &request.http.response;

        *response = (struct env_http_response){ .code = cases[i].code,
            .body = (uint8_t *)cases[i].body,
            .body_bytes = strlen(cases[i].body),
            .is_whole = true };
        memcpy(response->content_range, cases[i].range, strlen(cases[i].range));
        cr_assert_eq(s3_response_judge(&request, &call, &page), cases[i].verdict, "case %zu", i);
        cr_assert_null(strstr(call.outcome.reason, "hidden"));
    }
}

Test(s3_formats, a_reason_quotes_the_server_as_plain_text)
{
    const char *body =
        "<Error><Code>KMS.Odd</Code><Message>no\n\xC2\x9B[2J\"key\"</Message></Error>";
    struct s3_call call = { .method = S3_PUT };

    request.http.response = (struct env_http_response){
        .code = 400, .body = (uint8_t *)body, .body_bytes = strlen(body), .is_whole = true
    };
    cr_assert_eq(s3_response_judge(&request, &call, &page), S3_VERDICT_REFUSED);
    cr_assert_not_null(strstr(call.outcome.reason, "(HTTP 400, KMS.Odd: no ??[2J?key?)"), "%s",
        call.outcome.reason);
}

#define RULE(status, prefix, action)                                                               \
    "<Rule><Status>" status "</Status><Filter><Prefix>" prefix "</Prefix></Filter>" action "</"    \
    "Rule>"
#define EXPIRES(days) "<Expiration><Days>" days "</Days></Expiration>"
#define MOVES(days, class)                                                                         \
    "<Transition><Days>" days "</Days><StorageClass>" class "</StorageClass></Transition>"

Test(s3_formats, only_rules_that_remove_our_current_objects_count)
{
    const char *const rules[] = { RULE("Disabled", "", EXPIRES("1")),
        RULE("Enabled", "other/", EXPIRES("2")), RULE("Enabled", "p", EXPIRES("30")),
        RULE("Enabled", "", MOVES("3", "STANDARD_IA")), RULE("Enabled", "", MOVES("9", "GLACIER")),
        RULE("Enabled", "",
            "<NoncurrentVersionExpiration><NoncurrentDays>4</NoncurrentDays>"
            "</NoncurrentVersionExpiration>") };
    struct s3_rules found = { 0 };
    char xml[2048];

    (void)text_format(xml, sizeof(xml),
        "<LifecycleConfiguration>%s%s%s%s%s%s</LifecycleConfiguration>", rules[0], rules[1],
        rules[2], rules[3], rules[4], rules[5]);
    cr_assert_eq(s3_xml_rules(bytes_from_text(xml), "p/", &found), STATUS_OK);
    cr_assert_eq(found.expiry_days, 30);
    cr_assert_eq(found.archive_days, 9);
}

Test(s3_formats, listed_keys_are_decoded_filtered_and_sorted)
{
    const struct s3_call call = { .method = S3_LIST, .after = "a" };
    const char *xml = PAGE("false", OBJECT("p/a") OBJECT("p%2Fc+%2B&amp;") OBJECT("p/b")
                                        OBJECT("q/d") "<EncodingType>url</EncodingType>");

    cr_assert_eq(s3_xml_page(bytes_from_text(xml), "p/", &call, &page), STATUS_OK);
    cr_assert_eq(page.object_count, 2);
    cr_assert_str_eq(page.objects[1].key, "c +&");
    cr_assert_eq(page.objects[1].size_bytes, 7);
}

Test(s3_formats, credentials_are_read_as_editors_save_them)
{
    struct bytes file = bytes_from_text(
        "\xEF\xBB\xBF[ work ] # ours\r\n\r\n"
        "AWS_ACCESS_KEY_ID = id ; new\r\n"
        "# aws_access_key_id = old\r\n"
        "\taws_secret_access_key=\"a#b=\"\r\n"
        "[bad]\naws_access_key_id=a\001b\naws_secret_access_key=s\n"
        "[role]\nweb_identity_token_file=/token\nrole_arn=queue\n" /* Nothing names a server. */
        "[profile last]\naws_access_key_id:i\naws_secret_access_key=s\naws_session_token=t==");
    struct mem mem;

    mem_init(&mem, 0);
    cr_assert_null(s3_credentials_parse(&mem, file, "last", &keys, &source));
    cr_assert_str_eq(keys.token, "t==");
    cr_assert_null(s3_credentials_parse(&mem, file, "work", &keys, &source));
    cr_assert_not_null(s3_credentials_parse(&mem, file, "bad", &keys, &source));
    cr_assert_not_null(s3_credentials_parse(&mem, file, "role", &keys, &source));
    cr_assert_not_null(s3_credentials_parse(&mem, file, "default", &keys, &source));
    cr_assert_not_null(s3_credentials_parse(&mem, BYTES_LITERAL(""), "work", &keys, &source));
    cr_assert_str_eq(keys.access_key, "id");
    cr_assert_str_eq(keys.secret, "a#b=");
    cr_assert_str_eq(keys.token, "");
    mem_deinit(&mem);
}

Test(s3_formats, a_process_is_split_into_words_without_a_shell)
{
    struct bytes file = BYTES_LITERAL(
        "[default]\ncredential_process = \"/my tools/issue\"  -r'a b' $HOME\\ x ''\r\n");
    char *words[S3_ISSUER_WORDS_MAX + 1], unclosed[] = "issue 'a";
    struct mem mem;

    mem_init(&mem, 0);
    cr_assert_null(s3_credentials_parse(&mem, file, "default", &keys, &source));
    cr_assert_str_eq(keys.access_key, "");
    cr_assert(s3_issuer_split(source.process, words));
    cr_assert_str_eq(words[0], "/my tools/issue");
    cr_assert_str_eq(words[1], "-ra b");
    cr_assert_str_eq(words[2], "$HOME x");
    cr_assert_str_eq(words[3], "");
    cr_assert_null(words[4]);
    cr_assert_not(s3_issuer_split(unclosed, words));
    mem_deinit(&mem);
}

Test(s3_formats, expirations_are_parsed_in_any_zone)
{
    const char *const equal[] = { "2028-02-29T23:30:05Z", "2028-03-01T01:00:05.123456+01:30",
        "2028-02-29T22:30:05-0100", "2028-02-29T23:30:05" };
    const char *const invalid[] = { "", "2028-13-01T00:00:00Z", "2028-01-01", "soon",
        "2028-01-01T00:00:00+1", "2028-01-01T00:00:00Zx" };

    for (size_t i = 0; i < ARRAY_COUNT(equal); i++)
        cr_assert_eq(s3_issuer_parse_time(equal[i]), UINT64_C(1835479805000), "%s", equal[i]);
    for (size_t i = 0; i < ARRAY_COUNT(invalid); i++)
        cr_assert_eq(s3_issuer_parse_time(invalid[i]), 0, "%s", invalid[i]);
}
