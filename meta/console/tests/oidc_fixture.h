/* A key of an issuer, and a token that it has signed with ES256. The token's claims are
 * {"iss":"I","aud":"A","sub":"S","exp":2000,"nbf":1000}. */
#pragma once

#define OIDC_FIXTURE_POINT                                                                         \
    "\"crv\":\"P-256\",\"x\":\"tgD1L0EhAD4wpfGMGCKmvjfXOmtSsJ0orUaLDTV9U0Y\","                     \
    "\"y\":\"iVDxu89hbNn0DEDLK0tjI_doadjjJHg0WJglkL9GLcY\""
#define OIDC_FIXTURE_KEY "{\"kty\":\"EC\",\"kid\":\"k1\"," OIDC_FIXTURE_POINT "}"
#define OIDC_FIXTURE_TOKEN                                                                         \
    "eyJhbGciOiJFUzI1NiIsImtpZCI6ImsxIn0."                                                         \
    "eyJpc3MiOiJJIiwiYXVkIjoiQSIsInN1YiI6IlMiLCJleHAiOjIwMDAsIm5iZiI6MTAwMH0."                     \
    "FZ6Vo0pdEuyLIwFlrlVPEr6Qk6bpmJz-3g9p8LSoWgOt2EI3xeq2tmvFYVDisDFa5CzZtUJlk560ibOFv66FcA"
#define OIDC_FIXTURE_WALL_MS 1500000u
