// SPDX-License-Identifier: Apache-2.0

// Package firewall cuts the connections between the processes of a soak. It needs Linux, root, ip and nft, and changes
// only a network namespace that it has created.
package firewall
