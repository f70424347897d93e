/* Checks a bucket's URL, settings and codecs with valid and invalid examples. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "net/proto/bucket.h"
#include "net/proto/format.h"

static const struct bucket_settings valid = { .url = "https://[::1]:9000/cold/a/b/",
    .region = "r",
    .credentials_file = "/keys",
    .profile = "p",
    .ca_file = "/ca",
    .kms_key = "alias/k",
    .encryption = BUCKET_ENCRYPTION_KMS,
    .keep_local_ms = 1,
    .grace_ms = 2,
    .generation = 3 };

Test(bucket, urls_are_split_or_refused)
{
    const char *const invalid[] = { "", "s3://cold", "http://", "http://h", "http://h/",
        "http:///cold", "http://u:p@h/cold", "http://h/cold?x", "http://h/cold#x",
        "http://h:0/cold", "http://h:65536/cold", "http://h:/cold", "http://h\r\nx/cold",
        "http://h\\x/cold", "http://h/co ld", "http://h/cold/../x", "http://h/cold/.",
        "http://h/cold//", "http://h/cold/%2e", "http://[::1/cold", "http://[]/cold",
        "http://[1::2::3]/cold", "http://[::1:]/cold", "http://[::1]x/cold", "http://[" };
    struct bucket_url url;

    cr_assert_null(bucket_url_parse(valid.url, &url));
    cr_assert(url.is_tls);
    cr_assert(bytes_equal_text(url.authority, "[::1]:9000"));
    cr_assert(bytes_equal_text(url.name, "cold"));
    cr_assert(bytes_equal_text(url.prefix, "a/b"));
    cr_assert_null(bucket_url_parse("http://h/cold/", &url));
    cr_assert_eq(url.prefix.size_bytes, 0);
    for (size_t i = 0; i < ARRAY_COUNT(invalid); i++)
        cr_assert_not_null(bucket_url_parse(invalid[i], &url), "%s", invalid[i]);
}

Test(bucket, invalid_settings_are_refused)
{
    struct bucket_settings cases[] = { valid, valid, valid, valid, valid, valid, valid };

    cases[0].region[0] = '/';
    cases[1].kms_key[1] = '\n';
    cases[2].credentials_file[0] = 'x';
    cases[3].style = BUCKET_STYLE_VIRTUAL_HOST;
    cases[4].encryption = BUCKET_ENCRYPTION_S3;
    cases[5].generation = 0;
    memset(cases[6].profile, 'x', BUCKET_TEXT_BYTES);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_assert_not_null(bucket_settings_check(&cases[i]), "case %zu", i);
}

Test(bucket, codecs_accept_only_whole_values)
{
    uint8_t buffer[BUCKET_SETTINGS_BYTES] = { 0 };
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct bucket_outcome sent = { BUCKET_FAULT_CLOCK, "late" }, received;
    struct bucket_settings settings;

    bucket_settings_encode(&out, &valid);
    for (size_t i = 0; i <= out.used_bytes + 1; i++)
        cr_assert_eq(bucket_settings_decode(bytes_make(buffer, i), &settings),
            i == out.used_bytes ? STATUS_OK : STATUS_INVALID);
    cr_assert(
        bytes_equal(bytes_make(&settings, sizeof(settings)), bytes_make(&valid, sizeof(valid))));
    out.used_bytes = 0;
    bucket_outcome_encode(&out, &sent);
    cr_assert_eq(bucket_outcome_decode(writer_slice(&out), &received), STATUS_OK);
    cr_assert_str_eq(bucket_fault_name(received.fault), "wrong-clock");
    cr_assert_str_eq(received.reason, "late");
    buffer[0] = BUCKET_FAULT_COUNT;
    cr_assert_eq(bucket_outcome_decode(writer_slice(&out), &received), STATUS_INVALID);
}

Test(bucket, later_settings_leave_the_old_encoding_unchanged)
{
    const char *const invalid[] = { "proxy:3128", "https://proxy:3128", "http://proxy",
        "http://[::1]", "http://u:p@proxy:3128", "http://proxy:3128/x", "http://proxy:0" };
    struct bucket_settings settings = valid, again;
    uint8_t bytes[BUCKET_SETTINGS_BYTES];
    struct writer old = writer_make(bytes, sizeof(bytes)), out = old;

    bucket_settings_encode(&old, &settings);
    cr_assert_eq(bucket_settings_format(&settings), FORMAT_COLD);
    (void)text_format(settings.proxy, sizeof(settings.proxy), "http://[::1]:3128/");
    bucket_settings_encode(&out, &settings);
    cr_assert_eq(bucket_settings_format(&settings), FORMAT_CUSTODY);
    cr_assert_eq(bucket_settings_decode(writer_slice(&out), &again), STATUS_OK);
    cr_assert_str_eq(again.proxy, settings.proxy);
    cr_assert_eq(bucket_settings_decode(writer_slice(&old), &again), STATUS_OK);
    cr_assert_str_eq(again.proxy, "");
    for (size_t i = 0; i < ARRAY_COUNT(invalid); i++)
        cr_assert_not_null(bucket_proxy_check(invalid[i]), "%s", invalid[i]);
}
