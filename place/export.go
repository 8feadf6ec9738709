// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Export writes a consistent snapshot of the states of all entities of the kind to w. The snapshot is taken at one
// moment during the call, and entities keep handling messages meanwhile. The kind must be readable by [Kind.Peek].
//
// The output has one JSON object per line, in no particular order, with the members "key" and "state". The state
// has the same form as in [Remote.State]. If a state has fields that this build does not know, or lacks some and its
// entity cannot start, its line begins with a member "warning". If Export returns an error, the output is incomplete.
//
// The database retains old versions of rows until Export returns. Export may fail if a write to w blocks for 10
// seconds.
func (k *Kind[S]) Export(ctx context.Context, w io.Writer) error {
	r, err := k.reader(ctx)
	if err == nil {
		err = r.export(ctx, w)
	}
	if err != nil {
		return fmt.Errorf("place: export %q: %w", k.d.name, err)
	}
	return nil
}

// export reads through a pipe, so that a writer that stalls does not keep the database from closing.
func (l *localKind) export(ctx context.Context, w io.Writer) error {
	ctx, cancel := context.WithCancel(ctx) // that of a process is valid only on its own goroutine
	defer cancel()
	r := l.startExport(ctx, func() {})
	defer r.Close()
	_, err := io.Copy(w, r)
	return err
}

// startExport writes to a pipe until that is closed, ctx is done or the node stops. It calls prepared before the
// first write.
func (l *localKind) startExport(ctx context.Context, prepared func()) *io.PipeReader {
	r, w := io.Pipe()
	go func() { // exits with the pipe; the database waits for it
		defer context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })()
		defer context.AfterFunc(l.p.office.life, func() { w.CloseWithError(banyan.ErrNodeStopped) })()
		var err error
		defer func() { w.CloseWithError(err) }()
		defer guard.Catch(&err, "the export")
		err = l.prepareExport(ctx)
		prepared()
		if err == nil {
			err = l.writeExport(ctx, w)
		}
	}()
	return r
}

// prepareExport has the defaults of all entities committed, which cannot be added to a snapshot afterwards.
func (l *localKind) prepareExport(ctx context.Context) error {
	if err := l.kind.d.checkReadable(); err != nil || l.checked == "" {
		return err
	}
	for after := ""; ; {
		page, err := l.list(ctx, keysPage(after))
		if err != nil || len(page.Rows) == 0 {
			return err
		}
		var keys, lacking []string
		for _, row := range page.Rows {
			keys = append(keys, row.Name)
		}
		for batch := range slices.Chunk(keys, peekBatch) {
			records, err := l.space.PeekAll(ctx, batch, l.partOf, false)
			if err != nil {
				return err
			}
			for _, s := range records {
				if l.lacksDefaults(s.Record) {
					lacking = append(lacking, s.Key)
				}
			}
		}
		_ = l.requestAllDefaults(ctx, lacking) // the line of an entity that cannot start gets a warning
		after = keys[len(keys)-1]
	}
}

func keysPage(after string) store.Query {
	q := ops.KeysPage("", after)
	q.Limit = store.MaxPage
	return q
}

func (l *localKind) writeExport(ctx context.Context, w io.Writer) error {
	out := bufio.NewWriterSize(w, 64<<10)
	var line bytes.Buffer
	err := l.space.Snapshot(ctx, func(s store.Stored) error {
		if s.Err == nil && l.expired(s.Record) {
			return nil
		}
		stored, err := expand(s.Record, s.Elements)
		var state decodedState
		err = errors.Join(s.Err, err)
		if err == nil {
			state, err = l.decode(ctx, stored)
		}
		var text []byte
		if err == nil {
			text, err = state.toJSON(stored)
		}
		key, _ := json.Marshal(s.Key) // a string cannot fail
		line.Reset()
		line.WriteByte('{')
		if warning := state.inexact(l.lacksDefaults(s.Record)); warning != "" {
			fmt.Fprintf(&line, `"warning":%q,`, warning)
		}
		fmt.Fprintf(&line, `"key":%s,"state":`, key)
		if err == nil {
			err = json.Compact(&line, text)
		}
		if err != nil {
			return fmt.Errorf("key %q: %w", s.Key, err)
		}
		line.WriteString("}\n")
		_, err = out.Write(line.Bytes())
		return err
	})
	if err != nil {
		return err
	}
	return out.Flush()
}

func (k clientKind) export(ctx context.Context, w io.Writer) error {
	node, err := k.holder(ctx, "any")
	if err != nil {
		return err
	}
	return At(node).Export(ctx, k.d.name, w)
}

// Export writes a consistent snapshot of the states of all entities of a kind to w, as [Kind.Export] does. The node
// of r must declare the kind. A node serves up to four exports at a time, and rejects more with a [Temporary]
// error.
func (r Remote) Export(ctx context.Context, kind string, w io.Writer) error {
	return r.ops.Export(ctx, kind, w)
}

// exports are those that other nodes are reading from this one.
type exports struct {
	mu   sync.Mutex
	open map[uint64]*export
}

type export struct {
	*io.PipeReader
	idle     *time.Timer
	cancel   context.CancelFunc
	prepared chan struct{} // closed when the first piece can be read
}

// awaitPrepared returns in time for the caller to ask again, and reports whether the export can be read.
func (e *export) awaitPrepared(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, exportIdle/3)
	defer cancel()
	select {
	case <-e.prepared:
		return true
	case <-ctx.Done():
		return false
	}
}

const (
	maxExports      = 4
	exportIdle      = ops.ExportIdle
	exportPieceSize = 512 << 10
)

func (s *remoteServer) Export(self *banyan.Self, m ops.ExportQuery) (ops.ExportPiece, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (ops.ExportPiece, error) {
		all := &s.p.exports
		id, e, err := all.get(l, m.ID)
		if err != nil {
			return ops.ExportPiece{}, err
		}
		if !m.Stop && !e.awaitPrepared(ctx) {
			return ops.ExportPiece{ID: id}, nil
		}
		var data []byte
		if !m.Stop {
			data, err = io.ReadAll(io.LimitReader(e, exportPieceSize))
		}
		e.idle.Reset(exportIdle)
		if err != nil || len(data) < exportPieceSize {
			all.close(id)
			id = 0
		}
		return ops.ExportPiece{ID: id, Data: data}, err
	})
}

func (all *exports) get(l *localKind, id uint64) (uint64, *export, error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	switch e := all.open[id]; {
	case e != nil:
		e.idle.Reset(exportIdle)
		return id, e, nil
	case id != 0:
		return 0, nil, fmt.Errorf("the export has ended, because nothing was read for %v: begin again", exportIdle)
	case len(all.open) >= maxExports:
		return 0, nil, Temporary(fmt.Errorf("the node is serving %d exports: try again later", maxExports))
	case all.open == nil:
		all.open = map[uint64]*export{}
	}
	id = rand.Uint64()>>1 + 1
	ctx, cancel := context.WithCancel(l.p.office.context)
	e := &export{idle: time.AfterFunc(exportIdle, func() { all.close(id) }), cancel: cancel, prepared: make(chan struct{})}
	e.PipeReader = l.startExport(ctx, func() { close(e.prepared) })
	all.open[id] = e
	return id, e, nil
}

func (all *exports) close(id uint64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if e := all.open[id]; e != nil {
		e.idle.Stop()
		e.Close()
		e.cancel()
		delete(all.open, id)
	}
}
