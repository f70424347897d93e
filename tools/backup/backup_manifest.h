/* manifest.json of a backup: which catalog counts, and for people what is in it. Replacing this
 * file is the one step that makes a new backup of the old one.
 *
 * It begins with `{`, and a line "checksum": the crc32c of all behind that line. Programs read
 * "version", "generation" and "catalogChecksum"; the rest repeats the catalog. */
#pragma once

#include "net/json.h"
#include "net/proto/catalog.h"

#define BACKUP_MANIFEST_VERSION 1u

struct backup_manifest {
    uint64_t generation;
    uint32_t catalog_crc; /* the catalog's last four bytes */
};

/* What the manifest and the commands' reports say of a catalog. */
struct json_value *backup_manifest_json(const struct catalog *catalog);
/* From `mem`, the caller's to free. */
char *backup_manifest_encode(struct mem *mem, const struct catalog *catalog, uint32_t catalog_crc);
/* CORRUPT; VERSION: a later version wrote it. */
MUST_USE enum status backup_manifest_decode(struct bytes text, struct backup_manifest *out);
