// SPDX-License-Identifier: Apache-2.0

package place

import (
	"regexp"
	"strings"
	"sync"

	"github.com/banyan-go/banyan/internal/failure"
)

// These patterns are those by which a receipt without a class was judged when it was stored: see error_receipt.go.
// They must not change, and apply to no other error.

// clausePattern matches a text in which a clause begins with one of some patterns.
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

type errorPatterns struct {
	misconfigured, transient, lasting, bareTransient, bareLasting, codecFailure clausePattern
}

// storedPatterns are compiled on demand, since few programs ever read such a receipt.
var storedPatterns = sync.OnceValue(func() (p errorPatterns) {
	// misconfigured errors come wrapped in transient ones.
	p.misconfigured = clauses(`x509: `, `tls: `, `unsupported protocol scheme "`)

	p.transient = clauses(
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

	p.lasting = clauses(
		`(?:`+fileOperations+`) (?:/|\.\.?/|[A-Z]:\\)\S*(?: \S+)?: `,
		`(?:`+fileOperations+`) \S*[./]\S*(?: \S+)?: (?:permission denied|file exists|file already closed|(?:is|not) a directory)`,
		`(?:`+fileOperations+`) \S+(?: \S+)?: (?:`+fileErrnos+`)`,
		`listen (?:tcp|udp|unix)\w*[ :]`, `exec: "`, `exit status \d+`+endOfClause,
		`(?:sql|sql/driver|pq|redis): `, `Error \d{4} \(\w{5}\): `,
		`rpc error: code = \w+ desc`).orSQLState(`\w{5}`)

	p.bareTransient = clauses(`(?:` + networkErrnos + `|EOF)` + endOfClause)
	p.bareLasting = clauses(`(?:` + fileErrnos + `)` + endOfClause)
	p.codecFailure = clauses(`its state cannot be saved: `, `the stored state cannot be read`,
		`(?:post|job|post \S+): \S+ cannot be saved: `, `place: Once cannot compare`, `the stored data is damaged`,
		`place: remind "[^"]*": field `)
	return p
})

// searchable shortens a text in its middle, because the cause of an error comes last.
func searchable(text string) string {
	const limit = 4 << 10
	if len(text) > limit {
		return text[:limit/2] + "\n" + text[len(text)-limit/2:]
	}
	return text
}

// ioClassOfText is failure.OfIO for a text.
func ioClassOfText(text string) failure.Class {
	p := storedPatterns()
	text = searchable(text)
	switch {
	case p.misconfigured.matches(text):
		return failure.Internal
	case strings.Contains(text, string(failure.MarkUnavailable)), p.transient.matches(text), p.bareTransient.matches(text):
		return failure.Unavailable
	case strings.Contains(text, string(failure.MarkInternal)), p.lasting.matches(text), p.bareLasting.matches(text):
		return failure.Internal
	}
	return failure.Refusal
}

// mentionsCodec reports whether a text is about a value that cannot be encoded or decoded.
func mentionsCodec(text string) bool { return storedPatterns().codecFailure.matches(searchable(text)) }
