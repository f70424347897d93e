/* `MQv2-HMAC-SHA1 Credential=AK[/...], SignedHeaders=x-mq-date-time, Signature=hex`: the scheme is
 * not checked, the access key ends at the first `/`, the hex may be of either case: SDKs differ in
 * these. Keys are kept prepared per user; a changed user forgets them. */
#define uthash_malloc(size)    mem_alloc(access->env->mem, size)
#define uthash_free(ptr, size) mem_free(access->env->mem, ptr)

#include "compute/broker/access.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/text.h"

#define PROOF_COUNT     64u
#define PROOF_BYTES_MAX 320u

#define CLEAR_TEXT                                                                                 \
    "credentials in clear text are accepted only on loopback: use TLS, or start the node with "    \
    "--allow-clear"

struct access_key {
    uint64_t user;
    struct hmac_key *key, *old_key; /* NULL: not prepared yet */
    uint64_t old_used_ms;           /* when this node last accepted the old secret */
    bool is_exposed; /* and that was logged */
    UT_hash_handle hh;
};

/* A header that was right. SDKs sign whole seconds, so a client sends the same one many times. */
struct access_proof {
    uint64_t hash; /* 0: none */
    uint16_t authorization_bytes, date_bytes;
    uint8_t text[PROOF_BYTES_MAX]; /* one behind the other */
    struct access_grant grant;
};

/* A network whose unsigned requests act as that user. */
struct access_network {
    struct network network;
    struct user_id user;
    UT_hash_handle hh;
};

struct access {
    struct env *env;
    struct cluster_view *view; /* borrowed */
    bool allow_clear, insecure;
    struct access_key *keys;
    uint64_t seed;
    uint64_t version; /* rises with each change of a user; never 0 */
    struct access_network *networks;
    uint8_t lengths[129]; /* the prefix lengths that occur there, the longest first */
    uint32_t length_count;
    struct access_proof proofs[PROOF_COUNT]; /* by hash; all go when a user changes */
};

static void add_networks(const struct view_user *user, void *context)
{
    struct access *access = (struct access *)context;
    struct bytes rest = user->networks;

    for (const struct network *network; (network = access_networks_next(&rest)) != NULL;) {
        struct access_network *entry =
            (struct access_network *)mem_alloc(access->env->mem, sizeof(*entry));

        entry->network = *network;
        entry->user = user->id;
        HASH_ADD(hh, access->networks, network, sizeof(entry->network), entry);
    }
}

/* Drops the networks of that user, or those of all users if it is 0. */
static void drop_networks(struct access *access, struct user_id user)
{
    struct access_network *entry, *next;

    HASH_ITER(hh, access->networks, entry, next)
    {
        if (user.value != 0 && entry->user.value != user.value)
            continue;
        HASH_DELETE(hh, access->networks, entry);
        mem_free(access->env->mem, entry);
    }
}

static void list_lengths(struct access *access)
{
    bool has_length[UINT8_MAX + 1] = { false };

    for (const struct access_network *entry = access->networks; entry != NULL;
         entry = (const struct access_network *)entry->hh.next)
        has_length[entry->network.bit_count] = true;
    access->length_count = 0;
    for (unsigned length = ARRAY_COUNT(access->lengths); length-- > 0;) {
        if (has_length[length])
            access->lengths[access->length_count++] = (uint8_t)length;
    }
}

struct access *access_create(
    struct env *env, struct cluster_view *view, bool allow_clear, bool insecure)
{
    struct access *access = (struct access *)mem_alloc(env->mem, sizeof(*access));

    access->env = env;
    access->view = view;
    access->allow_clear = allow_clear;
    access->insecure = insecure;
    access->version = 1;
    cluster_view_each_user(view, add_networks, access);
    list_lengths(access);
    env_secret(env, &access->seed, sizeof(access->seed));
    return access;
}

static void key_clear(struct access_key *entry)
{
    if (entry->key != NULL)
        hmac_key_destroy(entry->key);
    if (entry->old_key != NULL)
        hmac_key_destroy(entry->old_key);
    entry->key = entry->old_key = NULL;
    entry->is_exposed = false;
}

static void key_drop(struct access *access, struct access_key *entry)
{
    HASH_DELETE(hh, access->keys, entry);
    key_clear(entry);
    mem_free(access->env->mem, entry);
}

void access_destroy(struct access *access)
{
    struct access_key *entry, *next;

    drop_networks(access, (struct user_id){ 0 });
    HASH_ITER(hh, access->keys, entry, next)
    {
        key_drop(access, entry);
    }
    mem_free(access->env->mem, access);
}

void access_forget_user(struct access *access, struct user_id user)
{
    const struct view_user *row = cluster_view_user_by_id(access->view, user);
    struct access_key *entry;

    access->version++;
    drop_networks(access, user);
    if (row != NULL)
        add_networks(row, access);
    list_lengths(access);
    memset(access->proofs, 0, sizeof(access->proofs));
    HASH_FIND(hh, access->keys, &user.value, sizeof(user.value), entry);
    if (entry != NULL && row != NULL)
        key_clear(entry);
    else if (entry != NULL)
        key_drop(access, entry);
}

static struct access_key *entry_of(struct access *access, const struct view_user *user)
{
    struct access_key *entry;

    HASH_FIND(hh, access->keys, &user->id.value, sizeof(user->id.value), entry);
    if (entry == NULL) {
        entry = (struct access_key *)mem_alloc(access->env->mem, sizeof(*entry));
        entry->user = user->id.value;
        HASH_ADD(hh, access->keys, user, sizeof(entry->user), entry);
    }
    return entry;
}

static struct hmac_key *key_of(struct access *access, const struct view_user *user)
{
    struct access_key *entry = entry_of(access, user);

    if (entry->key == NULL)
        entry->key =
            hmac_key_create(access->env->mem, HMAC_SHA1, bytes_from_text(user->secret_key));
    return entry->key;
}

static bool has_old_secret(const struct access *access, const struct view_user *user)
{
    return user->old_secret_key[0] != 0 &&
           (cluster_view_time_ms(access->view) < user->old_until_ms ||
               BUG(access->env, old_secret_never_ends));
}

static bool is_signed_with_old(struct access *access, const struct view_user *user,
    const struct access_classic *request, const uint8_t *theirs)
{
    uint8_t ours[HMAC_SHA1];

    if (!has_old_secret(access, user))
        return false;
    struct access_key *entry = entry_of(access, user);
    if (entry->old_key == NULL)
        entry->old_key =
            hmac_key_create(access->env->mem, HMAC_SHA1, bytes_from_text(user->old_secret_key));
    hmac_sign_pair(entry->old_key, request->fields, request->body, ours);
    if (!hmac_equal(ours, theirs, sizeof(ours)))
        return false;
    entry->old_used_ms = cluster_view_time_ms(access->view);
    return true;
}

uint64_t access_old_used_ms(const struct access *access, struct user_id user)
{
    const struct access_key *entry;

    HASH_FIND(hh, access->keys, &user.value, sizeof(user.value), entry);
    return entry == NULL ? 0 : entry->old_used_ms;
}

/* Returns the user with the longest network that contains the source, or NULL. */
static const struct view_user *user_of_source(
    struct access *access, const struct access_source *source)
{
    for (uint32_t i = 0; i < access->length_count && source->is_known; i++) {
        struct network network = networks_around(source->address, access->lengths[i]);
        struct access_network *entry;

        HASH_FIND(hh, access->networks, &network, sizeof(network), entry);
        if (entry != NULL)
            return cluster_view_user_by_id(access->view, entry->user);
    }
    return NULL;
}

/* ---- proofs ---------------------------------------------------------------------------------- */

static uint64_t proof_hash(const struct access *access, const struct access_request *request)
{
    return 1 | checksum_xxh3_seeded(
                   request->authorization, checksum_xxh3_seeded(request->date_time, access->seed));
}

static bool proof_is(const struct access_proof *proof, const struct access_request *request)
{
    return bytes_equal_evenly(
               bytes_make(proof->text, proof->authorization_bytes), request->authorization) &&
           bytes_equal_evenly(
               bytes_make(proof->text + proof->authorization_bytes, proof->date_bytes),
               request->date_time);
}

static void proof_keep(struct access_proof *proof, const struct access_request *request,
    uint64_t hash, const struct access_grant *grant)
{
    struct bytes authorization = request->authorization, date = request->date_time;

    if (authorization.size_bytes + date.size_bytes > sizeof(proof->text))
        return;
    proof->hash = hash;
    proof->authorization_bytes = (uint16_t)authorization.size_bytes;
    proof->date_bytes = (uint16_t)date.size_bytes;
    memcpy(proof->text, authorization.base, authorization.size_bytes);
    memcpy(proof->text + authorization.size_bytes, date.base, date.size_bytes);
    proof->grant = *grant;
}

/* ---- headers --------------------------------------------------------------------------------- */

static struct bytes trim(struct bytes text)
{
    while (text.size_bytes > 0 && text.base[0] == ' ')
        text = bytes_make(text.base + 1, text.size_bytes - 1);
    while (text.size_bytes > 0 && text.base[text.size_bytes - 1] == ' ')
        text.size_bytes--;
    return text;
}

/* Up to `mark` (not included), or all; the rest is behind it. */
static struct bytes cut(struct bytes *text, char mark)
{
    const uint8_t *at =
        text->size_bytes == 0 ? NULL : (const uint8_t *)memchr(text->base, mark, text->size_bytes);
    struct bytes head = *text;

    if (at == NULL) {
        *text = BYTES_NONE;
        return head;
    }
    head.size_bytes = (size_t)(at - text->base);
    *text = bytes_make(at + 1, text->size_bytes - head.size_bytes - 1);
    return head;
}

static enum status parse(struct bytes header, struct bytes *access_key, struct bytes *signature)
{
    struct bytes rest = trim(header);

    *access_key = *signature = BYTES_NONE;
    (void)cut(&rest, ' ');
    while (rest.size_bytes > 0) {
        struct bytes value = trim(cut(&rest, ','));
        struct bytes name = cut(&value, '=');

        if (bytes_equal_text(name, "Credential"))
            *access_key = cut(&value, '/');
        else if (bytes_equal_text(name, "Signature"))
            *signature = value;
    }
    return access_key->size_bytes > 0 && signature->size_bytes == 2 * (size_t)HMAC_SHA1
               ? STATUS_OK
               : STATUS_INVALID;
}

static enum status refuse(char *text, const char *sentence)
{
    (void)text_format(text, ACCESS_TEXT_BYTES, "%s", sentence);
    return STATUS_UNAUTHENTICATED;
}

static uint64_t secret_hash(const struct access *access, const char *secret)
{
    return checksum_xxh3_seeded(bytes_from_text(secret), access->seed);
}

bool access_holds(struct access *access, const struct access_grant *grant)
{
    if (grant->version == access->version)
        return true;
    if (grant->is_unsigned) {
        const struct view_user *user = user_of_source(access, &grant->source);

        return user == NULL ? grant->user.value == 0
                            : user->enabled && user->id.value == grant->user.value;
    }
    if (grant->user.value == 0)
        return true;
    const struct view_user *user = cluster_view_user_by_id(access->view, grant->user);
    return user != NULL && user->enabled &&
           (secret_hash(access, user->secret_key) == grant->secret ||
               (has_old_secret(access, user) &&
                   secret_hash(access, user->old_secret_key) == grant->secret));
}

void access_renew(struct access_grant *grant, const struct access_grant *newer)
{
    bool has_current_secret = !newer->is_unsigned && newer->version != 0;

    if (has_current_secret && !grant->is_unsigned && grant->user.value == newer->user.value)
        grant->secret = newer->secret;
}

const struct view_user *access_user(const struct access *access, const struct access_grant *grant)
{
    const struct view_user *user =
        grant->user.value != 0 ? cluster_view_user_by_id(access->view, grant->user)
                               : cluster_view_user(access->view, BYTES_LITERAL("anonymous"));

    return user != NULL && user->instance.value == grant->instance.value ? user : NULL;
}

static bool has_no_rules(const struct view_user *user)
{
    return user == NULL || (!user->is_restricted && user->rules.size_bytes == 0 &&
                               user->role != ACCESS_ROLE_VIEWER);
}

static struct access_grant grant_of(const struct access *access, const struct view_user *user)
{
    return (struct access_grant){ .instance = user->instance,
        .user = user->id,
        .has_no_rules = has_no_rules(user),
        .version = access->version };
}

/* A header without an access key is what clients send that were given none. */
static bool names_nobody(const struct access *access, struct bytes header)
{
    struct bytes access_key, signature;
    enum status status = parse(header, &access_key, &signature);

    MAYBE(status != STATUS_OK);
    bool has_empty_key = access_key.base != NULL && access_key.size_bytes == 0;
    return header.size_bytes == 0 || has_empty_key ||
           (access->insecure && access_key.size_bytes == 0);
}

static enum status grant_default(struct access *access, struct access_grant *out, char *text)
{
    const struct view_instance *instance =
        cluster_view_instance_by_name(access->view, BYTES_LITERAL("default"));

    if (instance == NULL)
        return refuse(text, "this cluster has no instance `default`");
    *out = (struct access_grant){ .instance = instance->id, .version = access->version };
    out->has_no_rules = has_no_rules(access_user(access, out));
    return STATUS_OK;
}

/* `remedy` says how a client of this protocol gets credentials. */
static enum status grant_unsigned(struct access *access, const struct access_source *source,
    const char *remedy, struct access_grant *out, char *text)
{
    const struct view_user *user = user_of_source(access, source);

    if (user != NULL && user->enabled) {
        *out = grant_of(access, user);
    } else if (user != NULL) {
        return refuse(text, "no credentials, and the user of this client's network is disabled");
    } else if (access->insecure) {
        TRY(grant_default(access, out, text));
    } else {
        struct network client = networks_around(source->address, 128);
        char address[NETWORK_TEXT_BYTES] = "NETWORK";

        if (source->is_known)
            networks_format(&client, address);
        (void)text_format(text, ACCESS_TEXT_BYTES,
            "no credentials: %s, or let the clients of a network act as a user: tidectl user "
            "update USER --from %s",
            remedy, address);
        return STATUS_UNAUTHENTICATED;
    }
    out->is_unsigned = true;
    return STATUS_OK;
}

/* Who has seen a signed header can use it until its secret changes, and this one has crossed the
 * network. Said once for each secret; of a header that is wrong there is nothing to say. */
static void note_exposed(struct access *access, struct bytes access_key, struct bytes content,
    struct bytes body, const uint8_t *theirs)
{
    uint8_t ours[HMAC_SHA1];
    struct access_key *kept;
    const struct view_user *user = cluster_view_user(access->view, access_key);

    if (user == NULL)
        return;
    hmac_sign_pair(key_of(access, user), content, body, ours);
    HASH_FIND(hh, access->keys, &user->id.value, sizeof(user->id.value), kept);
    ASSERT(kept != NULL);
    if (kept->is_exposed || !hmac_equal(ours, theirs, sizeof(ours)))
        return;
    kept->is_exposed = true;
    LOG_EVENT(access->env, LOG_WARN, "access.exposed", "access_key=%.*s instance=%llu",
        (int)access_key.size_bytes, (const char *)access_key.base,
        (unsigned long long)user->instance.value);
}

/* Reads only the key and the signed parts of `request`. */
static MUST_USE enum status verify(struct access *access, const struct access_classic *request,
    const uint8_t *theirs, struct access_grant *out, bool *unknown_user, char *text)
{
    const struct view_user *user = cluster_view_user(access->view, request->access_key);
    uint8_t ours[HMAC_SHA1];

    if (user == NULL && access->insecure) /* made up: many programs have some */
        return grant_default(access, out, text);
    if (user == NULL) {
        *unknown_user = true;
        return refuse(text, "the access key or the signature is wrong");
    }
    if (request->expected.version == access->version)
        memcpy(ours, request->expected.mac, sizeof(ours));
    else
        hmac_sign_pair(key_of(access, user), request->fields, request->body, ours);
    bool is_current = hmac_equal(ours, theirs, sizeof(ours));
    if (!user->enabled || !(is_current || is_signed_with_old(access, user, request, theirs)))
        return refuse(text, "the access key or the signature is wrong");
    *out = grant_of(access, user);
    out->secret = secret_hash(access, is_current ? user->secret_key : user->old_secret_key);
    if (!is_current) /* It ends with time, and each of its uses is noted. */
        out->version = 0;
    return BUG(access->env, tenant_crossed) ? grant_default(access, out, text) : STATUS_OK;
}

/* Handles a header that is not known to be right. */
static enum status authenticate_header(struct access *access, const struct access_request *request,
    struct access_grant *out, bool *unknown_user, char *text)
{
    struct bytes access_key, signature;
    uint8_t theirs[HMAC_SHA1];

    if (names_nobody(access, request->authorization))
        return grant_unsigned(access, &request->source,
            "set the access key and the secret key in the client", out, text);
    bool is_formed = parse(request->authorization, &access_key, &signature) == STATUS_OK &&
                     text_parse_hex(signature, theirs, sizeof(theirs)) == STATUS_OK;
    if (!request->is_secure && !request->is_loopback && !access->allow_clear) {
        if (is_formed)
            note_exposed(access, access_key, request->date_time, BYTES_NONE, theirs);
        return refuse(text, CLEAR_TEXT);
    }
    if (request->date_time.size_bytes == 0)
        return refuse(text, "the header x-mq-date-time is missing, so the request is not signed");
    if (!is_formed)
        return refuse(text,
            "the authorization header is not of the form MQv2-HMAC-SHA1 Credential=..."
            ", SignedHeaders=..., Signature=...");
    const struct access_classic signed_date = { .access_key = access_key,
        .fields = request->date_time };
    return verify(access, &signed_date, theirs, out, unknown_user, text);
}

enum status access_authenticate(struct access *access, const struct access_request *request,
    struct access_grant *out, bool *unknown_user, char *text)
{
    bool may_be_signed = request->authorization.size_bytes > 0 &&
                         (request->is_secure || request->is_loopback || access->allow_clear);
    uint64_t hash = may_be_signed ? proof_hash(access, request) : 0;
    struct access_proof *proof = &access->proofs[hash / 2 % PROOF_COUNT];

    *unknown_user = false;
    if (may_be_signed && proof->hash == hash && proof_is(proof, request)) {
        *out = proof->grant;
    } else {
        TRY(authenticate_header(access, request, out, unknown_user, text));
        if (out->user.value != 0 && !out->is_unsigned && out->version != 0)
            proof_keep(proof, request, hash, out);
    }
    out->source = request->source;
    return STATUS_OK;
}

/* The standard alphabet, with one sign of padding. */
static bool signature_decode(struct bytes text, uint8_t out[HMAC_SHA1])
{
    uint8_t url[27];
    size_t out_bytes = HMAC_SHA1;

    if (text.size_bytes != sizeof(url) + 1 || text.base[sizeof(url)] != '=')
        return false;
    for (size_t i = 0; i < sizeof(url); i++)
        url[i] = text.base[i] == '+' ? '-' : text.base[i] == '/' ? '_' : text.base[i];
    return text_parse_base64_url(bytes_make(url, sizeof(url)), out, &out_bytes) == STATUS_OK;
}

static enum status authenticate_fields(struct access *access, const struct access_classic *request,
    struct access_grant *out, bool *unknown_user, char *text)
{
    uint8_t theirs[HMAC_SHA1];

    if (request->access_key.size_bytes == 0)
        return grant_unsigned(access, &request->source,
            "give the client an AclClientRPCHook with the access key and the secret key", out,
            text);
    bool is_formed = signature_decode(request->signature, theirs);
    if (!request->is_secure && !request->is_loopback && !access->allow_clear) {
        if (is_formed)
            note_exposed(access, request->access_key, request->fields, request->body, theirs);
        return refuse(text, CLEAR_TEXT);
    }
    if (!is_formed)
        return refuse(text, "the field Signature is not an HMAC-SHA1 in Base64");
    return verify(access, request, theirs, out, unknown_user, text);
}

void access_sign_ahead(struct access *access, struct access_classic *const *requests, size_t count)
{
    struct access_classic *chosen[HMAC_MANY_MAX];
    struct hmac_job jobs[HMAC_MANY_MAX];
    size_t job_count = 0;

    ASSERT(count <= HMAC_MANY_MAX);
    const struct view_user *user =
        count == 0 ? NULL : cluster_view_user(access->view, requests[0]->access_key);
    if (user == NULL)
        return;
    for (size_t i = 0; i < count; i++) {
        if (!bytes_equal(requests[i]->access_key, requests[0]->access_key))
            continue;
        chosen[job_count] = requests[i];
        jobs[job_count].first = requests[i]->fields;
        jobs[job_count++].second = requests[i]->body;
    }
    hmac_sign_many(key_of(access, user), jobs, job_count);
    for (size_t i = 0; i < job_count; i++) {
        chosen[i]->expected.version = access->version;
        memcpy(chosen[i]->expected.mac, jobs[i].mac, HMAC_SHA1);
    }
}

enum status access_authenticate_classic(struct access *access, const struct access_classic *request,
    struct access_grant *out, bool *unknown_user, char *text)
{
    *unknown_user = false;
    TRY(authenticate_fields(access, request, out, unknown_user, text));
    out->source = request->source;
    return STATUS_OK;
}

/* ---- rights ---------------------------------------------------------------------------------- */

static struct access_policy policy_of(const struct view_user *user)
{
    if (user == NULL)
        return (struct access_policy){ .is_restricted = false };
    return ACCESS_POLICY_OF(user);
}

bool access_allows(const struct access *access, const struct access_grant *grant, unsigned actions,
    enum access_resource resource, struct bytes name)
{
    if (grant->has_no_rules && grant->version == access->version && (actions & ACCESS_USE) != 0)
        return true;
    const struct view_user *user = access_user(access, grant);
    const struct access_policy policy = policy_of(user);
    if (user == NULL && grant->user.value != 0)
        return false;
    return access_policy_allows(
        &policy, (struct access_question){ actions, resource, name, grant->source });
}

void access_explain(const struct access *access, const struct access_grant *grant, unsigned actions,
    enum access_resource resource, struct bytes name, char *text, size_t text_bytes)
{
    const struct view_instance *instance = cluster_view_instance(access->view, grant->instance);
    const struct view_user *user = access_user(access, grant);
    const struct access_policy policy = policy_of(user);

    if (user != NULL && instance != NULL)
        access_policy_explain(&policy,
            (struct access_question){ actions, resource, name, grant->source }, user->access_key,
            instance->name, text, text_bytes);
    else if (grant->user.value != 0)
        (void)text_format(text, text_bytes, "the user of this request was deleted");
    else if (actions == ACCESS_DELETE)
        (void)text_format(text, text_bytes,
            "only a user with the right delete may do this; to allow it without credentials, "
            "run: tidectl user create anonymous --role owner");
    else
        (void)text_format(text, text_bytes,
            "only admin users may do this; to allow it without credentials, run: "
            "tidectl user create anonymous --admin");
}

enum status access_authorize(const struct access_grant *grant, enum access_use action,
    const struct view_topic *topic, const struct view_group *group)
{
    if (topic != NULL && topic->instance.value != grant->instance.value)
        return STATUS_DENIED;
    if (group != NULL && group->instance.value != grant->instance.value)
        return STATUS_DENIED;
    if (topic == NULL)
        return STATUS_OK;
    if (action == ACCESS_PUBLISH && (topic->permission & META_PERM_WRITE) == 0)
        return STATUS_DENIED;
    if (action == ACCESS_SUBSCRIBE && (topic->permission & META_PERM_READ) == 0)
        return STATUS_DENIED;
    return STATUS_OK;
}
