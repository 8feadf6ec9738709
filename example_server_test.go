// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/banyan-go/banyan"
)

// Journal is the state of a server that writes lines in batches.
type Journal struct {
	batch   []byte              // lines that are not written yet
	lines   int                 // number of lines accepted
	waiting []banyan.Later[int] // callers of Sync
}

func NewJournal(_ context.Context, self *banyan.Self) (*Journal, error) {
	banyan.CastEvery(self, 100*time.Millisecond, Flush{})
	return &Journal{}, nil
}

var ErrEmptyLine = errors.New("empty line")

// Append adds a line to the batch, and returns its number.
type Append struct{ Line string }

func (m Append) Call(j *Journal, _ *banyan.Self) (int, error) {
	if m.Line == "" {
		return 0, ErrEmptyLine // the caller gets the error, and the server continues
	}
	j.batch = fmt.Appendln(j.batch, m.Line)
	j.lines++
	return j.lines, nil
}

// Flush writes the batch.
type Flush struct{}

func (Flush) Cast(j *Journal, _ *banyan.Self) error {
	return j.flush() // an error stops the server
}

// Sync waits for the next flush, and returns the number of lines written.
type Sync struct{}

func (Sync) Call(j *Journal, self *banyan.Self) (int, error) {
	j.waiting = append(j.waiting, banyan.Defer[int](self))
	return 0, nil // the value is ignored: flush replies
}

func (j *Journal) flush() error {
	n, err := os.Stdout.Write(j.batch)
	j.batch = j.batch[n:]
	if err != nil {
		return err
	}
	for _, caller := range j.waiting {
		_ = caller.Reply(j.lines) // fails if the caller has given up
	}
	j.waiting = nil
	return nil
}

// Terminate writes the last batch.
func (j *Journal) Terminate(_ *banyan.Self, reason error) {
	if err := j.flush(); err != nil {
		log.Printf("journal: lines lost: %v (exit reason: %v)", err, reason)
	}
}

// This server has a call, a cast, a timer, a deferred reply and a Terminate method.
func Example_server() {
	node, err := banyan.Start("journal@127.0.0.1")
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop(context.Background()) // runs Terminate, which writes "closed"

	journal, err := banyan.Spawn(node, NewJournal)
	if err != nil {
		log.Fatal(err)
	}
	ctx := node.Context(context.Background())
	for _, line := range []string{"", "opened", "paid"} {
		if _, err := banyan.Call(ctx, journal, Append{line}); err != nil {
			fmt.Println("error:", err)
		}
	}
	written, err := banyan.Call(ctx, journal, Sync{})
	fmt.Println("written:", written, err)

	if _, err := banyan.Call(ctx, journal, Append{"closed"}); err != nil {
		log.Fatal(err)
	}
	// Output:
	// error: empty line
	// opened
	// paid
	// written: 2 <nil>
	// closed
}
