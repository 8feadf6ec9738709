// SPDX-License-Identifier: Apache-2.0

package repeated

import (
	"strings"
	"time"
)

const (
	// atFirst is how many times each one is said.
	atFirst = 5
	// atLeast is how often it is said that something goes on.
	atLeast = 10 * time.Minute
	// quiet is how long nothing has happened when the next time counts as the first.
	quiet = time.Hour
)

// Series counts how often the same has happened. The zero value is ready.
type Series struct {
	text  string
	times int
	last  time.Time // when it happened
	said  time.Time // when that was told
}

// Count notes that it has happened, and tells whether to say so: the first five times, then the eighth, the sixteenth
// and so on, and if it has not been said for ten minutes. Texts that differ in numbers only are the same; another
// text begins anew.
func (s *Series) Count(text string, now time.Time) (times int, say bool) {
	text = strings.Map(func(r rune) rune {
		if '0' <= r && r <= '9' {
			return -1
		}
		return r
	}, text)
	if text != s.text || now.Sub(s.last) > quiet {
		*s = Series{text: text}
	}
	s.times++
	s.last = now
	say = s.times <= atFirst || s.times&(s.times-1) == 0 || now.Sub(s.said) >= atLeast
	if say {
		s.said = now
	}
	return s.times, say
}
