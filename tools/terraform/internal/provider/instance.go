package provider

// This file defines the resource tidemq_instance.

import (
	"errors"

	"github.com/hashicorp/terraform-plugin-framework/types"

	"tidemq.internal/terraform/internal/api"
	"tidemq.internal/terraform/internal/canonical"
)

var instanceAttributes = attributes{
	idAttribute, nameAttribute, forceAttribute,
	{name: "mode", parameter: "mode", form: word("unlimited", "cumulative", "reserved", "dedicated"), omitted: takesDefault, preset: "unlimited",
		description: "The quota mode: unlimited, cumulative, reserved or dedicated."},
	{name: "reserved", parameter: "reserved", form: whole, omitted: takesDefault, preset: "0",
		description: "The reserved TPS, for the modes reserved and dedicated."},
	{name: "policy", parameter: "policy", form: word("instant", "standard"), omitted: takesDefault, preset: "instant",
		description: "The scaling speed: instant or standard."},
	{name: "ratio", parameter: "ratio", form: decimal, omitted: takesDefault, preset: "0.5",
		description: "The fraction of the threshold for sends, from 0.05 to 0.95."},
	{name: "max_tps", parameter: "maxTps", form: whole, omitted: takesDefault, preset: "0",
		description: "The upper bound on the threshold, or 0 for none."},
	{name: "shards", parameter: "shards", form: count, accepts: hasGrown,
		description: "The minimum number of shards."},
	{name: "replicas", parameter: "replicas", form: count, replaces: true,
		description: "The number of copies of the data. A change replaces the instance."},
	{name: "route", parameter: "route", form: word("direct", "access-point"), omitted: takesDefault, preset: "direct",
		description: "Where clients connect: direct or access-point."},
	{name: "retention", parameter: "retention", form: duration, limitsAge: true,
		description: "How long messages are kept."},
	{name: "max_storage", parameter: "maxStorage", form: size, omitted: takesDefault, preset: "0",
		description: "The storage limit, or 0 for the cluster's default."},
	{name: "max_delay", parameter: "maxDelay", form: duration, omitted: takesDefault, preset: "40d",
		description: "The longest delay of a DELAY message."},
	{name: "broker_name", parameter: "brokerName", form: text,
		description: "The broker name that classic clients see."},
	{name: "spare_broker", parameter: "spareBroker", form: boolean,
		description: "Lets classic producers retry at a second broker."},
	{name: "delay_levels", parameter: "delayLevels", form: form{valueType: types.StringType, canonical: canonical.DelayLevels},
		description: "The delays of the classic levels, such as 1s,30s,5m."},
	{name: "max_pull_messages", parameter: "maxPullMessages", form: count, omitted: takesDefault, preset: "32",
		description: "The most messages that a classic pull returns."},
	{name: "auto_create_topics", parameter: "autoCreateTopics", form: boolean, omitted: takesDefault, preset: "false",
		description: "Lets a classic client's send create a missing topic."},
	{name: "auto_queues", parameter: "autoQueues", form: boolean, omitted: takesDefault, preset: "false",
		description: "Lets topics get more queues under load, also for classic producers."},
	{name: "open_routes", parameter: "openRoutes", form: boolean, omitted: takesDefault, preset: "false",
		description: "Answers classic route queries without credentials."},
}

var instanceKind = kind{
	name:        "instance",
	description: "A tenant, with its own topics, groups, users and quota.",
	attributes:  instanceAttributes,
	remote:      collection{noun: "instance", attributes: instanceAttributes, amend: omitEndedReservation},
	check:       checkReservation,
}

func checkReservation(wanted record) error {
	needsOne := wanted["mode"] == "reserved" || wanted["mode"] == "dedicated"
	if hasOne := wanted["reserved"] != "" && wanted["reserved"] != "0"; hasOne != needsOne {
		return errors.New("the modes reserved and dedicated need the attribute reserved, and the other modes do not allow it")
	}
	return nil
}

// omitEndedReservation is needed because the API refuses a reservation of 0. The new mode ends the reservation.
func omitEndedReservation(parameters api.Object, planned record) {
	if planned["reserved"] == "0" {
		delete(parameters, "reserved")
	}
}
