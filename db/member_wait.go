// SPDX-License-Identifier: Apache-2.0

package db

import (
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/placement"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// wordless is how long a start waits for other nodes without a word.
const wordless = 3 * time.Second

// sayWait logs for which nodes a start waits, unless stop is called soon.
func (m *member) sayWait(text string, wanted func() []banyan.Atom) (stop func() bool) {
	return time.AfterFunc(wordless, func() {
		var others []string
		for _, name := range wanted() {
			if name != m.node.Name() {
				others = append(others, string(name))
			}
		}
		logqueue.Of(m.node).Info("db: "+text, "others", strings.Join(others, ", "))
	}).Stop
}

// knownNodes are those that were nodes of the database when this one was last there.
func (m *member) knownNodes() (names []banyan.Atom) {
	for _, r := range m.localNodes() {
		if r.state != placement.Gone {
			names = append(names, r.name)
		}
	}
	return names
}
