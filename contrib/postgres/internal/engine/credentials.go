// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// credentialsPoll is how often the files are checked while no connection is opened.
const credentialsPoll = 10 * time.Second

// credentials has the content of the files that the URL names. It is safe for concurrent use.
type credentials struct {
	reloading sync.Mutex
	// deferred spares the server a failing login for each connection. The poll clears it, and so does a failure with
	// config.
	deferred atomic.Bool

	mu      sync.Mutex
	config  *pgconn.Config
	refusal error // why the files as they are now are not in config
}

func (c *credentials) inUse() *pgconn.Config {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.config.Copy()
}

func (c *credentials) problem() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refusal
}

// reload reads the files again. It takes another password or authority only if a login with it succeeds. pgx reads a
// client certificate during each handshake, so that cannot be held back.
func (c *connector) reload(ctx context.Context, ofPool *pgx.ConnConfig) {
	if c.credentials.deferred.Load() || !c.credentials.reloading.TryLock() {
		return
	}
	defer c.credentials.reloading.Unlock()
	old := c.credentials.inUse()
	fresh, err := pgconn.ParseConfig(c.url)
	switch {
	case err != nil: // its text may quote the password
		err = errors.New("a certificate, key or service file is missing or invalid")
	case !sameDatabase(fresh, old): // as after the program has cleared its environment; another server needs a restart
		fresh = old
	default:
		if !strings.Contains(c.url, "passfile") && os.Getenv("PGPASSFILE") == "" { // pgx ignores a file that is missing
			fresh.Password = cmp.Or(fresh.Password, old.Password) // the environment may have been cleared
		}
		if !sameCredentials(fresh, old) {
			err = c.tryLogin(ctx, fresh, ofPool)
		}
	}

	c.credentials.mu.Lock()
	defer c.credentials.mu.Unlock()
	if err != nil {
		c.credentials.deferred.Store(true)
		c.credentials.refusal = fmt.Errorf("the files for PostgreSQL have changed, and were not loaded: %w", err)
		return
	}
	c.credentials.config = fresh
	c.credentials.refusal = nil
}

func (c *connector) tryLogin(ctx context.Context, fresh *pgconn.Config, ofPool *pgx.ConnConfig) error {
	config := ofPool.Copy()
	config.Config = withSettingsOf(fresh.Copy(), &config.Config)
	c.orderHosts(&config.Config)
	config.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite // a standby may have other certificates
	conn, err := c.probe(ctx, config)
	if err == nil {
		closeProbe(conn)
	}
	return err
}

func sameCredentials(a, b *pgconn.Config) bool {
	sameRoots := a.TLSConfig == nil || b.TLSConfig == nil || a.TLSConfig.RootCAs.Equal(b.TLSConfig.RootCAs)
	return sameRoots && a.User == b.User && a.Password == b.Password
}
