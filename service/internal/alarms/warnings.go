// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"crypto/x509"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/sysmon"
)

const (
	certificateExpires sysmon.Kind = "certificate expires"
	commitsRefused     sysmon.Kind = "commits are refused"
)

// measureDiskSpace updates the metrics. The database raises the alarm.
func (s *Set) measureDiskSpace() {
	measure := func(time.Time) []sysmon.Reading {
		free, size := dbHooks.FreeSpace(s.db), dbHooks.DiskSize(s.db)
		s.stats.DiskFree.Store(min(free, size))
		s.stats.DiskSize.Store(size)
		return nil
	}
	measure(time.Now()) // for the first scrape
	s.monitor.AddSource(measure)
}

// certificateInterval is how often the certificates are read and verified.
const certificateInterval = 10 * time.Second

func (s *Set) watchCertificate() {
	t, ok := s.node.Transport().(*dist.Transport)
	if !ok {
		return
	}
	var first *x509.Certificate
	var read time.Time
	s.monitor.AddSource(func(now time.Time) []sysmon.Reading {
		if now.Sub(read) >= certificateInterval {
			first, read = t.FirstToExpire(), now
		}
		return append(certificateReadings(first, now), tlsReadings(friend.Of[dist.Transport]().TLSProblem(t))...)
	})
}

// certificateReadings warns two weeks ahead. A short-lived certificate is normally renewed with a third of its lifetime
// left, so it raises the alarm only in its last quarter.
func certificateReadings(c *x509.Certificate, now time.Time) []sysmon.Reading {
	if c == nil || c.NotAfter.Sub(now) > min(14*24*time.Hour, c.NotAfter.Sub(c.NotBefore)/4) {
		return nil
	}
	verb := "expires"
	if now.After(c.NotAfter) {
		verb = "expired"
	}
	return []sysmon.Reading{{Kind: certificateExpires, On: "tls", Over: true,
		Text:   fmt.Sprintf("the certificate %q %s at %s", c.Subject, verb, c.NotAfter.UTC().Format(time.RFC3339)),
		Advice: "New connections between nodes fail after that. Replace the files of -tls; no restart is needed."}}
}

func (s *Set) watchCommits() {
	commits := placeHooks.CommitsOf(s.placer)
	s.monitor.AddSource(func(time.Time) []sysmon.Reading {
		err := commits.CommitsRefused()
		if err == nil || s.db.Err() != nil || dbHooks.Unavailable(s.db) != nil { // these have their own alarms
			return nil
		}
		return []sysmon.Reading{{Kind: commitsRefused, On: "database", Over: true, Text: err.Error(),
			Advice: `Check "banyan db status", or the log of the database server. The node resumes automatically.`}}
	})
}
