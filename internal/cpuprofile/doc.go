// SPDX-License-Identifier: Apache-2.0

// Package cpuprofile parses a Go CPU profile and aggregates it by process: see Read. It implements only the part of the
// format that this needs, from the message Profile in github.com/google/pprof/proto/profile.proto.
package cpuprofile
