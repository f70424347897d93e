package provider

// This file plans a change, and says in the plan which messages the change would remove.

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"tidemq.internal/terraform/internal/api"
	"tidemq.internal/terraform/internal/canonical"
)

const previewTimeout = 30 * time.Second

func (m *managed) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	prior := load(ctx, req.State, &resp.Diagnostics)
	before := m.attributes.record(prior)
	if req.Plan.Raw.IsNull() {
		m.previewRemoval(ctx, before, &resp.Diagnostics)
		return
	}
	config := load(ctx, req.Config, &resp.Diagnostics)
	planned := m.attributes.plan(config, prior)
	if !req.State.Raw.IsNull() {
		if m.adjust != nil {
			m.adjust(config, prior, planned)
		}
		for _, a := range m.attributes {
			if a.replaces && !planned[a.name].Equal(prior[a.name]) {
				resp.RequiresReplace.Append(path.Root(a.name))
			}
		}
		after := m.attributes.record(planned)
		if len(resp.RequiresReplace) == 0 {
			m.warnOfShorterLimits(before, after, &resp.Diagnostics)
		} else {
			// A configuration that withdraws force_destroy is protected at once.
			if after[forceAttribute.name] == "false" {
				before[forceAttribute.name] = "false"
			}
			m.previewRemoval(ctx, before, &resp.Diagnostics)
		}
	}
	store(ctx, &resp.Plan, planned, &resp.Diagnostics)
}

// plan returns the values after the change. The state's value stays wherever it satisfies the
// configuration, so that another spelling is no change. For a new object, prior is empty.
func (list attributes) plan(config, prior values) values {
	planned := values{}
	for _, a := range list {
		switch {
		case !config[a.name].IsNull() || a.omitted == staysNull:
			planned[a.name] = config[a.name]
		case a.omitted == takesDefault:
			planned[a.name] = a.form.value(a.preset)
		case len(prior) > 0:
			planned[a.name] = prior[a.name]
		default:
			planned[a.name] = a.form.unknown()
		}
	}
	wanted, known := list.record(planned), list.record(prior)
	for _, a := range list {
		if a.isSatisfied(wanted, known) {
			planned[a.name] = prior[a.name]
		}
	}
	return planned
}

func (m *managed) warnOfShorterLimits(before, after record, diagnostics *diag.Diagnostics) {
	for _, a := range m.attributes {
		if !a.limitsAge {
			continue
		}
		beforeMs, _ := canonical.Milliseconds(before[a.name])
		afterMs, _ := canonical.Milliseconds(after[a.name])
		if afterMs != 0 && (beforeMs == 0 || afterMs < beforeMs) {
			diagnostics.AddAttributeWarning(path.Root(a.name), "A shorter "+a.name+" removes messages",
				fmt.Sprintf("The %s of %s %s shrinks to %s, which removes older messages permanently.",
					a.name, m.name, before["id"], after[a.name]))
		}
	}
}

// previewRemoval makes a dry run of a deletion. If the deletion would be refused, the plan fails, because
// otherwise Terraform would delete the users and groups before it reaches the topic that is protected.
// Other failures are ignored: a viewer may plan but not make a dry run, and the deletion itself checks again.
func (m *managed) previewRemoval(ctx context.Context, prior record, diagnostics *diag.Diagnostics) {
	objects, hasMessages := m.remote.(collection) // Users and rules have other remotes.
	if !hasMessages || m.client == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	// With ifEmpty, an incomplete count would be the status 503, which the client retries until the timeout.
	answer, err := objects.call(ctx, m.client, http.MethodDelete, prior, api.Object{"dryRun": true})
	removed, _ := whole.decode(answer, "removes")
	isCounted, isEmpty := answer["removesComplete"] != false, removed == "" || removed == "0"
	subject, isProtected := m.name+" "+prior["id"], objects.isProtected(prior)
	switch {
	case isProtected && api.HasStatus(err, http.StatusConflict):
		diagnostics.AddError("The "+subject+" cannot be deleted", err.Error())
	case isProtected && !isEmpty:
		diagnostics.AddError("The "+subject+" has messages", fmt.Sprintf("Messages counted: %s. %s", removed, forceAdvice))
	case isProtected && !isCounted:
		diagnostics.AddError("The messages of "+subject+" cannot be counted",
			"It is deleted only if it is known to be empty. Run `tidectl cluster health` to find the cause, and try again. "+forceAdvice)
	case !isEmpty:
		diagnostics.AddWarning("Deleting "+subject+" removes messages", fmt.Sprint(answer["warning"]))
	case !isCounted:
		diagnostics.AddWarning("Deleting "+subject+" may remove messages", fmt.Sprint(answer["warning"]))
	}
}
