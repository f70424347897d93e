/* See upload.h. */
#include "net/proto/upload.h"

#include "base/text.h"

void upload_object_text(
    const struct upload *upload, uint32_t object, char out[UPLOAD_OBJECT_TEXT_BYTES])
{
    unsigned long long id = upload->id;

    object &= ~UPLOAD_OBJECT_CAUSE;
    if (object >= UPLOAD_OBJECT_DATA)
        (void)text_format(
            out, UPLOAD_OBJECT_TEXT_BYTES, "*-%016llx/data-%012x", id, object - UPLOAD_OBJECT_DATA);
    else
        (void)text_format(out, UPLOAD_OBJECT_TEXT_BYTES, "*-%016llx/%s", id,
            object == UPLOAD_OBJECT_INDEX ? "index" : "*");
}

const char *upload_object_cause(uint32_t object)
{
    static const char *const causes[] = { "corrupt", "missing", "unreadable", "archived" };

    return object == 0 ? "damaged" : causes[(object & UPLOAD_OBJECT_CAUSE) / UPLOAD_OBJECT_MISSING];
}
