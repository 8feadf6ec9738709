// SPDX-License-Identifier: Apache-2.0

package seam

import (
	"context"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/internal/setting"
	"github.com/banyan-go/banyan/internal/usersql"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Backend returns the option that lets a service store everything through a driver.
func Backend(d external.Driver) service.Option { return friend.Of[service.Service]().WithDriver(d) }

// QueueStatement adds a statement to the open turn of self. If it fails, so does the turn.
func QueueStatement(self *banyan.Self, r usersql.Request) error {
	return friend.Of[place.Placer]().QueueStatement(self, r)
}

// SQLEngine returns the engine of the placed process self, or nil.
func SQLEngine(self *banyan.Self) usersql.Engine { return friend.Of[place.Placer]().SQLEngine(self) }

// ProgramError marks err as the fault of the program, and not of its client.
func ProgramError(err error) error { return failure.MarkInternal.Wrap(err) }

// StateJSON returns a stored state as JSON, or nil.
func StateJSON(stored []byte) []byte { return codec.JSON(stored) }

// Bundle joins a middleware for the program's routes and options into one option.
func Bundle(middleware func(*service.Service, http.Handler) http.Handler, options ...service.Option) service.Option {
	return friend.Of[service.Service]().Bundle(middleware, options...)
}

// AfterCommit has f called with the result of the commit of the open turn of ctx. f is not called if the turn writes
// nothing, and must not block.
func AfterCommit(ctx context.Context, f func(error)) { friend.Of[place.Placer]().AfterCommit(ctx, f) }

// ServiceName returns the name of the service that a node runs, or "".
func ServiceName(node *banyan.Node) string {
	if stats := servicehook.StatsOf(node); stats != nil {
		return stats.Name
	}
	return ""
}

// CleanSetting returns the value of an environment variable as a service would read it.
func CleanSetting(value string) string { return setting.Clean(value) }
