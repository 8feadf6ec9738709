// SPDX-License-Identifier: Apache-2.0

package backups

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/dbhook"
)

var backupSeeds = flag.Int("backup-seeds", 3, "the number of histories in TestBackupModel")

// backupModel is a random history of clusters that share a location: restarts, outages, test copies, clusters that were
// started empty, disaster recoveries, and an operator who retires the databases that are gone. The seed determines the
// events, but not the jitter of the schedules.
type backupModel struct {
	*sharedStore
	random     *rand.Rand
	production *backupSite
	alive      []*backupSite // those that may still run
	gone       []*backupSite // never to run again
	successors sync.Map      // the name of a retired site to a *backupSite
	sites      int
}

func TestBackupModel(t *testing.T) {
	for seed := range *backupSeeds {
		mode := backupModes[seed%len(backupModes)]
		t.Run(fmt.Sprint(seed, "-", mode.name), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &backupModel{sharedStore: &sharedStore{t: t, mode: mode}, random: rand.New(rand.NewPCG(uint64(seed), 0))}
				m.run()
			})
		})
	}
}

func (m *backupModel) run() {
	m.onDelete = m.checkDeletion
	m.production = m.add(dbhook.BackupIdentity{})
	passTime(time.Minute)
	for step := 0; step < 25 && !m.t.Failed(); step++ {
		m.act()
		passTime(3*time.Minute + time.Duration(m.random.Int64N(int64(90*time.Minute))))
		m.check()
	}
}

func (m *backupModel) add(id dbhook.BackupIdentity) *backupSite {
	m.sites++
	s := m.start(fmt.Sprint("site", m.sites), id)
	m.t.Logf("%v: %s starts with the parent %q", time.Now(), s.name, id.Parent)
	m.alive = append(m.alive, s)
	return s
}

func (m *backupModel) lose(s *backupSite) {
	m.t.Logf("%v: %s is gone", time.Now(), s.name)
	s.stop()
	m.alive = slices.DeleteFunc(m.alive, func(other *backupSite) bool { return other == s })
	m.gone = append(m.gone, s)
}

func (m *backupModel) act() {
	s := m.alive[m.random.IntN(len(m.alive))]
	switch event := m.random.IntN(10); {
	case event < 2 && len(s.nodes) > 0:
		s.stop()
	case event < 4:
		s.stop()
		s.restart()
	case event == 4 && len(m.alive) < 3:
		m.add(dbhook.BackupIdentity{Parent: s.id().Database})
	case event == 5 && len(m.alive) < 3:
		m.add(dbhook.BackupIdentity{})
	case event < 8 && s == m.production:
		m.lose(s)
		m.production = m.add(dbhook.BackupIdentity{Parent: s.id().Database})
	case event < 8:
		m.lose(s)
	default:
		m.retireGone()
	}
}

func (m *backupModel) retireGone() {
	for _, s := range m.gone {
		if m.catalog().Database(s.id().Database) != nil {
			m.successors.Store(s.name, m.production)
			m.retire(s.id().Database, m.production)
		}
	}
}

func (m *backupModel) successorOf(name string) *backupSite {
	successor, _ := m.successors.Load(name)
	s, _ := successor.(*backupSite)
	return s
}

// checkDeletion fails if a cluster deletes the data of another one, unless that was retired in its favor.
func (m *backupModel) checkDeletion(by *backupSite, name string) {
	r, err := m.store.Get(m.t.Context(), name)
	if err != nil {
		return // its other node was faster
	}
	defer r.Close()
	writer, err := siteOf(r)
	if err != nil || writer != by.name && m.successorOf(writer) != by {
		m.t.Errorf("%s deletes %s of %s: %v", by.name, name, writer, err)
	}
}

func (m *backupModel) check() {
	catalog := m.catalog()
	for _, s := range m.alive {
		if len(s.nodes) == 0 {
			continue
		}
		s.expectBackup()
		shares := slices.ContainsFunc(slices.Concat(m.alive, m.gone), func(other *backupSite) bool {
			return other != s && m.successorOf(other.name) != s && catalog.Database(other.id().Database) != nil
		})
		if alarms := s.nodes[0].readings(time.Now()); shares != (len(alarms) > 0) {
			m.t.Errorf("%s shares the location: %v; its alarms are %v", s.name, shares, alarms)
		}
	}
	got, err := m.restore(backupset.Source{})
	settled := len(m.alive) == 1 && !slices.ContainsFunc(m.gone, func(s *backupSite) bool { return m.successorOf(s.name) == nil })
	if got != m.production.name && (settled || !strings.Contains(fmt.Sprint(err), ambiguous)) {
		m.t.Errorf("production is %s, and a restore gives %q and %v", m.production.name, got, err)
	}
}
