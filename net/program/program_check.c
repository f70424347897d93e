/* Finds damage in a node's keys, certificates and node.conf before the node uses them. Without
 * these checks a node with a bad certificate would start and fail every handshake, and a node
 * without node.conf would take the default name and addresses.
 *
 *   a voter                       issues itself new certificates with the CA in its state
 *   a node that has its own key   enrols again with a token; its id is derived from that key
 *   a node without its key        cannot prove who it is, and must be replaced */
#include "net/program/program_join.h"
#include "net/program/start_refusal.h"

#define OWNER_LINE "# This file belongs to node "

void program_check_disk(const struct join *join, enum status status, const char *path)
{
    if (status != STATUS_OK)
        program_die(join->program, "%s: %s", path, refusal_of_file(status));
}

void program_check_describe(enum tls_flaw flaw, const char *directory, const char *certificate,
    const char *key, char out[PROGRAM_FLAW_BYTES])
{
    const char *name = flaw == TLS_FLAW_KEY ? key : flaw == TLS_FLAW_CA ? "ca.pem" : certificate;
    char path[PROGRAM_PATH_BYTES];

    (void)text_format(path, sizeof(path), "%s/%s", directory, name);
    if (!env_uv_store_exists(path))
        (void)text_format(out, PROGRAM_FLAW_BYTES, "%s is missing", path);
    else if (flaw == TLS_FLAW_PAIR)
        (void)text_format(out, PROGRAM_FLAW_BYTES,
            "%s does not match %s/%s: one of them is damaged, or comes from another node", path,
            directory, key);
    else if (flaw == TLS_FLAW_SIGNATURE)
        (void)text_format(out, PROGRAM_FLAW_BYTES,
            "%s is not signed by the CA in %s/ca.pem: one of them is damaged, or comes from "
            "another cluster",
            path, directory);
    else
        (void)text_format(out, PROGRAM_FLAW_BYTES, "%s is damaged: it holds no valid %s", path,
            flaw == TLS_FLAW_KEY ? "PEM private key without a pass phrase" : "PEM certificate");
}

/* ---- a voter repairs itself ------------------------------------------------------------------ */

static MUST_USE enum status certify(
    const struct join *join, struct tls_ca *ca, enum tls_role role, const char *key_pem, char **out)
{
    uint8_t bytes[TLS_PUBLIC_KEY_BYTES_MAX];
    struct writer key = writer_make(bytes, sizeof(bytes));
    struct tls_issue issue = { .role = role,
        .common_name = role == TLS_ROLE_META ? "meta" : "TideMQ",
        .life_ms = *(uint64_t *)program_setting(&join->settings, "certificate-life") };

    memcpy(issue.cluster_uuid, join->identity.cluster.bytes, sizeof(issue.cluster_uuid));
    memcpy(issue.node_uuid, join->identity.node.bytes, sizeof(issue.node_uuid));
    TRY(tls_key_public(bytes_from_text(key_pem), &key));
    return tls_ca_certify(ca, &issue, writer_slice(&key), out);
}

/* Writes ca.pem, node.pem, and public.pem if there is none. The first renewal, which follows the
 * start at once, adds the node's host names to public.pem. */
static MUST_USE enum status reissue_with(struct join *join, struct mem *mem, struct tls_ca *ca)
{
    struct node_files *files = &join->files;
    char *ca_pem = NULL, *own = NULL, *public_pem = NULL;
    enum status status = node_files_prepare(files, mem);

    if (status == STATUS_OK)
        status = tls_ca_export(ca, &ca_pem, NULL);
    if (status == STATUS_OK)
        status = certify(join, ca, TLS_ROLE_META, files->key, &own);
    if (status == STATUS_OK && !has_file(join, "tls/public.pem"))
        status = certify(join, ca, TLS_ROLE_CLIENT_PORT, files->public_key, &public_pem);
    if (status == STATUS_OK)
        status = node_files_store(files,
            &(struct enrol_grant){ .ca = bytes_from_text(ca_pem),
                .certificate = bytes_from_text(own),
                .public_certificate = bytes_from_text(public_pem == NULL ? "" : public_pem) });
    mem_free(mem, ca_pem);
    mem_free(mem, own);
    mem_free(mem, public_pem);
    return status == STATUS_OK ? node_files_load(files) : status;
}

/* Returns false if this is no voter, or if its state gives no CA. The directory holds the CA's key
 * already, so this grants nothing that its owner did not have. */
static bool reissue(struct join *join, struct env *env, bool needs_key)
{
    struct program *program = join->program;
    char path[PROGRAM_PATH_BYTES];
    struct tls_ca *ca = NULL;

    if (program->open_ca == NULL || join->identity.role != (uint8_t)program->role ||
        program->open_ca(program, env, &ca) != STATUS_OK)
        return false;
    if (needs_key && has_file(join, "tls/node.key"))
        program_check_disk(join, env_uv_store_remove(path_of(join, "tls/node.key", path)), path);
    program_check_disk(join, reissue_with(join, env->mem, ca), join->files.failed);
    tls_ca_destroy(ca);
    LOG_EVENT(env, LOG_WARN, "certificate.reissued", "reason=\"%s\"", join->damage);
    join->damage[0] = 0;
    return true;
}

/* ---- node.pem, node.key and ca.pem ----------------------------------------------------------- */

/* Would an enrolment with node.key give the node this id? */
static bool key_gives(const struct join *join, struct uuid node)
{
    uint8_t bytes[TLS_PUBLIC_KEY_BYTES_MAX], digest[TLS_DIGEST_BYTES];
    struct writer key = writer_make(bytes, sizeof(bytes));

    if (tls_key_public(bytes_from_text(join->files.key), &key) != STATUS_OK)
        return false;
    tls_digest(writer_slice(&key), digest);
    return uuid_equal(enrol_uuid((uint8_t)join->program->role, digest), node);
}

static NO_RETURN void refuse_without_key(const struct join *join)
{
    const struct program *program = join->program;

    if (program->role == TLS_ROLE_META)
        program_die(program,
            "%s. This voter cannot issue new certificates, because it cannot read the CA with "
            "node.id, state.db and seal.key. Put good copies of the files back." REFUSAL_VOTER,
            join->damage);
    if (program->role == TLS_ROLE_STORAGE)
        program_die(program,
            "%s. This key is the only proof of the node's identity, so put a copy of node.key "
            "back. If there is none, " REFUSAL_STORAGE,
            join->damage, text_of(join, "name"));
    program_die(program,
        "%s. A compute node stores no messages: run `tidectl compute remove %s`, empty %s, and "
        "join again with --join, --advertise and a new --token",
        join->damage, text_of(join, "name"), join->data);
}

/* Returns only if there is a token. */
static void need_token(const struct join *join)
{
    if (!has_token(join))
        program_die(join->program,
            "%s. Start the node with a new --token (`tidectl token create --role %s`): it gets new "
            "certificates, and keeps its name and its data",
            join->damage, enrol_role_name((uint8_t)join->program->role));
}

bool program_check_node(struct join *join, struct env *env, enum tls_flaw flaw)
{
    program_check_describe(flaw, join->files.directory, "node.pem", "node.key", join->damage);
    if (reissue(join, env, flaw == TLS_FLAW_KEY || flaw == TLS_FLAW_PAIR))
        return false;
    /* With another node's key, an enrolment would give this directory that node's identity. */
    bool has_own_key =
        join->identity.role != 0 ? key_gives(join, join->identity.node) : flaw != TLS_FLAW_PAIR;
    if (flaw == TLS_FLAW_KEY || !has_own_key)
        refuse_without_key(join);
    need_token(join);
    return true;
}

/* ---- public.pem and public.key --------------------------------------------------------------- */

/* The pair may be the operator's own, from another CA. So it is never replaced unasked. */
static enum tls_flaw public_flaw(const struct join *join)
{
    char pem[ENROL_PEM_BYTES_MAX], key[ENROL_PEM_BYTES_MAX], path[PROGRAM_PATH_BYTES];
    enum status of_pem = env_uv_store_read(path_of(join, "tls/public.pem", path), pem, sizeof(pem));
    enum status of_key = env_uv_store_read(path_of(join, "tls/public.key", path), key, sizeof(key));
    struct bytes certificate = bytes_from_text(pem), ca = bytes_from_text(join->files.ca);
    enum tls_flaw flaw = tls_certificate_pair_flaw(certificate, bytes_from_text(key));

    explicit_bzero(key, sizeof(key));
    if (of_pem == STATUS_NOT_FOUND)
        return flaw == TLS_FLAW_KEY && of_key == STATUS_OK ? flaw : TLS_FLAW_NONE;
    if (of_pem != STATUS_OK || (of_key != STATUS_OK && of_key != STATUS_NOT_FOUND))
        return TLS_FLAW_NONE; /* too large to be ours: the port that uses the pair checks it */
    if (flaw == TLS_FLAW_NONE && tls_certificate_names_issuer(certificate, ca) &&
        !tls_certificate_is_of(certificate, ca))
        return TLS_FLAW_SIGNATURE;
    return flaw;
}

bool program_check_public(struct join *join, struct env *env)
{
    const char *directory = join->files.directory;
    bool is_voter = join->program->role == TLS_ROLE_META;
    enum tls_flaw flaw = public_flaw(join);

    if (flaw != TLS_FLAW_NONE) {
        program_check_describe(flaw, directory, "public.pem", "public.key", join->damage);
        program_die(join->program,
            "%s. Put a good pair there. Or delete public.pem and public.key, and %s", join->damage,
            is_voter ? "the voter issues itself a new pair"
                     : "start the node with a new --token (`tidectl token create --role compute`)");
    }
    if (has_file(join, "tls/public.pem"))
        return false;
    program_check_describe(
        TLS_FLAW_CERTIFICATE, directory, "public.pem", "public.key", join->damage);
    if (!is_voter) {
        need_token(join);
        return true;
    }
    (void)reissue(join, env, false); /* a voter needs the pair only for --https */
    join->damage[0] = 0;
    return false;
}

/* ---- node.conf ------------------------------------------------------------------------------- */

void program_check_refuse_conf(const struct program *program, const char *data, const char *what)
{
    program_die(program,
        "%s/node.conf %s. Put a good copy back, or write the file again with the lines `name = "
        "NAME`, `advertise = HOST`, %s`certificate-renewal = true`, and `zone = ZONE` if the node "
        "had one. `tidectl cluster status` shows the names and addresses",
        data, what, program->role == TLS_ROLE_META ? "" : "`meta = HOST:9701`, ");
}

static struct uuid node_of(struct bytes certificate_pem)
{
    struct tls_certificate certificate = { .ends_ms = 0 };
    struct uuid node;

    (void)!tls_certificate_read(certificate_pem, &certificate);
    memcpy(node.bytes, certificate.peer.node_uuid, sizeof(node.bytes));
    return node;
}

/* Returns the line that names the owner, and its id. NULL: there is no such line. */
static char *owner_find(struct join *join, struct uuid *out)
{
    const size_t digit_count = 2 * sizeof(out->bytes);
    /* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): `conf` is an array */
    char *line = strstr(join->conf, OWNER_LINE);
    const char *digits = line == NULL ? "" : line + strlen(OWNER_LINE);

    if (strlen(digits) < digit_count || text_parse_hex(bytes_make(digits, digit_count), out->bytes,
                                            sizeof(out->bytes)) != STATUS_OK)
        return NULL;
    return line;
}

/* The line is a comment, so earlier versions still read the file. */
void program_check_sign_conf(struct join *join, struct bytes certificate_pem)
{
    struct uuid node = node_of(certificate_pem), before;
    char id[TEXT_UUID_BYTES], text[NODE_FILES_CONF_BYTES];
    char *line = owner_find(join, &before);

    text_hex(node.bytes, sizeof(node.bytes), false, id);
    if (line != NULL)
        memcpy(line + strlen(OWNER_LINE), id, 2 * sizeof(node.bytes));
    else if (text_format(text, sizeof(text), OWNER_LINE "%s.\n%s", id, join->conf))
        memcpy(join->conf, text, sizeof(text));
}

/* Returns a setting that a node that has joined must have, and that neither node.conf nor the
 * operator gives. NULL: none is lacking. */
static const char *conf_lacks(const struct join *join)
{
    const struct program_settings *settings = &join->settings;

    if (!program_setting_is_said(settings, "name"))
        return "name";
    if (join->program->role != TLS_ROLE_META && !program_setting_is_said(settings, "meta") &&
        !program_setting_is_said(settings, "join"))
        return "meta";
    if (!*(bool *)program_setting(settings, "certificate-renewal") &&
        strstr(join->conf, "certificate-renewal") == NULL)
        return "certificate-renewal";
    return NULL;
}

void program_check_conf(struct join *join)
{
    struct uuid node = node_of(bytes_from_text(join->files.certificate)), owner;
    const char *lacking = conf_lacks(join);
    char text[PROGRAM_PATH_BYTES];

    /* The operator has made DIR/tls by hand. Such a node needs no node.conf. */
    if (!key_gives(join, node) && !has_file(join, "operator") && owner_find(join, &owner) == NULL)
        return;
    if (lacking != NULL) {
        (void)text_format(text, sizeof(text), "is damaged: it lacks the setting `%s`", lacking);
        program_check_refuse_conf(
            join->program, join->data, has_file(join, "node.conf") ? text : "is missing");
    }
    /* If node.id and node.pem disagree, the node says so when it opens its data. */
    if (join->conf[0] == 0 || (join->identity.role != 0 && !uuid_equal(join->identity.node, node)))
        return;
    if (owner_find(join, &owner) == NULL) {
        program_check_sign_conf(join, bytes_from_text(join->files.certificate));
        /* The line only helps a later check, so a failure to write it must not stop the start. */
        (void)!env_uv_store_replace(path_of(join, "node.conf", text), bytes_from_text(join->conf));
    } else if (!uuid_equal(owner, node)) {
        program_check_refuse_conf(join->program, join->data,
            "belongs to another node than tls/node.pem. If the certificate was copied here, put "
            "this node's own files back into tls/. Otherwise node.conf is wrong");
    }
}
