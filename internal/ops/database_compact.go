// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/dberr"
)

func init() {
	banyan.RegisterCall[compactQuery]("banyan_db_compact")
	banyan.RegisterType[CompactResult]("#{}")
}

// Compact is db.Inspector.Compact.
func (d DB) Compact(ctx context.Context) error {
	ctx, cancel := WithCompactTimeout(ctx)
	defer cancel()
	results, err := banyan.Call(ctx, d.server(), compactQuery{RemoteTimeout(ctx)})
	if err != nil {
		return err
	}
	return CompactError(results, nil)
}

type compactQuery struct{ Timeout time.Duration }

func (q compactQuery) Call(b DatabaseBackend, self *banyan.Self) ([]CompactResult, error) {
	return b.Compact(self, q.Timeout)
}

func (compactQuery) Audit() audit.Action { return audit.Action{Name: "db compact"} }

// WithCompactTimeout limits a compaction to 24 hours if ctx has no deadline.
func WithCompactTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, 24*time.Hour)
}

// RemoteTimeout is how long another node may work for a caller with ctx. It leaves time to report what timed out.
func RemoteTimeout(ctx context.Context) time.Duration {
	deadline, _ := ctx.Deadline()
	left := time.Until(deadline)
	return left - min(left/10, time.Second)
}

// CompactResult is the outcome of the compaction of one node.
type CompactResult struct {
	Node  banyan.Atom
	Error string // empty on success
	Cause int    // a key of compactCauses, or 0
}

// CompactNodeDown is the result for a node that cannot be asked.
var CompactNodeDown = CompactResult{Cause: causeDown, Error: "it is down or unreachable: start it or remove it"}

// The values of CompactResult.Cause. They are sent between nodes.
const (
	causeDown = iota + 1
	_
	causeTimeout
	causeNoQuorum
	causeDead
	causeClosed
)

var compactCauses = map[int]error{
	causeDown: banyan.ErrNoConnection, causeTimeout: context.DeadlineExceeded,
	causeNoQuorum: dberr.ErrNoQuorum, causeDead: dberr.ErrDead, causeClosed: dberr.ErrClosed,
}

// CompactResultOf converts the error of a local compaction.
func CompactResultOf(err error) CompactResult {
	if err == nil {
		return CompactResult{}
	}
	r := CompactResult{Error: strings.ReplaceAll(err.Error(), "\n", ": ")}
	for _, cause := range []int{causeClosed, causeDead, causeTimeout, causeNoQuorum} {
		if errors.Is(err, compactCauses[cause]) {
			r.Cause = cause
			break
		}
	}
	return r
}

// compactError reports the nodes that were not compacted.
type compactError struct {
	text   string
	causes []error
}

func (e *compactError) Error() string   { return e.text }
func (e *compactError) Unwrap() []error { return e.causes }

// CompactError returns nil if all nodes were compacted. Otherwise the error also wraps ctxErr, if that is not nil.
func CompactError(results []CompactResult, ctxErr error) error {
	var failed []string
	var causes []error
	for _, r := range results {
		if r.Error == "" {
			continue
		}
		failed = append(failed, fmt.Sprintf("%s: %s", r.Node, r.Error))
		if cause := compactCauses[r.Cause]; cause != nil {
			causes = append(causes, cause)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	if ctxErr != nil {
		causes = append(causes, ctxErr)
	}
	text := fmt.Sprintf("db: compact: %d of %d nodes may still hold deleted data: %s", len(failed), len(results), strings.Join(failed, "; "))
	return &compactError{text, causes}
}
