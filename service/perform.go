// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/internal/gateway"
)

const maxModuleName = 200

// Perform returns a function for [place.Jobs] that runs each attempt in Elixir, by calling perform/1 of a module:
//
//	var mails = place.Jobs("mail", service.Perform[Mail]("Shop.Mailer"), place.JobTimeout(10*time.Second))
//
// The attempt goes to a connected Elixir node whose client lists the module in its option :workers. Its process is
// killed when the job's context is done. While no node runs the module, jobs wait without using up attempts. See
// docs/elixir.md.
//
// An attempt does not outlive its Go node, so a rolling deploy can kill and repeat a long job on each node in turn. To
// avoid that, set place.Grace to the job's timeout, and the flag -drain to ten seconds more.
//
// Perform panics if the name of the module is empty, or if T cannot be encoded as an Erlang term.
func Perform[T any](module string) func(context.Context, T) error {
	module = strings.TrimPrefix(module, "Elixir.")
	if module == "" || len(module) > maxModuleName {
		panic(fmt.Sprintf("service.Perform(%q): the name of a module has 1 to %d bytes", module, maxModuleName))
	}
	if err := allowAsTerm(reflect.TypeFor[T]()); err != nil {
		panic(fmt.Sprintf("service.Perform(%q) with the argument %v: %v", module, reflect.TypeFor[T](), err))
	}
	worker := etf.Atom("Elixir." + module)
	return func(ctx context.Context, arg T) error {
		args, err := etf.TermOf(arg)
		if err != nil {
			return place.Permanent(fmt.Errorf("the argument cannot be sent to %s: %w", module, err))
		}
		return gateway.Perform(ctx, worker, args)
	}
}
