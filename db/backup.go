// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// A backup is a head and frames. A frame is kind(1), the length(4) of its data, the data, and the CRC-32C(4) of all
// that. Numbers are big-endian; docs/formats.md has the data of each kind.
const (
	backupHead = "banyan db backup 1\n"
	// backupHeadShards has the same frames. It marks a backup of version 2, whose entities older builds would not find.
	backupHeadShards = "banyan db backup 2\n"
	// backupHeadSplits marks one of version 3, in which shards may have been split.
	backupHeadSplits = "banyan db backup 3\n"
	frameTable       = 'T' // name(string) definition: the rows behind it are of that table
	frameRows        = 'R' // of each row: slot(2), and key and value with their lengths(4)
	frameEnd         = 'E' // tables(8) rows(8)
	backupBytes      = 256 << 10
	backupMost       = 64 << 20
	backupWords      = "banyan db backup"
)

// backupHeads are by the database's version.
var backupHeads = []string{backupHead, backupHead, backupHeadShards, backupHeadSplits}

// ErrBackup: what was given is not a whole backup, or not one that this build reads. Nothing was restored.
var ErrBackup = errors.New("not a backup that can be restored")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// backupWriter writes frames.
type backupWriter struct {
	w            io.Writer
	buf          []byte // rows that wait
	tables, rows uint64
}

func (b *backupWriter) frame(kind byte, data []byte) error {
	f := binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(data)))
	f = append(f, data...)
	_, err := b.w.Write(binary.BigEndian.AppendUint32(f, crc32.Checksum(f, castagnoli)))
	return err
}

func (b *backupWriter) row(slot uint16, key, value []byte) error {
	b.rows++
	b.buf = binary.BigEndian.AppendUint16(b.buf, slot)
	for _, x := range [][]byte{key, value} {
		b.buf = append(binary.BigEndian.AppendUint32(b.buf, uint32(len(x))), x...)
	}
	if len(b.buf) < backupBytes {
		return nil
	}
	return b.flush()
}

func (b *backupWriter) flush() error {
	if len(b.buf) == 0 {
		return nil
	}
	err := b.frame(frameRows, b.buf)
	b.buf = b.buf[:0]
	return err
}

// touchEvery is how often a long read shows that it still needs its views, some of which other nodes may keep for it.
const touchEvery = viewIdle / 5

// Backup writes all tables to w, as they are at one moment that lies between the call and the return, while others
// read and write on: they are held up for a few milliseconds at the beginning. What is written can be restored into a
// database of any number of nodes, by this build and later ones; its end says that it is whole.
func (d *DB) Backup(ctx context.Context, w io.Writer) error {
	if !d.users.enter() {
		return ErrClosed
	}
	defer d.users.leave()
	tx, err := d.freeze(ctx)
	if err != nil {
		return fmt.Errorf("db: backup: %w", err)
	}
	defer tx.end()
	type table struct {
		name string
		def  definition
	}
	var tables []table
	err = tx.definitions(func(name string, def definition) error {
		if !strings.HasSuffix(name, halfRestored) {
			tables = append(tables, table{name, def})
		}
		return nil
	})
	buffered := bufio.NewWriterSize(w, backupBytes)
	b := &backupWriter{w: buffered, tables: uint64(len(tables))}
	var version versionRow
	if err == nil {
		version, err = versionTable.Get(tx, versionKey)
	}
	if err == nil {
		_, err = io.WriteString(buffered, backupHeads[min(version.Now, newestVersion)])
	}
	touched := time.Now()
	for _, t := range tables {
		if err != nil {
			break
		}
		if err = b.frame(frameTable, append(appendString(nil, t.name), t.def.encode()...)); err != nil {
			break
		}
		ref := t.def.ref(t.name)
		var bad error
		err = tx.rows(ref.ranges(tx.layout()), false, func(key, value []byte) bool {
			if bad = b.row(binary.BigEndian.Uint16(key[1:])-ref.class.Base(), key[txn.PrefixLen:], value); bad == nil && time.Since(touched) > touchEvery {
				touched, bad = time.Now(), tx.touch()
			}
			return bad == nil
		})
		tx.forgetReads()
		err = errors.Join(err, bad, b.flush())
	}
	if err == nil {
		err = b.frame(frameEnd, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, b.tables), b.rows))
	}
	if err == nil {
		err = buffered.Flush()
	}
	if err != nil {
		return fmt.Errorf("db: backup: %w", err)
	}
	return nil
}

// freeze opens views of all groups, of one moment.
func (d *DB) freeze(ctx context.Context) (*Tx, error) {
	if d.version() < txn.VersionHolds {
		return nil, fmt.Errorf("%w: backup needs database version 1: run \"banyan db upgrade\"", ErrOldBuild)
	}
	if d.server != nil {
		return &Tx{db: d, ctx: ctx, readOnly: true, long: true}, nil
	}
	for attempt := 0; ; attempt++ {
		tx := &Tx{db: d, ctx: ctx, readOnly: true}
		groups, err := d.madeGroups(ctx)
		held := false
		if err == nil && !slices.ContainsFunc(tx.layout().Groups(txn.Disk), func(g uint64) bool { return !slices.Contains(groups, g) }) {
			tx.still = groups
			held, err = tx.openStill()
		}
		if err == nil && held {
			return tx, nil
		}
		tx.end()
		if err == nil || errors.Is(err, errSplitting) {
			err = d.pause(ctx, attempt)
		}
		if err != nil {
			return nil, err
		}
	}
}

// touch uses the views of all parts: one that nobody uses for long is closed.
func (tx *Tx) touch() error {
	for _, p := range tx.parts {
		if _, err := p.view.get(tx.ctx, txn.MarkKey(p.group, 0)); err != nil {
			return err
		}
	}
	return nil
}

// forgetReads drops what the transaction remembers of what it read: it is of one moment, and commits nothing.
func (tx *Tx) forgetReads() {
	for _, p := range tx.parts {
		p.reads, p.scans = nil, nil
	}
}

// halfRestored is behind the names of tables that are being restored. They get their own names all at once, in the
// end.
const halfRestored = " (half restored)"

// HalfRestored reports whether a restore is making the table, or was broken off while it did.
func (t TableInfo) HalfRestored() bool { return strings.HasSuffix(t.Name, halfRestored) }

// Restore makes the tables of a backup, with their rows, in a database that has no tables of these names: all of
// them appear at once, in the end, when the backup has proved to be whole. Others may use the database meanwhile. A
// restore that was broken off leaves nothing that is in the way of the next one. One restore at a time: a second one
// breaks off the first.
//
// Restore before the program makes its tables, and before place.Start, which makes some, too. Tokens of names that are
// registered later are higher than all of the old database, so restored rows may have tokens in them.
//
// Errors: ErrBackup; ErrExists, with the name of a table that is there; ErrOldBuild.
func (d *DB) Restore(ctx context.Context, r io.Reader) error {
	err := d.View(ctx, func(tx *Tx) error {
		_, _, old, err := versions(tx, txn.VersionHolds)
		if err == nil && len(old) > 0 {
			err = fmt.Errorf("%w, and would give out tokens that restored rows refuse: update %s first", ErrOldBuild, strings.Join(old, ", "))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("db: restore: %w", err)
	}
	if err := d.restore(ctx, bufio.NewReaderSize(r, backupBytes)); err != nil {
		return fmt.Errorf("db: restore: %w", err)
	}
	return nil
}

func (d *DB) restore(ctx context.Context, r io.Reader) error {
	head := make([]byte, len(backupHead))
	if _, err := io.ReadFull(r, head); err != nil || !slices.Contains(backupHeads, string(head)) {
		if strings.HasPrefix(string(head), backupWords) {
			return fmt.Errorf("%w: it was written by a newer build", ErrBackup)
		}
		return fmt.Errorf("%w: it does not begin with %q", ErrBackup, backupWords)
	}
	var staged []tableRef
	var ref tableRef
	rows := uint64(0)
	for {
		kind, data, err := readFrame(r)
		if err != nil {
			return err
		}
		switch kind {
		case frameTable:
			name, rest, err := cutString(data)
			if err != nil {
				return fmt.Errorf("%w: the name of a table is damaged", ErrBackup)
			}
			if ref, err = d.restoreTable(ctx, name, rest); err != nil {
				return fmt.Errorf("table %q: %w", name, err)
			}
			staged = append(staged, ref)
		case frameRows:
			n, err := d.restoreRows(ctx, &ref, data)
			if err != nil {
				return fmt.Errorf("table %q: %w", strings.TrimSuffix(ref.name, halfRestored), err)
			}
			rows += n
		case frameEnd:
			if len(data) != 16 || binary.BigEndian.Uint64(data) != uint64(len(staged)) || binary.BigEndian.Uint64(data[8:]) != rows {
				return fmt.Errorf("%w: it has %d tables and %d rows, which does not match its trailer", ErrBackup, len(staged), rows)
			}
			if version := slices.Index(backupHeads, string(head)); version > txn.VersionFirst {
				if err := d.upgradeTo(ctx, version); err != nil {
					return err
				}
			}
			return d.nameRestored(ctx, staged)
		default:
			return fmt.Errorf("%w: it has a section of unknown kind %q, written by a newer build", ErrBackup, kind)
		}
	}
}

func readFrame(r io.Reader) (kind byte, data []byte, err error) {
	head := make([]byte, 5)
	if _, err := io.ReadFull(r, head); err != nil {
		return 0, nil, cutOff(err)
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > backupMost {
		return 0, nil, fmt.Errorf("%w: it is damaged: a part of %d bytes", ErrBackup, n)
	}
	var body bytes.Buffer // it grows by what is there, whatever the length says
	if _, err := io.CopyN(&body, r, int64(n)+4); err != nil {
		return 0, nil, cutOff(err)
	}
	data, sum := body.Bytes()[:n], binary.BigEndian.Uint32(body.Bytes()[n:])
	if crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, data) != sum {
		return 0, nil, fmt.Errorf("%w: it is damaged", ErrBackup)
	}
	return head[0], data, nil
}

// cutOff is the error of a backup that ends too early.
func cutOff(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it is truncated", ErrBackup)
	}
	return err
}

// restoreTable makes a table under the name that it has until all is there.
func (d *DB) restoreTable(ctx context.Context, name string, encoded []byte) (ref tableRef, err error) {
	def, err := decodeDefinition(encoded)
	if err != nil {
		return ref, fmt.Errorf("%w: the table definition is damaged, or was written by a newer build", ErrBackup)
	}
	return d.stage(ctx, name, def, func(tx *Tx) error { return tx.absent(name) })
}

// absent is ErrExists if there is a table of that name.
func (tx *Tx) absent(name string) error {
	_, there, err := tx.get(definitionKey(name))
	if err == nil && there {
		err = ErrExists
	}
	return err
}

// restoreRows writes the rows of a frame, a transaction for each group.
func (d *DB) restoreRows(ctx context.Context, ref *tableRef, data []byte) (n uint64, err error) {
	writes, layout := map[uint64][]txn.Write{}, d.layout.get()
	cut := func() (b []byte) {
		if len(data) < 4 || uint64(len(data)-4) < uint64(binary.BigEndian.Uint32(data)) {
			err, data = ErrBackup, nil
			return nil
		}
		end := 4 + binary.BigEndian.Uint32(data)
		b, data = data[4:end], data[end:]
		return b
	}
	for ; len(data) > 0 && err == nil; n++ {
		if len(data) < 2 || ref.id == 0 {
			return n, ErrBackup
		}
		slot := binary.BigEndian.Uint16(data)
		data = data[2:]
		key, value := cut(), cut()
		if slot >= txn.Slots {
			err = ErrBackup
		}
		if slot += ref.class.Base(); ref.part == "" { // it follows the table's number
			slot = txn.TableSlot(ref.class, ref.id)
		}
		w := txn.Write{Key: append(txn.Prefix(slot, ref.id), key...), Value: value}
		writes[layout.GroupOfSlot(slot)] = append(writes[layout.GroupOfSlot(slot)], w)
	}
	for _, list := range writes {
		if err != nil {
			break
		}
		err = inHalves(list, func(part []txn.Write) error {
			return d.Update(ctx, func(tx *Tx) error {
				for _, w := range part {
					if err := errors.Join(tx.use(ref, tx.layout().GroupOf(w.Key)), tx.write(w)); err != nil {
						return err
					}
				}
				return nil
			})
		})
	}
	return n, err
}

// nameRestored gives all restored tables their names.
func (d *DB) nameRestored(ctx context.Context, staged []tableRef) error {
	return d.Update(ctx, func(tx *Tx) error {
		if err := raiseTokens(tx, time.Now()); err != nil {
			return err
		}
		for _, ref := range staged {
			name := strings.TrimSuffix(ref.name, halfRestored)
			err := tx.absent(name)
			if err == nil {
				err = tx.publish(ref, name)
			}
			if err != nil {
				return fmt.Errorf("table %q: %w", name, err)
			}
		}
		return nil
	})
}
