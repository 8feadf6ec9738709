// SPDX-License-Identifier: Apache-2.0

// Package workload has the workloads of package soak, except placeupgrade.Ledger, which grows with each release.
//
// NAME.go has the clients and the audit, and NAME_node.go the program. To add a workload, list it in ../run, its
// program in [Serve], and wrong data for its audit in audit_test.go.
package workload
