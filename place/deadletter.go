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
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place/internal/store"
)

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
	return ops.LettersBy(func(after string) ([]DeadLetter, error) { return p.letters(ctx, after) })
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
		list = append(list, DeadLetter{
			ID: letterID(l), From: l.From, To: receiverName(l.To, l.Key), Name: shown.Name,
			JSON: string(text[:min(len(text), maxLetterJSON)]), Attempts: l.Attempts, Error: l.Error, Failed: time.UnixMicro(l.Failed),
		})
	}
	return list, err
}

func (p *Placer) resolve(ctx context.Context, id string, retry bool) (resolved ops.Resolution, _ error) {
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
	return r.ops.DeadLetters(ctx)
}

// RetryDeadLetter schedules the dead letter with the given ID to run again, and returns without waiting for it to
// run. It returns [ErrNoDeadLetter] if there is no such dead letter.
//
// The attempt count restarts from zero, and the [JobID] or [TurnID] stays the same. The work's calls, posts and jobs
// still take effect only once. If their receipts have expired, which takes at least seven days, they fail with
// [banyan.ErrReplyLost].
func (r Remote) RetryDeadLetter(ctx context.Context, id string) error {
	return r.ops.RetryDeadLetter(ctx, id)
}

// DiscardDeadLetter deletes the dead letter with the given ID. If it is a log entry, the consumer skips that entry.
//
// It returns [ErrNoDeadLetter] if there is no such dead letter, and [ErrProtected] for a post between two workflow
// runs.
func (r Remote) DiscardDeadLetter(ctx context.Context, id string) error {
	return r.ops.DiscardDeadLetter(ctx, id)
}

func (s *remoteServer) DeadLetters(self *banyan.Self, after string) ([]DeadLetter, error) {
	answerAside(self, func(ctx context.Context) ([]DeadLetter, error) { return s.p.letters(ctx, after) })
	return nil, nil
}

func (s *remoteServer) Resolve(self *banyan.Self, id string, retry bool) (ops.Resolution, error) {
	answerAside(self, func(ctx context.Context) (ops.Resolution, error) { return s.p.resolve(ctx, id, retry) })
	return ops.Resolution{}, nil
}

func resolutionOf(letter store.Item) ops.Resolution {
	what := "job " + letter.Name
	if letter.To != "" {
		what = fmt.Sprintf("post %s to %s", withoutStamp(letter).Name, receiverName(letter.To, letter.Key))
	}
	if letter.From != "" {
		what += " from " + letter.From
	}
	return ops.Resolution{What: what}
}
