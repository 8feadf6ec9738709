// SPDX-License-Identifier: Apache-2.0

// Package ops is the operator plane: the data and the actions of the command, the observer, metrics and health.
//
// It has a client and a backend for each layer. A layer registers its backend when it starts, so a tool needs no
// option, and links no layer that it only looks at:
//
//	Layer      Client      Backend             Found as
//	runtime    View        inspector           a process that the first query starts
//	cluster    View        ClusterBackend      a node-local value
//	cluster    Cluster     MemberServer        the state of the process ClusterProcess
//	route      View        RouteBackend        a node-local value
//	roster     View        RosterBackend       a node-local value
//	db         DB          DatabaseBackend     the state of the process DatabaseFeature
//	place      Place       PlaceBackend        the state of the process PlaceFeature
//	workflow   Workflows   WorkflowBackend     the process WorkflowFeature
//
// A context must carry the local node. All functions are safe for concurrent use.
//
// # Results
//
// Every result is bounded, and says what it omits, usually in a field LeftOut. A field of type []Failure lists the
// nodes that could not be asked, so an empty result means "none" only if that field is empty too. An unknown number is
// negative. [Health.Verdict] is the only judge of a cluster's health.
//
// # Adding a figure
//
// Add a field to the type in this package, and set it in the layer. It is then in the JSON of the observer. Types are
// maps on the wire unless they are registered as tuples, so an older node ignores the field, and reports zero.
// Messages have the wire names of the packages that first declared them.
package ops
