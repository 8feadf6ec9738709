// SPDX-License-Identifier: Apache-2.0

package recurrence

import (
	"fmt"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"
)

// cronSyntax is part of the stored format.
const cronSyntax = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor |
	cron.DowOrDom | cron.DomL | cron.DomW | cron.DowNth | cron.DowLast

const (
	everyPrefix = "every "
	cronPrefix  = "cron "
)

// Every returns the schedule that repeats at an interval.
func Every(interval time.Duration) string { return everyPrefix + interval.String() }

// Cron returns the schedule of a cron expression. Next validates it.
func Cron(expression string) string { return cronPrefix + strings.TrimSpace(expression) }

// IsCron reports whether Cron has returned a schedule.
func IsCron(spec string) bool { return strings.HasPrefix(spec, cronPrefix) }

// Next returns the first time of a schedule after now, given its last one. It is zero if there is none.
func Next(spec string, last, now time.Time) (time.Time, error) {
	if text, ok := strings.CutPrefix(spec, everyPrefix); ok {
		interval, err := time.ParseDuration(text)
		if err != nil || interval <= 0 {
			return time.Time{}, fmt.Errorf("invalid interval %q", text)
		}
		return now.Add(interval - now.Sub(last)%interval), nil
	}
	text := strings.TrimPrefix(spec, cronPrefix)
	if !strings.HasPrefix(text, "CRON_TZ=") && !strings.HasPrefix(text, "TZ=") {
		text = "CRON_TZ=UTC " + text // nodes may differ in their local zone
	}
	schedule, err := cron.MustNewParser(cronSyntax).Parse(text)
	if err != nil {
		return time.Time{}, err
	}
	const everyHour = 1<<24 - 1
	if s, ok := schedule.(*cron.SpecSchedule); ok && s.Hour&everyHour != everyHour {
		return nextOnWallClock(*s, now), nil
	}
	return schedule.Next(now), nil
}

// nextOnWallClock maps each reading of the wall clock that s matches to one instant. The library's Next returns a
// repeated time twice, and skips a day whose midnight does not exist.
func nextOnWallClock(s cron.SpecSchedule, now time.Time) time.Time {
	zone := s.Location
	s.Location = time.UTC
	reading := func(t time.Time) time.Time {
		_, offset := t.In(zone).Zone()
		return t.UTC().Add(time.Duration(offset) * time.Second)
	}
	for wall := s.Next(reading(now)); !wall.IsZero(); wall = s.Next(wall) {
		t := time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), 0, 0, zone)
		t = t.Add(max(wall.Sub(reading(t)), 0)) // a skipped time
		if began, _ := t.ZoneBounds(); !began.IsZero() {
			before := began.Add(-time.Second)
			if first := before.Add(wall.Sub(reading(before))); first.Before(began) { // a repeated time
				t = first
			}
		}
		if t.After(now) {
			return t
		}
	}
	return time.Time{}
}
