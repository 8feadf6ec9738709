// SPDX-License-Identifier: Apache-2.0

//go:build unix

package launch

import (
	"context"
	"os/signal"
	"syscall"
)

// handleTerminalSignals returns a context that is canceled when the terminal closes. It also ignores two signals for
// the rest of the program.
func handleTerminalSignals(ctx context.Context) (context.Context, context.CancelFunc) {
	signal.Ignore(syscall.SIGTTIN) // in the background, reading a command would pause all nodes
	signal.Ignore(syscall.SIGPIPE) // a closed output would exit without removing the nodes' data

	if signal.Ignored(syscall.SIGHUP) { // by nohup
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}
