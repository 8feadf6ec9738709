// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
)

// hosts is a network whose names have these addresses.
type hosts map[string]string

func (hosts) Dial(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }
func (hosts) Listen(string) (net.Listener, error)            { return nil, net.ErrClosed }
func (hosts) ListenPacket(string) (net.PacketConn, error)    { return nil, net.ErrClosed }
func (h hosts) Resolve(_ context.Context, host string) (net.IP, error) {
	return net.ParseIP(h[host]), nil
}

// The address that others are told is one that they can reach: never a loopback that only the name's lookup has given.
func TestAdvertisedAddress(t *testing.T) {
	everywhere := &net.UDPAddr{IP: net.IPv4zero, Port: 7946}
	n := hosts{"web1": "127.0.1.1", "web2": "10.0.0.2", "localhost": "127.0.0.1"}
	for _, tc := range []struct {
		advertise, nodeHost, want string
		packets                   net.Addr
	}{
		{"", "web2", "10.0.0.2", everywhere},
		{"", "10.0.0.3", "10.0.0.3", everywhere},
		{"", "localhost", "127.0.0.1", everywhere},
		{"", "127.0.0.1", "127.0.0.1", everywhere},
		{"", "web1", "127.0.0.5", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 5), Port: 7946}},
		{"web1:0", "web2", "127.0.1.1", everywhere}, // who says so knows why
	} {
		ip, port, err := advertised(t.Context(), n, tc.advertise, "0.0.0.0:7946", tc.nodeHost, 7946, tc.packets)
		if err != nil || ip.String() != tc.want || port != 7946 {
			t.Errorf("%+v: %v:%d, %v", tc, ip, port, err)
		}
	}
	ip, _, err := advertised(t.Context(), n, "", "0.0.0.0:7946", "web1", 7946, everywhere)
	if err == nil && ip.IsLoopback() || err != nil && !strings.Contains(err.Error(), "set Advertise") {
		t.Errorf("a name that is a loopback here: %v, %v", ip, err)
	}
	card := &net.UDPAddr{IP: net.ParseIP("fe80::1"), Zone: "eth0", Port: 7946}
	if ip, _, err := advertised(t.Context(), n, "", "[fe80::1%eth0]:7946", "web2", 7946, card); err == nil || !strings.Contains(err.Error(), "set Advertise") {
		t.Errorf("an address that needs a zone: %v, %v", ip, err)
	}
	lo := net.ParseIP("127.0.1.1")
	a := net.ParseIP("10.0.0.1")
	b := net.ParseIP("10.0.0.2")
	c := net.ParseIP("2001:db8::1")
	for _, tc := range []struct {
		four, six []net.IP
		want      net.IP
	}{
		{[]net.IP{a}, nil, a}, {[]net.IP{a}, []net.IP{c, c}, a}, {nil, []net.IP{c}, c}, {nil, nil, nil}, {[]net.IP{a, b}, []net.IP{c}, nil},
	} {
		if got, err := choose("web1", lo, tc.four, tc.six); !got.Equal(tc.want) || (err == nil) != (tc.want != nil) {
			t.Errorf("of %v and %v: %v, %v", tc.four, tc.six, got, err)
		}
	}
}

// silent is a connection on which nothing comes.
type silent struct {
	net.Conn
	host   string
	closed bool
}

func (s *silent) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(s.host), Port: 9} }
func (s *silent) Close() error         { s.closed = true; return nil }

// Callers that say nothing keep out nobody, of their own host or of another one: the oldest of them must go.
func TestSilentCallersMakeRoom(t *testing.T) {
	tr := &transport{}
	call := func(host string) *silent {
		s := &silent{host: host}
		tr.setUp(s)
		return s
	}
	first := call("10.0.0.2")
	for range 2 * maxSetups {
		call("10.0.0.1")
	}
	if len(tr.callers) != maxSetupsOf+1 || first.closed {
		t.Errorf("%d in the handshake; that of another host must go: %v", len(tr.callers), first.closed)
	}
	for i := range 3 * maxSetups {
		call(fmt.Sprintf("10.0.1.%d", i))
	}
	last := call("10.0.0.1")
	if len(tr.callers) != maxSetups || !first.closed || last.closed {
		t.Errorf("%d in the handshake; the oldest has gone: %v", len(tr.callers), first.closed)
	}
	tr.setUpDone(last)
	tr.setUpDone(last)
	if len(tr.callers) != maxSetups-1 {
		t.Error(len(tr.callers))
	}
}
