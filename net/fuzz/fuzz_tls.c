/* The first bytes of strangers at both kinds of TLS server and at a client, cut as the first byte
 * says: a refusal or a wait, never a finished handshake, never more memory than what came. */
#include "base/assert.h"
#include "base/env_sim/env_sim.h"
#include "net/tls.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

struct fuzz {
    struct env *env;
    struct tls_context *internal, *public_port;
};

static struct tls_context *make_context(struct env *env, struct tls_ca *ca, bool is_public_port)
{
    struct tls_issue issue = { .role = TLS_ROLE_META, .common_name = "fuzz", .days = 30 };
    struct tls_context_options options = { .is_public_port = is_public_port,
        .wants_h2 = is_public_port,
        .verify_internal = !is_public_port };
    struct tls_context *context = NULL;
    char *ca_pem, *pem, *key, error[256];

    enum status status = tls_ca_export(ca, &ca_pem, NULL);
    ASSERT(status == STATUS_OK);
    status = tls_ca_issue(ca, &issue, &pem, &key);
    ASSERT(status == STATUS_OK);
    options.certificate_pem = bytes_from_text(pem);
    options.key_pem = bytes_from_text(key);
    options.ca_pem = bytes_from_text(ca_pem);
    status = tls_context_create(env, &options, &context, error);
    ASSERT(status == STATUS_OK);
    return context;
}

static void begin(struct fuzz *fuzz)
{
    struct env_sim_options options;
    struct tls_ca *ca;

    env_sim_options_default(&options, 1);
    fuzz->env = env_sim_node_start(env_sim_node_add(env_sim_create(&options), "n1"));
    enum status status = tls_ca_create(fuzz->env, "fuzz", &ca);
    ASSERT(status == STATUS_OK);
    fuzz->internal = make_context(fuzz->env, ca, false);
    fuzz->public_port = make_context(fuzz->env, ca, true);
}

static void feed(
    struct fuzz *fuzz, struct tls_context *context, bool is_client, struct bytes in, size_t cut)
{
    struct tls *tls = tls_create(fuzz->env->mem, context, is_client, NULL);
    enum status status;
    bool is_done = false;
    uint8_t out[512];

    status = tls_handshake(tls, &is_done);
    for (size_t at = 0; at < in.size_bytes && status == STATUS_OK && !is_done; at += cut) {
        size_t size = (size_t)u64_min(cut, in.size_bytes - at);

        tls_feed_cipher(tls, bytes_make(in.base + at, size));
        status = tls_handshake(tls, &is_done);
        while (tls_take_cipher(tls, out, sizeof(out)) > 0)
            ;
    }
    ASSERT(!is_done);
    tls_destroy(tls);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    static struct fuzz fuzz;

    if (fuzz.env == NULL)
        begin(&fuzz);
    if (size_bytes < 2)
        return 0;
    struct bytes in = bytes_make(data + 1, size_bytes - 1);
    size_t cut = (size_t)(data[0] >> 2) * 16 + 1;
    switch (data[0] & 3) {
    case 0:
        feed(&fuzz, fuzz.internal, false, in, cut);
        break;
    case 1:
        feed(&fuzz, fuzz.internal, true, in, cut);
        break;
    default:
        feed(&fuzz, fuzz.public_port, false, in, cut);
        break;
    }
    return 0;
}
