// SPDX-License-Identifier: Apache-2.0

package external

import "time"

// Driver is what an option of package service needs to run on an engine.
type Driver struct {
	// Open returns the engine for the URL of -postgres, without connecting. Its errors have no password.
	Open func(url, service string) (Engine, error)
}

// DefaultLease is the default of Options.Lease. Failover then ends within the default timeout of a call.
const DefaultLease = 3 * time.Second

// Options configure a node on an engine.
type Options struct {
	// Engine is closed with the database, also if that fails to start.
	Engine Engine
	// Lease is the longest outage of the server that a node rides out.
	Lease time.Duration
	// Stats, if not nil, counts the commits.
	Stats *Stats
}
