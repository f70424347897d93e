/* One TLS session on a memory BIO of our own: two growing buffers from the node's memory that are
 * freed whenever they run empty, so that an idle session holds neither (OpenSSL's BIO_s_mem keeps
 * its largest size). SSL_MODE_RELEASE_BUFFERS does the same for a client's record buffers. */
#include "net/tls.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509_vfy.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/tls_private.h"

#define TLS_BUFFER_BYTES_MIN 4096
#define TLS_REFUSALS_SAID    8u
#define TLS_REFUSALS_NS      60000000000ull
#define TLS_ALPN_BYTES       16

struct tls_buffer {
    uint8_t *base; /* NULL when empty */
    size_t start, end, capacity;
};

struct tls {
    struct mem *mem;             /* borrowed */
    struct tls_context *context; /* borrowed */
    SSL *ssl;
    struct tls_buffer in, out; /* cipher bytes */
    struct bytes lent;         /* cipher bytes that follow those of `in` */
    tls_sink sink;             /* NULL outside of tls_write_plain_to() */
    void *sink_context;
    uint64_t record_count;     /* written under the present key */
    struct tls_peer peer;
    struct tls_certificate refused; /* the peer's, if we said no to it */
    char alpn[TLS_ALPN_BYTES];
    char error[TLS_REFUSAL_BYTES];
};

/* ---- buffers and their BIO ------------------------------------------------------------------- */

static void buffer_append(
    struct tls_buffer *buffer, struct mem *mem, const void *base, size_t size_bytes)
{
    size_t used = buffer->end - buffer->start;

    if (size_bytes == 0)
        return;
    if (buffer->start > 0 && buffer->capacity - buffer->end < size_bytes) {
        memmove(buffer->base, buffer->base + buffer->start, used);
        buffer->start = 0;
        buffer->end = used;
    }
    if (buffer->capacity - buffer->end < size_bytes) {
        size_t capacity = buffer->capacity > 0 ? buffer->capacity * 2 : TLS_BUFFER_BYTES_MIN;

        if (capacity < used + size_bytes)
            capacity = used + size_bytes;
        buffer->base = (uint8_t *)mem_realloc(mem, buffer->base, capacity);
        buffer->capacity = capacity;
    }
    memcpy(buffer->base + buffer->end, base, size_bytes);
    buffer->end += size_bytes;
}

static size_t buffer_take(struct tls_buffer *buffer, struct mem *mem, void *out, size_t size_bytes)
{
    size_t take = (size_t)u64_min(buffer->end - buffer->start, size_bytes);

    if (take == 0)
        return 0;
    memcpy(out, buffer->base + buffer->start, take);
    buffer->start += take;
    if (buffer->start == buffer->end) {
        mem_free(mem, buffer->base);
        *buffer = (struct tls_buffer){ NULL, 0, 0, 0 };
    }
    return take;
}

static int tls_bio_read(BIO *bio, char *out, int size)
{
    struct tls *tls = (struct tls *)BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    if (size <= 0)
        return 0;
    size_t taken = buffer_take(&tls->in, tls->mem, out, (size_t)size);
    if (taken == 0 && tls->lent.size_bytes > 0) {
        taken = (size_t)u64_min(tls->lent.size_bytes, (size_t)size);
        memcpy(out, tls->lent.base, taken);
        tls->lent = bytes_after(tls->lent, taken);
    }
    if (taken == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    return (int)taken;
}

static int tls_bio_write(BIO *bio, const char *base, int size)
{
    struct tls *tls = (struct tls *)BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    if (size <= 0)
        return 0;
    struct bytes cipher = bytes_make(base, (size_t)size);
    if (tls->sink != NULL && tls->out.base == NULL)
        cipher = bytes_after(cipher, tls->sink(tls->sink_context, cipher));
    buffer_append(&tls->out, tls->mem, cipher.base, cipher.size_bytes);
    return size;
}

static long tls_bio_ctrl(UNUSED BIO *bio, int command, UNUSED long number, UNUSED void *pointer)
{
    return command == BIO_CTRL_FLUSH ? 1 : 0;
}

struct bio_method_st *tls_bio_method_create(void)
{
    BIO_METHOD *method = BIO_meth_new(BIO_TYPE_MEM, "tide memory");

    ASSERT(method != NULL);
    BIO_meth_set_read(method, tls_bio_read);
    BIO_meth_set_write(method, tls_bio_write);
    BIO_meth_set_ctrl(method, tls_bio_ctrl);
    return method;
}

void tls_process_init(void)
{
    ASSERT(OPENSSL_init_ssl(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) == 1);
}

/* ---- session --------------------------------------------------------------------------------- */

static void tls_say(struct tls *tls, const char *what, uint64_t date_ms, const char *more)
{
    char date[TEXT_TIME_BYTES];

    text_time(date_ms, date);
    (void)text_format(tls->error, sizeof(tls->error), "%s %s%s", what, date, more);
}

/* The peer calls our certificate expired. This session's, whatever was loaded since. */
static void tls_explain_own(struct tls *tls)
{
    const X509 *certificate = SSL_get_certificate(tls->ssl);
    struct tls_certificate own = { .ends_ms = 0 };

    if (certificate != NULL)
        tls_certificate_of(certificate, &own);
    if (own.ends_ms <= env_wall_ms(tls->context->env))
        tls_say(tls, "the peer refuses our certificate: it expired on", own.ends_ms, "");
    else
        tls_say(tls, "the peer says that our certificate has expired; it ends on", own.ends_ms,
            TLS_CLOCK_HINT);
}

/* Both ends of a handshake that fails by a date say the date. */
static void tls_explain(struct tls *tls, unsigned long code)
{
    const char *text = ERR_reason_error_string(code);
    long verified = SSL_get_verify_result(tls->ssl);

    if (verified == X509_V_ERR_CERT_HAS_EXPIRED) {
        tls_say(tls, "the peer's certificate expired on", tls->refused.ends_ms, "");
        return;
    }
    if (verified == X509_V_ERR_CERT_NOT_YET_VALID) {
        tls_say(tls, "the peer's certificate is not valid before", tls->refused.begins_ms,
            TLS_CLOCK_HINT);
        return;
    }
    if (ERR_GET_LIB(code) == ERR_LIB_SSL &&
        ERR_GET_REASON(code) == SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED) {
        tls_explain_own(tls);
        return;
    }
    if (verified == X509_V_ERR_APPLICATION_VERIFICATION)
        text = "the peer's certificate does not name a node of this cluster";
    else if (verified != X509_V_OK)
        text = X509_verify_cert_error_string(verified);
    if (text == NULL)
        text = "the peer does not use TLS";
    (void)text_copy(tls->error, sizeof(tls->error), bytes_from_text(text));
}

/* Keeps the reason of OpenSSL's last failure; what is left in its queue is nobody else's. */
static enum status tls_failed(struct tls *tls)
{
    tls_explain(tls, ERR_peek_last_error());
    memcpy(tls->context->refusal, tls->error, sizeof(tls->error));
    ERR_clear_error();
    return STATUS_INVALID;
}

struct tls *tls_create(
    struct mem *mem, struct tls_context *context, bool is_client, const char *server_name)
{
    struct tls *tls = (struct tls *)mem_alloc(mem, sizeof(*tls));

    tls->mem = mem;
    tls->context = context;
    tls->ssl = tls_context_session(context, is_client, server_name);
    SSL_set_app_data(tls->ssl, &tls->refused);
    BIO *bio = BIO_new(context->bio);
    ASSERT(bio != NULL);
    BIO_set_data(bio, tls);
    BIO_set_init(bio, 1);
    SSL_set_bio(tls->ssl, bio, bio);
    return tls;
}

void tls_admit_newcomers(struct tls *tls)
{
    SSL_set_verify(tls->ssl, SSL_VERIFY_PEER, NULL);
    tls->peer.role = TLS_ROLE_NEWCOMER; /* until a certificate says otherwise */
}

void tls_destroy(struct tls *tls)
{
    SSL_free(tls->ssl);
    mem_free(tls->mem, tls->in.base);
    mem_free(tls->mem, tls->out.base);
    mem_free(tls->mem, tls);
}

void tls_feed_cipher(struct tls *tls, struct bytes cipher)
{
    buffer_append(&tls->in, tls->mem, cipher.base, cipher.size_bytes);
}

void tls_lend_cipher(struct tls *tls, struct bytes cipher)
{
    ASSERT(tls->lent.size_bytes == 0);
    tls->lent = cipher;
}

void tls_keep_cipher(struct tls *tls)
{
    tls_feed_cipher(tls, tls->lent);
    tls->lent = BYTES_NONE;
}

static void tls_keep_result(struct tls *tls)
{
    const unsigned char *alpn = NULL;
    unsigned alpn_bytes = 0;

    SSL_get0_alpn_selected(tls->ssl, &alpn, &alpn_bytes);
    (void)text_copy(tls->alpn, sizeof(tls->alpn), bytes_make(alpn, alpn_bytes));
    X509 *certificate = SSL_get0_peer_certificate(tls->ssl);
    if (certificate != NULL && tls->context->verify_peer)
        (void)tls_certificate_peer(certificate, &tls->peer);
}

enum status tls_handshake(struct tls *tls, bool *is_done)
{
    *is_done = false;
    ERR_clear_error();
    int result = SSL_do_handshake(tls->ssl);
    if (result == 1) {
        tls_keep_result(tls);
        *is_done = true;
        return STATUS_OK;
    }
    if (SSL_get_error(tls->ssl, result) == SSL_ERROR_WANT_READ)
        return STATUS_OK;
    return tls_failed(tls);
}

/* What others left would be taken for ours. Clearing walks all places of the queue, used or not. */
static void tls_clear_errors(void)
{
    if (ERR_peek_error() != 0)
        ERR_clear_error();
}

enum status tls_read_plain(struct tls *tls, void *buffer, size_t size_bytes, size_t *out_bytes)
{
    *out_bytes = 0;
    if (tls->in.base == NULL && tls->lent.size_bytes == 0 && SSL_has_pending(tls->ssl) == 0)
        return STATUS_OK; /* the library takes as long to find nothing as to read a small record */
    tls_clear_errors();
    int result = SSL_read_ex(tls->ssl, buffer, size_bytes, out_bytes);
    if (result == 1)
        return STATUS_OK;
    *out_bytes = 0;
    switch (SSL_get_error(tls->ssl, result)) {
    case SSL_ERROR_WANT_READ:
        return STATUS_OK;
    case SSL_ERROR_ZERO_RETURN:
        return STATUS_END;
    default:
        return tls_failed(tls);
    }
}

/* OpenSSL never changes a key by itself. TLS 1.2, which only clients use, has no way to. */
static void tls_wear_key(struct tls *tls, size_t size_bytes)
{
    uint64_t limit = tls->context->key_records_max;

    tls->record_count += 1 + size_bytes / SSL3_RT_MAX_PLAIN_LENGTH;
    if (tls->record_count > (limit != 0 ? limit : TLS_KEY_RECORDS_MAX) &&
        SSL_version(tls->ssl) == TLS1_3_VERSION &&
        SSL_key_update(tls->ssl, SSL_KEY_UPDATE_NOT_REQUESTED) == 1)
        tls->record_count = 0;
}

enum status tls_write_plain(struct tls *tls, struct bytes plain)
{
    size_t done = 0;

    if (plain.size_bytes == 0)
        return STATUS_OK;
    tls_wear_key(tls, plain.size_bytes);
    tls_clear_errors();
    if (SSL_write_ex(tls->ssl, plain.base, plain.size_bytes, &done) != 1)
        return tls_failed(tls);
    ASSERT(done == plain.size_bytes); /* the BIO takes everything */
    return STATUS_OK;
}

enum status tls_write_plain_to(struct tls *tls, struct bytes plain, tls_sink sink, void *context)
{
    tls->sink = sink;
    tls->sink_context = context;
    enum status status = tls_write_plain(tls, plain);
    tls->sink = NULL;
    return status;
}

size_t tls_take_cipher(struct tls *tls, void *buffer, size_t size_bytes)
{
    return buffer_take(&tls->out, tls->mem, buffer, size_bytes);
}

size_t tls_cipher_pending(struct tls *tls)
{
    return tls->out.end - tls->out.start;
}

void tls_close_notify(struct tls *tls)
{
    ERR_clear_error();
    (void)SSL_shutdown(tls->ssl);
    ERR_clear_error();
}

const char *tls_alpn(const struct tls *tls)
{
    return tls->alpn;
}

const struct tls_peer *tls_peer(const struct tls *tls)
{
    return &tls->peer;
}

bool tls_is_internal(const struct tls *tls)
{
    return tls->context->verify_internal;
}

uint32_t tls_count_refusal(struct tls *tls, uint64_t now_ns)
{
    struct tls_context *context = tls->context;

    if (now_ns - context->refused_since_ns >= TLS_REFUSALS_NS) {
        context->refused_since_ns = now_ns;
        context->refused_count = 0;
    }
    uint32_t count = ++context->refused_count;
    return count <= TLS_REFUSALS_SAID || (count & (count - 1)) == 0 ? count : 0;
}

const char *tls_error(const struct tls *tls)
{
    return tls->error;
}
