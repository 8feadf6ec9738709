// SPDX-License-Identifier: Apache-2.0

package carry

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// Set is the values of one message, in the form of a URL query. It is sent and stored as it is.
type Set string

// MaxSize is the size limit of a Set.
const MaxSize = 4096

// ErrTooLarge is returned for a context whose values exceed MaxSize.
var ErrTooLarge = errors.New("the carried context values are too large")

// Value is the declaration of a value.
type Value struct {
	Name string
	Get  func(context.Context) string // "" means that there is none
	Put  func(context.Context, string) context.Context
	// Log returns the attribute for log records. Without it, that is Name with the value.
	Log func(string) slog.Attr
}

var (
	declaring sync.Mutex
	declared  atomic.Pointer[[]Value]
	validName = regexp.MustCompile(`^[a-z][a-z0-9_.-]{0,63}$`)
)

// Users counts the declarations, and the nodes with an interceptor. While it is 0, senders skip both.
var Users atomic.Int32

// Declare adds a value. It panics if the name is invalid or taken.
func Declare(v Value) {
	declaring.Lock()
	defer declaring.Unlock()
	list := all()
	if !validName.MatchString(v.Name) || slices.ContainsFunc(list, func(old Value) bool { return old.Name == v.Name }) {
		panic(fmt.Sprintf("banyan: Carry %q: want a new name of up to 64 of a to z, 0 to 9, _, . and -, beginning with a letter", v.Name))
	}
	list = append(slices.Clip(list), v)
	declared.Store(&list)
	Users.Add(1)
}

func all() []Value {
	if list := declared.Load(); list != nil {
		return *list
	}
	return nil
}

// From returns the declared values that ctx has.
func From(ctx context.Context) (Set, error) {
	var set []byte
	for _, v := range all() {
		if text := v.Get(ctx); text != "" {
			if set != nil {
				set = append(set, '&')
			}
			set = append(append(append(set, v.Name...), '='), url.QueryEscape(text[:min(len(text), MaxSize)])...)
			if len(set) > MaxSize {
				return "", fmt.Errorf("%w: %s has %d bytes, and all together may have %d", ErrTooLarge, v.Name, len(text), MaxSize)
			}
		}
	}
	return Set(set), nil
}

// values yields what this program has declared.
func (s Set) values() iter.Seq2[Value, string] {
	return func(yield func(Value, string) bool) {
		if s == "" || len(s) > MaxSize {
			return
		}
		for _, v := range all() {
			for pair := range strings.SplitSeq(string(s), "&") {
				if name, escaped, _ := strings.Cut(pair, "="); name == v.Name {
					if text, err := url.QueryUnescape(escaped); err == nil && text != "" && !yield(v, text) {
						return
					}
					break
				}
			}
		}
	}
}

// Into returns ctx with the values.
func (s Set) Into(ctx context.Context) context.Context {
	for v, text := range s.values() {
		ctx = v.Put(ctx, text)
	}
	return ctx
}

// Without returns ctx with all declared values empty.
func Without(ctx context.Context) context.Context {
	for _, v := range all() {
		ctx = v.Put(ctx, "")
	}
	return ctx
}

// Attrs returns the declared values of ctx for log records.
func Attrs(ctx context.Context) (attrs []slog.Attr) {
	for _, v := range all() {
		if text := v.Get(ctx); text != "" && v.Log != nil {
			attrs = append(attrs, v.Log(text))
		} else if text != "" {
			attrs = append(attrs, slog.String(v.Name, text))
		}
	}
	return attrs
}
