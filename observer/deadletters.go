// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/ops"
)

// The actions on a dead letter.
const (
	retry   ops.Action = "retry"
	discard ops.Action = "discard"
)

// The actions on all dead letters that match a filter.
const (
	retryAll   ops.Action = "retry-all"
	discardAll ops.Action = "discard-all"
)

var errDiscardAll = trouble{What: "No filter", Link: "dead-letters", Text: "See all dead letters",
	Why: `Filter the dead letters first. To delete all of them, run "banyan dead discard --all --confirm".`}

const (
	maxLetters = 100 // on the page
	// maxBulk and bulkTime limit one retryAll or discardAll. Proxies commonly time out after 30 s or a minute. The
	// pages read as many.
	maxBulk  = 10_000
	bulkTime = 20 * time.Second
)

// lettersPage lists dead letters, the most recent failure first.
type lettersPage struct {
	Letters  []ops.DeadLetter
	Skipped  int  // on earlier pages
	Total    int  // on all pages
	More     bool // there are more than maxBulk, so the pages have only a part
	Redacted bool // payloads are empty, because the role is below Operator
	Filter   ops.WorkFilter
	// Incomplete is the error that has cut the search short.
	Incomplete string
}

// Filtered reports whether the list is a selection.
func (v lettersPage) Filtered() bool { return searches(v.Filter) }

// Action returns the URL of the page that confirms an action on all letters that match.
func (v lettersPage) Action(do string) string {
	q := filterQuery(v.Filter)
	q.Set("do", do)
	return "act?" + q.Encode()
}

// Resolve returns the URL of the page that confirms an action on one letter.
func (v lettersPage) Resolve(do, letter string) string {
	return v.Action(do) + "&letter=" + url.QueryEscape(letter)
}

// Newer and Older return the URLs of the neighboring pages, or "".
func (v lettersPage) Newer() string { return v.pageAt(v.Skipped - maxLetters) }
func (v lettersPage) Older() string { return v.pageAt(v.Skipped + maxLetters) }

func (v lettersPage) pageAt(skipped int) string {
	if skipped < 0 || skipped >= v.Total {
		return ""
	}
	q := filterQuery(v.Filter)
	q.Set("page", strconv.Itoa(skipped/maxLetters+1))
	return "dead-letters?" + q.Encode()
}

// deadLetters finds none if no node has started package place.
func (o *Observer) deadLetters(ctx context.Context, f ops.WorkFilter, limit int) ([]ops.DeadLetter, error) {
	list, err := o.place().FindDeadLetters(ctx, f, limit)
	if errors.Is(err, ops.ErrNotStarted) && o.features().lacks(ops.PlaceFeature) {
		return nil, nil
	}
	return list, err
}

func loadDeadLetters(ctx context.Context, o *Observer, q url.Values, who visitor) (any, error) {
	v := lettersPage{Filter: filterOf(q.Get), Redacted: who.role < Operator}
	list, err := o.deadLetters(ctx, v.Filter, maxBulk+1)
	if err != nil && len(list) == 0 && !v.Filtered() {
		return nil, err
	}
	if err != nil {
		v.Incomplete = reason(err)
	}
	coldsort.Stable(list, func(a, b ops.DeadLetter) int { return byFailure(b, a) })
	v.Total, v.More = min(len(list), maxBulk), len(list) > maxBulk
	page, _ := strconv.Atoi(q.Get("page")) // anything else is the first
	v.Skipped = min(max(page, 1)-1, max(v.Total-1, 0)/maxLetters) * maxLetters
	v.Letters = list[v.Skipped:min(v.Skipped+maxLetters, v.Total)]
	if v.Redacted {
		for i := range v.Letters {
			v.Letters[i].JSON = ""
		}
	}
	return v, nil
}

// confirmLetter describes what retrying or discarding a dead letter does.
func (o *Observer) confirmLetter(ctx context.Context, want deed) (confirmation, error) {
	c := confirmation{deed: want, Name: "this dead letter", Kind: want.Letter}
	c.Title, c.Then = "Retry", "It is queued again, and its attempts count from zero."
	if want.Do == discard {
		c.Title, c.Then = "Discard", "It is deleted permanently, and is not attempted again."
	}
	list, err := o.deadLetters(ctx, ops.WorkFilter{}, maxBulk)
	if err != nil {
		return c, err
	}
	i := slices.IndexFunc(list, func(l ops.DeadLetter) bool { return l.ID == want.Letter })
	if i < 0 && len(list) < maxBulk {
		return c, trouble{What: "Dead letter not found", Why: "It may have been retried or discarded already.",
			Link: "dead-letters", Text: "See all dead letters"}
	}
	if i >= 0 {
		l := list[i]
		c.Name = "the job " + l.Name
		if l.To != "" {
			c.Name = fmt.Sprintf("the post %s to %s", l.Name, l.To)
		}
		c.Consequence = []string{"Its last error: " + clip.Text(l.Error, maxQuoted)}
	}
	return c, nil
}

// resolveLetter retries or discards a dead letter. Viewers can read the event, so it has the ID and no key.
func (o *Observer) resolveLetter(ctx context.Context, d deed, who visitor) error {
	do := o.place().RetryDeadLetter
	if d.Do == discard {
		do = o.place().DiscardDeadLetter
	}
	text := fmt.Sprintf("%s of dead letter %.200q by %s", d.Do, d.Letter, who.name)
	return o.logged(ctx, "dead letters", text, func() error { return do(ctx, d.Letter) })
}

// Bulk reports whether the action applies to all dead letters that match a filter.
func (d deed) Bulk() bool { return d.Do == retryAll || d.Do == discardAll }

// confirmLetters counts the dead letters that match. It sets Until, so that the action spares those that fail while the
// operator reads the page.
func (o *Observer) confirmLetters(ctx context.Context, want deed) (confirmation, error) {
	c := confirmation{deed: want, Kind: describeFilter(want.Filter), Title: "Retry",
		Then: "They are queued again, and their attempts count from zero."}
	if want.Do == discardAll {
		c.Title, c.Then = "Discard", "They are deleted permanently, and are not attempted again."
	}
	list, err := o.deadLetters(ctx, want.Filter, maxBulk)
	if len(list) == 0 {
		return c, cmp.Or[error](err, trouble{What: "No dead letters match", Link: "dead-letters", Text: "See all dead letters",
			Why: "They may have been retried or discarded already."})
	}
	c.Name = number(len(list)) + plural(len(list), " dead letter", " dead letters")
	c.Until = slices.MaxFunc(list, byFailure).Failed.UnixMicro()
	if c.Until == 0 {
		c.Until = 1 // a damaged letter has no time
	}
	if err != nil {
		c.Name = "at least " + c.Name
		c.Consequence = []string{"Not all could be counted. " + reason(err)}
	} else if len(list) == maxBulk {
		c.Consequence = []string{"That is the limit of one action. Repeat it if more match."}
	}
	return c, nil
}

func byFailure(a, b ops.DeadLetter) int { return a.Failed.Compare(b.Failed) }

func describeFilter(f ops.WorkFilter) string {
	var parts []string
	for _, field := range [][2]string{{"Name", f.Name}, {"Sender", f.From}, {"Error contains", f.Error}} {
		if field[1] != "" {
			parts = append(parts, fmt.Sprintf("%s %q.", field[0], field[1]))
		}
	}
	return cmp.Or(strings.Join(parts, " "), "No filter.")
}

// resolveLetters retries or discards the dead letters that were confirmed. Viewers can read the event, so it does not
// have the sender or the error of the filter.
func (o *Observer) resolveLetters(ctx context.Context, d deed, who visitor) error {
	defer o.pages.forget() // also after an error, because some may be gone
	do, verb := o.place().RetryDeadLetter, retry
	if d.Do == discardAll {
		do, verb = o.place().DiscardDeadLetter, discard
	}
	work, cancel := context.WithTimeout(ctx, bulkTime)
	defer cancel()
	list, err := o.deadLetters(work, d.Filter, maxBulk)
	if err != nil {
		return fmt.Errorf("nothing was changed, because the dead letters could not be read: %s", reason(err))
	}
	list = slices.DeleteFunc(list, func(l ops.DeadLetter) bool { return l.Failed.UnixMicro() > d.Until })
	coldsort.Stable(list, byFailure)
	text := fmt.Sprintf("%s of %d %s", verb, len(list), plural(len(list), "dead letter", "dead letters"))
	if d.Filter.Name != "" {
		text += fmt.Sprintf(" named %.200q", d.Filter.Name)
	}
	return o.logged(ctx, "dead letters", text+" by "+who.name, func() error {
		var done atomic.Int64
		err := ops.ResolveAll(work, list, verb == retry, func(i int) error {
			if err := do(work, list[i].ID); err != nil && !errors.Is(err, ops.ErrNoDeadLetter) {
				return err
			}
			done.Add(1)
			return nil
		})
		if err != nil { // not wrapped: the page for a timeout would hide the count
			return fmt.Errorf("stopped after %d of %d dead letters; repeat the action for the rest: %s", done.Load(), len(list), reason(err))
		}
		return nil
	})
}
