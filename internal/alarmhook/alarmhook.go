// SPDX-License-Identifier: Apache-2.0

// Package alarmhook carries the alarms of a node's database to package sysmon. Neither imports the other, and either
// may start first.
package alarmhook

import "time"

// Reading is a sysmon.Reading about the database.
type Reading struct {
	Kind         string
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
