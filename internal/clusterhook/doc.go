// SPDX-License-Identifier: Apache-2.0

// Package clusterhook gives package service what package cluster does not export.
package clusterhook
