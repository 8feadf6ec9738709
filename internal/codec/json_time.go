// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// A time is RFC 3339, and "Z" means time.UTC. A suffix in the syntax of RFC 9557 names the zone: [Europe/Berlin],
// [Local], or [_name=CET] for a fixed zone. Historical offsets have seconds, which RFC 3339 lacks.
const (
	fixedZonePrefix = "_name="
	clockLayout     = "2006-01-02T15:04:05.999999999"
	expectedTime    = `an RFC 3339 time such as "2030-01-02T15:04:05Z" or "2030-01-02T15:04:05+01:00[Europe/Berlin]"`
)

// timeSyntax is stricter than time.Parse, which truncates fractions. It captures the seconds of the offset.
var timeSyntax = regexp.MustCompile(`^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d(:\d\d)?))(?:\[(.+)\])?$`)

// zoneCache has the results of time.LoadLocation, which reads a file. That of an unknown zone is nil.
type zoneCache map[string]*time.Location

func (w *jsonWriter) time(t time.Time) {
	text, want := formatTime(t), appendTime(nil, t)
	text = strings.ToValidUTF8(text, "")
	if back, err := w.zones.parseTime(text); err == nil && bytes.Equal(appendTime(nil, back), want) {
		w.buf = appendQuoted(w.buf, text)
	} else {
		w.wrapped(jsonCBOR, want)
	}
}

func formatTime(t time.Time) string {
	loc := t.Location()
	if loc == time.UTC {
		return t.Format(time.RFC3339Nano)
	}
	text, name := t.Format(clockLayout)+formatOffset(t), loc.String()
	abbreviation, _ := t.Zone()
	switch start, end := t.ZoneBounds(); {
	case loc == time.Local:
		name = "Local"
	case name == "":
		return text
	case start.IsZero() && end.IsZero() && name == abbreviation:
		name = fixedZonePrefix + name
	}
	return text + "[" + name + "]"
}

func formatOffset(t time.Time) string { return strings.TrimSuffix(t.Format("-07:00:00"), ":00") }

func (zones zoneCache) parseTime(s string) (time.Time, error) {
	match := timeSyntax.FindStringSubmatch(s)
	if match == nil {
		return time.Time{}, unexpected(s, expectedTime)
	}
	text, name, layout := match[1], match[3], clockLayout+"Z07:00"
	if match[2] != "" {
		layout += ":00"
	}
	t, err := time.ParseInLocation(layout, text, time.UTC)
	if err != nil {
		return time.Time{}, fmt.Errorf("%w: %w", unexpected(s, "a valid time"), err)
	}
	_, offset := t.Zone()
	utc := strings.HasSuffix(text, "Z") // with a zone, it leaves the offset open
	fixedName, isFixed := strings.CutPrefix(name, fixedZonePrefix)
	switch {
	case name == "" && utc:
		return t.UTC(), nil
	case name == "" || isFixed:
		return t.In(time.FixedZone(fixedName, offset)), nil
	}
	loc, cached := zones[name]
	if !cached {
		loc, _ = time.LoadLocation(name) // nil without the zone
		zones[name] = loc
	}
	if loc == nil {
		return time.Time{}, fmt.Errorf("found the unknown time zone %s, expected an IANA name such as Europe/Berlin", excerpt(name))
	}
	switch _, actual := t.In(loc).Zone(); {
	case utc || actual == offset:
		return t.In(loc), nil
	case loc == time.Local: // that of the exporting machine differs: keep the offset, as the decoder does
		return t.In(time.FixedZone("", offset)), nil
	}
	return time.Time{}, fmt.Errorf("found the offset %s, expected %s, which %s has at that time", formatOffset(t),
		formatOffset(t.In(loc)), name)
}
