// SPDX-License-Identifier: Apache-2.0

package placehook

import (
	"context"
	"reflect"

	"github.com/banyan-go/banyan/internal/latency"
)

// Dial makes the node of ctx a client of the cluster of the given members, until the node stops. It returns when one of
// them has answered. Dial is set when package place is initialized.
var Dial func(ctx context.Context, members []string) error

// Latencies asks the node via for the recent latencies of all members. It is set when package place is initialized.
var Latencies func(ctx context.Context, via string) (LatencyReports, error)

// LatencyReports are the recent latencies of several nodes.
type LatencyReports struct {
	Nodes  []latency.Report
	Silent []string // nodes that did not answer, or run an older build
}

// Target is a kind of entities or a singleton, without the type of its state.
type Target struct {
	Name  string
	Keyed bool // false for a singleton
	State reflect.Type
	Dest  func(key string) any //lint:any a banyan.Dest of State
}

// TargetOf describes a place.Placed that takes messages. It is set when package place is initialized.
var TargetOf func(placed any) (Target, bool) //lint:any a place.Placed

// Commits reports whether a node can save states.
type Commits interface {
	// ProbeCommits starts a check, as a failed commit does.
	ProbeCommits()
	// CommitsRefused returns an error while all commits fail.
	CommitsRefused() error
}

// CommitsOf returns the Commits of a *place.Placer. It is set when package place is initialized.
var CommitsOf func(placer any) Commits //lint:any a *place.Placer
