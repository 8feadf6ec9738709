// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// credentials is the content of the TLS files at one moment. It does not change.
type credentials struct {
	accept, dial *tls.Config
	// verified has the certificates that a peer with the same files would verify.
	verified []presentedChain
	// authorities, in DER, verify the nodes that this one dials.
	authorities [][]byte
}

// presentedChain is what one side of a connection presents, and how the other side verifies it.
type presentedChain struct {
	chain []*x509.Certificate // not empty
	roots *x509.CertPool
	usage x509.ExtKeyUsage
	// issuer is the result of the verification, at a time when the chain is valid. path is nil if that has failed.
	issuer error
	path   []*x509.Certificate // from the leaf to its authority
}

var errNewAuthority = errors.New("the certificate and its authority were replaced together, and peers may not trust the " +
	"new authority: list both authorities on all nodes until each has its new certificate")

func newCredentials(accept, dial *tls.Config) *credentials {
	c := &credentials{accept: accept, dial: dial}
	if !dial.InsecureSkipVerify {
		c.add(presentedChain{chain: chainOf(accept), roots: dial.RootCAs, usage: x509.ExtKeyUsageServerAuth})
	}
	if accept.ClientAuth != tls.NoClientCert {
		c.add(presentedChain{chain: chainOf(dial), roots: accept.ClientCAs, usage: x509.ExtKeyUsageClientAuth})
	}
	return c
}

func (c *credentials) add(p presentedChain) {
	if len(p.chain) == 0 {
		return
	}
	leaf := p.chain[0]
	for _, at := range []time.Time{leaf.NotAfter, time.Now(), leaf.NotBefore} { // prefers the authority that lasts longest
		p.path, p.issuer = p.verify(p.chain, at)
		if p.issuer == nil {
			break
		}
	}
	c.verified = append(c.verified, p)
}

func (p presentedChain) verify(chain []*x509.Certificate, at time.Time) (path []*x509.Certificate, _ error) {
	paths, err := verifyChain(chain, p.roots, p.usage, at)
	if err != nil {
		return nil, err
	}
	return paths[0], nil
}

// mayReplace returns why peers that accept old would refuse c. A check that old fails too does not count, because
// peers may be configured differently from this node.
func (c *credentials) mayReplace(old *credentials, host string, now time.Time) error {
	if err := c.checkDates(now); err != nil {
		return err
	}
	if err := c.checkName(host); err != nil && old.checkName(host) == nil {
		return err
	}
	if old.checkIssuer() != nil {
		return nil
	}
	if err := c.checkIssuer(); err != nil {
		return err
	}
	if old.checkDates(now) == nil && !c.trustsAll(old, now) && !old.trustsAll(c, now) {
		return errNewAuthority
	}
	return nil
}

func (c *credentials) checkDates(now time.Time) error {
	for _, p := range c.verified {
		for _, cert := range slices.Concat(p.chain[:1], p.path) {
			if now.Before(cert.NotBefore) || now.After(cert.NotAfter) {
				return fmt.Errorf("the certificate (%s) is valid only from %s to %s", subject(cert),
					cert.NotBefore.UTC().Format(time.RFC3339), cert.NotAfter.UTC().Format(time.RFC3339))
			}
		}
	}
	return nil
}

// checkName accepts every certificate if host is empty.
func (c *credentials) checkName(host string) error {
	for _, p := range c.verified {
		if host != "" && p.chain[0].VerifyHostname(host) != nil {
			return fmt.Errorf("the certificate (%s) is not for this node's host, %s", subject(p.chain[0]), host)
		}
	}
	return nil
}

func (c *credentials) checkIssuer() error {
	for _, p := range c.verified {
		if p.issuer != nil {
			return fmt.Errorf("the certificate (%s) cannot be verified with the CA file: %w", subject(p.chain[0]), p.issuer)
		}
	}
	return nil
}

func (c *credentials) trusts(chain []*x509.Certificate, now time.Time) bool {
	return len(chain) > 0 && slices.ContainsFunc(c.verified, func(p presentedChain) bool {
		_, err := p.verify(chain, now)
		return err == nil
	})
}

func (c *credentials) trustsAll(other *credentials, now time.Time) bool {
	return !slices.ContainsFunc(other.verified, func(p presentedChain) bool { return !c.trusts(p.chain, now) })
}
