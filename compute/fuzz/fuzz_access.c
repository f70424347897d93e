/* The authorization header of a request: {date, 0, header}. Whatever comes, it is refused or the
 * one user's own signature. The view is made once; the prepared key stays. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/env_sim/env_sim.h"
#include "base/text.h"
#include "compute/broker/access.h"
#include "compute/tests/fake_meta.h"
#include "net/hmac.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static struct access *the_access;
static struct cluster_view *the_view;
static struct env_sim_world *the_world;
static uint8_t the_secret[] = "SK";

static void set_up(void)
{
    struct env_sim_options options;
    const struct cluster_view_handlers handlers = { .context = NULL };
    struct meta_client_options client = { .address_count = 0 };
    const struct meta_row row = { .table = META_TABLE_USER,
        .user = { .id = { 1 },
            .instance = { 9 },
            .access_key = BYTES_LITERAL("AK"),
            .secret_key = { the_secret, 2 },
            .enabled = true } };

    env_sim_options_default(&options, 1);
    the_world = env_sim_create(&options);
    client.env = env_sim_node_start(env_sim_node_add(the_world, "n1"));
    the_view = cluster_view_create(client.env, meta_client_create(&client), &handlers);
    the_access = access_create(client.env, the_view, false, false);
    fake_meta_put(&row);
    env_sim_run_until(the_world, env_sim_now_ns(the_world) + 10000000);
    ASSERT(cluster_view_user(the_view, BYTES_LITERAL("AK")) != NULL);
}

/* What a good header must have in it. */
static bool has_signature(struct bytes header, struct bytes date)
{
    uint8_t mac[HMAC_SHA1];
    char hex[2 * HMAC_SHA1 + 1];
    struct mem mem;

    mem_init(&mem, 0);
    struct hmac_key *key = hmac_key_create(&mem, HMAC_SHA1, bytes_make(the_secret, 2));
    hmac_sign(key, date, mac);
    hmac_key_destroy(key);
    mem_deinit(&mem);
    text_hex(mac, sizeof(mac), false, hex);
    for (size_t i = 0; i + sizeof(hex) - 1 <= header.size_bytes; i++) {
        size_t k = 0;

        while (k < sizeof(hex) - 1 && (char)(header.base[i + k] | 0x20) == (char)(hex[k] | 0x20))
            k++;
        if (k == sizeof(hex) - 1)
            return true;
    }
    return false;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    const uint8_t *mark = size_bytes == 0 ? NULL : (const uint8_t *)memchr(data, 0, size_bytes);
    char text[ACCESS_TEXT_BYTES];
    struct access_grant grant;
    bool is_unknown;

    if (the_access == NULL)
        set_up();
    if (mark == NULL)
        return 0;
    const struct access_request request = { .date_time = bytes_make(data, (size_t)(mark - data)),
        .authorization = bytes_make(mark + 1, size_bytes - (size_t)(mark - data) - 1),
        .is_secure = true };
    enum status status = access_authenticate(the_access, &request, &grant, &is_unknown, text);
    if (status == STATUS_OK) {
        ASSERT(grant.user.value == 1);
        ASSERT(has_signature(request.authorization, request.date_time));
    } else {
        ASSERT(status == STATUS_UNAUTHENTICATED);
        ASSERT(strlen(text) > 0);
    }
    return 0;
}
