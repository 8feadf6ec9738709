// SPDX-License-Identifier: Apache-2.0

package memlimit

import (
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/banyan-go/banyan/internal/memory"
)

const mib = 1 << 20

// host is a simulated container and runtime.
type host struct {
	capacity, resident uint64
	limit              int64
}

func (h *host) meter() *Meter {
	return &Meter{users: 1, applied: noLimit,
		trim:     func() {},
		capacity: func() uint64 { return h.capacity },
		resident: func() uint64 { return h.resident },
		setLimit: func(limit int64) int64 {
			before := h.limit
			if limit >= 0 {
				h.limit = limit
			}
			return before
		}}
}

func TestDefaultBudget(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	for _, c := range []struct {
		name                             string
		capacity, resident, mapped, used uint64
		budget, limit                    uint64
	}{
		{"only Go", 1000, 100, 100, 50, 868, 868},
		{"caches outside Go", 1000, 300, 100, 50, 668, 668},
		{"resident memory unknown", 1000, 0, 100, 50, 868, 868},
		{"live heap above the budget", 1000, 880, 880, 880, 868, 990},
		{"caches fill the container", 160, 300, 16, 8, 20, 20},
	} {
		h := &host{c.capacity * mib, c.resident * mib, noLimit}
		m := h.meter()
		u := m.update(Usage{Used: c.used * mib}, c.mapped*mib)
		if u.Explicit || u.Budget != c.budget*mib || uint64(h.limit) != c.limit*mib {
			t.Errorf("%s: %+v, soft limit %d", c.name, u, h.limit)
		}
		m.Close()
		if h.limit != noLimit {
			t.Errorf("%s: the soft limit is %d after Close", c.name, h.limit)
		}
	}
}

func TestBudgetFollowsResize(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	h := &host{limit: noLimit}
	m := h.meter()
	for _, c := range [][2]uint64{{0, 0}, {1000, 868}, {500, 418}} {
		h.capacity = c[0] * mib
		var u Usage
		for range capacityReads {
			u = m.update(Usage{}, 0)
		}
		if u.Budget != c[1]*mib {
			t.Errorf("capacity %d MiB: %+v", c[0], u)
		}
	}
}

func TestExplicitLimitWins(t *testing.T) {
	for _, c := range []struct {
		name, env string
		late      bool // the program sets the limit after the first read
		limit     int64
		budget    uint64
	}{
		{"variable", "2000MiB", false, 2000 * mib, 2000 * mib},
		{"off", "off", false, noLimit, 0},
		{"program", "", false, 50 * mib, 50 * mib},
		{"program, later", "", true, 50 * mib, 50 * mib},
		{"program turns it off", "", true, noLimit, 0},
	} {
		t.Setenv("GOMEMLIMIT", c.env)
		h := &host{capacity: 1000 * mib, limit: noLimit}
		m := h.meter()
		if c.late {
			m.update(Usage{}, 0)
		}
		h.limit = c.limit
		u := m.update(Usage{}, 0)
		m.Close()
		if !u.Explicit || u.Budget != c.budget || h.limit != c.limit {
			t.Errorf("%s: %+v, soft limit %d", c.name, u, h.limit)
		}
	}
}

func TestThisProcess(t *testing.T) {
	if runtime.GOOS != "linux" || debug.SetMemoryLimit(-1) != noLimit {
		t.Skip("needs Linux and no GOMEMLIMIT")
	}
	t.Setenv("GOMEMLIMIT", "")
	m := Open()
	defer m.Close()
	if u := m.Read(); u.Used == 0 || u.Budget <= u.Used || u.Budget >= memory.Capacity() || resident() == 0 {
		t.Errorf("%+v, capacity %d, resident %d", u, memory.Capacity(), resident())
	}
}

func TestFreeMemoryOutsideGoIsReleased(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	h := &host{1000 * mib, 700 * mib, noLimit}
	m := h.meter()
	trims := 0
	m.trim = func() {
		trims++
		h.resident = 400 * mib
	}
	for range 3 {
		if u := m.update(Usage{}, 100*mib); u.Budget != 568*mib || trims != 1 {
			t.Errorf("a budget of %d MiB after %d trims, want 568 after 1", u.Budget/mib, trims)
		}
	}
}
