// SPDX-License-Identifier: Apache-2.0

// Soaktest runs a program of package workload on PostgreSQL.
package main

import (
	"github.com/banyan-go/banyan/contrib/postgres"
	"github.com/banyan-go/banyan/internal/test/soak/workload"
)

func main() { workload.Serve(postgres.Backend()) }
