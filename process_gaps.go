// SPDX-License-Identifier: Apache-2.0

package banyan

// Receive and Demonitor remove messages from the middle of a buffer. They leave a gap, a zero envelope, because moving
// the other messages each time would be quadratic. Gaps are closed once they outnumber the messages that must move.

const (
	// maxGaps is how many gaps Receive crosses before it considers closing them.
	maxGaps = 8
	// maxDownSearch is the most envelopes that Demonitor searches without an index.
	maxDownSearch = 64
)

// closeBefore closes the gaps before end by moving older messages towards it. Newer messages stay where they are, so
// it costs no more than the scan that reached end. Only for the save queue of a plain process.
func (b *buffer) closeBefore(end int) {
	to := end
	for i := end - 1; i >= b.pos; i-- {
		if b.env[i].rec == nil {
			continue
		}
		to--
		b.env[to] = b.env[i]
		if b.downs != nil {
			b.downs.add(&b.env[to], to)
		}
	}
	clear(b.env[b.pos:to])
	b.pos, b.skips = to, nil
}

// queued returns the number of messages in Self.outer.
func (b *buffer) queued() int { return len(b.env) - b.gaps }

// remove removes a message from Self.outer.
func (b *buffer) remove(i int) {
	b.env[i] = envelope{}
	b.gaps++
	if b.gaps > b.queued() {
		b.close(b.queued())
	}
}

// takeOuter detaches outer, which may be nil, and returns it without gaps. With mu held.
func (p *Self) takeOuter() *buffer {
	b := p.outer
	p.outer = nil
	if b != nil && b.gaps > 0 {
		b.close(b.queued())
	}
	return b
}

// downIndex locates the Down messages of a buffer. Demonitor builds it on demand, so senders do not pay for it.
type downIndex struct {
	// A position may be stale. A monitor has several if its Down was moved, or was sent again as an ordinary message.
	positions map[Reference][]int
	end       int // envelopes from here on are not indexed yet
}

func (x *downIndex) add(e *envelope, i int) {
	if e.rec != infoRecord {
		return
	}
	if d, ok := e.info().(Down); ok {
		x.positions[d.Monitor] = append(x.positions[d.Monitor], i)
	}
}

// findDown returns the position of an unhandled Down of a monitor, or -1.
func (b *buffer) findDown(ref Reference) int {
	if len(b.env)-b.pos <= maxDownSearch {
		for i := b.pos; i < len(b.env); i++ {
			if b.env[i].isDown(ref) {
				return i
			}
		}
		return -1
	}
	if b.downs == nil {
		b.downs = &downIndex{positions: map[Reference][]int{}}
	}
	x := b.downs
	for i := max(x.end, b.pos); i < len(b.env); i++ {
		x.add(&b.env[i], i)
	}
	x.end = len(b.env)
	oldest := -1
	for _, i := range x.positions[ref] {
		if i >= b.pos && b.env[i].isDown(ref) && (oldest < 0 || i < oldest) {
			oldest = i
		}
	}
	if oldest < 0 {
		delete(x.positions, ref)
	}
	return oldest
}
