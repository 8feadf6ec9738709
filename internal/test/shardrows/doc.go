// SPDX-License-Identifier: Apache-2.0

// Package shardrows lists the rows that package place has stored, for tests. docs/internals/formats.md describes them.
package shardrows
