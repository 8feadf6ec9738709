// SPDX-License-Identifier: Apache-2.0

package alarmhook

import "time"

// Reading is a sysmon.Reading.
type Reading struct {
	Kind         string
	On           string // "" is the database
	Text, Advice string
	Over         bool
}

// Database is a node-local value that package db sets while it runs. The node's monitor calls each function every
// second, as it calls those of Monitor.AddSource.
type Database struct {
	// Local does not block. Replicas may, for as long as the database does not respond.
	Local, Replicas func(now time.Time) []Reading
}

// OwnDamageAlarm is a node-local value that package service sets. Its alarm follows the progress of a repair.
type OwnDamageAlarm bool

// Rosters is a node-local value that package roster sets. It does not block.
type Rosters func() []Reading
