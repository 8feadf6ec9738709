// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

func init() {
	banyan.RegisterCall[lettersQuery]("%place.listLetters")
	banyan.RegisterCall[resolveQuery]("%place.resolveLetter")
}

// DeadLetter is place.DeadLetter.
type DeadLetter struct {
	// ID identifies the dead letter to Place.RetryDeadLetter and Place.DiscardDeadLetter.
	ID string `shown:"letter"`
	// From is the sender, such as "wallet:ann". It is empty for a post that was sent outside a turn.
	From string
	// To is the receiver of a post. It is empty for a job.
	To string
	// Name is the name of the message or the job type.
	Name string
	// JSON is the message or the job's argument, for display. It is truncated to 4 KiB.
	JSON string `shown:"payload"`

	// Attempts is the number of failed attempts.
	Attempts int
	// Error is the error text of the last attempt.
	Error string
	// Failed is the time of the failure.
	Failed time.Time
}

// DeadLetters is place.Remote.DeadLetters.
func (p Place) DeadLetters(ctx context.Context) iter.Seq2[DeadLetter, error] {
	return LettersBy(func(after string) ([]DeadLetter, error) { return askPlace[[]DeadLetter](ctx, p, lettersQuery{after}) })
}

// LettersBy iterates over the pages of dead letters.
func LettersBy(page func(after string) ([]DeadLetter, error)) iter.Seq2[DeadLetter, error] {
	return func(yield func(DeadLetter, error) bool) {
		for after := ""; ; {
			list, err := page(after)
			if err != nil {
				yield(DeadLetter{}, fmt.Errorf("place: list dead letters: %w", err))
			}
			if err != nil || len(list) == 0 {
				return
			}
			for _, l := range list {
				after = l.ID
				if !yield(l, nil) {
					return
				}
			}
		}
	}
}

// FindDeadLetters returns up to limit dead letters that match f. With an error, it returns those read before it.
func (p Place) FindDeadLetters(ctx context.Context, f WorkFilter, limit int) (list []DeadLetter, _ error) {
	for l, err := range p.DeadLetters(ctx) {
		if err != nil {
			return list, err
		}
		if f.Matches(l) {
			list = append(list, l)
		}
		if len(list) >= limit {
			break
		}
	}
	return list, nil
}

type lettersQuery struct{ After string }

func (q lettersQuery) Call(b PlaceBackend, self *banyan.Self) ([]DeadLetter, error) {
	return b.DeadLetters(self, q.After)
}

func (lettersQuery) Audit() audit.Action { return audit.Action{Name: "dead ls", Polled: true} }

// RetryDeadLetter is place.Remote.RetryDeadLetter.
func (p Place) RetryDeadLetter(ctx context.Context, id string) error {
	_, err := askPlace[Resolution](ctx, p, resolveQuery{id, true})
	return err
}

// DiscardDeadLetter is place.Remote.DiscardDeadLetter.
func (p Place) DiscardDeadLetter(ctx context.Context, id string) error {
	_, err := askPlace[Resolution](ctx, p, resolveQuery{id, false})
	return err
}

type resolveQuery struct {
	ID    string
	Retry bool
}

func (q resolveQuery) Call(b PlaceBackend, self *banyan.Self) (Resolution, error) {
	return b.Resolve(self, q.ID, q.Retry)
}

func (q resolveQuery) Audit() audit.Action {
	if q.Retry {
		return audit.Action{Name: "dead retry", Object: q.ID}
	}
	return audit.Action{Name: "dead discard", Object: q.ID}
}

// Resolution tells the audit trail what a dead letter was, since its ID can no longer be looked up. On the wire it is
// the atom true.
type Resolution struct{ What string }

// AuditDetail implements audit.Detailed.
func (r Resolution) AuditDetail() string { return r.What }

// MarshalTerm implements etf.TermMarshaler.
func (Resolution) MarshalTerm() (any, error) { return true, nil } //lint:any a term

// UnmarshalTerm implements etf.TermUnmarshaler.
func (*Resolution) UnmarshalTerm(_, _ any) error { return nil } //lint:any a term

// maxResolving is the number of concurrent retries or discards. The database commits them in batches.
const maxResolving = 32

// ResolveAll calls resolve concurrently for the index of each letter. With ordered, the posts from one sender to one
// receiver are resolved one after another. After the first error it starts no more calls, and returns that error.
func ResolveAll(ctx context.Context, letters []DeadLetter, ordered bool, resolve func(i int) error) error {
	var lanes [][]int
	laneOf := map[[2]string]int{}
	for i, l := range letters {
		pair := [2]string{l.From, l.To}
		if lane, ok := laneOf[pair]; ok && ordered && l.To != "" {
			lanes[lane] = append(lanes[lane], i)
			continue
		}
		laneOf[pair], lanes = len(lanes), append(lanes, []int{i})
	}

	var mu sync.Mutex
	var first error
	proceed := func(err error) bool {
		mu.Lock()
		defer mu.Unlock()
		if first == nil {
			first = err
		}
		return first == nil
	}
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxResolving)
	for _, lane := range lanes {
		slots <- struct{}{}
		if !proceed(ctx.Err()) {
			break
		}
		wg.Go(func() {
			defer func() { <-slots }()
			for _, i := range lane {
				if !proceed(resolve(i)) {
					return
				}
			}
		})
	}
	wg.Wait()
	return first
}
