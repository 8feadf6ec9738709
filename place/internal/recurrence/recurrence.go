// SPDX-License-Identifier: Apache-2.0

package recurrence

import (
	"errors"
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
	if strings.Contains(text, "@every_") { // the library has no option to turn these off
		return time.Time{}, errors.New(`unrecognized descriptor: use "@every"`)
	}
	text, wrapping := cutWrapping(text)
	schedule, err := cron.MustNewParser(cronSyntax).Parse(text)
	if err != nil {
		return time.Time{}, err
	}
	if s, ok := schedule.(*cron.SpecSchedule); ok {
		s.Minute |= wrapping[0]
		s.Hour |= wrapping[1]
		s.Dom |= wrapping[2]
		s.Month |= wrapping[3]
		s.Dow |= cron.NormalizeDOW(wrapping[4])
		return nextOnWallClock(*s, now), nil
	}
	return schedule.Next(now), nil
}

// nextOnWallClock searches the periods of the schedule's zone in order, each as a fixed offset from UTC. The library's
// own handling of zones returns a repeated time twice, and skips a day whose midnight does not exist.
func nextOnWallClock(s cron.SpecSchedule, now time.Time) time.Time {
	zone := s.Location
	s.Location = time.UTC
	after := now
	for p := periodAt(now.In(zone)); ; p = periodAt(p.end) {
		next := p.next(&s, after)
		if next.IsZero() || p.end.IsZero() || next.Before(p.end) {
			return next
		}
		after = p.end.Add(-time.Nanosecond)
	}
}

// period is a time during which the offset of a zone does not change.
type period struct {
	start, end time.Time // zero if there is none
	offset     time.Duration
	jump       time.Duration // of the clock at start; negative if it was set back
}

// periodAt returns the period of t's zone that contains t.
func periodAt(t time.Time) period {
	p := period{offset: offsetAt(t)}
	p.start, p.end = t.ZoneBounds()
	if !p.start.IsZero() {
		p.jump = p.offset - offsetAt(p.start.Add(-time.Second))
	}
	// Beyond a zone's table of transitions, ZoneBounds ends each year after 365 days, also a leap year.
	if !p.end.IsZero() && !p.end.After(t) {
		p.end = p.end.Add(24 * time.Hour)
	}
	return p
}

func offsetAt(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}

// next returns the first occurrence after a time as if the period had no end, or zero. s must be in UTC.
func (p period) next(s *cron.SpecSchedule, after time.Time) time.Time {
	const everyHour = 1<<24 - 1
	settled := p.start.Add(p.jump.Abs()) // the repeated or postponed times are before it
	if p.jump == 0 || !after.Before(settled) {
		return nextAtOffset(s, after, p.offset)
	}
	if p.jump < 0 && s.Hour&everyHour != everyHour {
		after = settled.Add(-time.Nanosecond)
	}
	next := nextAtOffset(s, after, p.offset)
	if p.jump > 0 { // a skipped time is due when the old clock would have shown it
		skipped := nextAtOffset(s, after, p.offset-p.jump)
		if !skipped.IsZero() && skipped.Before(settled) && (next.IsZero() || skipped.Before(next)) {
			return skipped
		}
	}
	return next
}

func nextAtOffset(s *cron.SpecSchedule, after time.Time, offset time.Duration) time.Time {
	wall := s.Next(after.UTC().Add(offset))
	if wall.IsZero() {
		return wall
	}
	return wall.Add(-offset)
}
