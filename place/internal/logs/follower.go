// SPDX-License-Identifier: Apache-2.0

package logs

import "github.com/banyan-go/banyan/place/internal/store"

// TailSize is how many of the latest entries the followers on a node share.
const TailSize = 32

// Follower yields each entry of a key after Query.From once, in order.
type Follower struct {
	Query store.LogQuery
	Read  func(store.LogQuery) (store.LogPage, error)
	Yield func(store.LogEntry) (more bool, _ error)
}

// CatchUp yields up to the end of tail, which has the latest entries, oldest first. It reads pages only while it is
// further behind than that.
func (f *Follower) CatchUp(tail store.LogPage) (more bool, err error) {
	f.Query.Limit = 8 * TailSize
	for page := tail; page.More && f.Query.From < tail.Entries[0].Seq; {
		if page, err = f.Read(f.Query); err != nil {
			return false, err
		}
		if more, err = f.send(page); !more {
			return false, err
		}
	}
	return f.send(tail)
}

func (f *Follower) send(page store.LogPage) (more bool, _ error) {
	for _, e := range page.Entries {
		if e.Seq > f.Query.From {
			f.Query.From = e.Seq
			if more, err := f.Yield(e); !more {
				return false, err
			}
		}
	}
	return true, nil
}
