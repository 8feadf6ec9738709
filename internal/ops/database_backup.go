// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

func init() {
	banyan.RegisterCall[backupQuery]("banyan_db_backup")
	banyan.RegisterCall[restoreQuery]("banyan_db_restore")
	banyan.RegisterType[BackupPiece]("#{}")
}

const (
	// BackupPieceBytes is how much of a backup goes in one message.
	BackupPieceBytes = 128 << 10
	// pieceTimeout replaces the node's call timeout. The first piece of a backup waits for its snapshot, for up to ten
	// minutes, and the last one of a restore for all rows to be committed.
	pieceTimeout = 20 * time.Minute
)

// BackupPiece is a part of a backup that is read or restored.
type BackupPiece struct {
	ID   uint64 // of the transfer
	Data []byte
	End  bool // it is the last piece
}

// Unfinished reports to the audit trail that the action continues.
func (p BackupPiece) Unfinished() bool { return !p.End }

// Backup is db.Inspector.Backup.
func (d DB) Backup(ctx context.Context, w io.Writer) error {
	for q := (backupQuery{}); ; {
		piece, err := callForPiece(ctx, d, q)
		if err != nil {
			return err
		}
		if _, err := w.Write(piece.Data); err != nil || piece.End {
			return err
		}
		q.ID = piece.ID
	}
}

type backupQuery struct{ ID uint64 }

func (q backupQuery) Call(b DatabaseBackend, self *banyan.Self) (BackupPiece, error) {
	return b.ReadBackup(self, q.ID)
}

func (q backupQuery) Audit() audit.Action {
	return audit.Action{Name: "db backup", Exports: true, Continues: q.ID != 0}
}

// Restore is db.Inspector.Restore.
func (d DB) Restore(ctx context.Context, r io.Reader) error {
	for q := (restoreQuery{}); ; {
		q.Data = make([]byte, BackupPieceBytes)
		n, err := io.ReadFull(r, q.Data)
		q.Data = q.Data[:n]
		q.End = errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !q.End {
			return err
		}
		answer, err := callForPiece(ctx, d, q)
		if err != nil || answer.End {
			return err
		}
		q.ID = answer.ID
	}
}

type restoreQuery BackupPiece

func (q restoreQuery) Call(b DatabaseBackend, self *banyan.Self) (BackupPiece, error) {
	return b.WriteBackup(self, BackupPiece(q))
}

func (q restoreQuery) Audit() audit.Action {
	return audit.Action{Name: "db restore", Continues: q.ID != 0}
}

// callForPiece waits until the deadline of ctx, or else for pieceTimeout.
func callForPiece[Q banyan.Query[DatabaseBackend, BackupPiece]](ctx context.Context, d DB, q Q) (BackupPiece, error) {
	if _, bounded := ctx.Deadline(); bounded {
		return banyan.Call(ctx, d.server(), q)
	}
	return banyan.Call(ctx, d.server(), q, banyan.Timeout(pieceTimeout))
}
