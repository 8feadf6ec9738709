// SPDX-License-Identifier: Apache-2.0

package store

import (
	"strings"

	"github.com/banyan-go/banyan/internal/external"
)

// Changes is what commits with a record.
type Changes struct {
	Elements  []Element
	Receipts  []Receipt
	Items     []Queued
	Delivered []Delivery
	Log       []LogEntry
	Anchors   []Anchor

	Statements []external.Statement
}

// Empty reports whether there are none.
func (c Changes) Empty() bool {
	return len(c.Elements)+len(c.Receipts)+len(c.Items)+len(c.Delivered)+len(c.Log)+len(c.Anchors)+len(c.Statements) == 0
}

// Add appends later changes.
func (c *Changes) Add(later Changes) {
	c.Elements, c.Receipts = append(c.Elements, later.Elements...), append(c.Receipts, later.Receipts...)
	c.Items, c.Delivered = append(c.Items, later.Items...), append(c.Delivered, later.Delivered...)
	c.Log, c.Statements = append(c.Log, later.Log...), append(c.Statements, later.Statements...)
	c.Anchors = append(c.Anchors, later.Anchors...)
}

// rowOverhead bounds what a row takes in a commit beyond its content and the names of its kind and entity.
const rowOverhead = 96

// rowSize bounds how much of a commit a row of the entry takes. The database escapes zero bytes in keys.
func (e *Entry) rowSize(sub string, value int) int {
	escaped := func(s string) int { return len(s) + strings.Count(s, "\x00") }
	return rowOverhead + len(e.shard.space.name) + escaped(e.key) + escaped(sub) + value
}

// ElementSize bounds how much of a commit an element takes.
func (e *Entry) ElementSize(el Element) int { return e.rowSize(el.Key, len(el.Value)) }

// ReceiptSize bounds how much of a commit a receipt takes.
func (e *Entry) ReceiptSize(r Receipt) int {
	n := e.rowSize(r.ID, 48+len(r.Digest)+len(r.Outcome))
	n += e.rowSize(r.ID, 0) // its hint
	if r.Detail != "" {
		n += e.rowSize(detailPrefix+r.ID, 48+len(r.Digest)+len(r.Detail))
	}
	return n
}

// Size bounds how much of a commit the changes take.
func (e *Entry) Size(c Changes) (n int) {
	for _, el := range c.Elements {
		n += e.ElementSize(el)
	}
	for _, r := range c.Receipts {
		n += e.ReceiptSize(r)
	}
	for _, q := range c.Items {
		n += q.Size()
		if q.Label != "" {
			n += e.rowSize(q.Label, 0)
		}
	}
	for _, entry := range c.Log {
		n += entry.Size()
		if entry.ID != "" { // the rest of its third row fits into the overhead of the others
			n += len(e.shard.space.name) + len(entry.Log)
		}
	}
	n += len(c.Anchors) * e.AnchorSize()
	for _, s := range c.Statements {
		n += StatementSize(s)
	}
	for _, d := range c.Delivered {
		n += (1 + minPrune) * e.rowSize(d.Stream, len(d.Seq))
	}
	return n
}

// commit adds the rows of the changes other than elements to writes, and commits them.
func (e *Entry) commit(writes []Row, c Changes, done func(error)) {
	for _, anchor := range c.Anchors {
		writes = append(writes, Row{Key: anchorKey(e.key, anchor.ID), Delete: anchor.Delete})
	}
	for _, q := range c.Items {
		writes = q.appendWrites(writes, e.shard.id())
	}
	for _, entry := range c.Log {
		writes = entry.appendWrites(writes)
	}
	if in := &e.shard.inbox; len(c.Delivered) > 0 {
		in.mu.Lock()
		defer in.mu.Unlock()
		if pruned := in.prune(c.Delivered); len(c.Statements) == 0 {
			writes = append(writes, pruned...)
		} else if len(pruned) > 0 { // floors must commit in order
			e.rows.CommitLater(pruned, func(error) {}) // if it fails, the next holder prunes
		}
		writes = append(writes, in.writes(c.Delivered)...)
	}
	if len(c.Receipts)+len(c.Statements) == 0 {
		e.rows.Commit(writes, done)
		return
	}
	e.commitReceipts(writes, c, done)
}
