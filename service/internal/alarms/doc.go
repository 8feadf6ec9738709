// SPDX-License-Identifier: Apache-2.0

// Package alarms turns the state of a node's database, processes and connections into readings for package sysmon.
//
// Each file has the alarms about one subject: a source that polls, and a function without effects that judges the
// result.
package alarms
