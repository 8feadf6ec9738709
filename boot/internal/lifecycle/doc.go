// SPDX-License-Identifier: Apache-2.0

// Package lifecycle has the steps that a node of package boot and one of package boottest share.
package lifecycle
