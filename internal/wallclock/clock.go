// SPDX-License-Identifier: Apache-2.0

package wallclock

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/nodelocal"
)

// Clock is the wall clock of one node. Until it is set, it is the machine's and counts as checked. It is safe for
// concurrent use.
type Clock struct {
	offset  atomic.Int64 // a time.Duration; 0 outside tests
	setting atomic.Pointer[Setting]
	server  atomic.Pointer[Sample]
}

// Snapshot has the clocks of a node at one moment.
type Snapshot struct {
	At            time.Time // by time.Now; only its monotonic reading is used
	Machine, Time time.Time
}

// Sample is a Snapshot of another machine. At is on this one's monotonic clock.
type Sample struct {
	Snapshot
	Error time.Duration // of At: half of the round trip
}

// Setting is the result of a comparison of clocks.
type Setting struct {
	Snapshot
	Lags Lags
	// Offset is how far the machine's clock is ahead of the cluster's time.
	Offset time.Duration
	// Checked allows expiry, until the machine's clock jumps.
	Checked bool
	// Problem says which clock is wrong. It is "" if none is, or if that is not known yet.
	Problem string
	// Excluded says that the node must run no placed process.
	Excluded bool
}

// maxSlip is the largest change of the machine's clock that is not treated as a jump.
const maxSlip = 250 * time.Millisecond

// Of returns the clock of a node.
func Of(node nodelocal.Node) *Clock { return nodelocal.Shared[Clock](node) }

// Set replaces the setting, which must not be changed afterwards. With nil the clock is the machine's again.
func (c *Clock) Set(s *Setting) { c.setting.Store(s) }

// Setting returns what was last set, or nil.
func (c *Clock) Setting() *Setting { return c.setting.Load() }

// SetServer records the clock of the database server. A zero Sample says that there is a server, and no reading yet.
func (c *Clock) SetServer(s Sample) { c.server.Store(&s) }

// Server returns what SetServer was last given, or nil if the database is embedded.
func (c *Clock) Server() *Sample { return c.server.Load() }

// Read returns both wall times, and whether the machine's clock has jumped since the setting.
func (c *Clock) Read() (now Snapshot, jumped bool) { return c.read(c.setting.Load()) }

func (c *Clock) read(s *Setting) (now Snapshot, jumped bool) {
	now.At = time.Now()
	now.Machine = now.At.Round(0).Add(time.Duration(c.offset.Load()))
	now.Time = now.Machine
	if s == nil {
		return now, false
	}
	elapsed := now.At.Sub(s.At)
	if steady := s.Time.Add(elapsed); now.Machine.Sub(steady).Abs() > maxSlip {
		now.Time = steady
	}
	return now, now.Machine.Sub(s.Machine.Add(elapsed)).Abs() > maxSlip
}

// Now returns the node's time, without a monotonic reading.
func (c *Clock) Now() time.Time {
	now, _ := c.Read()
	return now.Time
}

// Until returns the time left until a stored time, in microseconds of Unix time.
func (c *Clock) Until(at int64) time.Duration { return time.UnixMicro(at).Sub(c.Now()) }

// At converts a time that was derived from time.Now.
func (c *Clock) At(t time.Time) time.Time {
	now, _ := c.Read()
	return now.Time.Add(t.Sub(now.At))
}

// Adjust converts a time that the user has given. It is t, unless the machine's clock is wrong and t was derived from
// time.Now, as its monotonic reading shows.
func (c *Clock) Adjust(t time.Time) time.Time {
	now, _ := c.Read()
	if derived := t != t.Round(0); !derived || now.Time.Equal(now.Machine) {
		return t
	}
	return now.Time.Add(t.Sub(now.At))
}

// Checked reports whether the cluster has checked this clock, so that it may expire data.
func (c *Clock) Checked() bool { return c.Horizon(0) != math.MinInt64 }

// Horizon returns the latest expiry time that has certainly passed, in microseconds of Unix time, for data that is kept
// for at most lifetime. It is before all times while the clock is not checked.
func (c *Clock) Horizon(lifetime time.Duration) int64 {
	s := c.setting.Load()
	now, jumped := c.read(s)
	switch {
	case s == nil:
		return now.Time.UnixMicro()
	case jumped || !s.Checked:
		return math.MinInt64
	}
	return now.Time.Add(-s.Lags.Within(now.At, lifetime)).UnixMicro()
}

// Expired reports whether at is not after the [Clock.Horizon]. It is false for 0, which means never.
func (c *Clock) Expired(at int64, lifetime time.Duration) bool {
	return at != 0 && at <= c.Horizon(lifetime)
}

// Recheck is how often to ask again about data whose time has passed, but which has not expired.
const Recheck = 5 * time.Second

// UntilExpired returns 0 if at has expired, and otherwise how long to wait before asking again.
func (c *Clock) UntilExpired(at int64, lifetime time.Duration) time.Duration {
	if left := c.Until(at); left > 0 {
		return left
	}
	if c.Expired(at, lifetime) {
		return 0
	}
	return Recheck
}
