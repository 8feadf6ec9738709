// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/banyan-go/banyan"
)

func init() {
	banyan.RegisterCall[auditQuery]("%banyan_db_audit")
	banyan.RegisterType[AuditPage]("#{}")
}

// An AuditRecord describes an operator action. Actions that happen within a second and differ only in their object
// share one record. Its JSON form is stable.
type AuditRecord struct {
	Time time.Time   `json:"time"`
	Node banyan.Atom `json:"node"` // the node that served the request

	User string `json:"user"`
	// Proof is the source of User: "certificate", "login", "local" for the node's own program, or "claimed" if
	// nothing has verified it.
	Proof   string `json:"proof"`
	Claimed string `json:"claimed,omitempty"` // the user name that a certificate's holder supplied
	Peer    string `json:"peer,omitempty"`    // the node that sent the request
	Address string `json:"address,omitempty"` // the address of Peer, or of the observer's client

	Action  string   `json:"action"` // such as "entity delete"
	Objects []string `json:"objects,omitempty"`
	Detail  string   `json:"detail,omitempty"`
	Count   int      `json:"count"`

	// Result is "ok", "failed", or "started" for a long action, whose result gets another record.
	Result string `json:"result"`
	Error  string `json:"error,omitempty"`
}

// Audit is db.Inspector.Audit.
func (d DB) Audit(ctx context.Context, until time.Time) iter.Seq2[AuditRecord, error] {
	return func(yield func(AuditRecord, error) bool) {
		q := auditQuery{Micros: math.MaxInt64, Stale: d.Stale}
		if !until.IsZero() {
			q.Micros = until.UnixMicro() + 1
		}
		for more := true; more; {
			page, err := banyan.Call(ctx, d.server(), q)
			if err != nil {
				yield(AuditRecord{}, err)
				return
			}
			for _, data := range page.Records {
				var r AuditRecord
				if err := json.Unmarshal(data, &r); err != nil {
					yield(r, fmt.Errorf("db: invalid audit record: %w", err))
					return
				}
				if !yield(r, nil) {
					return
				}
			}
			q.Micros, q.ID, more = page.Micros, page.ID, page.More
		}
	}
}

// AuditQuery selects the records before a key, which is a time and an ID.
type AuditQuery struct {
	Micros int64
	ID     uint64
	Stale  bool
}

// AuditPage has records as JSON, and the key of the last one.
type AuditPage struct {
	Records [][]byte
	Micros  int64
	ID      uint64
	More    bool
}

type auditQuery AuditQuery

func (q auditQuery) Call(b DatabaseBackend, self *banyan.Self) (AuditPage, error) {
	return b.ReadAudit(self, AuditQuery(q))
}
