// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"
)

// newKeyPair returns a certificate, and its files.
func newKeyPair(t *testing.T) (certificate, certificateFile, keyFile []byte) {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, keyErr := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(err, keyErr); err != nil {
		t.Fatal(err)
	}
	return certificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
}

func TestNewConnectionHasTheCurrentCertificate(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, content []byte) {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	rotate := func() []byte {
		certificate, certificateFile, keyFile := newKeyPair(t)
		write("crt", certificateFile)
		write("key", keyFile)
		return certificate
	}
	_, certificateFile, keyFile := newKeyPair(t)
	own, err := tls.X509KeyPair(certificateFile, keyFile)
	if err != nil {
		t.Fatal(err)
	}

	// The server ends each connection after its handshake.
	presented := make(chan []byte, 1)
	serve := func(conn net.Conn) {
		defer conn.Close()
		_, _ = io.ReadFull(conn, make([]byte, 8)) // SSLRequest
		_, _ = conn.Write([]byte("S"))
		server := tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{own}, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true})
		if server.Handshake() != nil {
			presented <- nil
			return
		}
		presented <- server.ConnectionState().PeerCertificates[0].Raw
	}
	want := rotate()
	url := "postgres://shop@127.0.0.1/shop?sslmode=require&sslcert=" + dir + "/crt&sslkey=" + dir + "/key"
	e, err := OpenWith(url, "shop", func(_ context.Context, c *pgx.ConnConfig) error {
		c.DialFunc = func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go serve(server)
			return client, nil
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	for _, when := range []string{"at the start", "after a rotation"} {
		_, _ = e.Prepare(t.Context())
		if !bytes.Equal(<-presented, want) {
			t.Errorf("%s: the server has got another certificate", when)
		}
		want = rotate()
	}
}
