// SPDX-License-Identifier: Apache-2.0

package recurrence

import (
	"testing"
	"time"
)

// Reminders store these expressions, so an update of the library must not change their times.
func TestWrappingRangesKeepTheirMeaning(t *testing.T) {
	for stored, list := range map[string]string{
		"50-10/5 * * * *":                    "50,55,0,5,10 * * * *",
		"60/20 * * * *":                      "0,20,40 * * * *",
		"0 22-2,12 * * *":                    "0 22,23,0,1,2,12 * * *",
		"0 24-2 * * *":                       "0 0,1,2 * * *",
		"0 0 29-0 * *":                       "0 0 29,30,31 * *",
		"0 0 30-2,L-9 * *":                   "0 0 30,31,1,2,L-9 * *",
		"0 0 1 NOV-feb *":                    "0 0 1 11,12,1,2 *",
		"0 0 1 11-0 *":                       "0 0 1 11,12 *",
		"0 0 * * FRI-MON":                    "0 0 * * FRI,SAT,SUN,MON",
		"0 0 * * FRI-MON/2":                  "0 0 * * FRI,SUN,MON",
		"0 0 * * 6-3/3":                      "0 0 * * SAT,MON",
		"0 0 15 * 6-7,8-1":                   "0 0 15 * SAT,SUN,MON",
		"0 0 15 * 10-0":                      "0 0 15 * *",
		"TZ=Asia/Tokyo 0 0 * * 4-0/2,WED#2 ": "TZ=Asia/Tokyo 0 0 * * THU,SAT,SUN,WED#2",
	} {
		now := time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)
		for range 30 {
			want, err := Next(Cron(list), now, now)
			if err != nil || want.IsZero() {
				t.Fatalf("%q: got %v, %v", list, want, err)
			}
			if got, err := Next(Cron(stored), now, now); err != nil || !got.Equal(want) {
				t.Errorf("%q after %v: got %v, %v; want %v", stored, now, got, err, want)
				break
			}
			now = want
		}
	}
}

func TestSyntaxOutsideTheStoredFormatIsRefused(t *testing.T) {
	for _, expression := range []string{
		"0 24 * * *", "0 25-24 * * *", "0 22-2/0 * * *", "0 22-2/5 * * *", "0 22-2/2/2 * * *", "0 22-2-1 * * *",
		"0 22- * * *", "0 0 * * FRI-MON/TUE", "0 22-2 * *", "@every_aligned 1h", "TZ=UTC @every_start 1h",
	} {
		if next, err := Next(Cron(expression), time.Time{}, time.Time{}); err == nil {
			t.Errorf("%q: got %v", expression, next)
		}
	}
}
