// SPDX-License-Identifier: Apache-2.0

// Package clusterhook gives other packages what package cluster does not export.
package clusterhook
