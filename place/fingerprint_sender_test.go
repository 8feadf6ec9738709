// SPDX-License-Identifier: Apache-2.0

package place

import "testing"

// Stored details have these forms.
func TestSenderInStoredDetails(t *testing.T) {
	const (
		ann, bob, renewed = "request of ann 1", "request of bob 1", "request of ann 2"
		withoutSender     = "\x10" + ann + "\x00\x00"
		withSender        = withoutSender + "\x00\x00\x00\x10sender ann......"
		withUser          = withoutSender + "\x00\x00\x00\x11usender ann......"
	)
	for _, c := range []struct {
		stored string
		repeat detail
		want   bool
	}{
		{withoutSender, detail{request: ann, sender: "sender ann......"}, true},
		{withoutSender, detail{request: bob, sender: "sender bob......"}, false},
		{withoutSender, detail{request: renewed, sender: "usender ann......"}, true},
		{withSender, detail{sender: "sender ann......"}, true},
		{withSender, detail{sender: "sender bob......"}, false},
		{withUser, detail{request: renewed}, true},
		{withUser, detail{request: renewed, sender: "usender ann......"}, true},
		{withUser, detail{request: renewed, sender: "uother body......"}, false},
	} {
		if got := (fingerprint{"digest", c.repeat.encode()}).matches(fingerprint{"digest", c.stored}); got != c.want {
			t.Errorf("%+v matches %q: got %t", c.repeat, c.stored, got)
		}
	}
}
