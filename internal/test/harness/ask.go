// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"context"

	"github.com/banyan-go/banyan"
)

// Ask is gen_server:call(Pid, Term).
func Ask(ctx context.Context, to banyan.PID, term any) (any, error) { //lint:any terms
	ref, err := banyan.RefOf[banyan.Foreign](banyan.NodeOf(ctx), to)
	if err != nil {
		return nil, err
	}
	return banyan.Call(ctx, ref, banyan.Ask[any]{Term: term}) //lint:any a term
}
