// SPDX-License-Identifier: Apache-2.0

package erltest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// NewKey generates a key for a certificate that the Erlang in PATH can use with TLS 1.2. It is an ECDSA key, except for
// OTP 26, which refuses those as a server before 26.2.5.1 (erlang/otp#8376).
func NewKey() (crypto.Signer, error) {
	if isOTP26() {
		return rsa.GenerateKey(rand.Reader, 2048)
	}
	return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
}

var isOTP26 = sync.OnceValue(func() bool {
	out, _ := exec.Command("erl", "-noshell", "-eval", "io:put_chars(erlang:system_info(otp_release)), halt().").Output()
	return strings.TrimSpace(string(out)) == "26"
})

// TLSFile writes an authority, a certificate of it for these hosts, or for 127.0.0.1, and a file for -ssl_dist_optfile that names both.
func TLSFile(t testing.TB, hosts ...string) (optFile string) {
	t.Helper()
	if len(hosts) == 0 {
		hosts = []string{"127.0.0.1"}
	}
	dir := t.TempDir()
	ca, caKey := certificate(t, dir, "ca", nil, nil, nil)
	certificate(t, dir, "node", ca, caKey, hosts)
	side := fmt.Sprintf(`{certfile, "%[1]s/node.pem"}, {keyfile, "%[1]s/node.key"}, {cacertfile, "%[1]s/ca.pem"}, {verify, verify_peer}`,
		filepath.ToSlash(dir)) // a backslash would start an escape sequence
	optFile = filepath.Join(dir, "dist.conf")
	text := "[{server, [" + side + ", {fail_if_no_peer_cert, true}]},\n {client, [" + side + "]}].\n"
	if err := os.WriteFile(optFile, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return optFile
}

// certificate writes dir/name.pem and dir/name.key, signed by parent, or by itself as an authority.
func certificate(t testing.TB, dir, name string, parent *x509.Certificate, parentKey crypto.Signer, hosts []string) (*x509.Certificate, crypto.Signer) {
	t.Helper()
	key, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(1000 * time.Hour), BasicConstraintsValid: true}
	if parent == nil {
		parent, parentKey = tmpl, key
		tmpl.IsCA, tmpl.KeyUsage = true, x509.KeyUsageCertSign
	} else {
		tmpl.KeyUsage = x509.KeyUsageDigitalSignature
		tmpl.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
		tmpl.DNSNames = hosts // OTP looks for addresses there, too
		for _, h := range hosts {
			if ip := net.ParseIP(h); ip != nil {
				tmpl.IPAddresses = append(tmpl.IPAddresses, ip)
			}
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, parent, key.Public(), parentKey)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for file, b := range map[string]*pem.Block{name + ".pem": {Type: "CERTIFICATE", Bytes: der}, name + ".key": {Type: "PRIVATE KEY", Bytes: raw}} {
		if err := os.WriteFile(filepath.Join(dir, file), pem.EncodeToMemory(b), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cert, key
}
