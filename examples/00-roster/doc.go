// SPDX-License-Identifier: Apache-2.0

// Command 00-roster spreads rooms over the nodes, and visits each of them once a second. Start it with -node a, -node b
// and -node c, and then kill one.
package main
