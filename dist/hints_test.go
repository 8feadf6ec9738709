// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/transport"
)

type freeForm struct{ V any }

func init() { banyan.RegisterType[freeForm]() }

func TestOnlyBanyanPeersGetHints(t *testing.T) {
	sent, generic := freeForm{[]any{"a", true}}, freeForm{etf.List{[]byte("a"), etf.Atom("true")}}
	for greeted, want := range map[bool]any{false: generic, true: sent} {
		synctest.Test(t, func(t *testing.T) {
			_, _, a, b, ab, ba := connected(t, newMemory(), noPoll)
			if greeted {
				ab.(transport.Friend).Agreed(protocol.Version)
				ba.(transport.Friend).Agreed(protocol.Version)
			}
			if err := ab.Send(text(a.pid(5), b.pid(5), sent)); err != nil {
				t.Fatal(err)
			}
			if got := b.next(t, "signal").signal.Body.Value; !reflect.DeepEqual(got, want) {
				t.Errorf("greeted %v: want %#v, got %#v", greeted, want, got)
			}
		})
	}
}
