/* See api.h. */
#include "tools/provisioner/api.h"

#include <curl/curl.h>
#include <strings.h>

#include "base/env_uv/env_uv_http.h"
#include "base/text.h"
#include "base/writer.h"
#include "tools/admin/admin_file.h"

#define UNIX_PREFIX      "unix:"
#define VERSION_HEADER   "Api-Version:"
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
    const char *ca_file = api->ca_file[0] != 0 ? api->ca_file : env_uv_http_system_ca();
    char *text = NULL;
    size_t text_bytes = 0;

    if (ca_file != NULL)
        (void)curl_easy_setopt(curl, CURLOPT_CAINFO, ca_file);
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

/* Notes the API's version. It goes into paths, so anything but digits and dots is ignored. */
static size_t on_header(char *line, size_t size, size_t count, void *context)
{
    struct api *api = (struct api *)context;
    size_t name_bytes = strlen(VERSION_HEADER), end = size * count;

    if (end < name_bytes || strncasecmp(line, VERSION_HEADER, name_bytes) != 0)
        return size * count;
    while (line[end - 1] == '\r' || line[end - 1] == '\n')
        end--;
    struct bytes value = text_trim(bytes_make(line + name_bytes, end - name_bytes));
    if (!text_copy(api->version, sizeof(api->version), value) ||
        strspn(api->version, "0123456789.") != value.size_bytes)
        api->version[0] = 0;
    return size * count;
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
    (void)curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_header);
    (void)curl_easy_setopt(curl, CURLOPT_HEADERDATA, api);
    api->version[0] = 0;
    CURLcode code = curl_easy_perform(curl);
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
