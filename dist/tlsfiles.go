// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/setting"
	"github.com/banyan-go/banyan/internal/textfile"
)

// keyring gives the TLS configurations of a transport. It reloads files that have changed, and checks them first.
type keyring struct {
	cfg  TLS
	host string // that the certificates must name, if any
	log  *slog.Logger

	mu       sync.Mutex
	inUse    *credentials
	pending  *credentials // those of the files, if they can be read but are refused
	refusal  error        // why the files are not in use; nil if they are
	seen     stamps       // the files when they were last read
	keyFiles []string
	// offerPending makes the next callers get the pending certificate. It counts only while refusal is errNewAuthority.
	offerPending bool
}

// stamp is how a file looked; the zero value is a file that is not there.
type stamp struct {
	size int64
	time time.Time
	info os.FileInfo
}

// stamps are those of all files in use.
type stamps map[string]stamp

// keyring returns the keys of a node, or nil without TLS.
func (c Config) keyring(node string, log *slog.Logger) (*keyring, error) {
	if c.TLS == nil {
		return nil, nil
	}
	_, host, _ := strings.Cut(node, "@")
	keys, err := newKeyring(*c.TLS, host, log)
	if err != nil {
		return nil, err
	}
	return keys, keys.checkPrivate(c.CookieGroup)
}

// newKeyring reads everything once, so that a wrong file is found at the start.
func newKeyring(cfg TLS, host string, log *slog.Logger) (*keyring, error) {
	k := &keyring{cfg: cfg, host: host, log: log}
	if cfg.SkipNames {
		k.host = ""
	}
	if cfg.Provider != nil {
		return k, nil
	}
	first, err := k.read()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrTLS, err)
	}
	k.inUse = first
	return k, nil
}

// config is what to use for a handshake that begins now. It is the caller's to read, not to change.
func (k *keyring) config(accept bool) (*tls.Config, error) {
	if k.cfg.Provider != nil {
		return k.provided(accept)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reload(time.Now())
	if accept && k.offerPending && errors.Is(k.refusal, errNewAuthority) {
		return k.pending.accept, nil
	}
	if accept {
		return k.inUse.accept, nil
	}
	return k.inUse.dial, nil
}

// reload is called with mu held. Refused files are checked each time, because the verdict depends on the date.
func (k *keyring) reload(now time.Time) {
	changed := k.seen.changed()
	if changed || k.pending == nil && k.refusal != nil { // a repair of permissions changes no stamp
		k.pending, k.refusal = k.read()
	}
	if k.pending != nil {
		k.refusal = k.pending.mayReplace(k.inUse, k.host, now)
		if k.refusal == nil {
			k.takePending()
		}
	}
	if changed && k.refusal != nil {
		k.log.Warn("reloading TLS files failed, keeping the previous ones", "error", k.refusal)
	}
}

func (k *keyring) takePending() {
	k.inUse = k.pending
	k.pending = nil
	k.refusal = nil
	k.offerPending = false
}

// problem returns why peers would refuse this node's next connection, now or after a restart. k may be nil.
func (k *keyring) problem(now time.Time) error {
	if k == nil || k.cfg.Provider != nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reload(now)
	if k.refusal != nil {
		return fmt.Errorf("the TLS files have changed, and were not loaded: %w", k.refusal)
	}
	return k.inUse.checkDates(now)
}

// provided asks the program.
func (k *keyring) provided(accept bool) (_ *tls.Config, err error) {
	defer guard.Catch(&err, "TLS.Provider")
	c, err := k.cfg.Provider(accept)
	if err != nil {
		return nil, err
	}
	if c == nil {
		return nil, fmt.Errorf("TLS.Provider gave no configuration")
	}
	c = c.Clone()
	c.MinVersion = max(c.MinVersion, tls.VersionTLS12)
	switch {
	case !accept:
		c.Renegotiation = tls.RenegotiateFreelyAsClient
	case !k.cfg.Anonymous:
		c.ClientAuth = tls.RequireAndVerifyClientCert
	case c.ClientAuth == tls.NoClientCert:
		c.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return c, nil
}

// read reads everything. The stamps are taken before, so that a change meanwhile is seen the next time.
func (k *keyring) read() (_ *credentials, err error) {
	a, d := k.cfg.roles()
	k.seen = stamps{}
	if k.cfg.OptFile != "" {
		k.seen.add(k.cfg.OptFile)
		if a, d, err = readOptFile(k.cfg.OptFile, a, d); err != nil {
			return nil, err
		}
	}
	for _, f := range []string{a.cert, a.key, a.ca, d.cert, d.key, d.ca} {
		k.seen.add(f)
	}
	k.keyFiles = slices.Compact([]string{a.key, d.key})
	accept, _, err := a.build(true)
	if err != nil {
		return nil, err
	}
	dial, authorities, err := d.build(false)
	if err != nil {
		return nil, err
	}
	c := newCredentials(accept, dial)
	if d.verify {
		c.authorities = authorities
	}
	return c, nil
}

// checkPrivate applies the cookie's permission check to the private keys. k may be nil.
func (k *keyring) checkPrivate(group bool) error {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, file := range k.keyFiles {
		if file == "" { // a side without a certificate
			continue
		}
		if err := setting.CheckPrivate(file, group); err != nil {
			return fmt.Errorf("%w: the key %s: %w", ErrTLS, file, err)
		}
	}
	return nil
}

func stampOf(name string) stamp {
	info, err := os.Stat(name)
	if err != nil {
		return stamp{}
	}
	return stamp{info.Size(), info.ModTime(), info}
}

func (s stamps) add(name string) {
	if name != "" {
		s[name] = stampOf(name)
	}
}

// changed reports whether any file is another one than it was.
func (s stamps) changed() bool {
	for name, old := range s {
		now := stampOf(name)
		if now.size != old.size || !now.time.Equal(old.time) || (now.info != nil && old.info != nil && !os.SameFile(now.info, old.info)) {
			return true
		}
	}
	return false
}

// maxAuthorities bounds a file of authorities in bytes.
const maxAuthorities = 4 << 20

// readAuthorities reads PEM. Unlike x509.CertPool.AppendCertsFromPEM it says what is wrong.
func readAuthorities(name string) (list []*x509.Certificate, _ error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	rest, err := io.ReadAll(io.LimitReader(f, maxAuthorities+1))
	if err == nil && len(rest) > maxAuthorities {
		err = fmt.Errorf("it has over %d bytes", maxAuthorities)
	}
	if err == nil {
		rest, err = textfile.PEM(rest)
	}
	if err != nil {
		return nil, fmt.Errorf("reading authorities from %s: %w", name, err)
	}
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("authority %d in %s: %w", len(list)+1, name, err)
		}
		list = append(list, cert)
	}
	if len(list) == 0 || len(bytes.TrimSpace(rest)) > 0 && bytes.Contains(rest, []byte("-----BEGIN")) {
		return nil, fmt.Errorf("%s: %d certificates, and data that is not a certificate", name, len(list))
	}
	return list, nil
}
