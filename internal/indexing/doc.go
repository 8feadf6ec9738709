// SPDX-License-Identifier: Apache-2.0

// Package indexing has the rules that the indexes of entities and of tables share.
package indexing
