// SPDX-License-Identifier: Apache-2.0

package hint

import (
	"encoding/binary"
	"sync"
	"time"
)

// The kinds of location in a Time.
const (
	zoneUTC = iota
	zoneLocal
	zoneFixed
	zoneNamed // has rules, such as daylight saving time
)

const (
	maxZoneName = 255
	maxZones    = 1024
)

// AddTime adds a Time: four varints for the Unix seconds, the nanoseconds, the kind of location and the offset in
// seconds, and then the name of the location. A monotonic clock reading has no meaning on another node.
func (w *Writer) AddTime(at int, t time.Time) {
	name, offset := t.Zone()
	kind := zoneFixed
	switch loc := t.Location(); loc {
	case time.UTC:
		kind, name = zoneUTC, ""
	case time.Local:
		kind = zoneLocal
	default:
		if start, end := t.ZoneBounds(); !start.IsZero() || !end.IsZero() || name != loc.String() {
			kind, name = zoneNamed, loc.String()
		}
	}
	b := make([]byte, 0, 64)
	for _, n := range [...]int64{t.Unix(), int64(t.Nanosecond()), int64(kind), int64(offset)} {
		b = binary.AppendVarint(b, n)
	}
	w.addPayload(at, Time, append(b, name[:min(len(name), maxZoneName)]...))
}

// ParseTime reads the payload of a Time. If this machine lacks the location, or has other rules for it, the result has
// a fixed zone with the sender's offset.
func ParseTime(payload []byte) (t time.Time, ok bool) {
	var v [4]int64
	for i := range v {
		var n int
		v[i], n = binary.Varint(payload)
		if n <= 0 {
			return t, false
		}
		payload = payload[n:]
	}
	if v[1] < 0 || v[1] >= 1e9 || len(payload) > maxZoneName {
		return t, false
	}
	t = time.Unix(v[0], v[1])
	switch v[2] {
	case zoneUTC:
		return t.UTC(), true
	case zoneNamed:
		t = t.In(loadLocation(payload))
		fallthrough
	case zoneLocal:
		if _, offset := t.Zone(); int64(offset) == v[3] {
			return t, true
		}
	}
	return t.In(time.FixedZone(string(payload), int(v[3]))), true
}

// zones caches locations, because loading one reads a file.
var zones struct {
	sync.Mutex
	byName map[string]*time.Location
}

// loadLocation returns UTC for an unknown name, and for any new one once the cache is full.
func loadLocation(name []byte) *time.Location {
	zones.Lock()
	defer zones.Unlock()
	if loc := zones.byName[string(name)]; loc != nil {
		return loc
	}
	if len(zones.byName) >= maxZones {
		return time.UTC
	}
	loc, err := time.LoadLocation(string(name))
	if err != nil {
		loc = time.UTC
	}
	if zones.byName == nil {
		zones.byName = map[string]*time.Location{}
	}
	zones.byName[string(name)] = loc
	return loc
}
