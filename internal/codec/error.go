// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"fmt"
	"slices"
	"strings"
)

// fieldError is an error at a path within a value or a type.
type fieldError struct {
	steps []string // innermost first
	cut   bool     // inner steps have been left out
	err   error
}

const maxSteps = 24

// at prefixes the path of err with a step such as ".Lines" or "[3]".
func at(step string, err error) error {
	e, ok := err.(*fieldError)
	if !ok {
		return &fieldError{steps: []string{step}, err: err}
	}
	out := &fieldError{append(slices.Clip(e.steps), step), e.cut, e.err} // e may be cached
	if len(out.steps) > maxSteps {
		out.steps, out.cut = out.steps[1:], true
	}
	return out
}

func (e *fieldError) Error() string {
	var path strings.Builder
	for _, step := range slices.Backward(e.steps) {
		path.WriteString(step)
	}
	if e.cut {
		path.WriteString("...")
	}
	return fmt.Sprintf("field %s: %v", strings.TrimPrefix(path.String(), "."), e.err)
}

func (e *fieldError) Unwrap() error { return e.err }
