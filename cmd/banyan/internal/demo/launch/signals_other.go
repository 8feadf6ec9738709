// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package launch

import "context"

func handleTerminalSignals(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}
