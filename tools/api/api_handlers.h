/* The routes that do more than to run one operation. Each int is an enum admin_code. */
#pragma once

#include "tools/api/api_access.h"
#include "tools/api/api_view.h"

/* api_messages.c */
int api_messages_send(struct api_call *call);
int api_messages_search(struct api_call *call);
int api_messages_tail(struct api_call *call);
int api_messages_dead(struct api_call *call);
int api_messages_resend(struct api_call *call);
int api_messages_handle(struct api_call *call);
int api_messages_show(struct api_call *call);
int api_messages_story(struct api_call *call);
int api_messages_body(struct api_call *call);
int api_messages_recall(struct api_call *call);
int api_messages_transactions(struct api_call *call);
int api_messages_resolve(struct api_call *call);

/* api_mirror.c */
int api_mirror_status(struct api_call *call);

/* api_settings.c */
int api_settings_update(struct api_call *call);
int api_settings_update_instance(struct api_call *call);

/* api_users.c */
int api_users_create(struct api_call *call);
int api_users_change(struct api_call *call);
int api_users_update(struct api_call *call);
int api_users_grant(struct api_call *call);

/* api_reports.c */
int api_reports_overview(struct api_call *call);
int api_reports_nodes(struct api_call *call);
int api_reports_bills(struct api_call *call);
