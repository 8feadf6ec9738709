// SPDX-License-Identifier: Apache-2.0

package socket

// skipper thins out attempts that pay only if they mostly succeed: each failure doubles the number of those that are
// left out then. The zero value leaves out none.
type skipper struct {
	skip int // half of the attempts that are left out after the next failure
	rest int // how many are left out now
}

const maxSkip = 1 << 12

// due reports whether to make this attempt.
func (s *skipper) due() bool {
	if s.rest > 0 {
		s.rest--
		return false
	}
	return true
}

// tried notes what came of an attempt.
func (s *skipper) tried(ok bool) {
	if ok {
		s.skip /= 2
	} else if s.rest == 0 { // attempts that fail side by side count once
		s.skip = min(2*s.skip+1, maxSkip)
		s.rest = s.skip
	}
}
