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
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/plaintext"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A receipt that was stored without a class has only the text of its error. It must answer as it did then, so this is
// the one place where a text is judged.

// classOfReceipt returns the class for the stored error err: the one that was stored with it, if there is any.
func classOfReceipt(err error, stored []byte) []byte {
	if len(stored) > 0 {
		return stored
	}
	v := verdictOfText(err.Error())
	if _, _, marked := cutRetryMark(err.Error()); marked {
		return v.Encode()
	}
	// Its code may say more than its text.
	errclass.Set(err, v.Encode())
	v = verdictOf(err)
	if isAny(err, unknownOutcomes...) {
		v.Doubt = failure.AlwaysDoubt
	}
	return v.Encode()
}

// verdictOfText judges a text as if it wrapped the errors that it mentions.
func verdictOfText(text string) failure.Verdict {
	if v, _, marked := cutRetryMark(text); marked {
		return v
	}
	mentions := func(clause string) bool { return plaintext.Mentions(text, clause) }
	var causes []error
	switch {
	case mentions("process died in the call: panic"):
		causes = append(causes, hooks.Nested(&banyan.ProcessError{Reason: &banyan.PanicError{}, Delivered: true}))
	case mentions("process died in the call"), mentions("connection lost in the call"), mentions("process died before the call"):
		causes = append(causes, hooks.Nested(&banyan.ProcessError{Delivered: true}))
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
	switch io := ioClassOfText(text); {
	case mentionsCodec(text):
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
