// SPDX-License-Identifier: Apache-2.0

// Package erltools answers the calls by which OTP's observer and etop read a node. They change nothing.
//
// A process is shown with its handled messages as reductions and its mailbox as memory. The applications are the
// supervision trees, and the tables are those of package ets, with keys and values as JSON.
package erltools
