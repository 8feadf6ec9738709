// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// notifier is the outside world of a lease.
type notifier func(what string) error

func provideNotifier(n notifier) service.Option {
	return service.Provide(func(context.Context, *service.Service) (notifier, error) { return n, nil })
}

func notifyOf(ctx context.Context, what string) error { return service.Use[notifier](ctx)(what) }

type lease struct{ Rent int }

type signLease struct{ Begins time.Time }

func (m signLease) Call(l *lease, self *banyan.Self) (bool, error) {
	l.Rent = 500
	return true, errors.Join(
		leaseLetters.Add(self, "job", place.After(time.Until(m.Begins.Add(fullDay)))),
		place.Post(self, leases.Of("bob"), leaseNotice{"post"}, place.After(time.Until(m.Begins.Add(2*fullDay)))),
		place.Remind(self, "rent", m.Begins.Add(29*fullDay), leaseNotice{"reminder"}),
		place.Remind(self, "renew", m.Begins.Add(365*fullDay), leaseNotice{"renewal"}))
}

type leaseNotice struct{ What string }

func (m leaseNotice) Cast(_ *lease, self *banyan.Self) error { return notifyOf(self, m.What) }

func leasesOf[S any](options ...place.Option) *place.Kind[*S] {
	start := func(context.Context, *banyan.Self) (*S, error) { return new(S), nil }
	return place.Entities("lease", start, append(options, place.Transactional(), place.Shards(2))...)
}

var (
	leases       = leasesOf[lease]()
	leaseLetters = place.Jobs("lease-letter", notifyOf, place.Role("printer"), place.Zone("east"), place.MaxAttempts(2))
	leasesBegin  = time.Date(2027, 1, 31, 6, 0, 0, 0, time.UTC)
)

func init() {
	banyan.RegisterCall[signLease]("%sign_lease")
	place.RegisterReminder[leaseNotice]("%lease_notice")
}

// backUpLeases returns a directory with a scheduled backup, in which the job type is paused.
func backUpLeases(t *testing.T) string {
	dir := t.TempDir()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx, s := c.On(0), c.Service(0)
		_, signErr := banyan.Call(ctx, leases.Of("ann"), signLease{leasesBegin})
		pauseErr := place.At(s.Node.Name()).PauseJobs(ctx, "lease-letter")
		point := backupset.Point{Service: "estate", Time: leasesBegin, Chain: "0123abcd"}
		_, err := backupset.Put(ctx, backupset.Dir(dir), point, func(w io.Writer) error { return s.DB.Backup(ctx, w) })
		if err := errors.Join(signErr, pauseErr, err); err != nil {
			t.Error(err)
		}
	}, leases, leaseLetters)
	return dir
}

func TestRehearse(t *testing.T) {
	needs.Time(t)
	var events diary
	events.expect("job", leasesBegin.Add(fullDay))
	events.expect("post", leasesBegin.Add(2*fullDay))
	events.expect("reminder", leasesBegin.Add(29*fullDay))
	backup, parts := backUpLeases(t), []any{leases, leaseLetters, provideNotifier(nil)}
	fake := provideNotifier(func(what string) error { events.record(what); return nil })
	var end time.Time
	check := func(*servicetest.Cluster) { end = time.Now() }
	servicetest.Rehearse(t, backup, 30*24*time.Hour, check, parts, fake)
	events.check(t)
	if !end.Truncate(time.Minute).Equal(leasesBegin.Add(30 * fullDay)) {
		t.Errorf("check was called at %v", end)
	}
}

func TestRehearseFindsProblems(t *testing.T) {
	needs.Time(t)
	const escaped = "a request escaped"
	outside := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error(escaped) }))
	defer outside.Close()
	backup := os.Getenv(childVariable)
	if inChild() {
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
			panic(escaped)
		}}
	} else {
		backup = backUpLeases(t)
	}
	on := func(event string, f func() error) []service.Option {
		return []service.Option{provideNotifier(func(what string) error {
			if what == event {
				return f()
			}
			return nil
		})}
	}
	parts := []any{leases, leaseLetters, provideNotifier(nil), service.With(banyan.WithLogger(slog.New(slog.DiscardHandler)))}
	for name, c := range map[string]struct {
		parts []any
		fakes []service.Option
		want  []string
	}{
		"fake":       {parts, nil, []string{"no fake for [servicetest_test.notifier]"}},
		"state":      {[]any{leasesOf[struct{ Rent []string }]()}, nil, []string{`state of "lease" is not usable`, `key "ann"`}},
		"undeclared": {nil, nil, []string{`2x reminder "%lease_notice" needs "lease"`, `1x job "lease-letter" needs`}},
		"panic":      {parts, on("reminder", func() error { panic("no rent") }), []string{"no rent", "lease:ann", "2027-03-01"}},
		"overdue": {parts, on("job", func() error { return place.NotNow(io.EOF, 20*fullDay) }),
			[]string{`1x job "lease-letter" is overdue`, "2 of 4 stored"}},
		"network": {parts, on("job", func() error {
			_, dnsErr := net.DefaultResolver.LookupIPAddr(context.Background(), "mail.invalid")
			_, err := http.Get(outside.URL)
			return errors.Join(dnsErr, err)
		}), []string{"GET 127.0.0.1", "a DNS lookup", "1x post or job became a dead letter job=lease-letter"}},
	} {
		t.Run(name, func(t *testing.T) {
			if inChild() {
				servicetest.Rehearse(t, backup, 30*fullDay, nil, c.parts, c.fakes...)
				return
			}
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
			child.Env = append(os.Environ(), childVariable+"="+backup)
			out, err := child.CombinedOutput()
			t.Logf("%s", out)
			if child.ProcessState.ExitCode() != 1 || strings.Contains(string(out), escaped) {
				t.Fatalf("want a clean failure, got %v", err)
			}
			wantText(t, string(out), c.want...)
		})
	}
}
