package provider

// This file defines what a kind of object has to supply.

import (
	"context"
	"errors"

	"github.com/hashicorp/terraform-plugin-framework/attr"

	"tidemq.internal/terraform/internal/api"
)

// A record has an object's attributes as canonical texts. Null and unknown attributes are missing.
type record map[string]string

// values has an object's attributes as Terraform holds them, in the user's spelling.
type values map[string]attr.Value

var (
	errGone   = errors.New("it does not exist")
	errExists = errors.New("it already exists")
)

// A remote makes the API calls for one kind. The records that it returns have the attribute id.
type remote interface {
	// identify returns the attributes with which read finds the object of an id.
	identify(id string) (record, error)
	// read returns the object as the cluster has it, or errGone.
	read(ctx context.Context, client *api.Client, prior record) (record, error)
	// create returns the new object, or errExists.
	create(ctx context.Context, client *api.Client, planned record) (record, error)
	// update returns at least the attributes that are missing in planned.
	update(ctx context.Context, client *api.Client, prior, planned record) (record, error)
	// remove deletes the object, or returns errGone.
	remove(ctx context.Context, client *api.Client, prior record) error
}

// A kind describes one type of resource.
type kind struct {
	name        string
	description string
	attributes  attributes
	remote      remote

	// check refuses a combination of attributes. It is optional, and gets only a fully known configuration.
	check func(wanted record) error
	// adjust changes the plan of an update. It is optional.
	adjust func(config, prior, planned values)
}

var kinds = []kind{instanceKind, topicKind, groupKind, userKind, ruleKind}
