// SPDX-License-Identifier: Apache-2.0

package place

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/plaintext"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/internal/typereg"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This is the only file that judges an error by its text. It does so in two cases:
//
//   - The error has come without a verdict: from a node or a receipt of an earlier release, or from Erlang. Then the
//     rules of release 00f144bd apply, which relies on them. They must not follow changes to error_class.go.
//   - An error of I/O has no type, because the program has formatted it with %v or its library declares none. Then
//     only the patterns apply that a program is unlikely to produce on its own.

// clausePattern matches a text in which a clause begins with one of some patterns. It tries only the beginnings, since
// it runs for every refusal.
type clausePattern struct {
	begins   *regexp.Regexp
	sqlState *regexp.Regexp // which ends a clause; may be nil
}

func clauses(patterns ...string) clausePattern {
	return clausePattern{begins: regexp.MustCompile(`^(?:` + strings.Join(patterns, "|") + `)`)}
}

func (p clausePattern) orSQLState(code string) clausePattern {
	p.sqlState = regexp.MustCompile(`\(SQLSTATE ` + code + `\)`)
	return p
}

func (p clausePattern) matches(text string) bool {
	for i := range len(text) {
		begins := i == 0 || text[i-1] == '\n' || strings.HasSuffix(text[:i], ": ")
		if begins && p.begins.MatchString(text[i:min(len(text), i+maxClause)]) {
			return true
		}
	}
	return p.sqlState != nil && p.sqlState.MatchString(text)
}

// maxClause bounds the time of a match.
const maxClause = 512

const (
	endOfClause = `(?:$|[:,\n]| \[banyan:)`

	networkErrnos = `connection (?:refused|reset by peer|timed out)|broken pipe|i/o timeout|no route to host|` +
		`network is (?:down|unreachable)|resource temporarily unavailable|use of closed network connection`
	fileErrnos = `no such file or directory|no space left on device|too many open files|input/output error|` +
		`read-only file system|disk quota exceeded|bad file descriptor|cannot allocate memory|short write`
	fileOperations = `open|openat|read|write|stat|lstat|mkdir|mkdirat|remove|unlinkat|sync|close|seek|truncate|chmod|chown|` +
		`chdir|readdirent|readlink|fork/exec|rename|link|symlink`
)

// These match what the standard library and database drivers print: an operation with its object, or a prefix.
var (
	// misconfigured errors come wrapped in transient ones.
	misconfigured = clauses(`x509: `, `tls: `, `unsupported protocol scheme "`)

	transient = clauses(
		`(?:dial|read|write|accept|proxyconnect|readfrom|writeto) (?:tcp|udp|unix)\w*[ :]`,
		`(?:connect|read|write)(?: \S+)?: (?:`+networkErrnos+`)`,
		`lookup \S+(?: on \S+:|: no such host)`,
		`(?:Get|Head|Post|Put|Patch|Delete|Options) "\w+://`,
		`unexpected EOF`+endOfClause,
		`(?:net/http|http2): `, `io: read/write on closed pipe`,
		`driver: bad connection`, `sql: (?:connection is already|database is) closed`, `database is locked`+endOfClause,
		`failed to connect to \x60`, `conn (?:closed|busy)`+endOfClause,
		`pq: (?:deadlock detected|could not serialize|the database system is|sorry, too many|terminating connection)`,
		`Error (?:1040|1205|1213)(?: \(\w{5}\))?: `,
		`rpc error: code = (?:Unavailable|DeadlineExceeded|ResourceExhausted|Aborted) desc`).orSQLState(`(?:08|40|53|55P|57)\w+`)

	lasting = clauses(
		`(?:`+fileOperations+`) (?:/|\.\.?/|[A-Z]:\\)\S*(?: \S+)?: `,
		`(?:`+fileOperations+`) \S*[./]\S*(?: \S+)?: (?:permission denied|file exists|file already closed|(?:is|not) a directory)`,
		`(?:`+fileOperations+`) \S+(?: \S+)?: (?:`+fileErrnos+`)`,
		`listen (?:tcp|udp|unix)\w*[ :]`, `exec: "`, `exit status \d+`+endOfClause,
		`(?:sql|sql/driver|pq|redis): `, `Error \d{4} \(\w{5}\): `,
		`rpc error: code = \w+ desc`).orSQLState(`\w{5}`)
)

// These match words that a program may well say itself, so they apply only to an error without a verdict.
var (
	bareTransient = clauses(`(?:` + networkErrnos + `|EOF)` + endOfClause)
	bareLasting   = clauses(`(?:` + fileErrnos + `)` + endOfClause)
	codecFailure  = clauses(`its state cannot be saved: `, `the stored state cannot be read`,
		`(?:post|job|post \S+): \S+ cannot be saved: `, `place: Once cannot compare`, `the stored data is damaged`,
		`place: remind "[^"]*": field `)
)

// searchable shortens a text in its middle, because the cause of an error comes last.
func searchable(text string) string {
	const limit = 4 << 10
	if len(text) > limit {
		return text[:limit/2] + "\n" + text[len(text)-limit/2:]
	}
	return text
}

// ioClass is failure.OfIO, also for an error that has no type. flattened says that the program has formatted it with
// %v.
func ioClass(err error) (class failure.Class, flattened bool) {
	text := searchable(err.Error())
	class = failure.OfIO(err)
	var pattern clausePattern
	switch {
	case class == failure.Unavailable && misconfigured.matches(text): // package tls has errors without a type
		return failure.Internal, false
	case class != failure.Refusal:
		return class, false
	case misconfigured.matches(text):
		class, pattern = failure.Internal, misconfigured
	case transient.matches(text):
		class, pattern = failure.Unavailable, transient
	case lasting.matches(text):
		class, pattern = failure.Internal, lasting
	default:
		return failure.Refusal, false
	}
	for e := range failure.Causes(err) {
		if pattern.begins.MatchString(searchable(e.Error())) { // such as sql.ErrNoRows
			return class, false
		}
	}
	return class, true
}

// mentionsIO reports whether a text may have paths, addresses or statements.
func mentionsIO(text string) bool { return ioClassOfText(searchable(text)) != failure.Refusal }

// quotesIO reports whether the text that err adds to the errors that it wraps is that of an I/O error.
func quotesIO(err error, wrapped []error) bool {
	text := err.Error()
	for _, cause := range wrapped {
		if cause != nil {
			text = strings.Replace(text, cause.Error(), "", 1)
		}
	}
	text = searchable(text)
	return misconfigured.matches(text) || transient.matches(text) || lasting.matches(text)
}

// unknownWork matches the answer of an earlier release to a post or a job that it does not know.
var unknownWork = regexp.MustCompile(`^node \S+ (?:has not registered the cast "|does not declare this job: )`)

func ioClassOfText(text string) failure.Class {
	switch {
	case misconfigured.matches(text):
		return failure.Internal
	case strings.Contains(text, string(failure.MarkUnavailable)), transient.matches(text), bareTransient.matches(text):
		return failure.Unavailable
	case strings.Contains(text, string(failure.MarkInternal)), lasting.matches(text), bareLasting.matches(text):
		return failure.Internal
	}
	return failure.Refusal
}

// verdictOfText judges an error that has come without a verdict.
func verdictOfText(text string) failure.Verdict {
	if v, _, marked := cutRetryMark(text); marked {
		return v
	}
	// A single word may well be in the program's own error.
	mentions := func(errs ...error) bool {
		return slices.ContainsFunc(errs, func(e error) bool {
			return strings.Contains(e.Error(), " ") && plaintext.Mentions(text, e.Error())
		})
	}
	marked := strings.Contains(text, string(failure.MarkTemporary))
	v := causeOfText(text, marked, mentions)
	v.Throttled = v.Class == failure.Unavailable && (marked || mentions(throttling...))
	if mentions(ErrOutboxFull) {
		v.After = retry.FirstBlockedPause
	}
	switch {
	case mentions(ErrStateTooLarge, db.ErrTooLarge):
		v = failure.Verdict{Temporary: marked, Report: failure.Report{Text: textTooLarge}}
	case mentions(ErrInvalidKey, ErrInvalidEntityKey, ErrKeyReused):
		v = failure.Verdict{Temporary: marked}
	}
	switch {
	case mentions(store.ErrCommitRefused) && !strings.Contains(text, string(failure.MarkUnavailable)):
	case mentions(unknownOutcomes...), mentionsIO(text), v.Text == textProcessFailed:
		v.Doubt = failure.AlwaysDoubt
	case marked, mentions(rejections...):
		v.Doubt = failure.DoubtIfPassed
	}
	return v
}

func causeOfText(text string, marked bool, mentions func(...error) bool) failure.Verdict {
	died := func(how string) bool { return plaintext.Mentions(text, how) }
	switch {
	case died("process died in the call: panic"):
		return defect
	case died("process died in the call"), died("connection lost in the call"), died("process died before the call"):
		return outage(textProcessFailed)
	case mentions(store.ErrCommitRefused) && !strings.Contains(text, string(failure.MarkUnavailable)):
		return refusedCommit
	case mentions(banyan.ErrReplyLost):
		return failure.Verdict{Report: defect.Report, Temporary: marked}
	case mentions(defects...):
		return defect
	}
	for _, o := range outages {
		if mentions(o.errs...) {
			return outage(o.text)
		}
	}
	text = searchable(text)
	switch io := ioClassOfText(text); {
	case codecFailure.matches(text):
		return defect
	case marked, io == failure.Unavailable:
		return outage(textUnavailable)
	case io == failure.Internal:
		return defect
	}
	return failure.Verdict{}
}

// portable returns a handler's error such that earlier releases find it temporary if this one does. It adds a mark to
// the text of an error that only its type gives away.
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
