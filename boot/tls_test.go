// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/harness"
)

// writeTLSFiles writes a self-signed certificate for 127.0.0.1, and returns the file that names it.
func writeTLSFiles(t *testing.T, dir string) string {
	public, key, err := ed25519.GenerateKey(nil)
	harness.Check(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().AddDate(1, 0, 0), IsCA: true, BasicConstraintsValid: true,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	harness.Check(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	harness.Check(t, err)
	write := func(name string, data []byte) string {
		path := filepath.Join(dir, name)
		harness.Check(t, os.WriteFile(path, data, 0o600))
		return path
	}
	options := fmt.Sprintf(`{certfile, %[1]q}, {cacertfile, %[1]q}, {keyfile, %[2]q}, {verify, verify_peer}`,
		write("cert.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})),
		write("key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})))
	return write("tls.conf", fmt.Appendf(nil, "[{server, [%[1]s, {fail_if_no_peer_cert, true}]}, "+
		"{client, [%[1]s, {server_name_indication, disable}]}].", options))
}

func TestTLS(t *testing.T) {
	group := harness.New(t)
	harness.SetHome(t, group.Dir)
	file, epmd := writeTLSFiles(t, group.Dir), group.Port()
	start := func(name, cluster, file string) *banyan.Node {
		members, err := Start(t.Context(), Config{Name: name, Cluster: cluster, EPMDPort: epmd, TLS: file})
		harness.Check(t, err)
		t.Cleanup(func() { harness.Check(t, members.Node().Stop(context.Background())) })
		return members.Node()
	}
	a := start("a", "test", file)
	harness.Check(t, start("b", "test", file).Connect(t.Context(), a.Name()))
	if err := start("c", "other", "").Connect(t.Context(), a.Name()); err == nil {
		t.Error("a node without TLS has connected")
	}
	_, err := Start(t.Context(), Config{Name: "d", EPMDPort: epmd, TLS: filepath.Join(group.Dir, "missing.conf")})
	if !errors.Is(err, dist.ErrTLS) || !strings.Contains(err.Error(), "missing.conf") {
		t.Errorf("a missing file gives %v", err)
	}
}

func TestTLSFlagYieldsToTheProgram(t *testing.T) {
	if c, _ := parseFlags(flag.NewFlagSet("", flag.PanicOnError), []string{"-tls", "tls.conf"}); c.TLS != "tls.conf" {
		t.Errorf("TLS is %q", c.TLS)
	}
	flags := flag.NewFlagSet("", flag.PanicOnError)
	own := flags.Bool("tls", false, "")
	if c, _ := parseFlags(flags, []string{"-tls"}); c.TLS != "" || !*own {
		t.Errorf("TLS is %q, and the program's flag %v", c.TLS, *own)
	}
}
