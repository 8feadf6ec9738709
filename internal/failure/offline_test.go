// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestTextNamesOfflineClients(t *testing.T) {
	names := []string{"socket/a", "socket/two words", "socket/line\nbreak", "socket/x: " + ErrOffline.Error(), "socket/\xff"}
	var errs []error
	var want []Client
	for _, name := range names {
		errs = append(errs, Offline(name))
		want = append(want, ClientNamed(name))
	}
	if got := OfflineClients(fmt.Errorf("send: %w", errors.Join(errs...)).Error()); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := OfflineClients(ErrOffline.Error()); got != nil {
		t.Errorf("an error without a name has %v", got)
	}
}

// Nodes of different versions must agree on the number, and stored errors have this text.
func TestClientFormat(t *testing.T) {
	got := OfflineClients("call (main.Command): not delivered: socket/c1: the client is not connected")
	if want := []Client{-5041817962614981971}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestShortenKeepsClients(t *testing.T) {
	const limit = 1000
	for _, name := range []string{"socket/a", "socket/" + strings.Repeat(" ", 200)} {
		for before := 0; before < 2*limit; before += 7 {
			text := Shorten(fmt.Errorf("%s: %w", strings.Repeat("x", before), Offline(name)).Error(), limit)
			if len(text) > limit || !slices.Contains(OfflineClients(text), ClientNamed(name)) {
				t.Fatalf("after %d bytes: %q", before, text)
			}
		}
	}
}
