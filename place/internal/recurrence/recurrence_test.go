// SPDX-License-Identifier: Apache-2.0

package recurrence

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// field is the values that a field of a schedule allows. nil is "*".
type field []int

func (f field) has(n int) bool { return f == nil || slices.Contains(f, n) }

func (f field) String() string {
	if f == nil {
		return "*"
	}
	var list []string
	for _, n := range f {
		list = append(list, strconv.Itoa(n))
	}
	return strings.Join(list, ",")
}

type fields struct{ minute, hour, day, month, weekday field }

func (s fields) String() string { return fmt.Sprint(s.minute, s.hour, s.day, s.month, s.weekday) }

func (s fields) matches(wall time.Time) bool {
	if !s.minute.has(wall.Minute()) || !s.hour.has(wall.Hour()) || !s.month.has(int(wall.Month())) {
		return false
	}
	day, weekday := s.day.has(wall.Day()), s.weekday.has(int(wall.Weekday()))
	if s.day != nil && s.weekday != nil {
		return day || weekday
	}
	return day && weekday
}

// randomFields returns a schedule that is likely to match near the given wall time.
func randomFields(r *rand.Rand, wall time.Time) fields {
	some := func(value func() int) (f field) {
		for range r.IntN(4) {
			f = append(f, value())
		}
		return f
	}
	near := func(hours int) time.Time { return wall.Add(time.Duration(r.IntN(2*hours+1)-hours) * time.Hour) }
	s := fields{
		minute:  append(some(func() int { return r.IntN(60) }), 15*r.IntN(4)),
		hour:    some(func() int { return near(2).Hour() }),
		weekday: some(func() int { return int(near(24).Weekday()) }),
	}
	if r.IntN(3) == 0 {
		s.day = field{near(24).Day()}
	}
	if r.IntN(3) == 0 {
		s.month = field{int(wall.Month())}
	}
	return s
}

// wallClock returns what a clock in a zone shows, as a time in UTC.
func wallClock(t time.Time, zone *time.Location) time.Time {
	t = t.In(zone)
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), 0, 0, time.UTC)
}

// oracle watches the clock minute by minute, and applies the rules in the documentation of place.RemindCron.
func oracle(s fields, zone *time.Location, from, to time.Time) (due []time.Time) {
	latest := wallClock(from, zone)
	for t := from.Add(time.Minute); t.Before(to); t = t.Add(time.Minute) {
		wall := wallClock(t, zone)
		for late := time.Duration(0); latest.Add(time.Minute + late).Before(wall); late += time.Minute {
			if s.matches(latest.Add(time.Minute + late)) {
				due = append(due, t.Add(late))
			}
		}
		isNew := wall.After(latest)
		if s.matches(wall) && (isNew || s.hour == nil) {
			due = append(due, t)
		}
		if isNew {
			latest = wall
		}
	}
	slices.SortFunc(due, time.Time.Compare)
	return slices.CompactFunc(due, time.Time.Equal)
}

func TestCronAgreesWithOracle(t *testing.T) {
	seeds := uint64(8)
	if needs.All() {
		seeds = 200
	}
	for _, c := range []struct{ name, zone, at string }{
		{"skipped hour", "Europe/Berlin", "2025-03-30T01:00:00Z"},
		{"repeated hour", "America/New_York", "2025-11-02T06:00:00Z"},
		{"skipped midnight, east", "Asia/Beirut", "2025-03-29T22:00:00Z"},
		{"skipped midnight, west", "America/Santiago", "2025-09-07T04:00:00Z"},
		{"skipped first midnight of a month", "America/Asuncion", "2023-10-01T04:00:00Z"},
		{"skipped last hour of a day", "America/Nuuk", "2025-03-30T01:00:00Z"},
		{"repeated midnight", "America/Havana", "2025-11-02T05:00:00Z"},
		{"repeated last hour of a day", "Africa/Cairo", "2024-10-31T21:00:00Z"},
		{"skipped half hour", "Australia/Lord_Howe", "2025-10-04T15:30:00Z"},
		{"repeated half hour", "Australia/Lord_Howe", "2025-04-05T15:00:00Z"},
		{"skipped from 02:45", "Pacific/Chatham", "2025-09-27T14:00:00Z"},
		{"skipped quarter", "Asia/Kathmandu", "1985-12-31T18:30:00Z"},
		{"two skipped hours", "Antarctica/Troll", "2025-03-30T01:00:00Z"},
		{"skipped day", "Pacific/Apia", "2011-12-30T10:00:00Z"},
		{"repeated day", "Pacific/Kwajalein", "1969-09-30T13:00:00Z"},
		{"end of a leap year", "Europe/Berlin", "2040-12-31T00:00:00Z"},
		{"no change", "UTC", "2028-02-29T00:00:00Z"},
	} {
		t.Run(c.name, func(t *testing.T) {
			zone, err := time.LoadLocation(c.zone)
			if err != nil {
				t.Fatal(err)
			}
			at, err := time.Parse(time.RFC3339, c.at)
			if err != nil {
				t.Fatal(err)
			}
			for seed := range seeds {
				checkAround(t, zone, at, seed)
			}
		})
	}
}

// checkAround compares Next with the oracle at and just before each occurrence, and at random times.
func checkAround(t *testing.T, zone *time.Location, at time.Time, seed uint64) {
	r := rand.New(rand.NewPCG(seed, uint64(at.Unix())))
	s := randomFields(r, wallClock(at.Add(-time.Minute), zone))
	spec := Cron(fmt.Sprintf("CRON_TZ=%s %s", zone, s))
	from, to := at.Add(-50*time.Hour), at.Add(50*time.Hour)
	due := oracle(s, zone, from, to)
	times := []time.Time{from, at, at.Add(-time.Nanosecond)}
	for _, d := range due {
		if d.Sub(at).Abs() < 3*time.Hour || r.IntN(8) == 0 {
			times = append(times, d, d.Add(-time.Nanosecond))
		}
	}
	for range 5 {
		times = append(times, at.Add(time.Duration(r.Int64N(int64(3*time.Hour)))-time.Hour))
	}
	for _, now := range times {
		got, err := Next(spec, now, now)
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(due, now.Before)
		if i >= 0 && !got.Equal(due[i]) {
			t.Fatalf("seed %d: %q after %v: got %v, want %v", seed, spec, now.In(zone), got.In(zone), due[i].In(zone))
		}
		if i < 0 && got.Before(to) {
			t.Fatalf("seed %d: %q after %v: got %v, want none before %v", seed, spec, now.In(zone), got.In(zone), to)
		}
	}
}

func TestCronAcrossManyClockChanges(t *testing.T) {
	now := time.Date(2040, time.March, 1, 0, 0, 0, 0, time.UTC)
	for expression, want := range map[string]string{
		"CRON_TZ=Europe/Berlin 0 9 29 2 *":      "2044-02-29T08:00:00Z",
		"CRON_TZ=Europe/Berlin 30 2 * 3 SUN#L":  "2040-03-25T01:30:00Z",
		"CRON_TZ=Europe/Berlin 30 2 * 10 SUN#L": "2040-10-28T00:30:00Z",
		"CRON_TZ=Europe/Berlin 0 * 30 2 *":      "0001-01-01T00:00:00Z",
	} {
		got, err := Next(Cron(expression), now, now)
		if err != nil || got.UTC().Format(time.RFC3339) != want {
			t.Errorf("%q: got %v, %v; want %s", expression, got, err, want)
		}
	}
}
