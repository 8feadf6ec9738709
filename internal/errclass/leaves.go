// SPDX-License-Identifier: Apache-2.0

package errclass

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"iter"
	"net"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/sentinel"
	"github.com/banyan-go/banyan/internal/typereg"
)

// The term of an error has its text and at most one code. The other sentinels in its chain, its leaves, follow the
// verdict in its class, so that errors.Is still finds them. Each is a kind, a length as a varint, and a name.
//
// The sentinels that Banyan classifies by are registered, standard, named or reserved. No text or digest stands for any
// of these.

// The kinds of leaves are stored. A reader skips those that it does not know.
const (
	kindText     = 't' // the text of a result of errors.New
	kindStandard = 's' // the text of one of standard, which the error has matched
	kindCode     = 'c' // the code of a registered error
	kindDigest   = 'd' // see digestOf
	kindName     = 'n' // the name of a sentinel of Banyan: see package sentinel
)

const (
	// MaxLeafBytes bounds the encoded leaves of an error. A leaf that does not fit is left out.
	MaxLeafBytes = 1024
	// maxCauses bounds the search for leaves.
	maxCauses = 256
)

// standard has the sentinels of the standard library that travel. The sender identifies them with errors.Is.
var standard = []error{
	context.Canceled, context.DeadlineExceeded, errors.ErrUnsupported,
	io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, io.ErrShortWrite, io.ErrShortBuffer, io.ErrNoProgress,
	fs.ErrInvalid, fs.ErrPermission, fs.ErrExist, fs.ErrNotExist, fs.ErrClosed, os.ErrDeadlineExceeded, net.ErrClosed,
	sql.ErrNoRows, sql.ErrTxDone, sql.ErrConnDone, driver.ErrBadConn, strconv.ErrSyntax, strconv.ErrRange,
}

var plainType = reflect.TypeOf(errors.New(""))

func init() { typereg.MatchError = matches }

// Leaves is a list of encoded leaves.
type Leaves string

func (l Leaves) all() iter.Seq2[byte, string] {
	return func(yield func(byte, string) bool) {
		for rest := string(l); rest != ""; {
			name, after, ok := cutString(rest[1:])
			if !ok || !yield(rest[0], name) {
				return
			}
			rest = after
		}
	}
}

func (l *Leaves) add(kind byte, name string) {
	for k, n := range l.all() {
		if k == kind && n == name {
			return
		}
	}
	head := binary.AppendUvarint([]byte{kind}, uint64(len(name)))
	if len(*l)+len(head)+len(name) <= MaxLeafBytes {
		*l += Leaves(string(head) + name)
	}
}

// cutString reads a length as a varint, and that many bytes.
func cutString(s string) (value, rest string, ok bool) {
	length, rest, ok := cutVarint(s)
	if !ok || length > uint64(len(rest)) {
		return "", "", false
	}
	return rest[:length], rest[length:], true
}

func cutVarint(s string) (value uint64, rest string, ok bool) {
	value, n := binary.Uvarint([]byte(s[:min(len(s), binary.MaxVarintLen64)]))
	return value, s[max(n, 0):], n > 0
}

// split returns the leaves of a class, and whether its verdict has the length of a code. See failure.Verdict.Encode.
func split(class string) (leaves Leaves, hasCode bool) {
	const header = 3
	_, rest, _ := cutVarint(class[min(header, len(class)):]) // the delay
	_, rest, _ = cutString(rest)                             // the text
	_, rest, hasCode = cutString(rest)
	return Leaves(rest), hasCode
}

// WithLeaves appends the leaves of err to its class, which is the result of [Of] or an encoded verdict.
func WithLeaves(class []byte, err error) []byte { return withLeaves(class, err, nil) }

// WithLeavesOfWork is WithLeaves for the last error of a job or a step. There, context.DeadlineExceeded reports that
// the work has reached its Deadline, so it is left out for an attempt that has timed out.
func WithLeavesOfWork(class []byte, err error) []byte {
	return withLeaves(class, err, context.DeadlineExceeded)
}

// withLeaves leaves out one of standard, or none if omitted is nil.
func withLeaves(class []byte, err, omitted error) []byte {
	err = failure.Usable(err)
	code, exact, _ := banyan.ErrorCode(err)
	if exact { // it decodes as itself
		return class
	}
	var coded error
	_ = guard.Call(func() { coded = codedInTerm(err) }) // a method of err may panic
	found := leavesOf(err, coded)
	if p := panicIn(err); p != nil {
		found = leavesOfPanic(err, p)
	}
	var leaves Leaves
	for kind, name := range found.all() {
		if omitted == nil || !standsFor(kind, name, omitted) {
			leaves.add(kind, name)
		}
	}
	if leaves == "" {
		return class
	}
	if class == nil {
		class = unclassified(code).Encode()
	}
	return leaves.after(class)
}

// codedInTerm returns the error whose code is in the term of err, or nil. Of an error with a ProcessError, the term has
// only that. The term of a panic has no code.
func codedInTerm(err error) error {
	for {
		died, ok := errors.AsType[*banyan.ProcessError](err)
		if !ok {
			break
		}
		err = died.Reason
	}
	_, panicked := errors.AsType[*banyan.PanicError](err)
	if _, nested := errors.AsType[*banyan.NestedError](err); panicked && !nested {
		return nil
	}
	code, _, _ := banyan.ErrorCode(err)
	coded, _ := banyan.ErrorByCode(code)
	return coded
}

// standsFor reports whether a leaf is one of standard, or a code of the runtime that matches it.
func standsFor(kind byte, name string, target error) bool {
	if kind == kindCode && isRuntimeCode(name) {
		coded, _ := banyan.ErrorByCode(name)
		return errors.Is(coded, target)
	}
	return kind == kindStandard && name == target.Error()
}

func (l Leaves) after(verdict []byte) []byte {
	if _, hasCode := split(string(verdict)); !hasCode {
		verdict = append(verdict, 0)
	}
	return append(verdict, l...)
}

// unclassified is the verdict on a refusal of a program without a classifier. Its reader still judges it by its code,
// except for the doubt, so the verdict must not rule out that of Banyan's own errors.
func unclassified(code string) (v failure.Verdict) {
	if isRuntimeCode(code) || strings.HasPrefix(code, "db.") {
		v.Doubt = failure.AlwaysDoubt
	}
	return v
}

// isRuntimeCode reports whether a code says what has become of a call or a process. Only the term may say that.
func isRuntimeCode(code string) bool {
	return strings.HasPrefix(code, "banyan.") ||
		slices.Contains([]string{"timeout", "noproc", "noconnection", "killed", "shutdown", "normal"}, code)
}

// leavesOf returns the leaves of err, less those that coded matches.
func leavesOf(err, coded error) (leaves Leaves) {
	_ = guard.Call(func() { // a method of err may panic
		err = failure.Usable(err)
		for _, known := range standard {
			if errors.Is(err, known) && !errors.Is(coded, known) {
				leaves.add(kindStandard, known.Error())
			}
		}
		var digests []string
		visited := 0
		for cause := range failure.Causes(err) {
			leaves.addOwn(cause, coded)
			if digest := digestOf(cause); digest != "" && !errors.Is(coded, cause) {
				digests = append(digests, digest)
			}
			visited++
			if visited == maxCauses {
				break
			}
		}
		// Most wrappers are not sentinels, so they get the space that is left, the innermost first.
		for _, digest := range slices.Backward(digests) {
			leaves.add(kindDigest, digest)
		}
	})
	return leaves
}

// addOwn adds the leaves that err itself is or carries.
func (l *Leaves) addOwn(err, coded error) {
	class, remote := Get(err)
	carried, _ := split(class)
	if also, ok := err.(*alsoError); ok {
		carried = also.leaves
	}
	for kind, name := range carried.all() {
		l.add(kind, name)
	}
	if remote || errors.Is(coded, err) {
		return
	}
	if code, registered := friend.Of[banyan.Node]().OwnErrorCode(err); registered && !isRuntimeCode(code) {
		l.add(kindCode, code)
	} else if name := sentinel.NameOf(err); name != "" {
		l.add(kindName, name)
	} else if matchesByText(err) {
		l.add(kindText, err.Error())
	}
	if m, ok := err.(matcher); ok && !isOfBanyan(reflect.TypeOf(err)) {
		l.addClaimed(m, coded)
	}
}

// addClaimed adds the registered errors that the method Is of an error accepts. No list has the unregistered ones.
func (l *Leaves) addClaimed(m matcher, coded error) {
	for code, registered := range friend.Of[banyan.Node]().RegisteredErrors() {
		if !isRuntimeCode(code) && m.Is(registered) && !errors.Is(coded, registered) {
			l.add(kindCode, code)
		}
	}
}

// matchesByText reports whether err is an unregistered result of errors.New, and neither a sentinel of Banyan nor
// one of standard.
func matchesByText(err error) bool {
	if reflect.TypeOf(err) != plainType || slices.Contains(standard, err) {
		return false
	}
	_, isReserved := slices.BinarySearch(reserved, err.Error())
	_, registered := friend.Of[banyan.Node]().OwnErrorCode(err)
	return !isReserved && !registered && sentinel.NameOf(err) == ""
}

// matches reports whether target is among the leaves of a class.
func matches(class string, target error) bool {
	leaves, _ := split(class)
	return leaves.match(target)
}

func (l Leaves) match(target error) bool {
	digest, digested := "", false
	for kind, name := range l.all() {
		var found bool
		switch kind {
		case kindText:
			found = reflect.TypeOf(target) == plainType && target.Error() == name && matchesByText(target)
		case kindStandard:
			found = slices.Contains(standard, target) && target.Error() == name
		case kindCode:
			registered, ok := banyan.ErrorByCode(name)
			found = ok && !isRuntimeCode(name) && errors.Is(registered, target)
		case kindName:
			found = name != "" && sentinel.NameOf(target) == name
		case kindDigest:
			if !digested {
				digest, digested = digestOf(target), true
			}
			found = digest != "" && digest == name
		}
		if found {
			return true
		}
	}
	return false
}

// Is makes the error that embeds s match its leaves.
func (s *Slot) Is(target error) bool { return matches(s.class, target) }

// NeutralLeaves returns the leaves of err that have no bearing on a verdict, and so can be added to another error.
func NeutralLeaves(err error) (neutral Leaves) {
	judged := []string{context.Canceled.Error(), context.DeadlineExceeded.Error(), errors.ErrUnsupported.Error()}
	for kind, name := range leavesOf(err, nil).all() {
		if kind == kindText || kind == kindDigest || kind == kindStandard && !slices.Contains(judged, name) {
			neutral.add(kind, name)
		}
	}
	return neutral
}

// Also returns err, which then also matches leaves. It is for an error that stands for another, such as an expiry.
func Also(err error, leaves Leaves) error {
	if leaves == "" {
		return err
	}
	return &alsoError{err, leaves}
}

type alsoError struct {
	error
	leaves Leaves
}

func (e *alsoError) Unwrap() error { return e.error }

func (e *alsoError) Is(target error) bool { return e.leaves.match(target) }

// noVerdict is a class that failure.Decode refuses, to which leaves can be appended.
const noVerdict = "\xff\x00\x00\x00\x00\x00"

// OfReason returns the class of an error that is not the outcome of a request, such as an exit reason or a field of a
// message. It has only the leaves: a verdict on a reason would be taken for one on each call that the exit has failed.
// It is nil if the term of err says everything.
func OfReason(err error) []byte {
	if err == nil || err == banyan.ErrNormal { // most exits
		return nil
	}
	var class []byte
	_ = guard.Call(func() { class = WithLeaves([]byte(noVerdict), err) }) // a method of err may panic
	if len(class) == len(noVerdict) {
		return nil
	}
	return class
}

// SetLeaves returns a reason that has just been decoded, with the leaves of a class but without its verdict.
func SetLeaves(reason error, class []byte) error {
	leaves, _ := split(string(class))
	if leaves == "" {
		return reason
	}
	reason, _ = leaves.attach(reason)
	return reason
}

func (l Leaves) containsAll(others Leaves) bool {
	all := l
	for kind, name := range others.all() {
		all.add(kind, name) // it skips a duplicate
	}
	return all == l
}

// attach gives the leaves to the innermost reason of a shutdown or of a process that has died. A sentinel such as
// ErrKilled cannot hold them, and must remain itself, so they then wrap its ProcessError.
func (l Leaves) attach(reason error) (_ error, attached bool) {
	if inner, ok := banyan.ShutdownReason(reason); ok {
		inner, attached = l.attach(inner)
		return banyan.Shutdown(inner), attached
	}
	if died, ok := reason.(*banyan.ProcessError); ok {
		died.Reason, attached = l.attach(died.Reason)
		if !attached && !leavesOf(died, nil).containsAll(l) {
			return Also(died, l), true
		}
		return died, true
	}
	verdict, remote := Get(reason)
	Set(reason, l.after([]byte(cmp.Or(verdict, noVerdict))))
	_, panicked := reason.(*banyan.PanicError)
	return reason, remote || panicked
}
