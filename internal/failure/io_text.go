// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"regexp"
	"strings"
)

// An error of I/O has no type if the program has formatted it with %v, or if its library declares none. Only the
// patterns then apply that a program is unlikely to produce on its own.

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

// OfFlattenedIO is OfIO, also for an error that has no type. flattened says that the program has formatted it with
// %v.
func OfFlattenedIO(err error) (class Class, flattened bool) {
	text := searchable(err.Error())
	class = OfIO(err)
	var pattern clausePattern
	switch {
	case class == Unavailable && misconfigured.matches(text): // package tls has errors without a type
		return Internal, false
	case class != Refusal:
		return class, false
	case misconfigured.matches(text):
		class, pattern = Internal, misconfigured
	case transient.matches(text):
		class, pattern = Unavailable, transient
	case lasting.matches(text):
		class, pattern = Internal, lasting
	default:
		return Refusal, false
	}
	for e := range Causes(err) {
		if pattern.begins.MatchString(searchable(e.Error())) { // such as sql.ErrNoRows
			return class, false
		}
	}
	return class, true
}

// MentionsIO reports whether a text may have paths, addresses or statements.
func MentionsIO(text string) bool { return OfIOText(text) != Refusal }

// QuotesIO reports whether the text that err adds to the errors that it wraps is that of an I/O error.
func QuotesIO(err error, wrapped []error) bool {
	var own strings.Builder
	rest := err.Error()
	for _, cause := range wrapped {
		if cause == nil {
			continue
		}
		if before, after, found := strings.Cut(rest, cause.Error()); found {
			own.WriteString(before)
			rest = after
		}
	}
	text := searchable(own.String() + rest)
	return misconfigured.matches(text) || transient.matches(text) || lasting.matches(text)
}

// OfIOText is OfIO for an error that has come without a verdict.
func OfIOText(text string) Class {
	text = searchable(text)
	switch {
	case misconfigured.matches(text):
		return Internal
	case strings.Contains(text, string(MarkUnavailable)), transient.matches(text), bareTransient.matches(text):
		return Unavailable
	case strings.Contains(text, string(MarkInternal)), lasting.matches(text), bareLasting.matches(text):
		return Internal
	}
	return Refusal
}

// MentionsCodec reports whether the text of an error without a verdict is about a value that cannot be encoded or
// decoded.
func MentionsCodec(text string) bool { return codecFailure.matches(searchable(text)) }
