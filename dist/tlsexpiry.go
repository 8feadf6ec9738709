// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	// warnBefore is how long before its end a certificate is warned of, remindEvery how often.
	warnBefore, remindEvery = 14 * 24 * time.Hour, 24 * time.Hour
	// unlinkedEvery is how often at most it is logged that a node cannot be linked because of TLS.
	unlinkedEvery = time.Minute
)

// remind looks every day after the certificates of this node, until Close.
func (t *Transport) remind() {
	timer := time.NewTicker(remindEvery)
	defer timer.Stop()
	for {
		t.keys.remind(time.Now())
		select {
		case <-timer.C:
		case <-t.ctx.Done():
			return
		}
	}
}

// remind warns of certificates of this node that have expired or soon will.
func (k *keyring) remind(now time.Time) {
	warned := map[string]bool{} // both sides of links have the same, as a rule
	for _, accept := range []bool{true, false} {
		cfg, err := k.config(accept)
		if err != nil {
			continue // who makes a link hears of it
		}
		for _, c := range append(chainOf(cfg), expiringAuthority(cfg, now.Add(warnBefore))...) {
			name := subject(c)
			if now.Before(c.NotAfter.Add(-warnBefore)) || warned[name] {
				continue
			}
			warned[name] = true
			text := "TLS certificate of this node expires soon: new connections will then fail"
			if now.After(c.NotAfter) {
				text = "TLS certificate of this node has expired: new connections fail"
			}
			k.log.Warn(text, "certificate", name, "expires", c.NotAfter.UTC().Format(time.RFC3339), "files", k.cfg.files())
		}
	}
}

// FirstToExpire returns the certificate that expires first among those that this node presents and their authority.
// It returns nil without TLS, or if the configuration lists no certificate. It reloads files that have changed, or
// calls TLS.Provider. Call it after the node has started, and do not modify the result.
func (t *Transport) FirstToExpire() (first *x509.Certificate) {
	if t.keys == nil {
		return nil
	}
	consider := func(list []*x509.Certificate) {
		for _, c := range list {
			if first == nil || c.NotAfter.Before(first.NotAfter) {
				first = c
			}
		}
	}
	for _, accept := range []bool{true, false} {
		cfg, err := t.keys.config(accept)
		if err != nil {
			continue // handshakes report it
		}
		consider(chainOf(cfg))
		if first != nil {
			consider(expiringAuthority(cfg, first.NotAfter))
		}
	}
	return first
}

// expiringAuthority is the authority of a configuration's own certificate, if that has expired at a time and no other
// one takes its place. Other authorities in the same file are of no concern.
func expiringAuthority(cfg *tls.Config, at time.Time) []*x509.Certificate {
	chain := chainOf(cfg)
	if len(chain) == 0 || cfg.RootCAs == nil {
		return nil
	}
	var bad x509.CertificateInvalidError
	if _, err := verifyChain(chain, cfg.RootCAs, x509.ExtKeyUsageAny, at); errors.As(err, &bad) && bad.Reason == x509.Expired {
		return []*x509.Certificate{bad.Cert}
	}
	return nil
}

// chainOf are the certificates that a configuration shows.
func chainOf(cfg *tls.Config) (list []*x509.Certificate) {
	for _, pair := range cfg.Certificates {
		for _, der := range pair.Certificate {
			if c, err := x509.ParseCertificate(der); err == nil {
				list = append(list, c)
			}
		}
	}
	return list
}

// files says where the certificates come from.
func (c *TLS) files() string {
	switch {
	case c.Provider != nil:
		return "TLS.Provider"
	case c.OptFile != "":
		return c.OptFile
	}
	return c.CertFile + ", " + c.CAFile
}

// subject names a certificate as people know it.
func subject(c *x509.Certificate) string {
	hosts := c.DNSNames
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	name := c.Subject.String()
	if len(hosts) > 0 {
		name += " for " + strings.Join(hosts, ", ")
	}
	return name
}

// expired says which certificate is meant, if err is that one has expired; else it is empty.
func expired(err error) string {
	var bad x509.CertificateInvalidError
	if !errors.As(err, &bad) || bad.Reason != x509.Expired || bad.Cert == nil {
		return ""
	}
	if time.Now().Before(bad.Cert.NotBefore) {
		return fmt.Sprintf("the peer's certificate (%s) is not valid before %s; are the clocks right?", subject(bad.Cert), bad.Cert.NotBefore.UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("the peer's certificate (%s) has expired at %s", subject(bad.Cert), bad.Cert.NotAfter.UTC().Format(time.RFC3339))
}

// ownExpired says which of our own certificates has expired, which a peer that refuses us may mean; else it is empty.
func (c *tlsConn) ownExpired() string {
	for _, own := range chainOf(c.cfg) {
		if time.Now().After(own.NotAfter) {
			return fmt.Sprintf("; the certificate of this node (%s) has expired at %s", subject(own), own.NotAfter.UTC().Format(time.RFC3339))
		}
	}
	return ""
}

// logUnlinked tells of a node that cannot be linked because of TLS: who called it may try on without a word.
func (t *Transport) logUnlinked(peer string, err error) {
	now := time.Now().UnixNano()
	last := t.unlinkedAt.Load()
	if now-last < int64(unlinkedEvery) || !t.unlinkedAt.CompareAndSwap(last, now) {
		return
	}
	t.port.Logger().Warn("connecting to a node failed", "peer", peer, "error", err)
}
