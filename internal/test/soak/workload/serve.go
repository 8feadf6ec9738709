// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"log"
	"os"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/soak"
	"github.com/banyan-go/banyan/service"
)

// ProgramVariable selects the program of Serve.
const ProgramVariable = "SOAK_PROGRAM"

// Serve runs a node until it is stopped.
func Serve(store service.Option) {
	switch name := os.Getenv(ProgramVariable); name {
	case "orders":
		service.Main(name, store, wallets, payment, checkout, service.HTTP(orderRoutes))
	case "billing":
		service.Main(name, store, accounts, ledgers, charges, fees, shipment, insurance, sink, service.HTTP(billingRoutes))
	case "counters":
		service.Main(name, store, CounterKind, service.HTTP(CounterRoutes))
	case "calls":
		if err := serveCalls(); err != nil {
			log.Fatal(err)
		}
	default:
		log.Fatalf("invalid %s %q", ProgramVariable, name)
	}
}

// served completes the setup for a program of Serve.
func served(program string, s soak.Setup) soak.Setup {
	s.Env = []string{ProgramVariable + "=" + program}
	s.Build = []string{"./internal/test/soak/node"}
	if s.Kinds != nil {
		s.BuildSQL = []string{"./internal/soaktest"}
	}
	return s
}

func zero[T any](context.Context, *banyan.Self) (*T, error) { return new(T), nil }
