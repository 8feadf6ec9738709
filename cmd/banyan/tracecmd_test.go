// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
)

type tracedTill struct{}

type tracedSale struct{ Item string }

func (tracedSale) Call(*tracedTill, *banyan.Self) (bool, error) { return false, errors.New("sold out") }

func TestTrace(t *testing.T) {
	const name = "a@127.0.0.1"
	k := newTestCluster(t, name)
	if _, code, _ := k.run("trace", "till", "--rate", "0", "--node", name); code != 2 {
		t.Errorf("without a limit on the rate: exit code %d", code)
	}
	till, err := banyan.SpawnState(k.nodes[name], &tracedTill{}, banyan.Name("till"))
	if err != nil {
		t.Fatal(err)
	}
	done, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-done:
				return
			default:
				_, _ = banyan.Call(t.Context(), till, tracedSale{"\x1btea"})
			}
		}
	}()
	out, code, err := k.run("trace", "till", "--rate", "2", "--for", "300ms", "--node", name)
	close(done)
	<-stopped
	if code != 0 || !strings.Contains(out, `call "main.tracedSale{Item:\x1btea}"  queued`) || !strings.Contains(out, `error "sold out"`) {
		t.Errorf("exit code %d, %v:\n%s", code, err, out)
	}
}
