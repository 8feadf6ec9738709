// SPDX-License-Identifier: Apache-2.0

// Package stophook lets package boot stop the database of a node, without importing it.
package stophook
