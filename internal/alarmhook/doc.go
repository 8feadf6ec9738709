// SPDX-License-Identifier: Apache-2.0

// Package alarmhook carries the alarms of a node's database and rosters to package sysmon. They do not import each
// other, and may start in any order.
package alarmhook
