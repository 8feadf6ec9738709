// SPDX-License-Identifier: Apache-2.0

// These value types were comparable at commit 00f144bd, so programs can use them with == and as map keys.
// The other directories named comparable list the types of earlier releases. All omit handles and option structs.
package main

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

func equal[T comparable](a, b T) bool { return a == b }

func main() {
	_ = equal[backup.Object]
	_ = equal[db.Damage]
	_ = equal[place.ConsumerStats]
	_ = equal[place.ErrorClass]
	_ = equal[place.JobStats]
	_ = equal[place.Logged[int]]
	_ = equal[place.Order]
	_ = equal[place.RestoreOptions]
	_ = equal[place.RestoreResult]
	_ = equal[place.Row[int]]
	_ = equal[place.Work]
	_ = equal[place.WorkFilter]
	_ = equal[place.WorkState]
	_ = equal[workflow.Ref]
	_ = equal[workflow.Signal[int]]
	_ = equal[workflow.Status]
	_ = equal[workflow.StepInfo]

	// Tests of users build these errors without field names, and compare them.
	_ = equal(banyan.RemoteError{"text"}, banyan.RemoteError{Text: "text"})
	_ = equal(banyan.TermError{"term", false}, banyan.TermError{Term: "term"})
}
