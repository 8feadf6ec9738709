// SPDX-License-Identifier: Apache-2.0

package errclass

import (
	"errors"
	"fmt"
	"testing"

	"github.com/banyan-go/banyan"
)

func TestClassBelongsToOneError(t *testing.T) {
	for _, pair := range [][2]error{
		{&banyan.RemoteError{Text: "declined"}, &banyan.RemoteError{Text: "declined"}},
		{&banyan.TermError{Term: "busy"}, &banyan.TermError{Term: "busy"}},
	} {
		Set(pair[0], []byte("temporary"))
		if class, remote := Get(pair[0]); class != "temporary" || !remote {
			t.Errorf("the received %T has class %q, remote %v", pair[0], class, remote)
		}
		if class, remote := Get(pair[1]); class != "" || !remote {
			t.Errorf("another %T with its text has class %q, remote %v", pair[1], class, remote)
		}
	}
}

func TestLocalErrorsTakeNoClass(t *testing.T) {
	wrapped := fmt.Errorf("pay: %w", &banyan.RemoteError{Text: "declined"})
	for _, err := range []error{nil, errors.New("declined"), wrapped, (*banyan.RemoteError)(nil)} {
		Set(err, []byte("temporary"))
		if class, remote := Get(err); class != "" || remote {
			t.Errorf("%T has class %q, remote %v", err, class, remote)
		}
	}
}
