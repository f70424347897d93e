// Command terraform-provider-tidemq is the provider for Terraform and OpenTofu.
// docs/operating/terraform.md describes its use.
package main

import (
	"context"
	"log"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"

	"tidemq.internal/terraform/internal/provider"
)

func main() {
	options := providerserver.ServeOpts{Address: "tidemq.internal/tidemq/tidemq"}
	if err := providerserver.Serve(context.Background(), provider.New, options); err != nil {
		log.Fatal(err)
	}
}
