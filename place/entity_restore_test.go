// SPDX-License-Identifier: Apache-2.0

package place

import (
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

func TestRecreatedEntitySkipsMissedReminders(t *testing.T) {
	now := time.Date(2030, 1, 1, 12, 30, 0, 0, time.UTC)
	past, next := now.Add(-90*time.Minute).UnixMicro(), now.Add(30*time.Minute).UnixMicro()
	m := restoreEntity{Backup: backupRecord{Reminders: []store.Reminder{
		{Name: "missed", At: past}, {Name: "hourly" + scheduleMark + "0 * * * *", At: past}, {Name: "pending", At: next}}}}
	if got := m.reminders(store.Record{}, now); !equivalentReminders(got, m.Backup.Reminders[1:]) || got[0].At != next {
		t.Errorf("got %+v", got)
	}
}

func TestRestoreNamesRemindersOlderThanReceipts(t *testing.T) {
	now := time.Date(2030, 1, 1, 12, 30, 0, 0, time.UTC)
	const day = 24 * time.Hour
	backup := []store.Reminder{{Name: "old", At: now.Add(-8 * day).UnixMicro()}, {Name: "recent", At: now.Add(-6 * day).UnixMicro()}}
	for retention, want := range map[time.Duration][]string{0: {`"old"`}, 9 * day: nil} {
		d := &declaration{retention: retention}
		if got := lacking(dueBefore(backup, now.Add(-d.remembersReminders())), nil); !slices.Equal(got, want) {
			t.Errorf("KeepReceipts(%v): got %q, want %q", retention, got, want)
		}
	}
}
