// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"errors"
	"maps"
	"sync"
	"time"
)

// repeatTime is how long after an action the same form counts as a repeat of it.
const repeatTime = 10 * time.Second

// submissions lets a form that is sent twice, as by a double click, act once. Only operators add to it, and an entry
// lasts for repeatTime.
type submissions struct {
	mu     sync.Mutex
	byForm map[string]*submission
}

type submission struct {
	done    chan struct{}
	err     error     // valid once done is closed
	expires time.Time // zero until the action has returned; guarded by submissions.mu
}

// once calls act, unless it is doing so for the same form, or has just succeeded for it. It returns the outcome.
func (s *submissions) once(form string, act func() error) error {
	x, isFirst := s.find(form)
	if !isFirst {
		<-x.done // the action has a timeout
		return x.err
	}
	defer s.finish(form, x)
	x.err = errors.New("the action has panicked") // unless it returns
	x.err = act()
	return x.err
}

func (s *submissions) find(form string) (x *submission, isFirst bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byForm, func(_ string, x *submission) bool {
		return !x.expires.IsZero() && time.Now().After(x.expires)
	})
	if x := s.byForm[form]; x != nil {
		return x, false
	}
	if s.byForm == nil {
		s.byForm = map[string]*submission{}
	}
	x = &submission{done: make(chan struct{})}
	s.byForm[form] = x
	return x, true
}

func (s *submissions) finish(form string, x *submission) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x.expires = time.Now().Add(repeatTime)
	if x.err != nil { // the operator may try again at once
		delete(s.byForm, form)
	}
	close(x.done)
}
