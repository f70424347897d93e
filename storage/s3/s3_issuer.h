/* Gets temporary credentials from a profile's source: its credential_process, or an STS server in
 * exchange for a web identity token. Neither the token nor any output reaches a log. */
#pragma once

#include "base/env_command.h"
#include "base/env_http.h"
#include "storage/s3/s3_credentials.h"

#define S3_ISSUER_TIMEOUT_MS 15000u
#define S3_ISSUER_WORDS_MAX  64u

enum s3_issuer_state { S3_ISSUER_IDLE, S3_ISSUER_READING, S3_ISSUER_RUNNING, S3_ISSUER_ASKING };

struct s3_issuer {
    struct env *env;                        /* in, borrowed */
    struct s3_source source;                /* in */
    void (*done)(struct s3_issuer *issuer); /* in: never called inside the start */
    char problem[160];                      /* out: empty after a success */
    struct s3_credentials credentials;      /* out: the caller wipes them */
    enum s3_issuer_state state;             /* out */
    uint64_t expiry_ms;                     /* out: wall time; 0: they do not expire */

    /* private */
    bool is_cancelled;
    struct env_timer timer;
    uint8_t *buffer; /* the output, or the token and the form */
    size_t token_bytes;
    char line[S3_SOURCE_BYTES];
    char *words[S3_ISSUER_WORDS_MAX + 1];
    struct env_req req;
    struct env_file *file;
    struct env_command_request command;
    struct env_http_request http;
};

void s3_issuer_start(struct s3_issuer *issuer);
/* Makes `done` come soon. It does nothing if the issuer is idle. */
void s3_issuer_cancel(struct s3_issuer *issuer);

/* Parses a time such as 2027-01-05T10:00:00.5+01:00. Returns 0 if it is invalid. */
uint64_t s3_issuer_parse_time(const char *text);
/* Splits `line` in place as a shell would, but expands nothing. Returns false unless that gives a
 * command. */
bool s3_issuer_split(char *line, char *words[S3_ISSUER_WORDS_MAX + 1]);
