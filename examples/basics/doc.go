// SPDX-License-Identifier: Apache-2.0

// Package basics has the eight programs of the tutorial docs/basics.md, each in a directory of its own.
package basics
