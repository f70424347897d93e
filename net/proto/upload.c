/* See upload.h. */
#include "net/proto/upload.h"

#include "base/text.h"

void upload_object_text(
    const struct upload *upload, uint32_t object, char out[UPLOAD_OBJECT_TEXT_BYTES])
{
    unsigned long long id = upload->id;

    if (object >= UPLOAD_OBJECT_DATA)
        (void)text_format(
            out, UPLOAD_OBJECT_TEXT_BYTES, "*-%016llx/data-%012x", id, object - UPLOAD_OBJECT_DATA);
    else
        (void)text_format(out, UPLOAD_OBJECT_TEXT_BYTES, "*-%016llx/%s", id,
            object == UPLOAD_OBJECT_INDEX ? "index" : "*");
}
