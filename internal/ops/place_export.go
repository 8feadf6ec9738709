// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"io"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

func init() { banyan.RegisterCall[exportQuery]("%place.exportQuery") }

// ExportIdle is the time without a request after which a node stops an export.
const ExportIdle = 30 * time.Second

// Export is place.Remote.Export.
func (p Place) Export(ctx context.Context, kind string, w io.Writer) error {
	for q := (exportQuery{Kind: kind}); ; {
		piece, err := askPlace[ExportPiece](ctx, p, q, banyan.Timeout(ExportIdle))
		if err == nil {
			q.ID = piece.ID
			_, err = w.Write(piece.Data)
		}
		if err != nil && q.ID != 0 {
			q.Stop = true
			_, _ = askPlace[ExportPiece](ctx, p, q) // otherwise it stops after ExportIdle
		}
		if err != nil || q.ID == 0 {
			return err
		}
	}
}

// ExportQuery asks for the next piece of an export. Without an ID it begins one.
type ExportQuery struct {
	Kind string
	ID   uint64
	Stop bool
}

// ExportPiece is the answer to an ExportQuery.
type ExportPiece struct {
	ID   uint64 // 0 in the last piece
	Data []byte
}

// Unfinished reports to the audit trail that the action continues.
func (p ExportPiece) Unfinished() bool { return p.ID != 0 }

type exportQuery ExportQuery

func (q exportQuery) Call(b PlaceBackend, self *banyan.Self) (ExportPiece, error) {
	return b.Export(self, ExportQuery(q))
}

func (q exportQuery) Audit() audit.Action {
	a := EntityAction("entity export", q.Kind)
	a.Exports, a.Continues, a.Cancels = true, q.ID != 0, q.Stop
	return a
}
