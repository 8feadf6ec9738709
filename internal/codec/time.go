// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"reflect"
	"sync"
	"time"
)

// A time is tagTime and an array: Unix seconds and nanoseconds, and unless it is in UTC, the offset in seconds, the
// sort of zone and the zone's name. The monotonic clock reading has no meaning in another process and is not stored.
const (
	zoneFixed = iota
	zoneLocal
	zoneNamed // has rules, such as daylight saving time
)

var timeType = reflect.TypeFor[time.Time]()

// isTime is also true of a type that is defined as time.Time.
func isTime(t reflect.Type) bool { return t.Kind() == reflect.Struct && t.ConvertibleTo(timeType) }

func timeIn(v reflect.Value) *time.Time { return (*time.Time)(v.Addr().UnsafePointer()) }

func appendTime(b []byte, t time.Time) []byte {
	loc := t.Location()
	n := 5
	if loc == time.UTC {
		n = 2
	}
	b = appendLen(appendTag(b, tagTime), majorArray, n)
	b = appendInt(appendInt(b, t.Unix()), int64(t.Nanosecond()))
	if loc == time.UTC {
		return b
	}
	abbreviation, offset := t.Zone()
	sort, name := zoneNamed, loc.String()
	if loc == time.Local {
		sort, name = zoneLocal, ""
	} else if start, end := t.ZoneBounds(); start.IsZero() && end.IsZero() && name == abbreviation {
		sort = zoneFixed
	}
	return appendString(appendInt(appendInt(b, int64(offset)), int64(sort)), name)
}

// time consumes what follows tagTime. If this machine lacks the zone, or its local zone differs, the offset is kept.
func (r *reader) time() time.Time {
	n := r.length(majorArray)
	t := time.Unix(r.int(), r.int())
	if n == 2 {
		return t.UTC()
	}
	offset, sort, name := int(r.int()), r.int(), string(r.bytes())
	if n != 5 {
		r.fail()
	}
	if _, local := t.Zone(); sort == zoneLocal && local == offset {
		return t
	}
	return t.In(zoneOf(zone{name, offset, sort == zoneNamed}))
}

type zone struct {
	name   string
	offset int
	named  bool
}

const maxZones = 4096

// zones spares reading a file for each time.
var zones struct {
	sync.Mutex
	cache map[zone]*time.Location
}

func zoneOf(z zone) *time.Location {
	zones.Lock()
	defer zones.Unlock()
	loc := zones.cache[z]
	if loc != nil {
		return loc
	}
	if z.named && z.name != "" && z.name != "Local" {
		loc, _ = time.LoadLocation(z.name) // nil without the zone
	}
	if loc == nil {
		loc = time.FixedZone(z.name, z.offset)
	}
	if zones.cache == nil || len(zones.cache) == maxZones {
		zones.cache = map[zone]*time.Location{}
	}
	zones.cache[z] = loc
	return loc
}
