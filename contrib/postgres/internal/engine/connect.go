// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// BeforeConnect is the user's hook, as in pgxpool.Config.
type BeforeConnect func(context.Context, *pgx.ConnConfig) error

const hookTime = 10 * time.Second

// connector prepares the configuration of each new connection.
type connector struct {
	url  string
	hook BeforeConnect // may be nil
	name *serverName

	credentials credentials
	timelines   timelines
}

// configure changes a copy of the pool's configuration.
func (c *connector) configure(ctx context.Context, config *pgx.ConnConfig) error {
	c.reload(ctx, config)
	config.Config = withSettingsOf(c.credentials.inUse(), &config.Config)
	c.orderHosts(&config.Config)
	err := c.callHook(ctx, config)
	addChecks(&config.Config, &c.timelines)
	return err
}

// orderHosts puts the last good host first. A dead one before it would cost each connection a timeout.
func (c *connector) orderHosts(config *pgconn.Config) {
	hosts := hostsOf(config)
	if i := slices.IndexFunc(hosts, c.name.isLast); i > 0 {
		setHosts(config, slices.Concat(hosts[i:], hosts[:i]))
	}
}

// probe opens a connection that is not for data, and so may lead to any server.
func (c *connector) probe(ctx context.Context, config *pgx.ConnConfig) (*pgconn.PgConn, error) {
	config.AfterConnect = nil // it would name this host in errors
	config.RuntimeParams["application_name"] += "_probe"
	if err := c.callHook(ctx, config); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, config.ConnectTimeout*time.Duration(1+len(config.Fallbacks))) // also for DNS
	defer cancel()
	return pgconn.ConnectConfig(ctx, &config.Config)
}

func closeProbe(conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.Background(), connectTime)
	defer cancel()
	_ = conn.Close(ctx) // it has changed nothing
}

func sameDatabase(a, b *pgconn.Config) bool {
	return a.Database == b.Database && slices.EqualFunc(hostsOf(a), hostsOf(b), func(x, y *pgconn.FallbackConfig) bool {
		return x.Host == y.Host && x.Port == y.Port
	})
}

// addChecks installs what durability depends on, in addition to the user's functions.
func addChecks(c *pgconn.Config, known *timelines) {
	validate, onNotice := c.ValidateConnect, c.OnNotice
	c.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		err := pgconn.ValidateConnectTargetSessionAttrsReadWrite(ctx, conn) // a standby would serve stale rows
		if err == nil {
			err = known.validate(ctx, conn)
		}
		if err == nil && validate != nil {
			err = validate(ctx, conn)
		}
		return err
	}
	c.OnNotice = func(conn *pgconn.PgConn, n *pgconn.Notice) {
		noteCanceledWait(conn, n)
		if onNotice != nil {
			onNotice(conn, n)
		}
	}
}

// withSettingsOf returns fresh with what Open has set in old. The reverse would lose the client certificate, which pgx
// keeps in an unexported field.
func withSettingsOf(fresh, old *pgconn.Config) pgconn.Config {
	fresh.RuntimeParams = old.RuntimeParams
	fresh.ConnectTimeout = old.ConnectTimeout
	fresh.ValidateConnect = old.ValidateConnect
	fresh.OnNotice = old.OnNotice
	fresh.LookupFunc = old.LookupFunc
	fresh.AfterConnect = old.AfterConnect
	return *fresh
}

func (c *connector) callHook(ctx context.Context, config *pgx.ConnConfig) (err error) {
	if c.hook == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, hookTime)
	defer cancel()
	defer func() {
		if p := recover(); p != nil { // it runs on a goroutine of the pool
			err = fmt.Errorf("the function of postgres.BackendWith has panicked: %v", p)
		}
	}()
	if err := c.hook(ctx, config); err != nil {
		return fmt.Errorf("the function of postgres.BackendWith: %w", err)
	}
	return nil
}

// hostsOf returns what a connection tries, in order. With sslmode=prefer each host is listed twice.
func hostsOf(c *pgconn.Config) []*pgconn.FallbackConfig {
	first := &pgconn.FallbackConfig{Host: c.Host, Port: c.Port, TLSConfig: c.TLSConfig}
	return append([]*pgconn.FallbackConfig{first}, c.Fallbacks...)
}

func setHosts(c *pgconn.Config, hosts []*pgconn.FallbackConfig) {
	c.Host = hosts[0].Host
	c.Port = hosts[0].Port
	c.TLSConfig = hosts[0].TLSConfig
	c.Fallbacks = hosts[1:]
}
