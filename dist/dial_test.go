// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"testing"
	"testing/synctest"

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
