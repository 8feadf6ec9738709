// SPDX-License-Identifier: Apache-2.0

// Package setting reads settings as people type them, refuses unknown variables, and checks the permissions of
// credential files.
//
//	nodes := setting.Nodes(setting.Getenv("BANYAN_NODES"))
//
// # Concurrency
//
// Its functions may be called from any goroutine.
package setting
