// SPDX-License-Identifier: Apache-2.0

package repeated

import (
	"slices"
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
	// maxTexts is how many texts are counted separately. Further ones share one more count.
	maxTexts = 16
)

// Series counts how often the same has happened. The zero value is ready.
type Series struct {
	counts []count // at most maxTexts+1
}

type count struct {
	text  string
	times int
	last  time.Time // when it happened
	said  time.Time // when that was told
}

// Count notes that it has happened, and tells whether to say so: the first five times, then the eighth, the sixteenth
// and so on, and if it has not been said for ten minutes. Texts that differ in numbers only are the same. Each text has
// its own count, up to a limit, so neither alternating nor ever new texts flood a log.
func (s *Series) Count(text string, now time.Time) (times int, say bool) {
	text = strings.Map(func(r rune) rune {
		if '0' <= r && r <= '9' {
			return -1
		}
		return r
	}, text)
	c := s.countOf(text, now)
	c.times++
	c.last = now
	say = c.times <= atFirst || c.times&(c.times-1) == 0 || now.Sub(c.said) >= atLeast
	if say {
		c.said = now
	}
	return c.times, say
}

func (s *Series) countOf(text string, now time.Time) *count {
	s.counts = slices.DeleteFunc(s.counts, func(c count) bool { return now.Sub(c.last) > quiet })
	if i := slices.IndexFunc(s.counts, func(c count) bool { return c.text == text }); i >= 0 {
		return &s.counts[i]
	}
	if len(s.counts) <= maxTexts {
		s.counts = append(s.counts, count{text: text})
	}
	return &s.counts[len(s.counts)-1]
}
