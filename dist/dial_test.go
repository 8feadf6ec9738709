// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/epmd"
	"github.com/banyan-go/banyan/internal/simnet"
)

type panickyNames struct{ Names }

func (panickyNames) Lookup(context.Context, string, string) (string, error) { panic("boom") }

type panickyNetwork struct{ Network }

func (panickyNetwork) Dial(context.Context, string) (net.Conn, error) { panic("boom") }

// A panic of the user's code while a link is made costs that attempt, not the program.
func TestPanicsWhileConnecting(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"Names":    func(c *Config) { c.Names = panickyNames{c.Names} },
		"Network":  func(c *Config) { c.Network = panickyNetwork{c.Network} },
		"Provider": func(c *Config) { c.TLS = &TLS{Provider: func(bool) (*tls.Config, error) { panic("boom") }} },
		"tls.Config": func(c *Config) {
			cfg := &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error { panic("boom") }}
			c.TLS = &TLS{Provider: func(bool) (*tls.Config, error) { return cfg, nil }}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, host, cert := newMemory(), simnet.New(1).Host("h"), newAuthority(t).good(t, "n", "h")
			begin(t, m, "b@h", func(c *Config) { c.Network, c.TLS = host, cert })
			a, _ := begin(t, m, "a@h", func(c *Config) { c.Network, c.TLS = host, cert; change(c) })
			for range 2 {
				if _, err := a.Peer(t.Context(), "b@h"); err == nil || !strings.Contains(err.Error(), "panicked: boom") {
					t.Errorf("%s: %v", name, err)
				}
			}
		})
	}
}

// slowResolver is a network in which each connection waits for DNS.
type slowResolver struct{ Network }

func (s slowResolver) Dial(ctx context.Context, addr string) (net.Conn, error) {
	select {
	case <-time.After(answerTime + time.Second):
		return s.Network.Dial(ctx, addr)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// A resolver that is slow is not taken for a port mapper that hangs.
func TestLookupWithSlowDNS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := simnet.New(1).Host("h")
		l, err := host.Listen("h:4369")
		if err != nil {
			t.Fatal(err)
		}
		s := epmd.NewServer()
		go s.Serve(l)
		defer s.Close()
		e := &EPMD{Port: 4369, Network: slowResolver{host}}
		if _, err := e.Lookup(t.Context(), "h", "nobody"); !errors.Is(err, epmd.ErrNotFound) {
			t.Error(err)
		}
	})
}

func TestUnreadableEPMDPort(t *testing.T) {
	t.Setenv("ERL_EPMD_PORT", "\"4370\"\r")
	if port, err := new(EPMD).port(); port != "4370" || err != nil {
		t.Errorf("a quoted port is %q: %v", port, err)
	}
	for _, port := range []string{"abc", "0", "70000"} {
		t.Setenv("ERL_EPMD_PORT", port)
		e := &EPMD{Network: newMemory()}
		_, lookup := e.Lookup(t.Context(), "h", "a")
		_, _, register := e.Register(t.Context(), "a", 1, true)
		for _, err := range []error{lookup, register} {
			if err == nil || !strings.Contains(err.Error(), "ERL_EPMD_PORT="+port) {
				t.Errorf("%s: %v", port, err)
			}
		}
	}
}
