// SPDX-License-Identifier: Apache-2.0

package addlog

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/retry"
)

var setbacks = map[string]retry.Setback{
	"waits":  {After: time.Second, Blocked: true},
	"full":   {After: time.Second, Blocked: true, Full: true},
	"notnow": {After: time.Second, Blocked: true, Asked: true, NotNow: true},
	"passed": {After: time.Second},
	"polls":  {After: time.Second, Asked: true},
	"fails":  {},
}

// run makes attempts. Each is a list of ids, "call", "tx" or "forget", and then its setback. The first letter of an id
// is its sort. The result has what each attempt has added, "!" for a refusal, and "F" for a failure.
func run(maxAttempts int, attempts ...string) string {
	policy := retry.Policy{Attempts: maxAttempts}.OrDefault()
	var stored []byte
	var results []string
	failures := 0
	for _, script := range attempts {
		a := Resume(stored, policy, maxAttempts > 0, failures)
		words := strings.Fields(script)
		var result []string
		for _, word := range words[:len(words)-1] {
			switch {
			case word == "tx":
				a.Transacted()
			case word == "forget":
				a.Forget("a")
			case word == "call" && a.WatchesCalls():
				a.Called()
			case word != "call":
				err := a.Add(word[:1], word, func() error {
					result = append(result, word)
					return nil
				})
				if err != nil {
					result = append(result, "!")
				}
			}
		}
		log, s := a.End(setbacks[words[len(words)-1]])
		if log != nil {
			stored = log
		}
		if s.After == 0 {
			failures++
			result = append(result, "F")
		}
		results = append(results, strings.Join(result, " "))
	}
	return strings.Join(results, "|")
}

func TestAttempts(t *testing.T) {
	for _, c := range []struct {
		name        string
		maxAttempts int
		attempts    []string
		want        string
	}{
		{"each way to wait", 1, []string{"a1 waits", "a1 b1 full", "a1 b1 c1 notnow", "a1 b1 c1 d1 passed", "d1 c1 b1 a1 waits"}, "a1|b1|c1|d1|"},
		{"equal work counts", 1, []string{"a1 a1 waits", "a1 a1 a1 waits", "a1 a1 a1 waits"}, "a1 a1|a1|"},
		{"an attempt ends early", 1, []string{"a1 waits", "waits", "polls", "a1 waits"}, "a1|||"},
		{"a failure repeats", 0, []string{"a1 fails", "a1 fails"}, "a1 F|a1 F"},
		{"a failure keeps the log", 0, []string{"a1 waits", "a1 fails", "a1 waits"}, "a1|F|"},
		{"a poll begins a round", 0, []string{"a1 waits", "a1 polls", "a1 polls", "a1 waits"}, "a1||a1|a1"},
		{"other work uses attempts", 2, []string{"a1 waits", "a2 waits", "a3 waits"}, "a1|a2 F|! F"},
		{"a refusal clears the log", 1, []string{"a1 waits", "a2 fails", "a3 waits"}, "a1|! F|a3"},
		{"a cursor fills a queue", 0, []string{"a1 full", "a2 full", "a3 waits"}, "a1|a2|a3 F"},
		{"a cursor moves to other receivers", 0, []string{"a1 waits", "b1 waits"}, "a1|b1"},
		{"other receivers with a limit", 1, []string{"a1 waits", "b1 waits"}, "a1|b1 F"},
		{"canceled work is added again", 5, []string{"a1 b1 waits", "forget a1 b1 waits", "forget a1 b1 waits"}, "a1 b1|a1|a1"},
		{"a transaction", 0, []string{"tx waits", "tx notnow"}, "F|F"},
		{"a call", 0, []string{"call waits"}, ""},
		{"a call with a limit", 5, []string{"call waits", "call notnow", "call polls"}, "F||"},
	} {
		if got := run(c.maxAttempts, c.attempts...); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestLogIsBounded(t *testing.T) {
	a := Resume(nil, retry.Policy{}, false, 0)
	for i := range MaxEntries + 1 {
		if err := a.Add("a", fmt.Sprint(i), func() error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if log, s := a.End(setbacks["waits"]); len(log) != 1+MaxEntries*entrySize || s.After != 0 {
		t.Errorf("got %d bytes and %+v, want a full log and a failure", len(log), s)
	}
}

func TestFailedAdditionIsRepeated(t *testing.T) {
	a := Resume(nil, retry.Policy{}, false, 0)
	full := errors.New("full")
	if err := a.Add("a", "1", func() error { return full }); err != full {
		t.Errorf("got %v, want %v", err, full)
	}
	if log, _ := a.End(setbacks["full"]); log != nil {
		t.Errorf("got the log %x, want none", log)
	}
}

// The log is stored, so its form must not change.
func TestStoredForm(t *testing.T) {
	a := Resume(nil, retry.Policy{}, false, 0)
	if err := a.Add("a", "b", func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	log, _ := a.End(setbacks["waits"])
	want, err := os.ReadFile("testdata/log.hex")
	if got := fmt.Sprintf("%x\n", log); err != nil || got != string(want) {
		t.Errorf("got %s, want %s, %v", got, want, err)
	}
}

func FuzzResume(f *testing.F) {
	f.Add([]byte{version, 1, 2, 3})
	f.Add(append([]byte{version}, make([]byte, entrySize)...))
	f.Fuzz(func(t *testing.T, stored []byte) {
		a := Resume(stored, retry.Policy{}, false, 0)
		if err := a.Add("a", "b", func() error { return nil }); err != nil {
			t.Fatal(err)
		}
		if log, _ := a.End(setbacks["waits"]); log != nil && len(log)%entrySize != 1 {
			t.Errorf("got a log of %d bytes", len(log))
		}
	})
}
