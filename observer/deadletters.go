// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/banyan-go/banyan/internal/entityview"
	"github.com/banyan-go/banyan/introspect"
)

// The actions on a dead letter.
const (
	retry   introspect.Action = "retry"
	discard introspect.Action = "discard"
)

const (
	maxLetters = 100 // on the page
	// maxLetterSearch limits how many dead letters are read to describe one on its confirmation page.
	maxLetterSearch = 10 * maxLetters
)

// lettersPage lists dead letters, the most recent failure first.
type lettersPage struct {
	Letters  []entityview.DeadLetter
	More     bool
	Redacted bool // payloads are empty, because the role is below Operator
}

func loadDeadLetters(ctx context.Context, o *Observer, _ url.Values, who visitor) (any, error) { //lint:any page.load
	if o.entities == nil {
		return nil, errNoEntities
	}
	list, err := o.entities.DeadLetters(ctx, o.via(), maxLetters+1)
	if err != nil {
		return nil, err
	}
	v := lettersPage{list[:min(len(list), maxLetters)], len(list) > maxLetters, who.role < Operator}
	slices.SortStableFunc(v.Letters, func(a, b entityview.DeadLetter) int { return b.Failed.Compare(a.Failed) })
	if v.Redacted {
		for i := range v.Letters {
			v.Letters[i].Payload = ""
		}
	}
	return v, nil
}

// confirmLetter describes what retrying or discarding a dead letter does.
func (o *Observer) confirmLetter(ctx context.Context, want deed) (confirmation, error) {
	c := confirmation{deed: want, Name: "this dead letter", Kind: want.Letter}
	if o.entities == nil {
		return c, errNoEntities
	}
	c.Title, c.Then = "Retry", "It is queued again, and its attempts count from zero."
	if want.Do == discard {
		c.Title, c.Then = "Discard", "It is deleted permanently, and is not attempted again."
	}
	list, err := o.entities.DeadLetters(ctx, o.via(), maxLetterSearch)
	if err != nil {
		return c, err
	}
	i := slices.IndexFunc(list, func(l entityview.DeadLetter) bool { return l.Letter == want.Letter })
	if i < 0 && len(list) < maxLetterSearch {
		return c, trouble{What: "Dead letter not found", Why: "It may have been retried or discarded already.",
			Link: "dead-letters", Text: "See all dead letters"}
	}
	if i >= 0 {
		l := list[i]
		if c.Name = "the job " + l.Name; l.To != "" {
			c.Name = fmt.Sprintf("the post %s to %s", l.Name, l.To)
		}
		c.Consequence = []string{"Its last error: " + cut(l.Error)}
	}
	return c, nil
}

// resolveLetter retries or discards a dead letter. Viewers can read the event, so it has the ID and no key.
func (o *Observer) resolveLetter(ctx context.Context, d deed, who visitor) error {
	if o.entities == nil {
		return errNoEntities
	}
	do := o.entities.RetryDeadLetter
	if d.Do == discard {
		do = o.entities.DiscardDeadLetter
	}
	text := fmt.Sprintf("%s of dead letter %.200q by %s", d.Do, d.Letter, who.name)
	return o.logged(ctx, "dead letters", text, func() error { return do(ctx, o.via(), d.Letter) })
}
