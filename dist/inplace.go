// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"encoding/binary"

	"github.com/banyan-go/banyan/dist/internal/frame"
)

// inPlace is a fragment that is read from the socket straight into the buffer of its message.
type inPlace struct {
	seq  uint64
	data []byte // all of the fragment; nil: there is none
	have int
}

const (
	// pieceHead is what a fragment other than the first has before its bytes: length, two tags, sequence and number.
	pieceHead = 4 + 2 + 8 + 8
	// minInPlace is the least that is worth a read of its own.
	minInPlace = 16 << 10
)

// beginInPlace moves the unfinished frame in buf to its message, if it is a fragment of some size.
func (rd *reader) beginInPlace() {
	if rd.have < pieceHead {
		return
	}
	size := int(binary.BigEndian.Uint32(rd.buf)) + 4 - pieceHead
	if size < minInPlace {
		return
	}
	kind, seq, id, begun, err := frame.Parse(rd.buf[4:rd.have])
	if err != nil || kind != frame.Next {
		return
	}
	if data := rd.pieces.Place(seq, id, size); data != nil {
		rd.piece, rd.have = inPlace{seq, data, copy(data, begun)}, 0
	}
}

// room is where to read. It takes the head of the next frame too, which tells whether that is a fragment again.
func (p *inPlace) room() []byte { return p.data[p.have:min(len(p.data)+pieceHead, cap(p.data))] }

// readInPlace counts n bytes that were read into room, and handles the message if it is whole then.
func (rd *reader) readInPlace(n int) error {
	rd.piece.have += n
	if rd.piece.have < len(rd.piece.data) {
		return nil
	}
	p := rd.piece
	rd.piece, rd.placed = inPlace{}, true
	rd.have = copy(rd.buf, p.data[len(p.data):p.have])
	m := rd.pieces.Placed(p.seq, len(p.data))
	if m == nil {
		return nil
	}
	rd.beforeFrame(0)
	return rd.afterFrame(rd.assembled(m))
}
