// SPDX-License-Identifier: Apache-2.0

// Package replicahealth has the rules by which the alarms of package db and the reports of package introspect judge a
// Raft group, so that both agree.
package replicahealth
