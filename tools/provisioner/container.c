/* Compute nodes as containers, by the API that Docker and Podman share. A container lives once: it
 * joins with a token of its own, and is removed when it has ended. So no certificate runs out in a
 * container that waits for weeks, and a new image or template is used by the next node.
 *
 * Only containers with this cluster's label are ever removed, and never by force. */
#include "base/text.h"
#include "tools/admin/admin_file.h"
#include "tools/admin/admin_token.h"
#include "tools/provisioner/provisioner.h"

#define LABEL              "tidemq.cluster"
#define NAME_BYTES         "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."
#define TEMPLATE_BYTES_MAX KIB(64)
#define PATH_BYTES         (CONFIG_TEXT_BYTES_MAX + 256)
#define TOKEN_MS           60000u /* a container that dies while it joins holds its name so long */
#define PAUSE_MS_MIN       250u
#define PAUSE_MS_MAX       30000u

/* The template is read for each container. NULL: api.why says what is wrong with it. */
static struct json_value *body_make(struct provisioner *self, uint32_t ordinal, const char *token)
{
    uint8_t *bytes = (uint8_t *)mem_alloc(self->admin.mem, TEMPLATE_BYTES_MAX);
    struct writer out = writer_make(bytes, TEMPLATE_BYTES_MAX);
    char *text = NULL, error[JSON_ERROR_BYTES];
    struct json_value *body = NULL;
    size_t text_bytes = 0;

    enum status status =
        admin_file_load(&self->admin, self->config.template_file, &text, &text_bytes);
    const char *why = status != STATUS_OK
                          ? status_text(status)
                          : wish_expand(bytes_make(text, text_bytes), ordinal, token, &out);
    if (why == NULL && json_parse(writer_slice(&out), &body, error) != STATUS_OK)
        why = error;
    else if (why == NULL && json_get_text(body, "Image", NULL) == NULL)
        why = "the template has no Image field";
    else if (why == NULL && (strstr(text, "${name}") == NULL || strstr(text, "${token}") == NULL))
        why = "the template must contain ${name} and ${token}";
    if (why != NULL) {
        (void)text_format(self->api.why, sizeof(self->api.why), "--template: %s: %s",
            self->config.template_file, why);
        json_release(body);
        body = NULL;
    }
    mem_free(self->admin.mem, text);
    mem_free(self->admin.mem, bytes);
    return body;
}

const char *container_open(struct provisioner *self)
{
    const struct provisioner_config *config = &self->config;

    if (config->template_file[0] == 0)
        return "--template: this flag is required with --with container";
    if (config->prefix[strspn(config->prefix, NAME_BYTES)] != 0)
        return "--prefix: use only letters, digits, `-`, `_` and `.`";
    if (config->first > config->last)
        return "--first: the value must not be greater than --last";
    if (self->api.url[0] == 0)
        (void)text_format(self->api.url, sizeof(self->api.url), "unix:/var/run/docker.sock");
    struct json_value *body = body_make(self, (uint32_t)config->first, "");
    const char *why = body == NULL ? self->api.why : NULL;
    json_release(body);
    return why;
}

/* Docker has deprecated paths without a version, and keeps raising its oldest one. So each look
 * asks the engine for its own version. */
static bool version_ask(struct provisioner *self)
{
    /* A socket proxy may forbid /_ping, and still allow the paths of containers. */
    if (api_call(&self->api, "GET", "/_ping", NULL, NULL) == 0)
        return false;
    (void)text_format(self->api_prefix, sizeof(self->api_prefix), "%s%s",
        self->api.version[0] != 0 ? "/v" : "", self->api.version);
    return true;
}

/* Its path has the name of the container between `before` and `behind`. */
static bool call(struct provisioner *self, const char *method, const char *before, uint32_t ordinal,
    const char *behind, const char *body)
{
    char name[POOL_NAME_BYTES], path[PATH_BYTES];

    pool_name(ordinal, name);
    (void)text_format(path, sizeof(path), "%s/containers/%s%s%s%s", self->api_prefix, before,
        self->config.prefix, name, behind);
    return api_is_done(api_call(&self->api, method, path, body, NULL));
}

static bool start(struct provisioner *self, uint32_t ordinal, const char *cluster)
{
    struct enrol_ticket wish = { .role = ENROL_COMPUTE, .uses = 1, .expires_ms = TOKEN_MS };
    char token[ENROL_TOKEN_TEXT_BYTES];
    struct enrol_token made;

    if (admin_token_create(&self->meta, &wish, &made) != ADMIN_DONE) {
        (void)text_format(
            self->api.why, sizeof(self->api.why), "cannot get a join token from the cluster");
        return false;
    }
    enrol_token_format(&made, token);
    struct json_value *body = body_make(self, ordinal, token);
    if (body == NULL)
        return false;
    if (json_get(body, "Labels") == NULL)
        json_put(body, "Labels", json_make_object());
    json_put_text(json_get(body, "Labels"), LABEL, cluster);
    char *text = json_print(self->admin.mem, body, JSON_STYLE_WIRE);
    bool is_started = call(self, "POST", "create?name=", ordinal, "", text) &&
                      call(self, "POST", "", ordinal, "/start", "");
    if (is_started)
        LOG_EVENT(self->admin.env, LOG_INFO, "container.started", "node=compute-%u", ordinal);
    mem_free(self->admin.mem, text);
    json_release(body);
    return is_started;
}

/* Counts an attempt, if it is time for one. */
static bool is_due(struct provisioner *self, uint32_t ordinal)
{
    uint64_t now_ms = env_now_ms(self->admin.env);
    uint64_t *at_ms = &self->starts[ordinal].at_ms, *pause_ms = &self->starts[ordinal].pause_ms;

    if (now_ms < *at_ms + *pause_ms)
        return false;
    *pause_ms = now_ms > *at_ms + 2 * (uint64_t)PAUSE_MS_MAX
                    ? PAUSE_MS_MIN
                    : u64_min(u64_max(2 * *pause_ms, PAUSE_MS_MIN), PAUSE_MS_MAX);
    *at_ms = now_ms;
    return true;
}

/* Of a list of containers: which of ours are there, and which of those have no process. */
static void sort_out(const struct provisioner *self, const struct json_value *list,
    struct pool_names *present, struct pool_names *ended)
{
    size_t prefix_bytes = strlen(self->config.prefix);

    for (size_t i = 0; i < json_count(list); i++) {
        const char *name = json_at_text(json_get(json_at(list, i), "Names"), 0, "");
        const char *state = json_get_text(json_at(list, i), "State", "");

        name += name[0] == '/';
        uint32_t ordinal = strncmp(name, self->config.prefix, prefix_bytes) == 0
                               ? pool_ordinal(bytes_from_text(name + prefix_bytes))
                               : 0;
        if (ordinal == 0)
            continue;
        pool_names_add(present, ordinal);
        if (strcmp(state, "exited") == 0 || strcmp(state, "created") == 0 ||
            strcmp(state, "dead") == 0)
            pool_names_add(ended, ordinal);
    }
}

const char *container_look(struct provisioner *self)
{
    char cluster[TEXT_UUID_BYTES], path[PATH_BYTES], why[API_WHY_BYTES] = "";
    struct pool_names present = { 0 }, ended = { 0 };
    struct json_value *list = NULL;

    if (!version_ask(self))
        return self->api.why;
    text_hex(self->wish.cluster.bytes, sizeof(self->wish.cluster.bytes), false, cluster);
    /* filters={"label":["LABEL=CLUSTER"]} */
    (void)text_format(path, sizeof(path),
        "%s/containers/json?all=true&filters=%%7B%%22label%%22%%3A%%5B%%22" LABEL
        "%%3D%s%%22%%5D%%7D",
        self->api_prefix, cluster);
    long status = api_call(&self->api, "GET", path, NULL, &list);
    sort_out(self, list, &present, &ended);
    json_release(list);
    if (!api_is_done(status))
        return self->api.why;
    for (uint32_t ordinal = (uint32_t)self->config.first; ordinal <= self->config.last; ordinal++) {
        bool is_desired = pool_names_has(&self->wish.desired, ordinal);
        bool has_ended = pool_names_has(&ended, ordinal);

        /* One that has failed stays until the next attempt: its log says why. */
        if ((pool_names_has(&present, ordinal) && !has_ended) ||
            (is_desired && !is_due(self, ordinal)))
            continue;
        if ((has_ended && !call(self, "DELETE", "", ordinal, "?v=true", NULL)) ||
            (is_desired && !start(self, ordinal, cluster)))
            memcpy(why, self->api.why, sizeof(why));
    }
    memcpy(self->api.why, why, sizeof(why));
    return why[0] != 0 ? self->api.why : NULL;
}
