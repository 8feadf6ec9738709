// SPDX-License-Identifier: Apache-2.0

package clusterhook

import (
	"crypto/x509"
	"errors"
)

// Connections describes how a node is connected to its peers.
type Connections struct {
	// Direct has the nodes to which it has a connection of its own that is not silent.
	Direct []string
	// NoGossip has those of them that gossip does not know, or has lost. That includes tools and Erlang nodes.
	NoGossip []string
	// Relayed has the nodes that it reaches only through another, and that other node.
	Relayed map[string]string
	// TLSProblem says why peers would refuse its next connection, now or after a restart. It is empty if they would
	// not.
	TLSProblem string
	// Chain is the certificate in use, and Authorities verify those of peers. Both are DER, and empty without TLS
	// files.
	Chain, Authorities [][]byte
}

// Distrusts reports whether the node does not know the authority of a peer. Neither can see that in its own files.
// Either may be nil.
func (c *Connections) Distrusts(peer *Connections) bool {
	if c == nil || peer == nil || len(c.Authorities) == 0 || len(peer.Chain) == 0 {
		return false
	}
	leaf, err := x509.ParseCertificate(peer.Chain[0])
	if err == nil {
		_, err = leaf.Verify(x509.VerifyOptions{Roots: poolOf(c.Authorities), Intermediates: poolOf(peer.Chain[1:])})
	}
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	return unknown
}

func poolOf(certificates [][]byte) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, der := range certificates {
		if cert, err := x509.ParseCertificate(der); err == nil {
			pool.AddCert(cert)
		}
	}
	return pool
}

// Reporter is a node-local value that cluster.Start sets.
type Reporter func() Connections

// Report returns false if r is nil, as on a node without a cluster.
func (r Reporter) Report() (Connections, bool) {
	if r == nil {
		return Connections{}, false
	}
	return r(), true
}
