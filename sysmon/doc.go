// SPDX-License-Identifier: Apache-2.0

// Package sysmon monitors a node and raises alarms. It combines OTP's system_monitor and alarm_handler.
//
//	m := sysmon.Start(node)
//	for e := range m.Events(ctx) { log.Print(e.Text) }   // or call m.Alarms(), or use package observer
//
// Once per second, the monitor polls the counters of all processes, the Go runtime and the connections to other nodes,
// and reads the recent crashes. A value over its limit raises an [Alarm], which is logged and sent to subscribers as an
// [Event]. To prevent flapping, an alarm clears only after the value has stayed below a second, lower limit for a few
// seconds. [Limits] holds all limits, and can be changed at any time. [Monitor.AddSource] adds your own alarms.
//
// While [SlowNode] is active, the times for queues and handlers are five times as long, and no alarms are raised about
// connections or lost messages.
//
// # Concurrency
//
// All functions are safe for concurrent use. The monitor stops with its node.
//
// # Costs
//
// Polling 100,000 processes takes a few milliseconds. From 60,000 processes the interval is two seconds, and from
// 120,000 it is three.
//
// Monitoring adds no work to processes. Only the alarm for a stuck handler captures a stack, which briefly stops the
// world: at most once every five seconds, and never in a program with more than 10,000 goroutines.
//
// # Not guaranteed
//
// Only the last 64 crashes between two polls are seen, and a condition that lasts less than a second may be missed.
//
// When 200 alarms are active, only the first alarm of a new kind is added; the others are deferred. If the log handler
// blocks, 1,024 records are buffered and further ones are dropped.
package sysmon
