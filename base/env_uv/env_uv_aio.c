/* Reads many ranges of a direct file at once, with Linux's asynchronous I/O. The disk works on all
 * of them in parallel, and the calling thread sleeps once instead of once for each range.
 *
 * This is only a shortcut. If the kernel refuses it, or a range fails or is short, the caller reads
 * the ranges one by one, and reports their errors. */
#include <errno.h>
#include <linux/aio_abi.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/env_uv/env_uv_private.h"

#define RANGES_MAX 64u

static_assert(sizeof(aio_context_t) == sizeof(unsigned long), "see struct env_uv_aio");

/* Returns NULL if other threads use all contexts. */
static struct env_uv_aio *context_take(struct env_uv *uv)
{
    for (uint32_t i = 0; i < ARRAY_COUNT(uv->aio); i++) {
        if (!__atomic_test_and_set(&uv->aio[i].is_taken, __ATOMIC_ACQUIRE))
            return &uv->aio[i];
    }
    return NULL;
}

/* The kernel first waits for the reads that are in flight. */
static void context_destroy(struct env_uv_aio *aio)
{
    if (aio->context != 0)
        (void)syscall(SYS_io_destroy, aio->context);
    aio->context = 0;
}

/* Waits until the kernel no longer writes to the buffer. Returns true if all reads are complete. */
static bool wait_for(struct env_uv_aio *aio, long count)
{
    struct io_event events[RANGES_MAX];
    bool is_complete = true;

    while (count > 0) {
        long ended = syscall(SYS_io_getevents, aio->context, count, count, events, NULL);

        if (ended < 0 && errno == EINTR)
            continue;
        if (ended < 0) {
            context_destroy(aio);
            return false;
        }
        for (long i = 0; i < ended; i++)
            is_complete &= (uint64_t)events[i].res == events[i].data;
        count -= ended;
    }
    return is_complete;
}

static bool read_all(struct env_uv_aio *aio, struct iocb **reads, long count)
{
    if (aio->context == 0 && !aio->is_refused)
        aio->is_refused = syscall(SYS_io_setup, RANGES_MAX, &aio->context) != 0;
    if (aio->is_refused)
        return false;
    long submitted = syscall(SYS_io_submit, aio->context, count, reads);
    return wait_for(aio, submitted) && submitted == count;
}

uint64_t env_uv_aio_read(struct env_uv *uv, int descriptor, void *buffer,
    const struct env_range *ranges, uint32_t range_count)
{
    struct iocb reads[RANGES_MAX], *list[RANGES_MAX];
    struct env_uv_aio *aio = range_count > 1 && range_count <= RANGES_MAX ? context_take(uv) : NULL;
    uint64_t size_bytes = 0;

    if (aio == NULL)
        return 0;
    for (uint32_t i = 0; i < range_count; i++) {
        reads[i] = (struct iocb){ .aio_data = ranges[i].size_bytes,
            .aio_lio_opcode = IOCB_CMD_PREAD,
            .aio_fildes = (uint32_t)descriptor,
            .aio_buf = (uintptr_t)buffer + size_bytes,
            .aio_nbytes = ranges[i].size_bytes,
            .aio_offset = (int64_t)ranges[i].position };
        list[i] = &reads[i];
        size_bytes += ranges[i].size_bytes;
    }
    bool is_complete = read_all(aio, list, range_count);
    __atomic_clear(&aio->is_taken, __ATOMIC_RELEASE);
    return is_complete ? size_bytes : 0;
}

void env_uv_aio_deinit(struct env_uv *uv)
{
    for (uint32_t i = 0; i < ARRAY_COUNT(uv->aio); i++) {
        ASSERT(!uv->aio[i].is_taken);
        context_destroy(&uv->aio[i]);
    }
}
