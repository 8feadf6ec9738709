// SPDX-License-Identifier: Apache-2.0

// Package tlsfile gives the nodes of a benchmark their certificates.
package tlsfile

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

// Write creates an authority and a certificate for 127.0.0.1 in dir, and returns the path of an option file that both
// Banyan and Erlang read.
func Write(dir string) (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	from, to := time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "bench"}, NotBefore: from, NotAfter: to,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	node := &x509.Certificate{Subject: pkix.Name{CommonName: "127.0.0.1"}, NotBefore: from, NotAfter: to,
		DNSNames: []string{"127.0.0.1"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	var chain []byte
	for _, cert := range []*x509.Certificate{node, ca} {
		der, err := x509.CreateCertificate(rand.Reader, cert, ca, &key.PublicKey, key)
		if err != nil {
			return "", err
		}
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return "", err
	}
	file, options := filepath.Join(dir, "tls.pem"), filepath.Join(dir, "tls.conf")
	if err := os.WriteFile(file, append(chain, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...), 0o600); err != nil {
		return "", err
	}
	role := fmt.Sprintf("[{certfile, %[1]q}, {keyfile, %[1]q}, {cacertfile, %[1]q}, {verify, verify_peer}]", file)
	return options, os.WriteFile(options, fmt.Appendf(nil, "[{server, %[1]s}, {client, %[1]s}].\n", role), 0o600)
}
