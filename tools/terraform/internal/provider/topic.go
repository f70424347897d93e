package provider

// This file defines the resource tidemq_topic.

import "tidemq.internal/terraform/internal/api"

var topicAttributes = attributes{
	idAttribute, instanceAttribute, nameAttribute, forceAttribute,
	{name: "type", parameter: "type", form: word("normal", "fifo", "delay", "transaction", "priority", "lite", "mixed"),
		omitted: takesDefault, preset: "normal", replaces: true,
		description: "The message type: normal, fifo, delay, transaction, priority, lite or mixed. A change replaces the topic."},
	{name: "queues", parameter: "queues", form: count, accepts: hasGrown,
		description: "The minimum number of queues."},
	{name: "growth", parameter: "growth", form: word("default", "auto", "fixed", "never"),
		description: "Whether load adds queues: default, auto, fixed or never."},
	{name: "permission", parameter: "permission", form: word("read", "write", "read-write"), omitted: takesDefault, preset: "read-write",
		description: "What clients may do: read, write or read-write."},
	{name: "max_send_tps", parameter: "maxSendTps", form: whole, omitted: takesDefault, preset: "0",
		description: "The limit on sends, or 0 for none."},
	{name: "retention", parameter: "retention", form: duration, omitted: takesDefault, preset: "0", limitsAge: true,
		description: "How long messages are kept, or 0 for the instance's retention."},
	{name: "lite_ttl", parameter: "liteTtl", form: duration, omitted: takesDefault, preset: "0", limitsAge: true,
		description: "The time without a new message after which a lite topic expires, or 0 for never."},
}

var topicKind = kind{
	name:        "topic",
	description: "A topic of an instance.",
	attributes:  topicAttributes,
	remote:      collection{noun: "topic", attributes: topicAttributes, query: api.Object{"settings": true}, amend: keepGrowth},
}

// keepGrowth repeats the growth, because otherwise new queues would change it from default to fixed.
func keepGrowth(parameters api.Object, planned record) {
	if parameters["queues"] != nil && planned["growth"] == "default" {
		parameters["growth"] = "default"
	}
}
