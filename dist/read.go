// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/banyan-go/banyan/dist/internal/frame"
	"github.com/banyan-go/banyan/dist/internal/socket"
	"github.com/banyan-go/banyan/internal/transport"
)

// readBuffer is how much one read takes, and what an idle link keeps.
const readBuffer = 128 << 10

// reader takes what the socket has, and handles every whole frame in it before it asks for more. The last message it may
// hand to its process in person: then it runs that process's turn, as it runs the functions that peers call. If that lasts, another
// goroutine goes on with the reader.
type reader struct {
	*receiver
	src    func([]byte) (int, error)
	buf    []byte
	have   int             // bytes of buf that were read and not handled
	next   int             // where the frame ends in buf that is being handled
	turns  transport.Turns // nil: all turns are the workers'. Each goroutine has its own.
	piece  inPlace         // while there is one, have is 0
	placed bool            // what was read last has ended such a piece
	single bool            // what was read last was one frame: the peer has not much to say at a time
	near   *socket.Spinner // of the answer to what a turn has just written; src has it too
}

func newReader(l *link) *reader {
	rd := &reader{receiver: newReceiver(l), buf: make([]byte, readBuffer), near: &socket.Spinner{}}
	rd.mayLast = rd.lasts
	rd.dec.BeforeMethod = rd.mayLast
	return rd
}

// errRelieved ends a goroutine that reads no more, as another does.
var errRelieved = errors.New("dist: another goroutine reads")

// loop reads until the link fails, or this goroutine is relieved.
func (rd *reader) loop() error {
	l := rd.l
	if p, ok := l.t.port.(transport.Turner); ok {
		turns := p.NewTurns(func() { go l.read(rd) })
		rd.turns = turns
		defer turns.Close()
	}
	handles := false
	defer func() {
		if handles {
			rd.quit()
		}
	}()
	left := rd.have > 0 || len(rd.behind) > 0 // by another one, who has not ended his work on what he read
	for {
		var err error
		if handles = true; left {
			err, left = rd.handle(l.now()&^waitsForMore), false
		} else {
			err = rd.more()
		}
		handles = false
		if err != nil {
			if isEOF(err) {
				return errClosed
			}
			return err
		}
		if l.dead.Load() {
			return net.ErrClosed
		}
		if rd.turns == nil {
			continue
		}
		wrote := l.lastWrite.Load()
		if !rd.turns.Run() {
			return errRelieved // rd is another's now
		}
		rd.near.Armed = rd.single && l.lastWrite.Load() != wrote
	}
}

// more reads once, and handles what is whole then.
func (rd *reader) more() error {
	l := rd.l
	into := rd.buf[rd.have:]
	if rd.piece.data != nil {
		into = rd.piece.room()
	} else if rd.placed { // the first fragment of another message may follow, and the second is to be read in place
		into, rd.placed = into[:min(len(into), frame.PieceSize+2*frameHead)], false
	}
	n, err := rd.src(into)
	if n == 0 {
		return err
	}
	at := l.now() &^ waitsForMore
	l.lastRead.Store(at)
	l.t.stats.bytesIn.Add(uint64(n))
	l.bytesIn.Add(uint64(n))
	if n > tickSize {
		l.sawData()
	}
	if rd.piece.data == nil {
		rd.have += n
	} else if err := rd.readInPlace(n); err != nil {
		return err
	}
	if err := rd.handle(at); err != nil {
		return err
	}
	return err
}

// handle handles the whole frames that there are. They were read at that time.
func (rd *reader) handle(at int64) error {
	l := rd.l
	rd.single = rd.have >= 4 && int(binary.BigEndian.Uint32(rd.buf)) == rd.have-4
	used, err := rd.frames(rd.buf[:rd.have])
	if err != nil {
		return err
	}
	rd.have = copy(rd.buf, rd.buf[used:rd.have])
	if rd.buf, err = l.room(rd.buf, rd.have); err != nil {
		return err
	}
	rd.beginInPlace()
	l.lastRead.Store(at | waitsForMore)
	return nil
}

// room makes sure that more of the frame at the beginning of buf can be read, and lets go of what a large one needed.
// The buffer doubles with what was received, whatever the frame says of its length.
func (l *link) room(buf []byte, have int) ([]byte, error) {
	want := 0
	if have >= 4 {
		want = int(binary.BigEndian.Uint32(buf)) + 4
		if want-4 > l.t.cfg.MaxMessage+frameOverhead {
			return nil, fmt.Errorf("%w: a frame of %d bytes", frame.ErrProtocol, want-4)
		}
	}
	switch {
	case want <= readBuffer && len(buf) > readBuffer:
		small := make([]byte, readBuffer)
		copy(small, buf[:have])
		return small, nil
	case have == len(buf):
		big := make([]byte, min(2*len(buf), want))
		copy(big, buf)
		return big, nil
	}
	return buf, nil
}

// frameOverhead is what a frame may have beside a message: the header with 255 atoms of 1020 bytes.
const frameOverhead = 256 << 10

// frames handles the whole frames at the beginning of b and returns how many bytes they were.
func (rd *reader) frames(b []byte) (used int, err error) {
	for len(b)-used >= 4 {
		n := int(binary.BigEndian.Uint32(b[used:]))
		if n > len(b)-used-4 {
			break
		}
		used += 4 + n
		rd.beforeFrame(used)
		if err := rd.afterFrame(rd.frame(b[used-n : used])); err != nil {
			return used, err
		}
	}
	return used, nil
}

// beforeFrame prepares for a frame behind which buf goes on at next.
func (rd *reader) beforeFrame(next int) {
	if rd.turns != nil {
		rd.turns.Last(next == rd.have)
		rd.to = rd.turns
	}
	rd.next = next
}

// afterFrame takes what came of a frame, and says why this goroutine is not to handle the next one.
func (rd *reader) afterFrame(err error) error {
	if rd.slow != nil {
		rd.settle()
	}
	switch {
	case rd.relieved:
		return rd.deliverHeld(err)
	case err == nil && rd.l.drops(0):
		return net.ErrClosed
	}
	return err
}

// source returns how to read: if the connection is TCP, with a look for more before it sleeps, unless that is not wanted.
func (l *link) source(n *socket.Spinner) func([]byte) (int, error) {
	if l.t.cfg.PollTime >= 0 {
		if tcp, ok := l.conn.(*net.TCPConn); ok {
			if p := socket.NewPoller(tcp, l.t.cfg.PollTime, n); p != nil {
				return p.Read
			}
		}
	}
	return func(b []byte) (int, error) {
		n, err := l.conn.Read(b)
		if errors.Is(err, io.EOF) && n > 0 {
			err = nil
		}
		return n, err
	}
}
