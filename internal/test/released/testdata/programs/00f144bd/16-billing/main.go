// SPDX-License-Identifier: Apache-2.0

// Chapter 16: a billing service. README.md explains the program and shows how to run it. Start with
// billing/plumbing.go.
package main

import (
	"github.com/banyan-go/banyan/internal/test/released/testdata/programs/00f144bd/16-billing/billing"
	"github.com/banyan-go/banyan/service"
)

func main() { service.Main("billing", billing.Parts...) }
