// SPDX-License-Identifier: Apache-2.0

package typereg

import (
	"reflect"
	"slices"
	"strings"
)

const ownPath = "github.com/banyan-go/banyan"

// IsOwnMessage reports whether a type, or what it points to, belongs to one of Banyan's own packages, and not to a
// program or a test in its repository.
func IsOwnMessage(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	path, ok := strings.CutPrefix(t.PkgPath(), ownPath)
	if !ok || path == "" {
		return ok
	}
	isProgram := func(dir string) bool { return strings.HasPrefix(path, dir) }
	programs := []string{"/bench", "/cmd/", "/contrib/", "/examples/", "/internal/test/"}
	return path[0] == '/' && !strings.HasSuffix(path, "_test") && !slices.ContainsFunc(programs, isProgram)
}
