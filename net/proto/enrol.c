/* See enrol.h. Fields are encoded in the order of their structs. */
#include "net/proto/enrol.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "net/proto/ids_codec.h"

#define TOKEN_PREFIX       "tide1."
#define TOKEN_PREFIX_BYTES (sizeof(TOKEN_PREFIX) - 1)
#define TOKEN_BYTES        69
#define KEY_BYTES_MAX      1024 /* a public key, or a signature */

static const char *const role_names[] = { [ENROL_META] = "meta",
    [ENROL_STORAGE] = "storage",
    [ENROL_COMPUTE] = "compute",
    [ENROL_OPERATOR] = "operator" };

const char *enrol_role_name(uint8_t role)
{
    return role < ARRAY_COUNT(role_names) ? role_names[role] : NULL;
}

uint8_t enrol_role_parse(struct bytes name)
{
    for (unsigned role = ENROL_META; role <= ENROL_OPERATOR; role++) {
        if (bytes_equal_text(name, role_names[role]))
            return (uint8_t)role;
    }
    return 0;
}

static MUST_USE enum status role_read(struct reader *in, uint8_t *out)
{
    TRY(reader_u8(in, out));
    return enrol_role_name(*out) != NULL ? STATUS_OK : STATUS_INVALID;
}

/* Letters and digits, and these. */
static bool is_made_of(struct bytes text, const char *others)
{
    for (size_t i = 0; i < text.size_bytes; i++) {
        uint8_t byte = text.base[i], lower = byte | 0x20;

        if (!(lower >= 'a' && lower <= 'z') && !(byte >= '0' && byte <= '9') &&
            (byte == 0 || strchr(others, byte) == NULL))
            return false;
    }
    return true;
}

bool enrol_name_is_good(struct bytes name)
{
    return name.size_bytes > 0 && name.size_bytes <= ENROL_NAME_BYTES_MAX &&
           is_made_of(bytes_make(name.base, 1), "") && is_made_of(name, ".-_");
}

/* Names and lists go into files of settings and into log lines as they are. */
static MUST_USE enum status name_read(struct reader *in, struct bytes *out)
{
    TRY(reader_blob(in, ENROL_NAME_BYTES_MAX, out));
    return out->size_bytes == 0 || enrol_name_is_good(*out) ? STATUS_OK : STATUS_INVALID;
}

static MUST_USE enum status list_read(struct reader *in, struct bytes *out)
{
    TRY(reader_blob(in, ENROL_TEXT_BYTES_MAX, out));
    return is_made_of(*out, ".-_:[]*%,") ? STATUS_OK : STATUS_INVALID;
}

/* ---- tokens ---------------------------------------------------------------------------------- */

void enrol_token_format(const struct enrol_token *token, char out[ENROL_TOKEN_TEXT_BYTES])
{
    uint8_t raw[TOKEN_BYTES];
    struct writer writer = writer_make(raw, sizeof(raw));

    writer_u8(&writer, token->role);
    writer_uuid(&writer, token->cluster);
    writer_copy(&writer, token->pin, sizeof(token->pin));
    writer_copy(&writer, token->secret, sizeof(token->secret));
    writer_u32_le(&writer, crc32c(0, raw, writer.used_bytes));
    memcpy(out, TOKEN_PREFIX, TOKEN_PREFIX_BYTES);
    enum status status = text_base64_url(writer_slice(&writer), out + TOKEN_PREFIX_BYTES,
        ENROL_TOKEN_TEXT_BYTES - TOKEN_PREFIX_BYTES);
    ASSERT(status == STATUS_OK);
}

static MUST_USE enum status token_read(struct bytes raw, struct enrol_token *out)
{
    struct reader in = { raw };
    uint32_t crc;

    TRY(role_read(&in, &out->role));
    TRY(reader_uuid(&in, &out->cluster));
    TRY(reader_copy(&in, out->pin, sizeof(out->pin)));
    TRY(reader_copy(&in, out->secret, sizeof(out->secret)));
    TRY(reader_u32_le(&in, &crc));
    return crc == crc32c(0, raw.base, TOKEN_BYTES - sizeof(crc)) ? STATUS_OK : STATUS_INVALID;
}

enum status enrol_token_parse(struct bytes text, struct enrol_token *out)
{
    uint8_t raw[TOKEN_BYTES];
    size_t raw_bytes = sizeof(raw);
    struct enrol_token token;

    text = text_trim(text);
    if (text.size_bytes < TOKEN_PREFIX_BYTES ||
        memcmp(text.base, TOKEN_PREFIX, TOKEN_PREFIX_BYTES) != 0)
        return STATUS_INVALID;
    if (text_parse_base64_url(bytes_after(text, TOKEN_PREFIX_BYTES), raw, &raw_bytes) !=
            STATUS_OK ||
        token_read(bytes_make(raw, raw_bytes), &token) != STATUS_OK)
        return STATUS_CORRUPT;
    *out = token;
    return STATUS_OK;
}

static const uint8_t mark[] = { 0x1D, 0xE0, 0xC0, 0x9E };
#define MARK_AT (sizeof(struct uuid) - sizeof(mark))

struct uuid enrol_uuid(uint8_t role, const uint8_t digest[ENROL_DIGEST_BYTES])
{
    struct uuid uuid;

    memcpy(uuid.bytes, digest, sizeof(uuid.bytes));
    if (role == ENROL_COMPUTE)
        memcpy(uuid.bytes + MARK_AT, mark, sizeof(mark));
    return uuid;
}

bool enrol_uuid_is_marked(struct uuid uuid)
{
    return memcmp(uuid.bytes + MARK_AT, mark, sizeof(mark)) == 0;
}

uint64_t enrol_id(const uint8_t *bytes)
{
    uint64_t id = 0;

    for (size_t i = 0; i < sizeof(id); i++)
        id = id << 8 | bytes[i];
    return u64_min(id >> 1, INT64_MAX - 1); /* the store's keys end below INT64_MAX */
}

void enrol_ticket_encode(struct writer *out, const struct enrol_ticket *ticket)
{
    writer_copy(out, ticket->hash, sizeof(ticket->hash));
    writer_u8(out, ticket->role);
    writer_u8(out, ticket->is_revoked);
    writer_u32_le(out, ticket->uses);
    writer_u32_le(out, ticket->used_count);
    writer_u64_le(out, ticket->created_ms);
    writer_u64_le(out, ticket->expires_ms);
}

enum status enrol_ticket_decode(struct reader *in, struct enrol_ticket *out)
{
    struct enrol_ticket ticket;

    TRY(reader_copy(in, ticket.hash, sizeof(ticket.hash)));
    TRY(role_read(in, &ticket.role));
    TRY(reader_flag(in, &ticket.is_revoked));
    TRY(reader_u32_le(in, &ticket.uses));
    TRY(reader_u32_le(in, &ticket.used_count));
    TRY(reader_u64_le(in, &ticket.created_ms));
    TRY(reader_u64_le(in, &ticket.expires_ms));
    *out = ticket;
    return STATUS_OK;
}

/* ---- calls ----------------------------------------------------------------------------------- */

struct bytes enrol_proof_text(const uint8_t *secret, uint8_t out[ENROL_PROOF_BYTES])
{
    struct writer writer = writer_make(out, ENROL_PROOF_BYTES);

    writer_bytes(&writer, BYTES_LITERAL("tidemq enrolment"));
    writer_copy(&writer, secret, ENROL_SECRET_BYTES);
    ASSERT(!writer.failed);
    return writer_slice(&writer);
}

void enrol_greeting_encode(struct writer *out, const struct enrol_greeting *greeting)
{
    writer_uuid(out, greeting->cluster);
    writer_blob(out, greeting->ca);
    writer_u64_le(out, greeting->wall_ms);
    writer_u64_le(out, greeting->life_ms);
    writer_u8(out, greeting->is_local);
}

enum status enrol_greeting_decode(struct bytes bytes, struct enrol_greeting *out)
{
    struct reader in = { bytes };
    struct enrol_greeting greeting;

    TRY(reader_uuid(&in, &greeting.cluster));
    TRY(reader_blob(&in, ENROL_PEM_BYTES_MAX, &greeting.ca));
    TRY(reader_u64_le(&in, &greeting.wall_ms));
    TRY(reader_u64_le(&in, &greeting.life_ms));
    TRY(reader_flag(&in, &greeting.is_local));
    *out = greeting;
    return STATUS_OK;
}

void enrol_request_encode(struct writer *out, const struct enrol_request *request)
{
    writer_u8(out, request->role);
    writer_copy(out, request->secret, sizeof(request->secret));
    writer_blob(out, request->name);
    writer_blob(out, request->key);
    writer_blob(out, request->signature);
    writer_blob(out, request->certificate);
    writer_blob(out, request->public_key);
    writer_blob(out, request->public_certificate);
    writer_blob(out, request->hosts);
}

enum status enrol_request_decode(struct bytes bytes, struct enrol_request *out)
{
    struct reader in = { bytes };
    struct enrol_request request;

    TRY(role_read(&in, &request.role));
    TRY(reader_copy(&in, request.secret, sizeof(request.secret)));
    TRY(name_read(&in, &request.name));
    TRY(reader_blob(&in, KEY_BYTES_MAX, &request.key));
    TRY(reader_blob(&in, KEY_BYTES_MAX, &request.signature));
    TRY(reader_blob(&in, ENROL_PEM_BYTES_MAX, &request.certificate));
    TRY(reader_blob(&in, KEY_BYTES_MAX, &request.public_key));
    TRY(reader_blob(&in, ENROL_PEM_BYTES_MAX, &request.public_certificate));
    TRY(list_read(&in, &request.hosts));
    *out = request;
    return STATUS_OK;
}

void enrol_grant_encode(struct writer *out, const struct enrol_grant *grant)
{
    writer_blob(out, grant->name);
    writer_blob(out, grant->ca);
    writer_blob(out, grant->certificate);
    writer_blob(out, grant->public_certificate);
    writer_blob(out, grant->voters);
    writer_u64_le(out, grant->again_ms);
}

enum status enrol_grant_decode(struct bytes bytes, struct enrol_grant *out)
{
    struct reader in = { bytes };
    struct enrol_grant grant;

    TRY(name_read(&in, &grant.name));
    TRY(reader_blob(&in, ENROL_PEM_BYTES_MAX, &grant.ca));
    TRY(reader_blob(&in, ENROL_PEM_BYTES_MAX, &grant.certificate));
    TRY(reader_blob(&in, ENROL_PEM_BYTES_MAX, &grant.public_certificate));
    TRY(list_read(&in, &grant.voters));
    TRY(reader_u64_le(&in, &grant.again_ms));
    *out = grant;
    return STATUS_OK;
}

/* ---- the state ------------------------------------------------------------------------------- */

void enrol_member_encode(struct writer *out, const struct enrol_member *member)
{
    writer_uuid(out, member->node);
    writer_u8(out, member->role);
    writer_copy(out, member->hash, sizeof(member->hash));
    writer_u64_le(out, member->enrolled_ms);
    writer_blob(out, member->name);
}

enum status enrol_member_decode(struct bytes bytes, struct enrol_member *out)
{
    struct reader in = { bytes };
    struct enrol_member member;

    TRY(reader_uuid(&in, &member.node));
    TRY(role_read(&in, &member.role));
    TRY(reader_copy(&in, member.hash, sizeof(member.hash)));
    TRY(reader_u64_le(&in, &member.enrolled_ms));
    TRY(name_read(&in, &member.name));
    *out = member;
    return STATUS_OK;
}

void enrol_authority_encode(struct writer *out, const struct enrol_authority *authority)
{
    writer_blob(out, authority->certificate);
    writer_blob(out, authority->key);
    writer_blob(out, authority->before);
}

enum status enrol_authority_decode(struct bytes bytes, struct enrol_authority *out)
{
    struct reader in = { bytes };
    struct enrol_authority authority;

    TRY(reader_blob(&in, ENROL_PEM_BYTES_MAX, &authority.certificate));
    TRY(reader_blob(&in, ENROL_PEM_BYTES_MAX, &authority.key));
    TRY(reader_blob(&in, ENROL_PEM_BYTES_MAX, &authority.before));
    *out = authority;
    return STATUS_OK;
}
