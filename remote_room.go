// SPDX-License-Identifier: Apache-2.0

package banyan

// roomWaits wakes who waits for room in a link. The Peer has one function for all of them, however many have come and
// gone meanwhile. Guarded by the mu of its remoteNode.
type roomWaits struct {
	waits  map[*roomWait]struct{} // for room
	asked  bool                   // the Peer is going to tell
	behind map[*roomWait]struct{} // for the end of the backlog, or of the link
}

type roomWait struct{ wake func() }

// whenRoom calls wake once, when there may be room: for who has to stand behind the backlog when that has been sent,
// since the link may have room long before. forget is for who does not wait any more.
func (l *remoteNode) whenRoom(wake func()) (forget func()) {
	w := &roomWait{wake}
	r := &l.room
	l.mu.Lock()
	list, ask := &r.waits, false
	if l.waiting.Load() {
		list = &r.behind
	} else {
		ask, r.asked = !r.asked, true
	}
	if *list == nil {
		*list = map[*roomWait]struct{}{}
	}
	(*list)[w] = struct{}{}
	l.mu.Unlock()
	if ask {
		// The Peer may call this within a Send whose caller holds mu. The goroutine waits only for that lock.
		l.OnRoom(func() { go l.hasRoom() })
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(r.waits, w)
		delete(r.behind, w)
	}
}

// hasRoom is the Peer's word that there is room, or that the link is gone.
func (l *remoteNode) hasRoom() {
	l.mu.Lock()
	waits := l.room.waits
	l.room.waits, l.room.asked = nil, false
	l.mu.Unlock()
	wakeRoom(waits)
}

func wakeRoom(list map[*roomWait]struct{}) {
	for w := range list {
		w.wake()
	}
}
