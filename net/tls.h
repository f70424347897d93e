/* Core: one TLS session on memory BIOs. Cipher bytes in and out, plain bytes out and in; no socket,
 * no clock. Only conn.c uses it. */
#pragma once

#include "net/tls_context.h"

struct tls;

struct tls *tls_create(
    struct mem *mem, struct tls_context *context, bool is_client, const char *server_name);
void tls_destroy(struct tls *tls);
/* Before a server's handshake: a peer without a certificate is let in, as TLS_ROLE_NEWCOMER. One
 * that shows a certificate is judged by it, as ever. */
void tls_admit_newcomers(struct tls *tls);
/* Cipher bytes that came from the peer; they are judged by the next step or read. */
void tls_feed_cipher(struct tls *tls, struct bytes cipher);
/* Feeds without a copy. The bytes must stay valid until tls_keep_cipher(), which copies those that
 * no step or read has used. Nothing else may be fed in between. */
void tls_lend_cipher(struct tls *tls, struct bytes cipher);
void tls_keep_cipher(struct tls *tls);
/* Steps the handshake; call after creating (client) and after each feed. */
MUST_USE enum status tls_handshake(struct tls *tls, bool *is_done);
/* Plain bytes for us: *out_bytes 0 when none. END: close_notify. */
MUST_USE enum status tls_read_plain(
    struct tls *tls, void *buffer, size_t size_bytes, size_t *out_bytes);
MUST_USE enum status tls_write_plain(struct tls *tls, struct bytes plain);
/* Receives cipher bytes to send, and returns how many it has taken. */
typedef size_t (*tls_sink)(void *context, struct bytes cipher);
/* Like tls_write_plain(), but saves a copy: only bytes that `sink` has not taken wait for
 * tls_take_cipher(). The sink is not called while earlier bytes wait there. */
MUST_USE enum status tls_write_plain_to(
    struct tls *tls, struct bytes plain, tls_sink sink, void *context);
/* Cipher bytes to send, up to `size_bytes`; 0 when none. */
size_t tls_take_cipher(struct tls *tls, void *buffer, size_t size_bytes);
size_t tls_cipher_pending(struct tls *tls);
void tls_close_notify(struct tls *tls);
const char *tls_alpn(const struct tls *tls);
const struct tls_peer *tls_peer(const struct tls *tls);
/* Role proofs are asked for: a refusal is worth a log line. */
bool tls_is_internal(const struct tls *tls);
/* Counts its failure. How many there were of this context in this minute, if that is worth a log
 * line: the first few are, then each doubling. Else 0. */
uint32_t tls_count_refusal(struct tls *tls, uint64_t now_ns);
/* Why the session failed, for a log line. */
const char *tls_error(const struct tls *tls);
