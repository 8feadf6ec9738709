// SPDX-License-Identifier: Apache-2.0

package backupfile

import (
	"errors"
	"fmt"
	"hash/crc32"
)

// ErrInvalid is db.ErrBackup.
var ErrInvalid = errors.New("not a backup that can be restored")

const (
	frameTable    = 'T'
	frameReplaced = 'X'
	frameRows     = 'R'
	frameEnd      = 'E'

	// FrameBytes is the size at which a frame of rows is closed.
	FrameBytes = 256 << 10
	maxFrame   = 64 << 20
	deletedBit = 1 << 15

	// Both have the same length.
	fullWords      = "banyan db backup"
	incrementWords = "banyan db change"

	newestVersion = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Header is the first line.
type Header struct {
	// Version is that of the database, but at least 1.
	Version   int
	Increment bool
}

func (h Header) line() string {
	if h.Increment {
		return fmt.Sprintf("%s %d\n", incrementWords, h.Version)
	}
	return fmt.Sprintf("%s %d\n", fullWords, h.Version)
}

// Table precedes its rows.
type Table struct {
	Name       string
	Definition []byte
	// Replaced lists the slots of which an increment has all rows.
	Replaced []Slots
}

// Slots is a range of slots, with both ends included.
type Slots struct{ First, Last uint16 }

// Row has the key and the value as package db encodes them.
type Row struct {
	Slot       uint16
	Key, Value []byte
	Deleted    bool // only in an increment
}
