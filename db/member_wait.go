// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/placement"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// wordless is how long a start waits for a database without logging why.
const wordless = 3 * time.Second

// seekLog publishes why a start has found no database, and logs each new reason once.
type seekLog struct {
	m      *member
	logged string
}

func (l *seekLog) note(why error) {
	l.m.outage.seeking.Store(&why)
	if text := why.Error(); text != l.logged && time.Since(l.m.began) >= wordless {
		l.logged = text
		logqueue.Of(l.m.node).Info("db: waiting for a node that has a database, or for all initial nodes", "reason", text)
	}
}

// awaited says why a node that has found no database creates none. empty are the nodes that have none either.
func (m *member) awaited(empty map[banyan.Atom]bool) error {
	var missing []string
	for _, name := range m.options.Expect {
		if name != m.node.Name() && !empty[name] {
			missing = append(missing, string(name))
		}
	}
	if len(missing) == 0 {
		return errNoDatabaseNear
	}
	return fmt.Errorf("a new database needs all initial nodes: start %s, or repair the network", strings.Join(missing, ", "))
}

var errNoDatabaseNear = errors.New("no connected node has a database: start one that has, or all initial nodes")

// knownNodes are those that were nodes of the database when this one was last there.
func (m *member) knownNodes() (names []banyan.Atom) {
	for _, r := range m.localNodes() {
		if r.state != placement.Gone {
			names = append(names, r.name)
		}
	}
	return names
}

// Awaited returns what the database of a node is waiting for, after a colon, or "".
func (internals) Awaited(node *banyan.Node) string {
	m := nodelocal.Get[*member](node)
	if m == nil || m.db.server != nil {
		return ""
	}
	if why := m.waitsFor(); why != "" {
		return ": " + why
	}
	return ""
}
