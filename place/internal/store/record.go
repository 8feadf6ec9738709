// SPDX-License-Identifier: Apache-2.0

package store

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
)

func init() {
	banyan.RegisterType[Reminder]("#{}")
	banyan.RegisterType[Retry]("#{}")
	banyan.RegisterType[recordRow]("#{}")
}

// Record is what is stored for one key. The zero Record means that nothing is; saving it deletes the key. Slices are
// never modified in place. All times are microseconds of Unix time, and 0 means none.
type Record struct {
	Exists    bool
	Version   int
	Data      []byte
	Reminders []Reminder
	Changed   int64        // when Data last changed; 0 in a Simple store
	Tables    []uint64     // the ids of the tables that Data refers to; none in a Simple store
	Calls     Calls        // none in a Simple store
	Index     []IndexEntry // likewise
	Retries   []Retry      // likewise
	Restored  int64        // when an operator last restored the key; likewise
	// Unentered says that the state is a machine that has yet to enter its first state. It is false in a Simple store.
	Unentered bool
	// OwnWork says that the entity has added an Item with IfExists and no Anchor, which may still be pending.
	OwnWork bool
}

// Retry is the history of a reminder that has failed. Earlier releases drop it, and count the failures again.
type Retry struct {
	Reminder     []byte // a digest of its name and time
	Failures     int
	First, Until int64
	GivenUp      bool   `etf:",omitempty"`
	Error        string `etf:",omitempty"`
	BlockedSince int64  `etf:",omitempty"`
	Crashes      int    `etf:",omitempty"`
	Run          string `etf:",omitempty"` // the holder that has noted an attempt, until that has a result
}

// Reminder has the fields of place.Reminder.
type Reminder struct {
	Name    string
	At      int64
	Message string
	Data    []byte
}

// FirstReminder returns when the earliest reminder is due.
func (r Record) FirstReminder() (at int64) {
	for _, m := range r.Reminders {
		at = Earlier(at, m.At)
	}
	return at
}

// Expires returns when the record expires under ExpireAfter(d).
func (r Record) Expires(d time.Duration) int64 {
	if !r.Exists || d <= 0 || r.Changed == 0 {
		return 0
	}
	return r.Changed + d.Microseconds()
}

// Earlier returns the earlier of two times, either of which may be none.
func Earlier(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// recordRow is the value of a row of the state family. It is stored as a map, so it may gain fields.
type recordRow struct {
	Version   int
	Data      []byte
	Reminders []Reminder
	Changed   int64
	Wake      int64    // the time of the key's due row
	Tables    []uint64 `etf:",omitempty"`
	Calls     []byte   `etf:",omitempty"`
	Index     []byte   `etf:",omitempty"`
	Retries   []Retry  `etf:",omitempty"`
	Restored  int64    `etf:",omitempty"`
	Unentered bool     `etf:",omitempty"`
	OwnWork   bool     `etf:",omitempty"`
}

func decodeRecord(value []byte) (r Record, wake int64, err error) {
	var row recordRow
	var calls Calls
	err = etf.Unmarshal(value, &row)
	if err == nil {
		calls, err = decodeCalls(row.Calls)
	}
	var index []IndexEntry
	if err == nil {
		index, err = decodeIndex(row.Index)
	}
	if err != nil {
		return r, 0, fmt.Errorf("the stored record is damaged: %w", err)
	}
	return Record{true, row.Version, row.Data, row.Reminders, row.Changed, row.Tables, calls, index, row.Retries, row.Restored,
		row.Unentered, row.OwnWork}, row.Wake, nil
}

func stateKey(key string) Key { return Key{Family: familyState, Name: key} }

func dueKey(key string, at int64) Key { return Key{Family: familyDue, At: at, Name: key} }

// writes returns the rows that store r with a due row at wake. indexed lists the due rows that may exist; if there is
// one, it does.
func (r Record) writes(key string, wake int64, indexed []int64) ([]Row, error) {
	state := Row{Key: stateKey(key), Delete: !r.Exists}
	if r.Exists {
		var err error
		row := recordRow{r.Version, r.Data, r.Reminders, r.Changed, wake, r.Tables, r.Calls.encode(), encodeIndex(r.Index), r.Retries,
			r.Restored, r.Unentered, r.OwnWork}
		state.Value, err = etf.Marshal(row)
		if err != nil {
			return nil, err
		}
	}
	list := []Row{state}
	for _, at := range indexed {
		if at != wake && at != 0 {
			list = append(list, Row{Key: dueKey(key, at), Delete: true})
		}
	}
	if wake != 0 && (len(indexed) != 1 || indexed[0] != wake) {
		list = append(list, Row{Key: dueKey(key, wake)})
	}
	return list, nil
}

// wakeTime returns the time for the due row of r, which is at current now. An early wake-up for expiry only moves the
// row, so a record that changes often keeps its row until that time has passed.
func (r Record) wakeTime(expire time.Duration, current, now int64) int64 {
	reminder, expires := r.FirstReminder(), r.Expires(expire)
	wake := Earlier(reminder, expires)
	if wake != reminder && current <= wake && current > now {
		return current
	}
	return wake
}
