// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { // they may get fields
	banyan.RegisterCall[listLetters]("")
	banyan.RegisterCall[resolveLetter]("")
}

// DeadLetter is a post, job or reminder that has failed permanently and is no longer retried; see [MaxAttempts]. It
// is kept until it is passed to [Remote.RetryDeadLetter] or [Remote.DiscardDeadLetter]. A post or reminder that
// became a dead letter has not taken effect. For a reminder, both From and To are its entity.
//
// A log entry that blocks its key in a consumer is also reported as a dead letter, with its cursor in JSON; see
// [KeyLog.Consume].
type DeadLetter struct {
	// ID identifies the dead letter to [Remote.RetryDeadLetter] and [Remote.DiscardDeadLetter].
	ID string
	// From is the sender, such as "wallet:ann". It is empty for a post that was sent outside a turn.
	From string
	// To is the receiver of a post. It is empty for a job.
	To string
	// Name is the name of the message or the job type.
	Name string
	// JSON is the message or the job's argument, for display. It is truncated to 4 KiB.
	JSON string

	// Attempts is the number of failed attempts.
	Attempts int
	// Error is the error text of the last attempt.
	Error string
	// Failed is the time of the failure.
	Failed time.Time
}

const (
	// letterPage is large because each page is a transaction over all groups, which takes long in a busy cluster.
	letterPage    = 1000
	maxLetterJSON = 4 << 10
)

func receiverName(name, key string) string {
	if key == "" {
		return name
	}
	return name + ":" + key
}

// The ID of a dead letter is its item's, the slot of its shard, and the shard's space.
func letterID(l store.Letter) string { return fmt.Sprintf("%s.%d.%s", l.ID, l.Slot, l.Space) }

func parseLetterID(id string) (l store.Letter, err error) {
	if parts := strings.SplitN(id, ".", 3); len(parts) == 3 {
		l.ID, l.Space = parts[0], parts[2]
		l.Slot, err = strconv.Atoi(parts[1])
		if err == nil {
			return l, nil
		}
	}
	return l, fmt.Errorf("%w: invalid id %q: take it from the list", ErrNoDeadLetter, id)
}

// deadLetters returns an iterator over the dead letters of the whole cluster. See [Remote.DeadLetters].
func (p *Placer) deadLetters(ctx context.Context) iter.Seq2[DeadLetter, error] {
	return lettersBy(func(after string) ([]DeadLetter, error) { return p.letters(ctx, after) })
}

func lettersBy(page func(after string) ([]DeadLetter, error)) iter.Seq2[DeadLetter, error] {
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

func (p *Placer) letters(ctx context.Context, after string) (list []DeadLetter, err error) {
	var last store.Letter
	if after != "" {
		last, err = parseLetterID(after)
	}
	if err != nil || !p.office.polls {
		return nil, err
	}
	page, err := p.store.Letters(ctx, last, letterPage)
	for _, l := range page {
		shown := withoutStamp(l.Item)
		text := codec.JSON(shown.Data)
		list = append(list, DeadLetter{letterID(l), l.From, receiverName(l.To, l.Key), shown.Name,
			string(text[:min(len(text), maxLetterJSON)]), l.Attempts, l.Error, time.UnixMicro(l.Failed)})
	}
	return list, err
}

func (p *Placer) resolve(ctx context.Context, id string, retry bool) (resolved resolution, _ error) {
	l, err := parseLetterID(id)
	if err != nil && id != "" && !strings.Contains(id, ".") { // as JobID and the log have it
		for letter, failed := range p.deadLetters(ctx) {
			if failed != nil {
				return resolved, failed
			} else if strings.HasPrefix(letter.ID, id+".") {
				l, err = parseLetterID(letter.ID)
				break
			}
		}
	}
	switch {
	case err != nil:
	case !p.office.polls:
		err = ErrNoDeadLetter
	default:
		err = friend.Of[db.DB]().Update(ctx, p.db, func(tx *db.Tx) error {
			letter, err := p.store.Resolve(tx, l.Address, l.ID, retry)
			resolved = resolutionOf(letter)
			if err != nil || retry {
				return err
			}
			if err := p.store.DropAnchorIn(tx, l.Address, letter); err != nil {
				return err
			}
			if skip, ofConsumer := skipOf(letter); ofConsumer {
				return p.store.Post(tx, l.Address, p.office.nextTime(), skip)
			}
			if err := checkDiscardable(letter); err != nil || letter.To == "" {
				return err
			}
			return p.store.DropTrailIn(tx, letter, trailOfPost(letter))
		})
	}
	if err != nil {
		return resolved, fmt.Errorf("place: dead letter %q: %w", id, err)
	}
	p.office.poke()
	return resolved, nil
}

// DeadLetters returns an iterator over the dead letters of the whole cluster, in no particular order. Iteration
// stops after an error.
func (r Remote) DeadLetters(ctx context.Context) iter.Seq2[DeadLetter, error] {
	return lettersBy(func(after string) ([]DeadLetter, error) {
		list, err := banyan.Call(ctx, r.at, listLetters{after})
		return list, notStarted(err)
	})
}

// RetryDeadLetter schedules the dead letter with the given ID to run again, and returns without waiting for it to
// run. It returns [ErrNoDeadLetter] if there is no such dead letter.
//
// The attempt count restarts from zero, and the [JobID] or [TurnID] stays the same. The work's calls, posts and jobs
// still take effect only once. If their receipts have expired, which takes at least seven days, they fail with
// [banyan.ErrReplyLost].
func (r Remote) RetryDeadLetter(ctx context.Context, id string) error {
	_, err := banyan.Call(ctx, r.at, resolveLetter{id, true})
	return notStarted(err)
}

// DiscardDeadLetter deletes the dead letter with the given ID. If it is a log entry, the consumer skips that entry.
//
// It returns [ErrNoDeadLetter] if there is no such dead letter, and [ErrProtected] for a post between two workflow
// runs.
func (r Remote) DiscardDeadLetter(ctx context.Context, id string) error {
	_, err := banyan.Call(ctx, r.at, resolveLetter{id, false})
	return notStarted(err)
}

type listLetters struct{ After string }

func (m listLetters) Call(s *remoteServer, self *banyan.Self) ([]DeadLetter, error) {
	answerAside(self, func(ctx context.Context) ([]DeadLetter, error) { return s.p.letters(ctx, m.After) })
	return nil, nil
}

type resolveLetter struct {
	ID    string
	Retry bool
}

func (m resolveLetter) Call(s *remoteServer, self *banyan.Self) (resolution, error) {
	answerAside(self, func(ctx context.Context) (resolution, error) { return s.p.resolve(ctx, m.ID, m.Retry) })
	return resolution{}, nil
}

// resolution tells the audit trail what a dead letter was, since its ID can no longer be looked up. On the wire it is
// the atom true.
type resolution struct{ What string }

func resolutionOf(letter store.Item) resolution {
	what := "job " + letter.Name
	if letter.To != "" {
		what = fmt.Sprintf("post %s to %s", withoutStamp(letter).Name, receiverName(letter.To, letter.Key))
	}
	if letter.From != "" {
		what += " from " + letter.From
	}
	return resolution{what}
}

// AuditDetail implements audit.Detailed.
func (r resolution) AuditDetail() string { return r.What }

// MarshalTerm implements etf.TermMarshaler.
func (resolution) MarshalTerm() (any, error) { return true, nil } //lint:any a term

// UnmarshalTerm implements etf.TermUnmarshaler.
func (*resolution) UnmarshalTerm(_, _ any) error { return nil } //lint:any a term
