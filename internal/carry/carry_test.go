// SPDX-License-Identifier: Apache-2.0

package carry

import (
	"context"
	"errors"
	"testing"
)

type key string

func init() {
	for _, name := range []key{"tenant", "t"} {
		Declare(Value{Name: string(name),
			Get: func(ctx context.Context) string { s, _ := ctx.Value(name).(string); return s },
			Put: func(ctx context.Context, s string) context.Context { return context.WithValue(ctx, name, s) }})
	}
}

func FuzzSet(f *testing.F) {
	f.Add("ann&t=eve", "\x00\xff =%")
	f.Add("", "t=%zz&&tenant")
	f.Add(string(make([]byte, 2000)), "x")
	f.Fuzz(func(t *testing.T, a, b string) {
		_ = Set(b).Into(t.Context())
		set, err := From(context.WithValue(context.WithValue(t.Context(), key("tenant"), a), key("t"), b))
		if errors.Is(err, ErrTooLarge) && 3*(len(a)+len(b))+10 > MaxSize {
			return
		}
		ctx := set.Into(t.Context())
		gotA, _ := ctx.Value(key("tenant")).(string)
		gotB, _ := ctx.Value(key("t")).(string)
		if gotA != a || gotB != b || len(set) > MaxSize {
			t.Errorf("%q and %q came back as %q and %q: %v", a, b, gotA, gotB, err)
		}
	})
}
