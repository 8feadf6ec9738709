// SPDX-License-Identifier: Apache-2.0

// Package sick injects faults into the demo's nodes, for users to find with the observer: see Fall.
package sick
