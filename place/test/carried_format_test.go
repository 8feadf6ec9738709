// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var writeCarriedSample = flag.String("write-carried-sample", "", "file to which TestBackupHasCarriedValues writes its backup")

var carriedSample *desks

type (
	sampleFanOut struct{}
	sampleNote   struct{ What string }
)

func (sampleFanOut) Call(_ *desk, self *banyan.Self) (bool, error) {
	const later = 20 * time.Second
	return true, errors.Join(place.Post(self, carriedSample.kind.Of("bob"), sampleNote{"post"}, place.After(later)),
		place.Remind(self, "later", time.Now().Add(later), sampleNote{"reminder"}), carriedSample.job.Add(self, "job", place.After(later)))
}

func (m sampleNote) Cast(_ *desk, self *banyan.Self) error {
	carriedSample.note(m.What + "=" + tenantOf(self))
	return nil
}

// TestBackupHasCarriedValues restores a new backup, and a sample of the stored format.
func TestBackupHasCarriedValues(t *testing.T) {
	needs.Time(t)
	banyan.RegisterCall[sampleFanOut]("%sample_fan_out")
	place.RegisterReminder[sampleNote]("%sample_note")
	d, _ := newDesks()
	carriedSample = d
	var backup bytes.Buffer
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		_, err := banyan.Call(context.WithValue(c.On(0), tenantKey{}, "acme"), d.kind.Of("ann"), sampleFanOut{})
		must(t, errors.Join(err, c.Service(0).DB.Backup(c.On(0), &backup)))
	}, d.kind, d.job)
	if *writeCarriedSample != "" {
		must(t, os.WriteFile(*writeCarriedSample, backup.Bytes(), 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-carried.backup")
	must(t, err)
	for name, backup := range map[string][]byte{"new": backup.Bytes(), "sample": sample} {
		servicetest.RunService(t, 3, func(*servicetest.Cluster) {
			pass(40 * time.Second)
			if got, want := d.take(), "job=acme, post=acme, reminder=acme"; got != want {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}, restoring(backup), d.kind, d.job)
	}
}
