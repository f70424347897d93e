/* Opens the newest restore point of a bucket (net/proto/point.h) as a backup. It only reads. A
 * point is skipped, with a note, if its manifest is damaged. So is one that lacks objects, if an
 * older point is complete. */
#pragma once

#include "tools/backup/backup_dir.h"
#include "tools/backup/bucket_piece.h"

struct backup_bucket {
    struct backup_dir dir;  /* out: what a survey and a restore take */
    uint32_t skipped_count; /* out: newer points that cannot be used */

    /* private */
    struct backup_source source;
    struct bucket_reader reader;
    struct point_manifest manifest;
    struct bucket_piece *pieces;
    uint32_t lacking_count; /* of pieces whose objects are missing, and have not expired */
};

/* Returns an enum admin_code. With `accepts_loss`, missing objects do not make it prefer an older
 * point. The settings are borrowed. Close the bucket after a failure too. */
int backup_bucket_open(struct backup_bucket *bucket, struct admin *admin,
    const struct bucket_settings *settings, bool accepts_loss);
void backup_bucket_close(struct backup_bucket *bucket);
