// SPDX-License-Identifier: Apache-2.0

package errclass_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/errclass"
)

type (
	textError   string
	otherError  string
	numberError int
	emptyError  struct{}
)

func (e textError) Error() string  { return string(e) }
func (e otherError) Error() string { return string(e) }
func (numberError) Error() string  { return "failed" }
func (emptyError) Error() string   { return "failed" }

var (
	errMissing = errors.New("missing")
	errNoUser  = fmt.Errorf("user: %w", errMissing)
)

func arrived(err error) error {
	remote := &banyan.RemoteError{Text: err.Error()}
	errclass.Set(remote, errclass.WithLeaves(nil, err))
	return remote
}

func TestWrappedAndConstantSentinelsMatchAsTheyDoLocally(t *testing.T) {
	sentinels := []error{errMissing, errNoUser, fmt.Errorf("superuser: %w", errMissing), fmt.Errorf("admin: %w", errNoUser),
		errors.New("user: missing"), fmt.Errorf("%w, %w", errNoUser, emptyError{}), errors.New("failed"),
		textError("failed"), textError("gone"), otherError("failed"), numberError(1), numberError(2), emptyError{}}
	for _, sentinel := range sentinels {
		for _, err := range []error{sentinel, errors.Join(errors.New("other"), fmt.Errorf("load: %w", sentinel))} {
			once := arrived(err)
			twice := arrived(fmt.Errorf("forwarded: %w", once))
			for _, target := range sentinels {
				if want := errors.Is(err, target); errors.Is(once, target) != want || errors.Is(twice, target) != want {
					t.Errorf("errors.Is(%q, %T(%[2]q)) is %v only on its own node", err, target, want)
				}
			}
		}
	}
}

func TestErrorsThatBanyanActsOnHaveNoDigest(t *testing.T) {
	for _, err := range []error{syscall.ENOSPC, fmt.Errorf("starting: %w", banyan.ErrNotDelivered)} {
		if errors.Is(arrived(err), err) {
			t.Errorf("%q of another node matches", err)
		}
	}
}

func TestStoredDigests(t *testing.T) {
	class := errclass.WithLeaves(nil, errors.Join(errNoUser, textError("gone")))
	sample, err := os.ReadFile("testdata/digests.hex")
	if got := hex.EncodeToString(class); err != nil || got != strings.TrimSpace(string(sample)) {
		t.Errorf("the stored form differs from the sample (%v). It is now %s", err, got)
	}
}
