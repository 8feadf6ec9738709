// SPDX-License-Identifier: Apache-2.0

// Package workflowops is how the command and the observer read and control workflow runs.
//
// Each node of a service with workflows runs a server, whose calls go into that node's audit trail. The server works on
// a [Backend], so that the observer does not link the database.
package workflowops
