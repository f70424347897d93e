/* See api.h. */
#include "tools/provisioner/api.h"

#include <curl/curl.h>

#include "base/text.h"
#include "base/writer.h"
#include "tools/admin/admin_file.h"

#define UNIX_PREFIX      "unix:"
#define ANSWER_BYTES_MAX MIB(4)

static bool is_unix(const char *url)
{
    return strncmp(url, UNIX_PREFIX, strlen(UNIX_PREFIX)) == 0;
}

const char *api_check(const char *url)
{
    return is_unix(url) || strncmp(url, "https://", strlen("https://")) == 0
               ? NULL
               : "the value must have the form unix:PATH or https://HOST:PORT";
}

static size_t on_bytes(char *bytes, size_t size, size_t count, void *context)
{
    struct writer *out = (struct writer *)context;

    writer_copy(out, bytes, size * count);
    return out->failed ? 0 : size * count;
}

/* Kubernetes replaces the token in its file every hour. */
static bool authorize(struct api *api, CURL *curl)
{
    char *text = NULL;
    size_t text_bytes = 0;

    if (api->ca_file[0] != 0)
        (void)curl_easy_setopt(curl, CURLOPT_CAINFO, api->ca_file);
    if (api->certificate_file[0] != 0)
        (void)curl_easy_setopt(curl, CURLOPT_SSLCERT, api->certificate_file);
    if (api->token_file[0] == 0)
        return true;
    enum status status = admin_file_load(api->admin, api->token_file, &text, &text_bytes);
    if (status != STATUS_OK) {
        (void)text_format(
            api->why, sizeof(api->why), "%s: %s", api->token_file, status_text(status));
        return false;
    }
    text[strcspn(text, "\r\n")] = 0;
    (void)curl_easy_setopt(curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    (void)curl_easy_setopt(curl, CURLOPT_XOAUTH2_BEARER, text);
    explicit_bzero(text, text_bytes);
    mem_free(api->admin->mem, text);
    return true;
}

/* It goes into paths, so anything but digits and dots is ignored. */
static void version_note(struct api *api, CURL *curl)
{
    struct curl_header *header = NULL;

    if (curl_easy_header(curl, "Api-Version", 0, CURLH_HEADER, -1, &header) != CURLHE_OK ||
        header->value[strspn(header->value, "0123456789.")] != 0 ||
        !text_copy(api->version, sizeof(api->version), bytes_from_text(header->value)))
        api->version[0] = 0;
}

static long perform(struct api *api, CURL *curl, const char *path, struct writer *out)
{
    char url[2 * ADMIN_PATH_BYTES], error[CURL_ERROR_SIZE] = "";
    long status = 0;

    (void)text_format(
        url, sizeof(url), "%s%s", is_unix(api->url) ? "http://localhost" : api->url, path);
    if (is_unix(api->url))
        (void)curl_easy_setopt(curl, CURLOPT_UNIX_SOCKET_PATH, api->url + strlen(UNIX_PREFIX));
    (void)curl_easy_setopt(curl, CURLOPT_URL, url);
    (void)curl_easy_setopt(curl, CURLOPT_PROXY, ""); /* the environment's is for the internet */
    (void)curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)api->timeout_ms);
    (void)curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_bytes);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEDATA, out);
    CURLcode code = curl_easy_perform(curl);
    version_note(api, curl);
    if (code == CURLE_OK)
        (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    else
        (void)text_format(api->why, sizeof(api->why), "%s: %s", api->url,
            error[0] != 0 ? error : curl_easy_strerror(code));
    (void)curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, NULL);
    return status;
}

long api_call(struct api *api, const char *method, const char *path, const char *body,
    struct json_value **answer)
{
    uint8_t *bytes = (uint8_t *)mem_alloc(api->admin->mem, ANSWER_BYTES_MAX);
    struct writer out = writer_make(bytes, ANSWER_BYTES_MAX);
    struct json_value *json = NULL;
    char error[JSON_ERROR_BYTES];
    struct curl_slist *headers = curl_slist_append(
        NULL, strcmp(method, "PATCH") == 0 ? "Content-Type: application/merge-patch+json"
                                           : "Content-Type: application/json");
    CURL *curl = curl_easy_init();
    long status = 0;

    (void)text_format(api->why, sizeof(api->why), "out of memory");
    if (curl != NULL && headers != NULL && authorize(api, curl)) {
        (void)curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, method);
        (void)curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
        if (body != NULL)
            (void)curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body);
        status = perform(api, curl, path, &out);
    }
    if (status != 0 && json_parse(writer_slice(&out), &json, error) != STATUS_OK)
        json = NULL;
    if (status != 0) /* both kinds of server put their sentence there */
        (void)text_format(api->why, sizeof(api->why), "%s %s: %ld %s", method, path, status,
            json_get_text(json, "message", ""));
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    mem_free(api->admin->mem, bytes);
    if (answer != NULL)
        *answer = json;
    else
        json_release(json);
    return status;
}
