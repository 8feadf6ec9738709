// SPDX-License-Identifier: Apache-2.0

// Package procinfo has what the runtime reports about its processes to the operator's tools.
package procinfo
