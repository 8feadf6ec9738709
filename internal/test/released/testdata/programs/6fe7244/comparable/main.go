// SPDX-License-Identifier: Apache-2.0

// These value types were comparable at commit 6fe7244, so programs can use them with == and as map keys.
// ../../comparable lists the types of the previous release. Both lists omit handles and option structs.
package main

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/introspect"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

func equal[T comparable](a, b T) bool { return a == b }

func main() {
	_ = equal[banyan.CallTotals]
	_ = equal[banyan.Child]
	_ = equal[banyan.Crash]
	_ = equal[banyan.Leftover]
	_ = equal[banyan.NestedError]
	_ = equal[banyan.Queued]
	_ = equal[banyan.Sample]
	_ = equal[banyan.TimerInfo]
	_ = equal[banyan.Totals]
	_ = equal[db.Trouble]
	_ = equal[introspect.Action]
	_ = equal[introspect.Aspect]
	_ = equal[introspect.Belief]
	_ = equal[introspect.Branch]
	_ = equal[introspect.Candidate]
	_ = equal[introspect.DatabaseNode]
	_ = equal[introspect.DatabaseTable]
	_ = equal[introspect.Failure]
	_ = equal[introspect.GlobalName]
	_ = equal[introspect.HotEntity]
	_ = equal[introspect.Known]
	_ = equal[introspect.Link]
	_ = equal[introspect.LogRecord]
	_ = equal[introspect.Order]
	_ = equal[introspect.Process]
	_ = equal[introspect.ProcessQuery]
	_ = equal[introspect.ProfileFunction]
	_ = equal[introspect.Row]
	_ = equal[introspect.Share]
	_ = equal[introspect.Table]
	_ = equal[observer.Role]
	_ = equal[observer.User]
	_ = equal[place.Candidate]
	_ = equal[place.HotEntity]
	_ = equal[place.Remote]
	_ = equal[service.Problem]
	_ = equal[supervisor.NodeLoss]
	_ = equal[supervisor.Settings]
	_ = equal[sysmon.Alarm]
	_ = equal[sysmon.Event]
	_ = equal[sysmon.Kind]
	_ = equal[sysmon.Limits]
	_ = equal[sysmon.Measure]
	_ = equal[sysmon.Record]
	_ = equal[sysmon.What]
}
