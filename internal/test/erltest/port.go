// SPDX-License-Identifier: Apache-2.0

package erltest

import (
	"testing"

	"github.com/banyan-go/banyan/internal/freeport"
)

// FreePort finds a TCP port of loopback that nobody uses. Until the test ends no other caller gets it.
func FreePort(t testing.TB) int {
	t.Helper()
	port, lock, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lock.Close() })
	return port
}
