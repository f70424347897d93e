/* A node's gauges as bytes. */
#include <criterion/criterion.h>

#include "net/proto/probe.h"

Test(probe, gauges_are_found_by_name_and_labels)
{
    uint8_t bytes[128];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct probe probe;

    writer_u64_le(&out, 77);
    probe_gauge_encode(&out, "ends", "certificate=\"ca\"", 5);
    probe_gauge_encode(&out, "ends", NULL, 6);
    cr_assert_eq(probe_decode(writer_slice(&out), &probe), STATUS_OK);
    cr_assert_eq(probe.wall_ms, 77);
    cr_assert_eq(probe_gauge(&probe, "ends", "certificate=\"ca\"", 0), 5);
    cr_assert_eq(probe_gauge(&probe, "ends", "", 0), 6);
    cr_assert_eq(probe_gauge(&probe, "end", "", 9), 9);
    cr_assert_eq(probe_decode(bytes_make(bytes, out.used_bytes - 1), &probe), STATUS_INVALID);
    cr_assert_eq(probe_decode(bytes_make(bytes, 7), &probe), STATUS_INVALID);
}
