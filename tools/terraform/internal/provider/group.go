package provider

// This file defines the resource tidemq_group.

import (
	"github.com/hashicorp/terraform-plugin-framework/types"

	"tidemq.internal/terraform/internal/api"
	"tidemq.internal/terraform/internal/canonical"
)

var groupAttributes = attributes{
	idAttribute, instanceAttribute, nameAttribute,
	{name: "order", parameter: "order", form: word("concurrent", "fifo"), omitted: takesDefault, preset: "concurrent",
		description: "The delivery order: concurrent or fifo."},
	{name: "max_attempts", parameter: "maxAttempts", form: count, omitted: takesDefault, preset: "17",
		description: "The deliveries before a message becomes a dead letter."},
	{name: "retry", parameter: "retry", form: form{valueType: types.StringType, canonical: canonical.Retry}, omitted: takesDefault, preset: "ladder",
		description: "The retry schedule: ladder, exponential, or a delay such as fixed:10s."},
	{name: "max_renew", parameter: "maxRenew", form: duration, omitted: takesDefault, preset: "3h",
		description: "How long the server extends the invisible time of a push delivery."},
	{name: "lite", parameter: "lite", form: word("shared", "exclusive"), omitted: takesDefault, preset: "shared",
		description: "Whether a lite topic may have several subscribers: shared or exclusive."},
	{name: "max_receive_tps", parameter: "maxReceiveTps", form: whole, omitted: takesDefault, preset: "0",
		description: "The limit on receives, or 0 for none."},
}

var groupKind = kind{
	name:        "group",
	description: "A consumer group of an instance.",
	attributes:  groupAttributes,
	remote:      collection{noun: "group", attributes: groupAttributes, query: api.Object{"settings": true}},
}
