// SPDX-License-Identifier: Apache-2.0

// Package latency keeps the latency histograms of a node. The runtime and packages place and service record into them,
// and packages metrics and observer read them.
package latency
