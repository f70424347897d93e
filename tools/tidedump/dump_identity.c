/* node.id: layout in net/program/node_identity.h. */
#include <errno.h>
#include <string.h>

#include "base/text.h"
#include "net/program/node_identity.h"
#include "net/proto/meta_rpc.h"
#include "tools/tidedump/dump.h"

static const char *role_name(uint8_t role)
{
    static const char *const names[] = { "unknown", "meta", "storage", "compute" };

    return names[role < ARRAY_COUNT(names) ? role : 0];
}

int dump_identity(const char *directory, FILE *out)
{
    char path[1024], cluster[TEXT_UUID_BYTES], node[TEXT_UUID_BYTES], disk[TEXT_UUID_BYTES];
    uint8_t bytes[NODE_IDENTITY_BYTES + 1];
    struct node_identity identity;

    (void)text_format(path, sizeof(path), "%s/node.id", directory);
    FILE *file = fopen(path, "rb");
    if (file == NULL) {
        (void)fprintf(out, "%s: %s\n", path, strerror(errno));
        return DUMP_FAILED;
    }
    size_t size_bytes = fread(bytes, 1, sizeof(bytes), file);
    (void)fclose(file);
    enum status status = node_identity_decode(bytes_make(bytes, size_bytes), &identity);
    if (status != STATUS_OK) {
        (void)fprintf(out, "%s: %s\n", path, dump_status_text(status));
        return status == STATUS_CORRUPT ? DUMP_CORRUPT : DUMP_FAILED;
    }
    text_hex(identity.cluster.bytes, sizeof(identity.cluster.bytes), false, cluster);
    text_hex(identity.node.bytes, sizeof(identity.node.bytes), false, node);
    text_hex(identity.disk.bytes, sizeof(identity.disk.bytes), false, disk);
    (void)fprintf(out, "identity role=%s cluster=%s node=%s disk=%s incarnation=%llu\n",
        role_name(identity.role), cluster, node, disk, (unsigned long long)identity.incarnation);
    return DUMP_OK;
}
