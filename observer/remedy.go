// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/observerlink"
)

// remedies tell a visitor how to get access. They name the settings through which the observer was configured.
type remedies struct {
	local string // for a higher role while there are no users
	user  string // for a higher role among the users
}

var (
	optionRemedies = remedies{
		local: "On your own machine, set Local to observer.Operator in the observer's Options.",
		user:  "Log in as a user who has that role in Options.Users.",
	}
	flagRemedies = remedies{
		local: "On your own machine, restart the node with -admin-role operator. In production, a service has -admin-auth.",
		user:  "Log in as a user who has that role in the file of -admin-auth.",
	}
)

// roleRemedy says how a visitor gets a higher role.
func (o *Observer) roleRemedy() string {
	switch {
	case o.opts.Authenticate != nil:
		return "Ask an administrator for it: the program's Options.Authenticate assigns the roles."
	case len(o.opts.Users) > 0:
		return o.remedies.user
	}
	return o.remedies.local
}

// internals is what the other packages of this module may use: see package friend. Observer grants it.
type internals struct{}

//lint:ignore U1000 friend.Of uses it
type grant = friend.Grant[internals]

// NewWithFlags is New for options that come from the flags of package service or boot.
func (internals) NewWithFlags(node *banyan.Node, o Options) *Observer {
	return newObserver(node, o, flagRemedies)
}

// Publish announces the link of an observer from NewWithFlags that is served at an address.
func (internals) Publish(o *Observer, address string) (remove func()) {
	return observerlink.Publish(o.node, o.link(address))
}

// StartWithFlags is Start for such options.
func (internals) StartWithFlags(node *banyan.Node, addr string, o Options) (*Server, error) {
	return start(node, addr, o, flagRemedies)
}
