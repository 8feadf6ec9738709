// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"
	"log/slog"
	"time"

	"github.com/banyan-go/banyan/internal/friend"
)

// internals is what the other packages of this module may use: see package friend. Transport grants it.
type internals struct{}

//lint:ignore U1000 friend.Of uses it
type grant = friend.Grant[internals]

// Visible returns Config.Visible.
func (internals) Visible(t *Transport) bool { return t.cfg.Visible }

// Check returns why Open would refuse the settings or the files that they name. It changes nothing, and so ignores the
// user's default cookie, which Open may create.
func (internals) Check(t *Transport, node string) error {
	if err := t.cfg.Validate(); err != nil {
		return err
	}
	var cookie error
	if t.cfg.CookieFile != "" {
		_, cookie = t.cfg.cookie()
	}
	_, otherCookie := t.cfg.otherCookie()
	_, keys := t.cfg.keyring(node, slog.New(slog.DiscardHandler))
	return errors.Join(cookie, otherCookie, keys)
}

// TLSProblem returns why peers would refuse the node's next connection, now or after a restart.
func (internals) TLSProblem(t *Transport) error {
	if err := t.keys.problem(time.Now()); err != nil {
		return err
	}
	// A renewed key that others can read stays in use, since the previous one will expire. But it prevents a restart.
	return t.keys.checkPrivate(t.cfg.CookieGroup)
}

// TLSCertificates returns, in DER, the chain with which the node accepts connections, and the authorities with which it
// verifies the nodes that it dials. Do not modify them.
func (internals) TLSCertificates(t *Transport) (chain, authorities [][]byte) {
	k := t.keys
	if k == nil || k.cfg.Provider != nil {
		return nil, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.inUse.accept.Certificates[0].Certificate, k.inUse.authorities
}
