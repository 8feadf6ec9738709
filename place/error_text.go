// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/plaintext"
	"github.com/banyan-go/banyan/internal/typereg"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file is for errors that are known only by their text: those of receipts that were stored without a class, those
// of Erlang, and those that a handler has flattened.

// verdictOfText judges an error that has come without a verdict, as if it wrapped the errors that it mentions.
func verdictOfText(text string) failure.Verdict {
	if v, _, marked := cutRetryMark(text); marked {
		return v
	}
	mentions := func(clause string) bool { return plaintext.Mentions(text, clause) }
	var causes []error
	switch {
	case mentions("process died in the call: panic"):
		causes = append(causes, banyan.Nested(&banyan.ProcessError{Reason: &banyan.PanicError{}, Delivered: true}))
	case mentions("process died in the call"), mentions("connection lost in the call"), mentions("process died before the call"):
		causes = append(causes, banyan.Nested(&banyan.ProcessError{Delivered: true}))
	case mentions(store.ErrCommitRefused.Error()) && !strings.Contains(text, string(failure.MarkUnavailable)):
		return refusedCommit
	case mentions("the transaction was overtaken by others"): // as stored receipts have it
		causes = append(causes, db.ErrConflict)
	}
	others := []error{db.ErrConflict, db.ErrTooLarge, ErrStateTooLarge, ErrInvalidKey, ErrInvalidEntityKey, ErrKeyReused}
	for _, known := range slices.Concat(unknownOutcomes, rejections, throttling, defects, others) {
		if strings.Contains(known.Error(), " ") && mentions(known.Error()) { // a single word may be the program's own
			causes = append(causes, known)
		}
	}
	err := cmp.Or(errors.Join(causes...), errors.New("refused"))
	switch io := failure.OfIOText(text); {
	case failure.MentionsCodec(text):
		err = errors.Join(err, codecError{err})
	case io == failure.Unavailable:
		err = failure.MarkUnavailable.Wrap(err)
	case io == failure.Internal:
		err = failure.MarkInternal.Wrap(err)
	}
	if strings.Contains(text, string(failure.MarkTemporary)) {
		err = Temporary(err)
	}
	return verdictOf(err)
}

// portable returns a handler's error such that it stays temporary where only its text arrives. It adds a mark to the
// text of an error that only its type gives away.
func portable(err error) error {
	form, ok := typereg.Errors()
	here := classify(err)
	if !ok || !here.Temporary {
		return err
	}
	switch there := classify(form.Error(form.Term(err))); {
	case there.Temporary:
		return err
	case isMarkedTemporary(err):
		return failure.MarkTemporary.Wrap(err)
	case here.Class == failure.Unavailable:
		return failure.MarkUnavailable.Wrap(err)
	case here.Class == failure.Internal:
		return failure.MarkInternal.Wrap(err)
	}
	return err
}

// retryMark begins the text of the answer to a post, unless that is a plain failure. A number follows: the delay in
// nanoseconds, or -1 for a permanent failure.
const retryMark = "[banyan:retry "

func withRetryMark(v failure.Verdict, text string) string {
	if !v.Permanent && v.After == 0 && !strings.HasPrefix(text, retryMark) {
		return text
	}
	number := int64(v.After)
	if v.Permanent {
		number = -1
	}
	return retryMark + strconv.FormatInt(number, 10) + "] " + text
}

// cutRetryMark is the reverse of withRetryMark.
func cutRetryMark(text string) (v failure.Verdict, rest string, found bool) {
	tail, marked := strings.CutPrefix(text, retryMark)
	number, rest, _ := strings.Cut(tail, "] ")
	n, err := strconv.ParseInt(number, 10, 64)
	if !marked || err != nil {
		return failure.Verdict{}, text, false
	}
	return failure.Verdict{Directive: failure.Directive{Permanent: n < 0, After: time.Duration(max(n, 0))}}, rest, true
}

// warnOfFlattened logs the first error of a handler on this node that only its text shows to be one of I/O.
func (p *Placer) warnOfFlattened(name string, err error) {
	if !p.flattenedLogged.Load() && classify(err).Flattened && !p.flattenedLogged.Swap(true) {
		logqueue.Of(p.node).Warn("I/O error was recognized only by its text", "name", name, "error", err,
			"remedy", "wrap it with %w instead of %v, or mark it with place.Temporary")
	}
}
