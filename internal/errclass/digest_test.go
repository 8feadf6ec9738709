// SPDX-License-Identifier: Apache-2.0

package errclass_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/errno"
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

func TestBanyanDoesNotActOnErrorsOfAnotherNode(t *testing.T) {
	if errno.Is(arrived(syscall.ECONNREFUSED), syscall.ECONNREFUSED) {
		t.Error("a connection that another node was refused counts as one of this node")
	}
	if errors.Is(arrived(fmt.Errorf("starting: %w", banyan.ErrNotDelivered)), banyan.ErrNotDelivered) {
		t.Error("a leaf says that a call was not delivered")
	}
}

// tracedError has what differs between two processes that declare the same sentinel.
type tracedError struct {
	Code    int
	At      time.Time
	Caller  uintptr
	Details map[string]int
	Owner   *int
	Next    *tracedError
}

func (e *tracedError) Error() string {
	text := fmt.Sprintf("failed in %p:", e.Owner)
	for key, value := range e.Details {
		text += fmt.Sprintf(" %s=%d", key, value)
	}
	return text
}

func TestDigestIsTheSameInEachProcess(t *testing.T) {
	declare := func(code, process int) error {
		e := &tracedError{Code: code, At: time.Unix(int64(process), 0), Caller: uintptr(process), Owner: new(int),
			Details: map[string]int{"a": 1, "b": 2, "c": 3, "d": 4}}
		e.Next = e
		return e
	}
	for process := range 20 {
		if err := arrived(declare(1, 0)); !errors.Is(err, declare(1, process)) || errors.Is(err, declare(2, process)) {
			t.Fatalf("%v does not match just its own declaration in process %d", err, process)
		}
	}
}

type countingError struct {
	mu     sync.Mutex
	count  int
	byName map[int]int
}

func (*countingError) Error() string { return "failed" }

func TestSentinelMayChangeUnderItsLock(t *testing.T) {
	sentinel := &countingError{byName: map[int]int{}}
	before := arrived(sentinel)
	var changes sync.WaitGroup
	changes.Go(func() {
		for i := range 1000 {
			sentinel.mu.Lock()
			sentinel.count++
			sentinel.byName[i]++
			sentinel.mu.Unlock()
		}
	})
	during := arrived(sentinel)
	changes.Wait()
	if !errors.Is(before, sentinel) || !errors.Is(during, sentinel) {
		t.Error("the sentinel does not match after it has changed")
	}
}

type (
	panickingError struct{ Code int }
	quietError     struct{ cause error }
)

func (*panickingError) Error() string { panic("no text") }
func (*quietError) Error() string     { return "failed" }
func (e *quietError) Unwrap() error   { return e.cause }

func TestFaultyErrorsHaveNoEffectOnOthers(t *testing.T) {
	sentinel := &panickingError{1}
	err := arrived(&quietError{sentinel})
	if !errors.Is(err, sentinel) {
		t.Error("an error without a text does not match")
	}
	endless := &quietError{}
	endless.cause = endless
	for _, other := range []error{&panickingError{2}, (*panickingError)(nil), (*quietError)(nil), endless} {
		if errors.Is(err, other) || errors.Is(arrived(&quietError{other}), sentinel) {
			t.Errorf("a %T matches", other)
		}
	}
}

func TestStoredDigestsOfStructs(t *testing.T) {
	err := &fs.PathError{Op: "open", Path: "a", Err: syscall.EISDIR}
	class := errclass.WithLeaves(nil, fmt.Errorf("%w: %w", &tracedError{Code: 7}, errors.Join(err, io.EOF)))
	sample, readErr := os.ReadFile("testdata/structs.hex")
	if got := hex.EncodeToString(class); readErr != nil || got != strings.TrimSpace(string(sample)) {
		t.Errorf("the stored form differs from the sample (%v). It is now %s", readErr, got)
	}
}

func TestStoredDigests(t *testing.T) {
	class := errclass.WithLeaves(nil, errors.Join(errNoUser, textError("gone")))
	class = class[:len(class)-10] // the sample lacks the last leaf, the digest of the joined error
	sample, err := os.ReadFile("testdata/digests.hex")
	if got := hex.EncodeToString(class); err != nil || got != strings.TrimSpace(string(sample)) {
		t.Errorf("the stored form differs from the sample (%v). It is now %s", err, got)
	}
}
