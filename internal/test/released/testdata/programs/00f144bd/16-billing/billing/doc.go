// SPDX-License-Identifier: Apache-2.0

// Package billing bills accounts for a plan and their usage. It has what a service usually takes from SQL: unique
// columns, an audit history, a sorted list, an import and an export.
package billing
