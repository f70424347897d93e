/* Part of every test binary. Criterion starts libgit2, which makes its diffs, in the process of
 * each test, and Debian's libgit2 then has Mbed TLS parse all certificates of the system: more work
 * than most tests are. Here it finds none. The product's TLS is OpenSSL's and is not touched. */
#include "base/base.h"

__attribute__((visibility("default"))) int mbedtls_x509_crt_parse_file(
    void *chain, const char *path);

int mbedtls_x509_crt_parse_file(UNUSED void *chain, UNUSED const char *path)
{
    return 0;
}
