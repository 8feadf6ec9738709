// SPDX-License-Identifier: Apache-2.0

// Package sysmon watches a node and raises alarms: OTP's system_monitor and alarm_handler in one.
//
//	m := sysmon.Start(node)
//	for e := range m.Events(ctx) { log.Print(e.Text) }   // or m.Alarms(), or look at the node with package observer
//
// Once a second it looks at the counters of all processes, of Go's runtime and of the links, and at the last
// crashes. What is beyond a limit is an [Alarm]: a log record, and an [Event] for whoever listens. An alarm
// is cleared when the value has been below a second, lower limit for some seconds, so that it does not come
// and go. [Limits] has all of them, and may change at any time.
//
// # Concurrency
//
// Everything may be called from any goroutine. The monitor ends with its node.
//
// # Costs
//
// A look at 100,000 processes takes some milliseconds. From 60,000 on it is taken every other second, from 120,000 on
// every third.
//
// Processes do nothing for it. Only the alarm of a handler that does not return takes a stack, for which Go stops the
// world for a moment: one each five seconds at most, and none in a program with more than 10,000 goroutines.
//
// # Not guaranteed
//
// Of the crashes between two looks the last 64 are seen.
//
// What lasts less than a second may not be seen. When 200 alarms are set, only the first one of another kind is added;
// the others wait for their turn. While the log stands still, 1,000 records wait for it, and further ones are lost.
package sysmon
