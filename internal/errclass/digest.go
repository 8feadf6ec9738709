// SPDX-License-Identifier: Apache-2.0

package errclass

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/guard"
)

// Only its address tells a sentinel from an error that is made for one failure, and another node has other addresses.
// So each error in a chain travels as a digest of its identity: of what is the same in each process that declares it.
// Digests are stored, so the identity of an error must not change.

const (
	digestSize = 8
	// maxText bounds the part of a text that is in an identity.
	maxText = 4096
	// maxWrapped bounds the chain of an error that has a digest. A sentinel has a short one.
	maxWrapped = 32
)

var (
	wrapperTypes = []reflect.Type{
		reflect.TypeOf(fmt.Errorf("%w", errors.ErrUnsupported)),
		reflect.TypeOf(fmt.Errorf("%w%w", errors.ErrUnsupported, errors.ErrUnsupported)),
	}
	modulePath = reflect.TypeFor[banyan.Node]().PkgPath()
)

// digestOf returns the stored name of an error, or "" if it cannot be a sentinel or has another kind of leaf.
func digestOf(err error) string {
	if err == nil || reflect.TypeOf(err) == plainType || slices.Contains(standard, err) {
		return ""
	}
	var identity string
	_ = guard.Call(func() { identity = identityOf(err) }) // a method of err may panic
	if identity == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(identity))
	return string(sum[:digestSize])
}

func identityOf(err error) string {
	v := reflect.ValueOf(err)
	if isOfBanyan(v.Type()) && len(failure.Wrapped(err)) == 0 {
		return "" // Banyan acts on these, and they have codes if they may travel
	}
	wrapped, ok := wrappedIdentity(err)
	if !ok || !matchesItself(err) {
		return ""
	}
	if slices.Contains(wrapperTypes, v.Type()) {
		return "%w\x00" + shortened(err.Error()) + wrapped
	}
	return typeName(v.Type()) + "\x00" + valueIdentity(err) + wrapped
}

// valueIdentity tells err from the other values of its type.
func valueIdentity(err error) string {
	if errno, ok := err.(syscall.Errno); ok {
		return errno.Error() // its number differs between systems
	}
	v := reflect.ValueOf(err)
	if value, ok := scalarOf(v); ok {
		return value
	}
	if v.Kind() == reflect.Struct && v.NumField() == 0 {
		return ""
	}
	var text string
	_ = guard.Call(func() { text = err.Error() }) // without it, the fields remain
	c := contentOf(v)
	return portable(text, c.hasMap) + "\x00" + strings.Join(c.fields, "\x00")
}

// wrappedIdentity has what the text of err does not say about the errors in its chain. It reports false if err cannot
// be a sentinel.
func wrappedIdentity(err error) (identity string, ok bool) {
	visited := 0
	for cause := range failure.Causes(err) {
		visited++
		if visited > maxWrapped || isOutcome(cause) {
			return "", false
		}
		if visited == 1 {
			continue
		}
		if code, registered := friend.Of[banyan.Node]().OwnErrorCode(cause); registered {
			identity += "\x00c" + code
		} else if slices.Contains(standard, cause) {
			identity += "\x00s" + cause.Error()
		} else if t := reflect.TypeOf(cause); t != plainType && !slices.Contains(wrapperTypes, t) && !isOfBanyan(t) {
			identity += "\x00" + typeName(t)
		}
	}
	return identity, true
}

// isOutcome reports whether err itself says what has become of one call or process.
func isOutcome(err error) bool {
	switch err.(type) {
	case *banyan.OpError, *banyan.ProcessError, *banyan.NestedError, *banyan.PanicError, *alsoError:
		return true
	}
	_, remote := Get(err)
	return remote
}

// matchesItself is false for most errors that cannot be compared, such as slices: errors.Is never finds them.
func matchesItself(err error) bool {
	if v := reflect.ValueOf(err); v.Comparable() {
		return true
	}
	matcher, ok := err.(matcher)
	return ok && matcher.Is(err)
}

type matcher interface{ Is(error) bool }

func isOfBanyan(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	inModule := t.PkgPath() == modulePath || strings.HasPrefix(t.PkgPath(), modulePath+"/")
	return inModule && !strings.HasSuffix(t.PkgPath(), "_test")
}

func typeName(t reflect.Type) string {
	if t.Kind() == reflect.Pointer && t.Name() == "" {
		return "*" + typeName(t.Elem())
	}
	return t.PkgPath() + "." + t.Name()
}

func shortened(text string) string {
	if len(text) <= maxText {
		return text
	}
	return text[:maxText] + strconv.Itoa(len(text))
}

var (
	address = regexp.MustCompile(`0x[0-9a-f]{6,}`)
	word    = regexp.MustCompile(`[\pL\pN]+`)
)

// portable removes the addresses from a text. If it may list the entries of a map, it also sorts its words.
func portable(text string, unordered bool) string {
	if unordered && len(text) > maxText {
		return "" // the order would decide which words are cut off
	}
	text = address.ReplaceAllLiteralString(shortened(text), "")
	if !unordered {
		return text
	}
	words := word.FindAllString(text, -1)
	slices.Sort(words)
	return strings.Join(words, " ")
}
