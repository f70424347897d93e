/* The adapter of Expat. A parser lives only within one function call, so a simulated power cut
 * cannot leak its memory. A document type is refused, which rules out entity expansion. */
#include "storage/s3/s3_xml.h"

#include <expat.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "base/text.h"

#define PATH_BYTES 256u
/* A longer text is truncated, and is then too long for any field. */
#define TEXT_BYTES (S3_TOKEN_BYTES + 1)
#define PAGE       "/ListBucketResult"

/* Receives an element at its end tag. Returns false if the document is invalid. */
typedef bool (*element_cb)(void *context, const char *path, char *text);

struct walk {
    XML_Parser parser;
    element_cb on_element;
    void *context;
    char path[PATH_BYTES], text[TEXT_BYTES];
    size_t text_bytes;
};

static void on_start(void *context, const char *name, UNUSED const char **attributes)
{
    struct walk *walk = (struct walk *)context;
    size_t used_bytes = strlen(walk->path);

    walk->text_bytes = 0;
    if (!text_format(walk->path + used_bytes, PATH_BYTES - used_bytes, "/%s", name))
        XML_StopParser(walk->parser, XML_FALSE);
}

static void on_text(void *context, const char *text, int size_bytes)
{
    struct walk *walk = (struct walk *)context;
    size_t kept_bytes = u64_min((size_t)size_bytes, TEXT_BYTES - 1 - walk->text_bytes);

    memcpy(walk->text + walk->text_bytes, text, kept_bytes);
    walk->text_bytes += kept_bytes;
}

static void on_end(void *context, UNUSED const char *name)
{
    struct walk *walk = (struct walk *)context;
    char *slash = strrchr(walk->path, '/');

    walk->text[walk->text_bytes] = 0;
    walk->text_bytes = 0;
    if (!walk->on_element(walk->context, walk->path, walk->text))
        XML_StopParser(walk->parser, XML_FALSE);
    if (slash != NULL)
        *slash = 0;
}

static void on_doctype(void *context, UNUSED const char *name, UNUSED const char *system_id,
    UNUSED const char *public_id, UNUSED int has_subset)
{
    XML_StopParser(((struct walk *)context)->parser, XML_FALSE);
}

static enum status walk_document(struct bytes xml, element_cb on_element, void *context)
{
    struct walk walk = { .on_element = on_element, .context = context };

    /* A server may send white space first, to keep the connection alive. */
    while (xml.size_bytes > 0 && xml.base[0] <= ' ')
        xml = bytes_after(xml, 1);
    if (xml.size_bytes == 0 || xml.size_bytes > INT32_MAX)
        return STATUS_INVALID;
    walk.parser = XML_ParserCreate(NULL);
    if (walk.parser == NULL)
        return STATUS_NO_MEMORY;
    XML_SetUserData(walk.parser, &walk);
    XML_SetElementHandler(walk.parser, on_start, on_end);
    XML_SetCharacterDataHandler(walk.parser, on_text);
    XML_SetStartDoctypeDeclHandler(walk.parser, on_doctype);
    enum XML_Status status =
        XML_Parse(walk.parser, (const char *)xml.base, (int)xml.size_bytes, XML_TRUE);
    XML_ParserFree(walk.parser);
    return status == XML_STATUS_OK ? STATUS_OK : STATUS_INVALID;
}

static bool on_error_element(void *context, const char *path, char *text)
{
    struct s3_error *error = (struct s3_error *)context;

    if (strncmp(path, "/ErrorResponse/", strlen("/ErrorResponse/")) == 0) /* from STS */
        path += strlen("/ErrorResponse");
    if (strcmp(path, "/Error/Code") == 0)
        (void)text_copy(error->code, sizeof(error->code), text_trim(bytes_from_text(text)));
    if (strcmp(path, "/Error/Message") == 0)
        (void)text_copy(error->message, sizeof(error->message), text_trim(bytes_from_text(text)));
    return true;
}

enum status s3_xml_error(struct bytes xml, struct s3_error *out)
{
    struct s3_error error = { 0 };

    TRY(walk_document(xml, on_error_element, &error));
    if (error.code[0] == 0)
        return STATUS_INVALID;
    *out = error;
    return STATUS_OK;
}

struct credentials_walk {
    struct s3_credentials *out;
    char *expiration;
};

static bool on_credentials_element(void *context, const char *path, char *text)
{
    static const char *const names[][2] = { { "AccessKeyId", "aws_access_key_id" },
        { "SecretAccessKey", "aws_secret_access_key" }, { "SessionToken", "aws_session_token" } };
    const struct credentials_walk *walk = (const struct credentials_walk *)context;
    const char *name = strstr(path, "/Credentials/");
    struct bytes value = bytes_from_text(text);

    if (name == NULL)
        return true;
    name += strlen("/Credentials/");
    while (value.size_bytes > 0 && value.base[0] <= ' ')
        value = bytes_after(value, 1);
    while (value.size_bytes > 0 && value.base[value.size_bytes - 1] <= ' ')
        value.size_bytes--;
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        if (strcmp(name, names[i][0]) == 0)
            return s3_credentials_set(walk->out, bytes_from_text(names[i][1]), value);
    }
    return strcmp(name, "Expiration") != 0 || text_copy(walk->expiration, S3_TIME_BYTES, value);
}

enum status s3_xml_credentials(
    struct bytes xml, struct s3_credentials *out, char expiration[S3_TIME_BYTES])
{
    return walk_document(
        xml, on_credentials_element, &(struct credentials_walk){ out, expiration });
}

bool s3_xml_unescape(char *text)
{
    char *out = text;

    for (; *text != 0; text++) {
        char c = (char)(*text == '+' ? ' ' : *text);

        if (c == '%') {
            if (text_parse_hex(bytes_make(text + 1, strnlen(text + 1, 2)), &c, 1) != STATUS_OK ||
                c == 0)
                return false;
            text += 2;
        }
        *out++ = c;
    }
    *out = 0;
    return true;
}

/* Those of Amazon S3 and Alibaba OSS. Google's ARCHIVE can be read at once. */
static bool is_archive_class(const char *name)
{
    static const char *const classes[] = { "GLACIER", "DEEP_ARCHIVE", "Archive", "ColdArchive",
        "DeepColdArchive" };

    for (size_t i = 0; i < ARRAY_COUNT(classes); i++) {
        if (strcmp(name, classes[i]) == 0)
            return true;
    }
    return false;
}

struct rule_walk {
    const char *prefix;
    struct s3_rules all, rule;
    uint32_t transition_days;
    bool is_ignored, is_archive;
};

static uint32_t earlier(uint32_t days, uint32_t other_days)
{
    return days == 0 || (other_days != 0 && other_days < days) ? other_days : days;
}

/* A rule with a date applies to new objects at once from then on, so it counts as one day. */
static uint32_t days_of(const char *name, const char *text)
{
    uint64_t days = 1;

    if (strcmp(name, "Days") == 0 && text_parse_u64(bytes_from_text(text), &days) == STATUS_OK)
        return (uint32_t)u64_min(u64_max(days, 1), UINT32_MAX);
    return strcmp(name, "Date") == 0 || strcmp(name, "CreatedBeforeDate") == 0;
}

static bool on_rule_element(void *context, const char *path, char *text)
{
    struct rule_walk *walk = (struct rule_walk *)context;
    const char *name = strrchr(path, '/') != NULL ? strrchr(path, '/') + 1 : path;

    if (strcmp(name, "Prefix") == 0) {
        walk->is_ignored |=
            strncmp(text, walk->prefix, u64_min(strlen(text), strlen(walk->prefix))) != 0;
    } else if (strcmp(name, "Tag") == 0 ||
               strcmp(name, "Status") == 0) { /* Objects have no tags. */
        walk->is_ignored |= strcmp(text, "Enabled") != 0;
    } else if (strstr(path, "/Rule/Expiration/") != NULL) {
        walk->rule.expiry_days = earlier(walk->rule.expiry_days, days_of(name, text));
    } else if (strstr(path, "/Rule/Transition/") != NULL) {
        walk->transition_days = earlier(walk->transition_days, days_of(name, text));
        walk->is_archive |= is_archive_class(text);
    } else if (strcmp(name, "Transition") == 0) {
        if (walk->is_archive)
            walk->rule.archive_days = earlier(walk->rule.archive_days, walk->transition_days);
        walk->transition_days = 0;
        walk->is_archive = false;
    } else if (strcmp(name, "Rule") == 0) {
        if (!walk->is_ignored)
            walk->all = (struct s3_rules){ earlier(walk->all.expiry_days, walk->rule.expiry_days),
                earlier(walk->all.archive_days, walk->rule.archive_days) };
        *walk = (struct rule_walk){ .prefix = walk->prefix, .all = walk->all };
    }
    return true;
}

enum status s3_xml_rules(struct bytes xml, const char *prefix, struct s3_rules *out)
{
    struct rule_walk walk = { .prefix = prefix };

    TRY(walk_document(xml, on_rule_element, &walk));
    *out = walk.all;
    return STATUS_OK;
}

struct listing {
    const char *prefix;
    const struct s3_call *call;
    struct s3_page *page;
    bool is_encoded, has_truncation_flag;
    struct s3_object object; /* The key stays empty if the object is omitted. */
    bool has_key, has_size;
};

static bool on_page_element(void *context, const char *path, char *text)
{
    struct listing *listing = (struct listing *)context;

    if (strcmp(path, PAGE "/NextContinuationToken") == 0)
        return text_copy(listing->page->cursor, S3_CURSOR_BYTES, bytes_from_text(text));
    if (strcmp(path, PAGE "/EncodingType") == 0)
        listing->is_encoded = strcmp(text, "url") == 0;
    if (strcmp(path, PAGE "/IsTruncated") == 0) {
        listing->page->is_truncated = strcmp(text, "true") == 0;
        listing->has_truncation_flag = listing->page->is_truncated || strcmp(text, "false") == 0;
    }
    return true;
}

static void listing_set_key(struct listing *listing, char *text)
{
    const struct s3_call *call = listing->call;
    size_t prefix_bytes = strlen(listing->prefix);

    listing->has_key = true;
    if ((listing->is_encoded && !s3_xml_unescape(text)) ||
        strncmp(text, listing->prefix, prefix_bytes) != 0)
        return;
    const char *key = text + prefix_bytes;
    if (strlen(key) < S3_KEY_BYTES && strncmp(key, call->key, strlen(call->key)) == 0 &&
        strcmp(key, call->after) > 0)
        (void)text_copy(listing->object.key, S3_KEY_BYTES, bytes_from_text(key));
}

static bool on_object_element(void *context, const char *path, char *text)
{
    struct listing *listing = (struct listing *)context;
    struct s3_object *object = &listing->object;
    struct s3_page *page = listing->page;

    if (strcmp(path, PAGE "/Contents/Key") == 0) {
        listing_set_key(listing, text);
    } else if (strcmp(path, PAGE "/Contents/Size") == 0) {
        listing->has_size = text_parse_u64(bytes_from_text(text), &object->size_bytes) == STATUS_OK;
    } else if (strcmp(path, PAGE "/Contents/ETag") == 0) {
        text += strspn(text, "\"");
        object->etag_crc = crc32c(0, text, strcspn(text, "\""));
    } else if (strcmp(path, PAGE "/Contents/StorageClass") == 0) {
        object->is_archived = is_archive_class(text);
    } else if (strcmp(path, PAGE "/Contents") == 0) {
        if (!listing->has_key || !listing->has_size || page->object_count == S3_PAGE_OBJECTS_MAX)
            return false;
        if (object->key[0] != 0)
            page->objects[page->object_count++] = *object;
        *object = (struct s3_object){ 0 };
        listing->has_key = listing->has_size = false;
    }
    return true;
}

static int compare_keys(const void *a, const void *b)
{
    return strcmp(((const struct s3_object *)a)->key, ((const struct s3_object *)b)->key);
}

enum status s3_xml_page(
    struct bytes xml, const char *prefix, const struct s3_call *call, struct s3_page *out)
{
    struct listing listing = { .prefix = prefix, .call = call, .page = out };

    out->object_count = 0;
    out->cursor[0] = 0;
    /* It takes two passes, because EncodingType may follow the keys. */
    TRY(walk_document(xml, on_page_element, &listing));
    if (!listing.has_truncation_flag)
        return STATUS_INVALID;
    TRY(walk_document(xml, on_object_element, &listing));
    /* A server that keeps objects in directories may list "a/b" before "a-b". */
    qsort(out->objects, out->object_count, sizeof(out->objects[0]), compare_keys);
    for (uint32_t i = 1; i < out->object_count; i++) {
        if (compare_keys(&out->objects[i - 1], &out->objects[i]) == 0)
            return STATUS_INVALID;
    }
    return STATUS_OK;
}
