/* See wish.h. */
#include "tools/provisioner/core/wish.h"

#include "base/text.h"
#include "net/proto/space.h"

#define PORT_STEP 100u

/* One that has said that it stops is gone in a moment, and must not be started again then. */
static bool runs(const struct meta_row *row)
{
    return !row->deleted && row->node.state != META_NODE_LOST &&
           row->node.state != META_NODE_REMOVED && row->node.surplus != META_SURPLUS_STOPS;
}

static void take_node(struct wish *wish, const struct meta_row *row)
{
    uint32_t ordinal = pool_ordinal(row->node.name), kept = 0;

    for (uint32_t i = 0; i < wish->running_count; i++) {
        if (wish->running[i].id != row->node.id)
            wish->running[kept++] = wish->running[i];
    }
    if (ordinal != 0 && runs(row) && kept < WISH_NODES_MAX) {
        wish->running[kept].id = row->node.id;
        wish->running[kept++].ordinal = ordinal;
    }
    wish->running_count = kept;
}

bool wish_take(struct wish *wish, const struct meta_row *row)
{
    if (row->table == META_TABLE_NODE && row->node.role == META_ROLE_COMPUTE) {
        take_node(wish, row);
        return true;
    }
    if (row->table != META_TABLE_CLUSTER)
        return false;
    wish->cluster = row->cluster.uuid;
    wish->provisioner = row->cluster.provisioner;
    wish->desired = row->cluster.nodes_desired;
    return true;
}

uint32_t wish_replicas(const struct wish *wish)
{
    uint32_t highest = POOL_NODES_MAX;

    while (highest > 0 && !pool_names_has(&wish->desired, highest))
        highest--;
    for (uint32_t i = 0; i < wish->running_count && highest > 0; i++)
        highest = u32_max(highest, wish->running[i].ordinal);
    return highest;
}

void wish_take_storage(struct wish *wish, enum status status, struct bytes answer)
{
    wish->storage_count = status == STATUS_OK ? space_wish_decode(answer) : 0;
}

uint32_t wish_storage_count(const struct wish *wish)
{
    return wish->storage_count;
}

static const char *put_word(
    struct bytes word, uint32_t ordinal, const char *token, struct writer *out)
{
    const struct bytes port = BYTES_LITERAL("port:");
    char text[POOL_NAME_BYTES];
    const char *value = text;
    uint64_t first;

    if (bytes_equal_text(word, "name")) {
        pool_name(ordinal, text);
    } else if (bytes_equal_text(word, "token")) {
        value = token;
    } else if (word.size_bytes > port.size_bytes &&
               memcmp(word.base, port.base, port.size_bytes) == 0) {
        word = bytes_make(word.base + port.size_bytes, word.size_bytes - port.size_bytes);
        if (text_parse_u64(word, &first) != STATUS_OK || first == 0 ||
            first > UINT16_MAX - PORT_STEP * (ordinal - 1))
            return "${port:P} does not give a valid port for this node";
        (void)text_format(text, sizeof(text), "%u", (uint32_t)first + PORT_STEP * (ordinal - 1));
    } else {
        return "unknown placeholder: use ${name}, ${token} or ${port:P}";
    }
    writer_copy(out, value, strlen(value));
    return NULL;
}

const char *wish_expand(struct bytes text, uint32_t ordinal, const char *token, struct writer *out)
{
    for (size_t at = 0; at < text.size_bytes; at++) {
        if (text.base[at] != '$' || at + 1 == text.size_bytes || text.base[at + 1] != '{') {
            writer_u8(out, text.base[at]);
            continue;
        }
        const uint8_t *word = text.base + at + 2;
        const uint8_t *end = (const uint8_t *)memchr(word, '}', text.size_bytes - at - 2);
        if (end == NULL)
            return "a placeholder starts with ${ but has no closing }";
        const char *why = put_word(bytes_make(word, (size_t)(end - word)), ordinal, token, out);
        if (why != NULL)
            return why;
        at = (size_t)(end - text.base);
    }
    return out->failed ? "the template is too large" : NULL;
}
