// SPDX-License-Identifier: Apache-2.0

// Package nodelocal attaches values to a node, one of each type, for packages that share nothing but the node.
// The values are freed with it.
package nodelocal
