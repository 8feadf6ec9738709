// SPDX-License-Identifier: Apache-2.0

// Node runs a program of package workload on the embedded database.
package main

import (
	"github.com/banyan-go/banyan/internal/test/soak/workload"
	"github.com/banyan-go/banyan/service"
)

func main() { workload.Serve(service.With()) }
