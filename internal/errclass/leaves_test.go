// SPDX-License-Identifier: Apache-2.0

package errclass

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/friend"
)

var (
	errFunds  = errors.New("no funds")
	errFirst  = errors.New("first")
	errSecond = errors.New("second")
)

func init() {
	banyan.RegisterError("leaves_first", errFirst)
	banyan.RegisterError("leaves_second", errSecond)
}

// received returns err as another node decodes it.
func received(err error) error {
	remote := &banyan.RemoteError{Text: err.Error()}
	Set(remote, WithLeaves(Of(err), err))
	code, _, _ := banyan.ErrorCode(err)
	coded, _ := banyan.ErrorByCode(code)
	return errors.Join(remote, coded)
}

func TestLeavesMatchAsTheyDoLocally(t *testing.T) {
	ownEOF, ownCanceled := errors.New("EOF"), errors.New("context canceled")
	targets := []error{errFunds, errFirst, errSecond, ownEOF, ownCanceled, io.EOF, context.Canceled, fs.ErrNotExist,
		errors.ErrUnsupported, bufio.ErrTooLong, banyan.ErrLinkFull, banyan.ErrNotDelivered, banyan.ErrKill}
	sent := []error{errFunds, fmt.Errorf("pay: %w", errFunds), fmt.Errorf("pay: %v", errFunds), ownEOF, ownCanceled,
		io.EOF, context.Canceled, &fs.PathError{Err: syscall.ENOENT}, friend.Of[banyan.Node]().Nested(&banyan.OpError{Err: errFunds}),
		errors.Join(errSecond, errFunds, errFirst, ownEOF), fmt.Errorf("scan: %w", bufio.ErrTooLong)}
	for _, target := range targets {
		if !slices.Contains([]error{errFunds, io.EOF, context.Canceled, ownEOF, ownCanceled, bufio.ErrTooLong}, target) {
			sent = append(sent, errors.New(target.Error()))
		}
	}
	for _, err := range sent {
		once := received(err)
		twice := received(fmt.Errorf("forwarded: %w", once))
		for _, target := range targets {
			if want := errors.Is(err, target); errors.Is(once, target) != want || errors.Is(twice, target) != want {
				t.Errorf("errors.Is(%q, %q) is %v only on its own node", err, target, want)
			}
		}
	}
}

func TestLeavesAreBounded(t *testing.T) {
	errs := []error{errors.New(strings.Repeat("x", MaxLeafBytes)), errFunds}
	for i := range 1000 {
		errs = append(errs, fmt.Errorf("item %d", i))
	}
	if leaves := leavesOf(errors.Join(errs...), nil); len(leaves) > MaxLeafBytes || !leaves.match(errFunds) {
		t.Errorf("got %d bytes: %q", len(leaves), leaves)
	}
}

func TestStoredLeaves(t *testing.T) {
	verdict := failure.Verdict{Report: failure.Report{Class: failure.Internal, Text: "text"}}.AsFinal()
	class := WithLeaves(verdict.Encode(), errors.Join(errFirst, errSecond, errFunds, io.EOF))
	class = class[:len(class)-2-digestSize] // the sample lacks the last leaf, the digest of the joined error
	sample, err := os.ReadFile("testdata/leaves.hex")
	if got := hex.EncodeToString(class); err != nil || got != strings.TrimSpace(string(sample)) {
		t.Errorf("the stored form differs from the sample (%v). It is now %s", err, got)
	}
	if got, ok := failure.Decode(string(class)); !ok || got != verdict {
		t.Errorf("the verdict is %+v, want %+v", got, verdict)
	}
	for _, target := range []error{errSecond, errFunds, io.EOF} {
		if !matches(string(class), target) {
			t.Errorf("the sample does not match %q", target)
		}
	}
	for n := range len(class) - 1 {
		if matches(string(class[:n]), errFunds) {
			t.Errorf("the first %d bytes match the last leaf", n)
		}
	}
}

func TestStoredNames(t *testing.T) {
	class := OfReason(banyan.ErrTooManyProcesses)
	sample, err := os.ReadFile("testdata/names.hex")
	if got := hex.EncodeToString(class); err != nil || got != strings.TrimSpace(string(sample)) {
		t.Errorf("the stored form differs from the sample (%v). It is now %s", err, got)
	}
	if !matches(string(class), banyan.ErrTooManyProcesses) || matches(string(class), errors.New("too many processes")) {
		t.Error("the sample does not match exactly its sentinel")
	}
}

func TestVerdictsOfBanyanAreNotLeaves(t *testing.T) {
	for _, verdict := range []error{banyan.ErrLinkFull, banyan.ErrKill, banyan.ErrNotDelivered, banyan.ErrTimeout} {
		if errors.Is(received(errors.Join(errFirst, verdict)), verdict) {
			t.Errorf("a leaf says %q", verdict)
		}
	}
}

// The runtime resends a call only if its error is a ProcessError itself.
func TestProcessErrorArrivesUnwrapped(t *testing.T) {
	for _, reason := range []error{errFunds, banyan.Shutdown(errFunds), banyan.Shutdown(banyan.ErrTimeout), banyan.ErrShutdown} {
		got := SetLeaves(&banyan.ProcessError{Reason: reason}, OfReason(&banyan.ProcessError{Reason: reason}))
		if _, ok := got.(*banyan.ProcessError); !ok {
			t.Errorf("with the reason %v it arrives as a %T", reason, got)
		}
	}
}

func TestLeavesBesideAProcessError(t *testing.T) {
	killed := func() error { return &banyan.ProcessError{Reason: banyan.ErrKilled} }
	got := SetLeaves(banyan.Shutdown(killed()), OfReason(banyan.Shutdown(errors.Join(errFunds, errFirst, killed()))))
	died, ok := errors.AsType[*banyan.ProcessError](got)
	if !ok || died.Reason != banyan.ErrKilled || banyan.Abnormal(got) {
		t.Errorf("the reason has become %#v", got)
	}
	if !errors.Is(got, errFunds) || !errors.Is(got, errFirst) {
		t.Error("a sentinel is lost")
	}
	for _, reason := range []error{nil, banyan.ErrKill, banyan.ErrKilled, banyan.ErrTimeout, errFirst} {
		if class := OfReason(&banyan.ProcessError{Reason: reason}); class != nil {
			t.Errorf("a ProcessError with the reason %v would arrive wrapped: %q", reason, class)
		}
	}
}
