// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"testing"
	"unsafe"
)

type wrapper struct{ Name string }

func (w wrapper) WrappedName() string              { return w.Name }
func (wrapper) Cast(*struct{}, *Self) error        { return nil }
func (wrapper) Call(*struct{}, *Self) (int, error) { return 0, nil }

func TestWrappersWaitWithTheirOwnMessageType(t *testing.T) {
	for kind, envelopeOf := range map[string]func(name string) envelope{
		"cast": func(name string) envelope {
			return envelope{rec: castRecord[*struct{}, wrapper](), ptr: unsafe.Pointer(&wrapper{name})}
		},
		"call": func(name string) envelope {
			c := &call{rec: callRecord[*struct{}, int, wrapper]()}
			c.query.ptr = unsafe.Pointer(&wrapper{name})
			return callEnvelope(c, 0, 0)
		},
	} {
		render, again, ping := envelopeOf("render"), envelopeOf("render"), envelopeOf("ping")
		if render.wrappedKey() != again.wrappedKey() || render.wrappedKey() == ping.wrappedKey() {
			t.Errorf("%s: the keys are %d, %d and %d", kind, render.wrappedKey(), again.wrappedKey(), ping.wrappedKey())
		}
		if got := render.queuedType(); got != "banyan.wrapper render" {
			t.Errorf("%s: the mailbox shows %q", kind, got)
		}
	}
}
