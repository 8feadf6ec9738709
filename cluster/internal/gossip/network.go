// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
)

// Network makes connections and sockets for packets. Its methods may be called from any goroutine.
type Network interface {
	Dial(ctx context.Context, addr string) (net.Conn, error)
	Listen(addr string) (net.Listener, error)
	ListenPacket(addr string) (net.PacketConn, error)
	// Resolve is an address of a host.
	Resolve(ctx context.Context, host string) (net.IP, error)
}

// IP is the Network of real nodes: TCP and UDP.
type IP struct{}

// Dial connects.
func (IP) Dial(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}

// Listen accepts.
func (IP) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

// ListenPacket receives packets.
func (IP) ListenPacket(addr string) (net.PacketConn, error) { return net.ListenPacket("udp", addr) }

// Resolve asks the system's resolver for one address.
func (n IP) Resolve(ctx context.Context, host string) (net.IP, error) {
	ips, err := n.ResolveAll(ctx, host)
	if err != nil {
		return nil, err
	}
	return ips[0], nil
}

// ResolveAll asks the system's resolver for all addresses: those of a headless service, or of both families.
func (IP) ResolveAll(ctx context.Context, host string) ([]net.IP, error) {
	addrs, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(addrs) == 0 {
		return nil, fmt.Errorf("%s has no address", host)
	}
	ips := make([]net.IP, len(addrs))
	for i, a := range addrs {
		ips[i] = a.IP
	}
	return ips, nil
}

// listen gets one port for both streams and packets. Another program may have the one for packets that the system chose for
// streams, so it tries some.
func listen(n Network, addr string) (l net.Listener, p net.PacketConn, port int, err error) {
	host, want, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, nil, 0, err
	}
	for range 10 {
		if l, err = n.Listen(addr); err != nil {
			return nil, nil, 0, err
		}
		_, text, e := net.SplitHostPort(l.Addr().String())
		if e != nil {
			l.Close()
			return nil, nil, 0, e
		}
		if p, err = n.ListenPacket(net.JoinHostPort(host, text)); err == nil {
			port, err = strconv.Atoi(text)
			return l, p, port, err
		}
		l.Close()
		if want != "0" && want != "" {
			break
		}
	}
	return nil, nil, 0, err
}

// advertised is the address that others reach us at.
func advertised(ctx context.Context, n Network, advertise, listen, nodeHost string, port int, packets net.Addr) (net.IP, int, error) {
	ip, port, err := reachedAt(ctx, n, advertise, listen, nodeHost, port, packets)
	if err == nil && ip.To4() == nil && ip.IsLinkLocalUnicast() {
		return nil, 0, fmt.Errorf("cannot advertise %s: it is valid on one network interface only: set Advertise to another address", ip)
	}
	return ip, port, err
}

func reachedAt(ctx context.Context, n Network, advertise, listen, nodeHost string, port int, packets net.Addr) (net.IP, int, error) {
	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		return nil, 0, err
	}
	if advertise != "" {
		h, p, err := net.SplitHostPort(advertise)
		if err != nil {
			return nil, 0, err
		}
		if k, err := strconv.Atoi(p); err == nil && k > 0 {
			port = k
		}
		host = h
	} else if u, ok := packets.(*net.UDPAddr); ok && !u.IP.IsUnspecified() {
		return u.IP, port, nil
	} else {
		host = nodeHost
	}
	if ip := net.ParseIP(host); ip != nil && !ip.IsUnspecified() {
		return ip, port, nil
	}
	ip, err := resolveOwn(ctx, n, host)
	if err == nil && ip.IsUnspecified() {
		err = errors.New("unspecified address")
	}
	// Debian's /etc/hosts has the host's own name as 127.0.1.1.
	if err == nil && advertise == "" && ip.IsLoopback() && !strings.HasPrefix(host, "localhost") {
		ip, err = ownAddress(host, ip)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("which address do others reach this node at? set Advertise: %w", err)
	}
	return ip, port, nil
}

// ownAddress is the address of this machine that others can reach, if it has one such and no more.
func ownAddress(host string, loopback net.IP) (net.IP, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	var four, six []net.IP
	for _, i := range interfaces {
		if i.Flags&net.FlagLoopback != 0 || i.Flags&net.FlagRunning == 0 {
			continue
		}
		addrs, err := i.Addrs()
		if err != nil {
			return nil, err
		}
		for _, a := range addrs {
			n, ok := a.(*net.IPNet)
			switch {
			case !ok || !n.IP.IsGlobalUnicast():
			case n.IP.To4() != nil:
				four = append(four, n.IP)
			default:
				six = append(six, n.IP)
			}
		}
	}
	return choose(host, loopback, four, six)
}

// choose takes the only address of the older family, or of the newer if there is none of that.
func choose(host string, loopback net.IP, four, six []net.IP) (net.IP, error) {
	all := four
	if len(all) == 0 {
		all = six
	}
	if len(all) == 1 {
		return all[0], nil
	}
	return nil, fmt.Errorf("%s is %s, which only this machine reaches; it has %v besides", host, loopback, append(four, six...))
}
